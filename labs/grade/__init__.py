"""`lab grade`: grade many submissions, each with its own `lab test`.

* `grading_run`: The command `lab grade`. `regrade` is the command `lab regrade`.
* `facts`: What an output folder knows. `journal` stores them, and `rules` computes the grades and the missing runs.
* `intake`: Finds the submissions. `labs.archives.unpacking` copies them safely. `roster` reads class lists.
* `submissions`: The copies in the output folder, and which work counts for whom. `dry_run` only shows this.
* `scale`: The tests and points that all grades of a folder use. `corrections` reads corrections by hand.
* `grader`: Starts the jobs whose results are missing.
* `job`: Grades one submission: it starts `lab test` as a process, watches it, and reads its results.
* `local`: Runs jobs on this machine. `budget` decides how many at once.
* `dask_cluster`: Runs jobs on other machines.
* `grades`: The grades, as they are written to `results.json`.
* `publishing`: Writes the results, with `result_files`, `classpage`, `studentpage`, `gradescope` and `classroom`.
* `progress`: Shows the progress in the terminal, and `summary` the end.

How it works, and why:

* The tests of each submission run in a separate `lab test` process, which saves a line for each finished test. So if a
  submission runs out of time, the finished tests still count.
* The journal has facts, and no grades. Each command adds facts, and computes all files from them. A grader that was
  killed continues where the journal ends.
* A submission is identified by the hash of its files. If they change, it is graded again.
* Archives are not trusted: only plain files and folders are written, within limits, and links are left out.
* Tests mostly wait, so many submissions are graded at the same time. Starting several test processes for a submission
  takes extra processor time, so this is only done if there are few submissions.
* A test without a verdict, because the machine was too busy, runs again at the end while no other test runs.
"""
