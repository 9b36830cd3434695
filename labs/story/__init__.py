"""Explain a failed run: the evidence of its failure in a few lines, and the state table at that moment.

These lines are the *story*. Every line repeats recorded events. Nothing here guesses the faulty line of the solution.
The *subject* is what the failure is about: a key, a shard, an instance or a view, and the values in dispute.

A story is the union of what a few dozen rules choose. Each rule is a function, and its docstring has the reason. An
example is a shortened story, in which `+` marks a line that the rule adds, and `-` one that it keeps out.
The rules do not compete for room, and nothing is added to fill the screen.

To work out the story of a trace by hand, follow these steps. The head of each module lists its rules.

1. Find the failing operation, the subject and the moment of the failure (`failure_focus`). Ignore all later events.
2. Take the calls that a needed fault has hit or a sweep has stopped, with their retries (`fault_evidence`). Add the
   clerks' calls for the operations that the check has compared or that wrote a value in dispute
   (`conflicting_answers`). If the check has compared two reads, add the changes between them.
3. Add the calls for the first of these kinds of failure that fits:

   - A server crashes or loops: the last message that reached it, and the test's last changes (`server_inputs`).
   - The subject is a view: the Pings around it (`view_pings`).
   - The subject is an instance with values: the rounds that have decided them (`consensus_rounds`).
   - Any other wrong answer: how far each value got (`value_flow`, `log_entries`), and the inputs of the server at which
     the data first went wrong (`answer_origin`, `server_inputs`).

4. In a hang, add the calls that still repeat or wait (`hang_evidence`), the earlier inputs of the server that owes the
   answer (`stuck_server`), and how far a waiting write got (`value_flow`). A failure without any answer, value or
   fault to start from also gets the calls that still repeat or wait.
5. Complete each call of an agreement to its whole broadcast, and each repeated call to its series (`repeated_calls`).
6. Add who was in charge (`role_changes`), and the writes that never reached the server with the wrong answer
   (`missed_writes`).
7. Add the other messages that the test has held back or repeated, with their arrival (`held_messages`).
8. Above Paxos, give the messages that carry one value of a log a single line (`log_values`).
9. Add every fault that touches a process of these lines (`fault_lines`).
10. Sort the lines by their place in the trace, and end with the failure (`build_story`).

A wrong computation, such as an uneven configuration, skips steps 2 to 6: its story has only the compared requests, the
changes between them, what the test has held back, and the faults. A failure of memory has no story.

The other modules choose no evidence. These read the trace:

* `trace_index`: The run up to its failure. It defines the words that the rules use, such as try, lookup and agreement.
* `call_outcomes`: What became of each request. `call_lists` picks from lists of calls.
* `relevance`: Whether a message is about the subject.
* `server_groups`, `agreement_methods`: Which servers belong together, and by which calls they agree.
* `log_requests`, `contested_instances`: The values of a log in a request, and whether an instance has two decisions.
* `double_decisions`: Whether two decisions were announced for one instance. The last screen says so.
* `failing_operation`, `disputed_values`, `subject_from_message`: The parts of a focus that the check has not stated.

These write the story:

* `call_layout`, `call_narrator`: Which calls share a line, and the words for them.
* `call_arrows`, `short_labels`: Their arrows and labels in the diagram.
* `left_out_calls`: How many calls are not shown before a line.
* `message_text`, `abbreviate_messages`: The text of one message, at several levels of detail.
* `operation_lines`: The lines of operations, and the last line.
* `lines`, `contractions`: A line, and its rows in a terminal, which are at most two.
* `printed_lines`: What the servers printed in the story's run.
* `table_text`: The state table. `attach_to_failure` adds it and the story to a `Failure`.
"""
