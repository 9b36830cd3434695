"""Explain a failed run: the evidence of its failure in a few lines, and the state table at that moment.

These lines are the *story*. Every line repeats recorded events. Nothing here guesses the faulty line of the solution.
The *subject* is what the failure is about: a key, a shard, an instance or a view, and the values in dispute.

A story has four kinds of evidence. They do not compete for room, and nothing is added to fill the screen.

* `faults`: The faults that the failure needs, and those that have hit the story's servers.
* `answers`: The answers that the check has compared.
* `values`: How far the right value got, and where the wrong one first appeared. `proposals` follows it through Paxos.
* `hangs`: The calls that still repeat or wait at the end.

The last two lead to a server. `inputs` finds what this server had last heard, and `roles` adds who was in charge.

To read the trace, `focus` finds the failing operation, with `guessing` for a test that states no subject. `calls` finds
what became of each request, `topics` what it is about, and `groups` which servers belong together. `slicing`
offers all this to the evidence.

To write the story, `telling` collects the evidence, and `narrator` turns calls into `lines`, with `shortening` for long
messages. `explaining` adds the story and the `table_text` to a `Failure`.
"""
