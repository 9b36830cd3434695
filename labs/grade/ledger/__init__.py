"""The facts of an output folder, and the grades that follow from them.

* `facts`: What was handed in, what the tests gave, and what staff decided. `journal` stores them.
* `places`: Finds the course and the hidden tests of a folder that has moved.
* `hand_ins`: Which hand-in counts. `deadlines` says how late it is.
* `rules`: Computes the grades and the missing runs.
* `questions`, `falls`: What staff have to decide, and the grades that a command has lowered.
* `grades`: The grades, as they are written to `results.json`.
* `scale`: The tests and points that all grades of a folder use. `old_suites` has those of earlier releases.
"""
