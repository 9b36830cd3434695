"""Check histories that are saved in files.

* `judging`: The commands `lab linearizable` and `lab recheck`.
* `reading`: Reads a file in any known format. `recording` has the class for the result.
* `json_history`: Our own format. `extras` decides whether an unknown field is ignored or refused.
* `jepsen`: The formats of other tools, with `edn` and `jepsen_log`.
* `initial`: Keys that do not start empty.
* `file_result`: Puts a result into words, and `picture` draws it.
"""
