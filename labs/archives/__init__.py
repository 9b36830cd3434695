"""The archive that a student hands in.

* `pack`: `lab pack` makes it, and reads it back with the grader's code.
* `rehearsal`: Finds the products of a build, and tries a program in the sandbox.
* `unpacking`: Copies or unpacks a submission that nobody trusts.
* `commits`: Reads the time of its last commit.
* `apart`: Runs the unpacking in a process with limits.
"""
