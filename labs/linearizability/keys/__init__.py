"""Check the history of each key on its own.

This is enough, because a history is linearizable if and only if the history of each key is linearizable (Herlihy and
Wing, "Linearizability: a correctness condition for concurrent objects", 1990, theorem 1).

`check_keys` runs three checks. A key goes through the next check only if the previous one could not decide:

* `fast_path`: Tries the most likely order of the operations. Most correct histories pass this check.
* `unique_writes`: Finds every mistake in almost linear time, if each value shows which write it comes from.
* `search`: Tries all orders. This always works, but it can take exponential time: the problem is NP-complete.

`explain_violation` names the first wrong answer, and a few other operations that prove the mistake. It uses
`timestamp_ranks` in place of times, so that no two events are simultaneous.
"""
