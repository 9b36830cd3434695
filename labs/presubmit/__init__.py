"""The checks of `lab pack`: can the grader import the code, and what works only on the student's machine?

`docs/students/hand-in.md` lists the differences. Two kinds of check complement each other. A run finds any cause, but
only in code that runs in the first seconds. Reading the source also covers code that rarely runs, but finds only the
usual causes.

* `checks`: Runs all checks, and says what they have covered.
* `grader_libraries`: The modules that the grader has installed.
* `local_vs_grader`: Runs the start of a few tests as the grader would, and repeats their failures as `lab test` would.
* `worker`, `worker_protocol`: The process that runs these tests, and its messages.
* `trial_import`, `import_worker`: Import a solution in Python as the grader would, in another process.
* `ruff_check`: Lets ruff find undefined names.
* `import_graph`: Finds the Python code that can run in grading.
* `python_sandbox_lint`, `go_sandbox_lint`, `mentioned_files`: Look for the usual causes in the source.
"""

from typing import Final, NamedTuple

SAME_PID_MESSAGE: Final = (
    "in grading, every server has the process id 1. For an id, use the server's name or a random number"
)


class CheckFailed(Exception):
    """This machine could not run a check. That says nothing about the solution."""


class Discrepancy(NamedTuple):
    """Something that fails or behaves differently in grading."""

    place: str
    """The line of the archive that causes it, as `file:line`, or "" if that is not known."""
    text: str

    def __str__(self) -> str:
        return f"{self.place}: {self.text}" if self.place else self.text


def last_line(text: str) -> str:
    """Return the last line of a process's output, which usually names its error."""
    return text.strip().rpartition("\n")[2].strip()
