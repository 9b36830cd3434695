"""The commands that bring back the grades from before a command. This module has no clock and no IO.

Invariant: each command is tried on a copy of the ledger. The commands for a team are offered only if every member then
has exactly the earlier `Grade.total`. So this module needs no rules about when an undo is safe.
"""

from collections.abc import Iterator
from itertools import groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.grade.ledger import compute_grades, deadlines, decisions, grade_changes
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.decisions import option
from labs.grade.ledger.facts import Adjustment, DatesChanged, Extension, Fact, Tested, by_team, reason_key
from labs.grade.ledger.grades import Grade, points
from labs.scoring.results import round_points

RESTORED_POINTS_REASON: Final = "points from before the regrade"
"""The reason of the correction that makes up for worse results."""


class UndoPlan(NamedTuple):
    """The commands that bring back earlier grades."""

    commands: list[str]
    """The options of each `lab regrade`, in their order."""
    left: list[str]
    """The students who do not get their earlier grade from these commands."""


class _CommandTester:
    """Tries commands on the members of one team."""

    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        self._steps: list[tuple[str, str]] = []

    @property
    def commands(self) -> Iterator[str]:
        """The options of each command so far. Consecutive members with the same options share one."""
        for options, steps in groupby(self._steps, key=lambda step: step[1]):
            yield " ".join([*(option("student", student) for student, _ in steps), options])

    def run(self, student: str, options: str, fact: Fact) -> None:
        self._steps.append((student, options))
        self.ledger.note(fact)

    def correct(self, adjustment: Adjustment, grade: Grade) -> None:
        fact = decisions.correction(self.ledger, [replace(adjustment, team="")], 0.0)
        self.run(grade.id, decisions.correction_options(adjustment, grade.max_points), fact)

    def differing(self, old: dict[str, Grade]) -> list[str]:
        """Return the members who do not have their earlier grade."""
        grades = {name: compute_grades.grade(self.ledger, name) for name in self.ledger.students if name in old}
        return [
            name for name, grade in grades.items() if not (grade and grade_changes.has_same_total(old[name], grade))
        ]


def undo(before: Ledger, after: Ledger, old: dict[str, Grade], new: dict[str, Grade]) -> UndoPlan:
    """Return the commands that turn the `new` grades back into the `old` ones.

    The `old` grades are those of the ledger `before`, and the `new` ones are those of `after`.
    """
    way_back = UndoPlan([], [])
    if before.deadline != after.deadline:
        way_back.commands.append(decisions.deadline_options(before.deadline))
    for members in by_team(new.values(), lambda grade: grade):
        team_ledger = after.of(grade.id for grade in members)
        tester = _CommandTester(team_ledger.after(before.deadline))
        if differing := tester.differing(old):
            _take_back(tester, before, old, [new[name] for name in differing])
            if tester.differing(old):
                way_back.left.extend(differing)
            else:
                way_back.commands.extend(tester.commands)
    return way_back


def _take_back(tester: _CommandTester, before: Ledger, earlier: dict[str, Grade], grades: list[Grade]) -> None:
    """Try to give some members of a team their earlier hand-in, extension, time, corrections and points.

    `grades` are the current grades of these members. `earlier` has the grades to go back to.
    """
    first = earlier[grades[0].id]
    # A choice is for the whole team, so all members must have had this work.
    all_had_it = all(name in earlier and earlier[name].digest == first.digest for name in tester.ledger.students)
    if first.number != grades[0].number and first.digest and all_had_it:
        _choose(tester, first)
    for new in grades:
        old = earlier[new.id]
        if before.deadline.due:
            for options, fact in _earlier_times(before, tester.ledger, old.id):
                tester.run(old.id, options, fact)
        for adjustment in _earlier_corrections(before, tester.ledger, old.id):
            tester.correct(adjustment, new)
        _give_back_points(tester, old)


def _give_back_points(tester: _CommandTester, old: Grade) -> None:
    """If the same files now get fewer points from the tests, add a correction that restores the old total."""
    current = compute_grades.grade(tester.ledger, old.id)
    if old.points is None or current is None:
        return
    if current.digest == old.digest and points(current.tests) < points(old.tests):
        corrections = [*current.corrections, current.penalty]
        other_points = sum(each.points for each in corrections if each and each.reason != RESTORED_POINTS_REASON)
        missing = round_points(old.points - points(current.tests) - other_points)
        tester.correct(Adjustment(old.id, RESTORED_POINTS_REASON, missing, current.max_points), current)


def _choose(tester: _CommandTester, old: Grade) -> None:
    student = tester.ledger.students[old.id]
    work = student.history[old.number - 1]
    if not work.has_stored_files:
        return
    tester.run(old.id, f"--choose {old.number}", decisions.choice(tester.ledger, work, tester.ledger.students, 0.0))
    if student.results is None and (results := student.inactive_results.get(work.digest)):
        tester.ledger.note(Tested(list(tester.ledger.students), results, 0.0))  # the command runs these tests again


def _earlier_times(before: Ledger, after: Ledger, name: str) -> Iterator[tuple[str, DatesChanged]]:
    """Yield the options and the facts that restore a student's extension and the time that staff had named."""
    earlier, current = before.students[name], after.students[name]
    if decisions.extension_option(earlier.extension) != decisions.extension_option(current.extension):
        extension = replace(earlier.extension, team="") if earlier.extension else Extension(name, 0.0, "", "")
        yield decisions.extension_option(extension), DatesChanged([extension], {}, 0.0)
    time = earlier.times.get(current.number, "")
    is_refused = time and deadlines.has_wrong_year(time, before.deadline)
    if time != current.times.get(current.number, "") and not is_refused:
        yield option("handed-in", time or "none"), DatesChanged([], {name: time}, 0.0)


def _earlier_corrections(before: Ledger, after: Ledger, name: str) -> list[Adjustment]:
    """Return the corrections that turn a student's corrections in `after` back into those in `before`.

    A correction that is new in `after` is removed by one of 0 points.
    """
    old, new = _corrections_by_reason(before, name), _corrections_by_reason(after, name)
    removals = {key: replace(each, points=0) for key, each in new.items()}
    wanted = removals | old
    return [each for key, each in wanted.items() if key not in new or new[key].amount != each.amount]


def _corrections_by_reason(ledger: Ledger, name: str) -> dict[str, Adjustment]:
    adjustments = ledger.students[name].adjustments
    return {reason_key(reason): each for reason, each in adjustments.items() if each.points}
