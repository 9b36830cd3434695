"""Check keys that transactions or swaps tie together.

All these keys count as one object. If its history is linearizable, the transactions are strictly serializable.

* `serial_steps`: Finds out which writes each value can come from.
* `serial_graph`: Derives which operations must come before which others.
* `serial_search`: Searches among the orders that are left.
* `serial_proof`: Finds a few operations that contradict each other, with `serial_excerpts`.
* `serial_explain`: Names the anomaly.
"""
