"""`lab grade`: grade many submissions, each with its own `lab test`.

Each command reads the journal, makes a `plan`, and then carries it out:

* `upgrade`: Reads a journal of any format.
* `grade_command`: Plans a `lab grade`. `make_plan` has the steps in order. `team_uploads` makes one hand-in of
  the uploads of a team, `wrong_lab` refuses those of another lab, and `current_work` decides which work counts.
  `record_hand_ins` turns that into facts, with what `time_hints` knows about their times. `dry_run` lists the work.
* `regrade`: Plans one of the `regrade_tasks`. `student_lookup` finds its students, `corrections` reads its manual
  corrections, and `deadline_options` its times. `choose_hand_in` lets another hand-in count, and `run_again` brings in
  new results or points.
* `compare_choices`: For both commands, finds the work that was written for other settings.
* `plan`: Shows a plan, or commits it and runs the missing tests. `folder_access` locks the folder meanwhile.

Each folder imports only those above it in this list:

* `ledger`: The facts of an output folder, and the grades that follow from them.
* `intake`: Downloads and rosters, and which work belongs to whom.
* `output`: The files, pages and lines that show the grades.
* `running`: Runs the tests whose results are missing.

How it works, and why:

* The tests of each submission run in a separate `lab test` process, which saves a line for each finished test. So if a
  submission runs out of time, the finished tests still count.
* The journal has facts, and no grades. Each command adds facts, and computes all files from them. A grader that was
  killed continues where the journal ends.
* Four laws hold for both commands. A command lists each earlier grade that it has changed. The same command again
  changes nothing. Each command that it prints works as typed, and an undo restores exactly the earlier grades. No
  output gives points for a pending grade, and an import changes only the cells that were announced.
* A hand-in is identified by the hash of its files and by what the platform says of it. All hand-ins are kept.
* Archives are not trusted: only plain files and folders are written, within limits, and links are left out.
* Tests mostly wait, so many submissions are graded at the same time. Starting several test processes for a submission
  takes extra CPU time, so this is only done if there are few submissions.
* A test without a verdict, as on a busy machine, runs again at the end while no other test runs.
"""
