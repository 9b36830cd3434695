"""Why a run has failed, as a value. Code decides by this value, and never by the text of a message."""

import re
from typing import Final, Literal, NamedTuple

import msgspec

from labs.traces.events import Subject, Symptom

Cause = Literal["", "not loaded", "not built", "no start", "crash", "machine limit", "interrupted"]
"""Why a test failed, if the reason lies outside of the scenario that it is meant to check. Otherwise empty.

- not loaded: the submission's package could not be imported, or its build has failed.
- not built: the machine could not run the build, for example because it lacks a compiler.
- machine limit: the machine allows too few processes, open files or the like, or its disk is full.
- interrupted: the machine slept, the command was paused, or something killed our process or removed our files.
- no start: a fixture could not reach the starting state, so the test's own scenario has not begun.
- crash: the test itself or the harness raised an unexpected exception.
"""

NOT_RUN_CAUSES: Final[tuple[Cause, ...]] = ("not loaded", "not built")
"""The causes of a failure in which none of the solution's code has run."""


ServerError = Literal["", "unwritten", "breakpoint", "data race"]
"""The errors of a server that get special treatment. Empty for all other failures."""


ReadAnomaly = Literal["", "lost", "twice"]
"""What the history shows about a wrong Get. Empty if it shows neither, and for all other failures.

- lost: the result lacks a write, or is an older value.
- twice: the result has an Append more often than it was sent.
"""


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
    symptom: str = ""
    """The failures that these mistakes explain. See `Finding.shows`."""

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
    anomaly: ReadAnomaly = ""
    hint: str = ""
    """The text for this symptom from a `catches` block around the failed check."""

    def shows(self, symptom: str) -> bool:
        """Whether the failure has this symptom or anomaly. Every failure has the symptom ""."""
        return symptom in ("", self.symptom, self.anomaly)

    # --- Is it the same failure? The answer depends on what may differ between the two runs. -------------------------

    @property
    def signature(self) -> tuple[str, str]:
        """The type and the origin of the error, which `is_same` compares."""
        return self.error, self.origin

    def is_same(self, other: Finding) -> bool:
        """Whether both are the same error at the same line.

        `lab shrink` uses this, because the user has asked for a smaller run of exactly this failure.
        """
        return self.signature == other.signature

    def is_like(self, other: Finding) -> bool:
        """Like `is_same`, but all wrong answers count as one failure, and so do all hangs.

        This is for leaving out faults, or steps of a program. Without them, another check often notices the mistake.
        """
        if self.symptom in ("wrong", "hang"):
            return (self.symptom, self.cause) == (other.symptom, other.cause)
        return self.is_same(other)

    def signature_across_edits(self, test_line: str, headline: str) -> str:
        """Return a text that is equal for runs that fail in the same way, even if the solution was edited in between.

        If a server has stopped, `origin` is a line of the solution, whose number changes with each edit above it. Then
        the `headline` of the message is used instead, without any line numbers.
        """
        if self.symptom in ("wrong", "hang"):
            return " ".join([*self.signature, test_line])
        return "stopped: " + re.sub(r"(\.py|\.go):\d+", r"\1", headline)
