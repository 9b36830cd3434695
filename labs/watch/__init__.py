"""`lab test --watch` runs the tests again after each change.

* `watch_mode`: The loop: it starts and stops runs, and reacts to keys.
* `watch_files`: Finds the changes.
* `watch_plan`: Chooses the runs after a change.
* `watch_children`: Starts the runs, the pager, the diagram and the debugger.
* `watch_terminal`: Reads the keys, and shows a failure above the notes and keys.
* `watch_scrolling`: Which part of a long failure is visible.
* `watch_hints`: The hints of the failed test and of its stage.

Each run is a new process, so nothing of one run can affect the next. A change ends the current run, because its result
would be about old code.
"""
