"""Check histories that are saved in files.

* `check_commands`: The commands `lab linearizable` and `lab recheck`.
* `detect_format`: Reads a file in any known format. `parsed_history` has the class for the result.
* `json_history`: Our own format. `unknown_fields` decides whether an unknown field is ignored or refused.
* `jepsen`: The formats of other tools, with `edn` and `jepsen_log`.
* `initial_values`: Keys that do not start empty.
* `file_result`: Puts a result into words, and `timeline_page` draws it.
"""
