"""The facts of an output folder, and the grades that follow from them.

* `facts`: What was handed in, what the tests gave, and what staff decided. `journal` stores them.
* `places`: Finds the course and the hidden tests of a folder that has moved.
* `hand_ins`: Which hand-in counts. `arrivals` says when it came, and `deadlines` how late that is.
* `rules`: Adds up the facts about each `student`, and computes the grades and the missing runs.
* `questions`: What staff have to decide. `decisions` has the facts and options of their answers.
* `changes`, `undo`: The grades that a command has changed, and how to undo that. `commands` spells out what to type.
* `slips`: Signs that staff have used the due date or the class list of another lab.
* `grades`: The grades, as they are written to `results.json`.
* `scale`: The tests and points that all grades of a folder use. `old_suites` has those of earlier releases.
"""
