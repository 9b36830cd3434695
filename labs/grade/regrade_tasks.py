"""The tasks of `lab regrade`. The fields of a task are the options that apply to it, and all others are refused."""

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Final

from labs.support.exit_status import BadUsage


@dataclass(frozen=True, kw_only=True)
class ForStudents:
    """A task that can be limited to some students."""

    students: tuple[str, ...] = ()
    teams: tuple[str, ...] = ()

    @property
    def names_anybody(self) -> bool:
        """Whether it has `--student` or `--team`."""
        return bool(self.students or self.teams)


@dataclass(frozen=True)
class RunAgain(ForStudents):
    """Run tests again."""

    keyword: str | None = None
    only: tuple[str, ...] = ()
    """The kinds of tests to run again: failed, inconclusive, not-run, outdated. If it is empty, all do."""
    best: bool = False

    @property
    def is_full(self) -> bool:
        """Whether all tests of the whole class run. Only then can the folder get another scale."""
        return not (self.names_anybody or self.only) and self.keyword is None


@dataclass(frozen=True)
class Reweight:
    """Give the stored results today's points."""

    points: bool


@dataclass(frozen=True)
class Correct(ForStudents):
    """Add points by hand, or a percentage of the maximum such as "-10%"."""

    add: str = ""
    reason: str = ""


@dataclass(frozen=True)
class CorrectFromTable:
    """Like `Correct`, for each row of a table. `reason` is for the rows without one."""

    corrections: Path
    reason: str | None = None


@dataclass(frozen=True)
class ChangeTimes(ForStudents):
    """Change the deadline, grant extensions, or say when work was handed in."""

    due: str | None = None
    late_penalty: str | None = None
    late_days: str | None = None
    extension: str | None = None
    handed_in: str | None = None
    extensions: Path | None = None


@dataclass(frozen=True)
class ListHandIns(ForStudents):
    """Only list the attempts."""

    hand_ins: bool


@dataclass(frozen=True)
class Choose(ForStudents):
    """Let the attempt with this number count."""

    choose: int


@dataclass(frozen=True)
class DecideTyped(ForStudents):
    """Whether to "keep" or to "replace" the numbers that were typed into the gradebook."""

    gradebook: str


@dataclass(frozen=True)
class Accept(ForStudents):
    """Answer the open questions of one kind: "choices", "missing-labs", "times", or one of `ACCEPTED_KINDS`."""

    accept: str


@dataclass(frozen=True)
class AddReference:
    """Let the class use more reference solutions."""

    reference: str


Task = (
    RunAgain
    | Reweight
    | Correct
    | CorrectFromTable
    | ChangeTimes
    | ListHandIns
    | Choose
    | DecideTyped
    | Accept
    | AddReference
)
_TASKS: Final[dict[str, type[Task]]] = {
    "corrections": CorrectFromTable,
    "add": Correct,
    "reason": Correct,
    "points": Reweight,
    "hand_ins": ListHandIns,
    "choose": Choose,
    "gradebook": DecideTyped,
    "accept": Accept,
    "reference": AddReference,
    **dict.fromkeys(("due", "late_penalty", "late_days", "extension", "handed_in", "extensions"), ChangeTimes),
}
"""The first of these options that is given chooses the task. Without any, tests run again."""
_MAY_RUN_TESTS: Final = (RunAgain, Choose, Accept, AddReference)
_RESOURCES: Final = ("at_once", "workers", "seconds", "limits", "cluster")
"""These options apply to the tasks that may run tests, but are not among their fields."""


def parse(options: Mapping[str, Any]) -> Task:
    """Return the task with these options. One that is not given is None, False or (). Raises `BadUsage`."""
    given = {name: value for name, value in options.items() if value not in (None, False, ())}
    chooser = next((name for name in _TASKS if name in given), "")
    task = _TASKS.get(chooser, RunAgain)
    own = {field.name for field in fields(task)} | set(_RESOURCES if task in _MAY_RUN_TESTS else ())
    if others := [_flag(name) for name in given if name not in own]:
        raise BadUsage(
            f"{_flag(chooser)} does not go with {' and '.join(others)}. Use a lab regrade of its own for each task"
        )
    return task(**{name: value for name, value in given.items() if name not in _RESOURCES})


def _flag(name: str) -> str:
    irregular = {"students": "--student", "teams": "--team", "keyword": "-k", "at_once": "-n"}
    return irregular.get(name, f"--{name.replace('_', '-')}")
