"""Explain a failed run: the evidence of its failure in a few lines, and the state table at that moment.

These lines are the *story*. Every line repeats recorded events. Nothing here guesses the faulty line of the solution.
The *subject* is what the failure is about: a key, a shard, an instance or a view, and the values in dispute.

A story has four kinds of evidence. They do not compete for room, and nothing is added to fill the screen.

* `fault_evidence`: The faults that the failure needs, and those that have hit the story's servers.
* `conflicting_answers`: The answers that the check has compared.
* `value_flow`: How far the right value got, and where the wrong one first appeared. `consensus_rounds` follows it
  through Paxos.
* `hang_evidence`: The calls that still repeat or wait at the end.

The last two lead to a server. `server_inputs` finds what this server had last heard, and `role_changes` adds who was in
charge.

To read the trace, `failure_focus` finds the failing operation, with `subject_from_message` for a test that states no
subject. `call_outcomes` finds what became of each request, `relevance` what it is about, and `server_groups` which
servers belong together. `trace_index` offers all this to the evidence.

To write the story, `build_story` collects the evidence, and `call_narrator` turns calls into `lines`, with
`abbreviate_messages` for long messages. `attach_to_failure` adds the story and the `table_text` to a `Failure`.
"""
