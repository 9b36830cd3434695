"""The commands that bring back the grades from before a command. This module has no clock and no IO.

Invariant: each command is tried on a copy of the ledger. The commands for a team are offered only if every member then
has exactly the earlier grade. So there is no list of the cases in which an undo is safe.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.grade.ledger import changes, deadlines, decisions, rules
from labs.grade.ledger.decisions import option
from labs.grade.ledger.facts import Adjustment, Dated, Extension, Fact, Tested, by_team, reason_key
from labs.grade.ledger.grades import Grade, points
from labs.grade.ledger.rules import Ledger
from labs.scoring.results import rounded

GIVEN_BACK: Final = "points from before the regrade"
"""The reason of the correction that makes up for worse results."""


class Undo(NamedTuple):
    """The way back."""

    commands: list[str]
    """The options of each `lab regrade`, in their order."""
    left: list[str]
    """The students who do not get their earlier grade from these commands."""


class _CommandTester:
    """Tries commands on the members of one team."""

    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        self.commands: list[str] = []

    def run(self, student: str, options: str, fact: Fact) -> None:
        self.commands.append(f"{option('student', student)} {options}")
        self.ledger.note(fact)

    def correct(self, adjustment: Adjustment, grade: Grade) -> None:
        fact = decisions.correction(self.ledger, [replace(adjustment, team="")], 0.0)
        self.run(grade.id, decisions.correction_options(adjustment, grade.max_points), fact)

    def differing(self, old: dict[str, Grade]) -> list[str]:
        """Return the members who do not have their earlier grade."""
        grades = {name: rules.grade(self.ledger, name) for name in self.ledger.students if name in old}
        return [name for name, grade in grades.items() if not (grade and changes.is_same(old[name], grade))]


def undo(before: Ledger, after: Ledger, old: dict[str, Grade], new: dict[str, Grade]) -> Undo:
    """Return the way from the grades `new` of the ledger `after` back to the grades `old` of the ledger `before`."""
    found = Undo([], [])
    if before.deadline != after.deadline:
        found.commands.append(decisions.deadline_options(before.deadline))
    for members in by_team(new.values(), lambda grade: grade):
        trial = _CommandTester(after.of(grade.id for grade in members).after(before.deadline))
        if differing := trial.differing(old):
            _take_back(trial, before, old, [new[name] for name in differing])
            if trial.differing(old):
                found.left.extend(differing)
            else:
                found.commands.extend(trial.commands)
    return found


def _take_back(trial: _CommandTester, before: Ledger, earlier: dict[str, Grade], grades: list[Grade]) -> None:
    """Try to give the members with these grades their earlier hand-in, decisions and points."""
    first = earlier[grades[0].id]
    # A choice is for the whole team, so all members must have had this work.
    all_had_it = all(name in earlier and earlier[name].digest == first.digest for name in trial.ledger.students)
    if first.number != grades[0].number and first.digest and all_had_it:
        _choose(trial, first)
    for new in grades:
        old = earlier[new.id]
        if before.deadline.due:
            for options, fact in _earlier_times(before, trial.ledger, old.id):
                trial.run(old.id, options, fact)
        for adjustment in _earlier_corrections(before, trial.ledger, old.id):
            trial.correct(adjustment, new)
        now = rules.grade(trial.ledger, old.id)
        if now and now.digest == old.digest and points(now.tests) < points(old.tests):
            others = sum(each.points for each in (*now.corrections, now.penalty) if each and each.reason != GIVEN_BACK)
            missing = rounded(old.points - points(now.tests) - others)
            trial.correct(Adjustment(old.id, GIVEN_BACK, missing, now.max_points), now)


def _choose(trial: _CommandTester, old: Grade) -> None:
    student = trial.ledger.students[old.id]
    work = student.history[old.number - 1]
    if work.platform is None:  # an earlier release may not have kept its files
        return
    trial.run(old.id, f"--choose {old.number}", decisions.choice(trial.ledger, work, trial.ledger.students, 0.0))
    if student.results is None and (results := student.shelved.get(work.digest)):
        trial.ledger.note(Tested(list(trial.ledger.students), results, 0.0))  # the command runs these tests again


def _earlier_times(before: Ledger, after: Ledger, name: str) -> Iterator[tuple[str, Dated]]:
    earlier, now = before.students[name], after.students[name]
    if decisions.extension_option(earlier.extension) != decisions.extension_option(now.extension):
        extension = replace(earlier.extension, team="") if earlier.extension else Extension(name, 0.0, "", "")
        yield decisions.extension_option(extension), Dated([extension], {}, 0.0)
    time = earlier.times.get(now.number, "")
    is_refused = time and deadlines.has_wrong_year(time, before.deadline)
    if time != now.times.get(now.number, "") and not is_refused:
        yield option("handed-in", time or "none"), Dated([], {name: time}, 0.0)


def _earlier_corrections(before: Ledger, after: Ledger, name: str) -> list[Adjustment]:
    """Return the corrections that replace those which have changed. One of 0 points removes a new one."""
    had, has = (
        {reason_key(reason): each for reason, each in ledger.students[name].adjustments.items() if each.points}
        for ledger in (before, after)
    )
    wanted = {key: replace(each, points=0) for key, each in has.items()} | had
    return [each for key, each in wanted.items() if key not in has or has[key].amount != each.amount]
