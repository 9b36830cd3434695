"""The facts of an output folder, and the grades that follow from them.

* `facts`: What was handed in, what the tests gave, and what staff decided. `journal` stores them.
* `rules`: Computes the grades and the missing runs.
* `grades`: The grades, as they are written to `results.json`.
* `scale`: The tests and points that all grades of a folder use. `old_suites` has those of earlier releases.
"""
