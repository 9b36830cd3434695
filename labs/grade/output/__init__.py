"""The files, pages and lines that show the grades.

* `publishing`: Writes the `result_files`, and prints the `summary`. A routine step leaves out what is
  `already_shown`.
* `class_page`, `student_page`: The HTML pages. `formatting` has what they share.
* `feedback`: The pages that may be sent. `team_grade` has what a whole team may see.
* `answer_tables`: The tables in which staff answer one question for many students.
* `provenance`: The lines that tell a student which files were graded, and with which versions.
* `gradescope`, `github_actions`: The results of an autograder, for Gradescope and for GitHub.
"""
