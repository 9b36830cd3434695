"""Check whether a history is linearizable.

A history is linearizable if a single server that does one operation at a time could have given the same answers.

* `check_history`: Chooses the checker for a history, and returns its `Verdict`.
* `keys`: Checks gets, puts and appends, one key at a time. The tests of labs 1 to 3 need only this.
* `transactions`: Checks keys that transactions or swaps tie together.
* `files`: The commands `lab linearizable` and `lab recheck`, which read histories from files.
* `non_string_values`, `micro_operations`, `operation_text`: Values that are not strings, the parts of a transaction,
  and the words that describe an operation.
* `timestamp_ranks`: Replaces the times of a history by their order.

The search gives up after a number of steps, not after a time, so a history has the same verdict on every machine. If
it gives up, the verdict is "inconclusive", never "passed".
"""

from labs.linearizability.check_history import (
    STEP_LIMIT,
    Verdict,
    by_key,
    check,
    check_lazily,
    has_transactions,
    legal_prefix,
)

__all__ = ["STEP_LIMIT", "Verdict", "by_key", "check", "check_lazily", "has_transactions", "legal_prefix"]
