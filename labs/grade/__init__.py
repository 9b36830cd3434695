"""`lab grade`: grade many submissions, each with its own `lab test`.

* `grade_command`: The command `lab grade`. `record_hand_ins` turns its submissions into facts, after `team_uploads`
  has combined those of each team. `time_hints` adds what else is known about their times, and `wrong_lab` refuses those
  of another lab. `dry_run` only shows them.
* `regrade`: The command `lab regrade`. `student_lookup` finds its students, `corrections` reads its manual
  corrections, `deadline_options` its times, and `choose_hand_in` lists hand-ins and lets another one count.
* `compare_choices`, `missing_labs`: For both commands, find the work that was written for other settings, or that needs
  `--reference`.
* `upgrade`, `folder_access`: For both commands, open the folder of an earlier release, and keep other users out.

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
