"""The grades that a command has changed, each with its reasons. This module has no clock and no IO.

The changes come from a comparison of two ledgers, and not from the command. So no command can forget one.
"""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final, NamedTuple

from labs.grade.ledger import deadlines, rules
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.rules import Ledger
from labs.support.text import counted

FEW: Final = 2
"""So few hand-ins can all be late by chance."""
LONG_BEFORE: Final = timedelta(days=10)
"""In any class, somebody hands in less than this before the due date."""


class Change(NamedTuple):
    """A grade before and after a command."""

    old: Grade
    new: Grade
    is_from_other_team: bool
    """Whether the student has both other partners and other work."""

    @property
    def is_lower(self) -> bool:
        """Whether the grade is a smaller share of its maximum now."""
        return self.new.points * self.old.max_points < self.old.points * self.new.max_points

    @property
    def reason(self) -> str:
        """All that is different now, in words."""
        old, new = self.old, self.new
        reasons = ["the team has changed"] if self.is_from_other_team else []
        reasons += [*_about_work(old, new), *_about_corrections(old, new), *_about_time(old, new)]
        if new.points > new.max_points:
            reasons.append("this is more than the maximum")
        return "; ".join(reasons)


def earlier_grades(ledger: Ledger) -> dict[str, Grade]:
    """Return the grades that staff have seen. If new work is still waiting for its tests, that is the last grade."""
    grades = {name: rules.grade(ledger, name) or student.last_grade for name, student in ledger.students.items()}
    return {name: grade for name, grade in grades.items() if grade}


def changes(old: dict[str, Grade], new: dict[str, Grade]) -> list[Change]:
    """Return each earlier grade that is different now."""
    had, has = _partners(old), _partners(new)
    return [
        Change(old[name], grade, had[name] != has[name] and old[name].digest not in ("", grade.digest))
        for name, grade in new.items()
        if name in old and not is_same(old[name], grade)
    ]


def _partners(grades: dict[str, Grade]) -> dict[str, set[str]]:
    teams = [{grade.id for grade in members} for members in by_team(grades.values(), lambda grade: grade)]
    return {name: team for team in teams for name in team}


def is_same(old: Grade, new: Grade) -> bool:
    """Whether a gradebook would get the same from both grades. With slip days, it also gets the days late."""
    if old.is_pending or new.is_pending:
        return old.is_pending == new.is_pending
    if (old.days_late or 0) != (new.days_late or 0):
        return False
    return old.points == new.points and (old.max_points == new.max_points or not new.points)


def doubts(before: Ledger, after: Ledger, changed: list[Change]) -> Iterator[str]:
    """Yield the reasons to check a command once more. Most are signs that an option belongs to another lab."""
    awaited = [change.new.id for change in changed if change.new.is_awaited]
    if awaited and not before.last_collected:
        yield f"An earlier release has exported a grade for {', '.join(awaited)}, whose work may still come."
    deadline = after.deadline
    if not deadline.due or before.deadline.due == deadline.due:
        return
    if before.deadline.due and changed and _hand_ins(after) > _hand_ins(before):
        yield "This command has both added work and moved the due date. Was it meant for another --out?"
    times, teams = _platform_times(after)
    if teams < 2:
        return
    days = deadlines.days_late(min(times), deadline, None)
    if (days and teams > FEW) or deadlines.gives_nothing(days, deadline, after.maximum):
        yield f"Every hand-in with a time is late, and the first is from {min(times)}. Is the due date right?"
    is_over = deadlines.days_late(deadlines.at(after.last_collected), deadline, None)
    is_early = deadlines.local(max(times), deadline) < deadlines.own_due(deadline, None) - LONG_BEFORE
    if is_over and is_early and teams > FEW and not before.deadline.due:
        yield f"The last hand-in with a time is from {max(times)}. Do the due date and the class list fit this lab?"


def _hand_ins(ledger: Ledger) -> int:
    return sum(len(student.history) for student in ledger.students.values())


def _platform_times(ledger: Ledger) -> tuple[list[str], int]:
    """Return the times that platforms and class lists give, and the number of students or teams that have one."""
    times, teams = [], 0
    for student, *_ in by_team(ledger.students.values(), lambda student: student.work):
        theirs = [work.time or student.clues_of(work).listed for work in student.history]
        times += [deadlines.shown(time, ledger.deadline) for time in theirs if time]
        if any(theirs):
            teams += 1
    return times, teams


def _about_work(old: Grade, new: Grade) -> Iterator[str]:
    if (old.digest, old.number) != (new.digest, new.number):
        yield f"hand-in {new.number} ({new.hand_ins[new.number - 1].label}) counts now" if new.number else new.note
        return
    had = {test.id: test for test in old.tests}
    both = [(had[test.id], test) for test in new.tests if test.id in had]
    worse = [now.title for was, now in both if was.status == "passed" != now.status]
    better = [now.title for was, now in both if was.status != "passed" == now.status]
    for verb, titles in (("no longer passes", worse), ("now passes", better)):
        if titles:
            yield f'it {verb} "{titles[0]}"' + (f" and {len(titles) - 1} more" if titles[1:] else "")
    if added := len(new.tests) - len(both):
        yield f"there {'is' if added == 1 else 'are'} {counted(added, 'new test')}"
    if len(both) < len(had) or any(
        (was.max_points, was.essential) != (now.max_points, now.essential) for was, now in both
    ):
        yield "the points of the tests have changed"
    elif not (worse or better) and any((was.points, was.status) != (now.points, now.status) for was, now in both):
        yield "its tests have other results"


def _about_corrections(old: Grade, new: Grade) -> Iterator[str]:
    if old.max_points == new.max_points:  # otherwise, the corrections have only kept their share
        yield from (str(each) for each in new.corrections if each not in old.corrections)
    reasons = {each.reason for each in new.corrections}
    yield from (f"the correction {each.reason!r} is removed" for each in old.corrections if each.reason not in reasons)


def _about_time(old: Grade, new: Grade) -> Iterator[str]:
    if new.is_awaited:
        yield f"the work is due {new.timing.own_due}, and no later download of the class has been graded"
    elif old.is_awaited and not new.digest:
        yield "nothing that can be graded has come by the due date"
    elif old.days_late and old.days_late != new.days_late:
        now = "its time is in doubt" if new.days_late is None and new.timing.due and new.digest else "no longer late"
        yield f"{new.lateness if new.days_late else now} (before: {counted(old.days_late, 'day')})"
    elif old.penalty != new.penalty or (new.days_late and not old.days_late):
        yield new.lateness
