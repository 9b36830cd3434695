"""The archive that a student hands in.

* `pack`: `lab pack` makes it, and reads it back with the grader's code.
* `unpacking`: Copies or unpacks a submission that nobody trusts.
* `apart`: Runs the unpacking in a process with limits.
"""
