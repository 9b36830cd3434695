"""The grades that a command has changed, each with its reasons. This module has no clock and no IO.

The changes come from a comparison of two ledgers, and not from the command. So no command can forget one.
"""

from collections.abc import Iterator
from typing import NamedTuple

from labs.grade.ledger import rules
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.rules import Ledger
from labs.support.text import counted


class GradeChange(NamedTuple):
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
        reasons = []
        if self.is_from_other_team:
            reasons.append("the team has changed" if new.team else "no longer graded with a team")
        reasons += [*_about_work(old, new), *_about_corrections(old, new), *_about_time(old, new)]
        if new.points > new.max_points:
            reasons.append("this is more than the maximum")
        return "; ".join(reasons)


def earlier_grades(ledger: Ledger) -> dict[str, Grade]:
    """Return the grades that staff have seen. If new work is still waiting for its tests, that is the last grade."""
    grades = {name: rules.grade(ledger, name) or student.last_grade for name, student in ledger.students.items()}
    return {name: grade for name, grade in grades.items() if grade}


def changes(old: dict[str, Grade], new: dict[str, Grade]) -> list[GradeChange]:
    """Return each earlier grade that is different now."""
    had, has = _partners(old), _partners(new)
    return [
        GradeChange(old[name], grade, had[name] != has[name] and old[name].digest not in ("", grade.digest))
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
    is_reweighted = any((was.max_points, was.essential) != (now.max_points, now.essential) for was, now in both)
    if is_reweighted or len(both) < len(had):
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
