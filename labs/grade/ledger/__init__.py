"""The facts of an output folder, and the grades that follow from them.

* `facts`: What was handed in, what the tests gave, and what staff decided. `journal` stores them.
* `places`: Finds the course and the hidden tests of a folder that has moved.
* `hand_ins`: Which hand-in counts. `arrivals` says when it came, and `deadlines` how late that is.
* `rules`: Computes the grades and the missing runs from the facts. `student` holds the facts about one student.
* `questions`: What staff have to decide, for example whether a hand-in without a time was late.
* `overlap`: Finds the corrections that may count twice, because the grade has changed since staff made them.
* `decisions`: For each decision of staff, the fact that records it, and the options of `lab regrade` that make it.
* `changes`, `undo`: The grades that a command has changed, and how to undo that. `commands` spells out what to type.
* `gradebook`: Tells the numbers that the folder has exported from those that staff have typed into the gradebook.
* `slips`: Signs that staff have used the due date or the class list of another lab, or an outdated undo.
* `grades`: The grades, as they are written to `results.json`.
* `scale`: The tests and points that all grades of a folder use. `old_suites` lists the suites of earlier releases.
"""
