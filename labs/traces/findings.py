"""Why a run has failed, as a value. Code decides by this value, and never by the text of a message."""

from typing import Literal, NamedTuple

import msgspec

from labs.traces.events import Subject, Symptom

Cause = Literal["", "not loaded", "not built", "no start", "crash"]
"""Why a test failed, if the reason lies outside of the scenario that it is meant to check. Otherwise empty.

- not loaded: the submission's package could not be imported, or its build has failed.
- not built: the machine could not run the build, for example because it lacks a compiler.
- no start: a fixture could not reach the starting state, so the test's own scenario has not begun.
- crash: the test itself or the harness raised an unexpected exception.
"""


ServerError = Literal["", "unwritten", "breakpoint", "data race"]
"""The errors of a server that get special treatment. Empty for all other failures."""


class UnwrittenCode(NamedTuple):
    """A part of a skeleton that is still to be written."""

    name: str
    file: str


class Frame(NamedTuple):
    """A line of a traceback."""

    file: str
    line: int


class Hint(NamedTuple):
    """The mistakes that a test or an episode is meant to catch, and the rules of the assignment that it checks."""

    catches: str = ""
    rules: tuple[str, ...] = ()

    def __str__(self) -> str:
        if not self.rules:
            return self.catches
        *others, last = self.rules
        rules = f"rules {', '.join(others)} and {last}" if others else f"rule {last}"
        return f"{self.catches} See {rules} of the assignment." if self.catches else f"a breach of {rules}."


class Finding(msgspec.Struct, frozen=True, omit_defaults=True):
    """What has ended a run. `labs.cluster.verdicts.describe` makes it from an exception."""

    error: str = ""
    """The type of the exception, such as "NotInTime"."""
    origin: str = ""
    """Distinguishes this error from others of its type. Usually it is the line of a test or server that raised it."""
    cause: Cause = ""
    symptom: Symptom = ""
    subject: Subject = Subject()
    proof: tuple[int, ...] = ()
    """The numbers of the operations that prove that the history is not linearizable, the wrong one first."""
    frames: tuple[Frame, ...] = ()
    """The lines of tests and their helpers in the traceback."""
    episode: Hint | None = None
    """In a sweep, the hint of the episode. None if the run failed before the episode was triggered."""
    server_error: ServerError | None = None
    """None until `labs.scoring.server_errors.with_server_error` has set it, and in the runs of earlier releases."""
    unwritten: UnwrittenCode | None = None

    @property
    def signature(self) -> tuple[str, str]:
        """A value that is equal for runs that fail in the same way."""
        return self.error, self.origin

    def is_like(self, other: "Finding") -> bool:
        """A looser comparison than `signature`. One mistake can cause wrong answers, or hangs, at many lines."""
        if self.symptom in ("wrong", "hang"):
            return (self.symptom, self.cause) == (other.symptom, other.cause)
        return self.signature == other.signature
