"""Run the tests whose results are missing.

* `copy_submissions`: Examines the work, and copies what is new. `submission_store` keeps the files of all hand-ins.
* `known_hand_ins`: Recognises a hand-in that is unchanged, or has changed only outside the graded labs.
* `missing_labs`: Finds the work that needs `--reference`.
* `grader`: Starts the jobs, and shows their `progress`.
* `job`: Grades one submission: it starts `lab test` as a process, watches it, and reads its results.
* `replay_commands`: The commands with which a student repeats a failed test.
* `local`: Runs jobs on this machine. `concurrency` decides how many run in parallel.
* `dask_cluster`: Runs jobs on other machines.
"""
