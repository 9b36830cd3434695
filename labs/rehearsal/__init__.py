"""The checks of `lab pack`: what works on a student's machine, but would not in grading?

`docs/students/hand-in.md` lists the differences. Two kinds of check complement each other:

* `comparison`: Plays the beginning of a few tests as the grader would, and repeats their failures as `lab test` would.
  It finds any cause, but only in code that runs in the first seconds. `worker` is the process that plays the tests.
* `python_source`, `python_versions`, `go_source`, `file_names`: Read the source. They also see code that rarely runs,
  but know only the usual causes.

`checks` runs them all. `libraries` lists the modules that the grader has installed.
"""

from typing import Final, NamedTuple

SAME_PID: Final = "in grading, every server has the process id 1. For an id, use the server's name or a random number"


class Difference(NamedTuple):
    """Something that behaves differently in grading."""

    place: str
    """The line of the archive that causes it, as `file:line`, or "" if that is not known."""
    text: str

    def __str__(self) -> str:
        return f"{self.place}: {self.text}" if self.place else self.text
