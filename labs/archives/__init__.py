"""The archive that a student hands in.

* `pack`: Makes the archive for `lab pack`, and reads it back with the grader's code.
* `products`: Finds out for `lab pack` which files a build makes.
* `unpacking`: Copies or unpacks an untrusted submission.
* `as_submission`: Unpacks an archive that `--submission` names.
* `commits`: Reads the time of a submission's last commit.
* `apart`: Runs the unpacking in a process with limits.
"""
