"""The archive that a student hands in.

* `pack`: Makes the archive for `lab pack`, and reads it back with the grader's code.
* `build_artifacts`: Finds out for `lab pack` which files a build makes.
* `unpacking`: Copies or unpacks an untrusted submission.
* `submission_option`: Unpacks an archive that `--submission` names.
* `commit_time`: Reads the time of a submission's last commit.
* `limited_process`: Runs the unpacking in a process with limits.
"""
