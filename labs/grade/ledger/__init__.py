"""The facts of an output folder, and the grades that follow from them.

* `facts`: What was handed in, what the tests gave, and what staff decided. `journal` stores them.
* `grading_paths`: Finds the course and the tests of a folder after they have moved.
* `counted_hand_in`: Which hand-in counts. `arrival_times` says when it came, and `deadlines` how late that is.
  `late_marks` checks the times in a roster.
* `compute_grades`: Computes the grades and the missing runs from the facts. `student` holds the facts about one
  student, and `merge_results` combines the results of several runs.
* `finality`: Decides whether each grade is final or pending, from the questions of the next three modules.
* `work_questions`: Whether we have a student's real work.
* `result_questions`: Whether each test has a verdict, and is the test that the rest of the class had.
* `staff_questions`: What staff have to decide, for example whether a hand-in without a time was late.
* `team_questions`: Asks a question once for all members of a team, and asks which of their different uploads counts.
* `shared_questions`: Asks a question once for all students whom it concerns.
* `double_counting`: Finds the corrections that may count twice, because the grade has changed since staff made them.
* `decisions`: For each decision of staff, the fact that records it, and the options of `lab regrade` that make it.
* `grade_changes`, `undo`: The grades that a command has changed, and how to undo that. `suggested_commands` spells out
  what to type.
* `export_history`: Tells the numbers that the folder has exported from those that staff have typed into the gradebook.
* `sanity_checks`: Signs that staff have used the due date or the roster of another lab, or an outdated undo.
* `grades`: The grades, as they are written to `results.json`.
* `points_scale`: The tests and points that all grades of a folder use.
"""
