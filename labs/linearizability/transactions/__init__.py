"""Check keys that transactions or swaps tie together.

All these keys count as one object. If its history is linearizable, the transactions are strictly serializable.

* `read_write_steps`: Finds out which writes each value can come from.
* `precedence_graph`: Derives which operations must come before which others.
* `order_search`: Searches among the orders that are left.
* `counterexample`: Finds a few operations that contradict each other, with `subhistories`.
* `anomalies`: Names the anomaly.
"""
