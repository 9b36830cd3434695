"""The grades that a command has changed, each with its reasons. This module has no clock and no IO.

The changes come from a comparison of two ledgers, and not from the command. So no command can forget one.
"""

from collections.abc import Iterator
from typing import NamedTuple

from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import Grade
from labs.support.text import pluralize


class GradeChange(NamedTuple):
    """A grade before and after a command."""

    old: Grade
    new: Grade
    is_from_other_team: bool
    """Whether the student's partners have changed, and the graded files have changed, too."""

    @property
    def is_lower(self) -> bool:
        """Whether the grade is a smaller share of its maximum now."""
        if self.old.points is None or self.new.points is None:
            return False
        # This compares the two fractions without a division, because a maximum may be 0.
        return self.new.points * self.old.max_points < self.old.points * self.new.max_points

    @property
    def reason(self) -> str:
        """All that is different now, in words."""
        old, new = self.old, self.new
        if new.points is None:
            return new.pending_reason
        reasons = []
        if self.is_from_other_team:
            reasons.append("the team has changed" if new.team else "no longer graded with a team")
        reasons += [*_about_work(old, new), *_about_corrections(old, new), *_about_time(old, new)]
        if new.points > new.max_points:
            reasons.append("this is more than the maximum")
        return "; ".join(reasons) or "it is final now"


def changes(old: dict[str, Grade], new: dict[str, Grade]) -> list[GradeChange]:
    """Return each earlier grade that is different now."""
    old_teammates, new_teammates = _teammates(old), _teammates(new)
    changed = []
    for name, grade in new.items():
        if name in old and not is_same(old[name], grade):
            stays_in_team = (grade.split_team or old[name].split_team) and _team(grade) == _team(old[name])
            has_other_teammates = old_teammates[name] != new_teammates[name] and not stays_in_team
            has_other_work = old[name].digest not in ("", grade.digest)
            changed.append(GradeChange(old[name], grade, has_other_teammates and has_other_work))
    return changed


def _team(grade: Grade) -> str:
    return grade.team or grade.split_team


def _teammates(grades: dict[str, Grade]) -> dict[str, set[str]]:
    """Return, for each student, the ids of all who share the student's work."""
    teammates: dict[str, set[str]] = {}
    for members in by_team(grades.values(), lambda grade: grade):
        team = {grade.id for grade in members}
        teammates |= dict.fromkeys(team, team)
    return teammates


def is_same(old: Grade, new: Grade) -> bool:
    """Whether both grades are pending, or both are final with the same entries in a gradebook."""
    if old.points is None or new.points is None:
        return old.points is new.points
    return has_same_total(old, new)


def has_same_total(old: Grade, new: Grade) -> bool:
    """Whether both grades would give the same entries in a gradebook if they were final.

    The days late are compared, too, because a course that allows some free late days records them.
    """
    if (old.days_late or 0) != (new.days_late or 0):
        return False
    return old.total == new.total and (old.max_points == new.max_points or not new.total)


def _about_work(old: Grade, new: Grade) -> Iterator[str]:
    is_same_work = (old.digest, old.number) == (new.digest, new.number)
    if new.outcome == "held":
        yield new.note
    elif is_same_work and old.outcome == "held":
        yield "it is no longer held"
    elif is_same_work and old.outcome == "not tested":
        yield "its tests have run"
    elif is_same_work:
        yield from _about_tests(old, new)
    elif new.number:
        yield f"attempt {new.number} ({new.hand_ins[new.number - 1].label}) counts now"
    else:
        yield new.note


def _about_tests(old: Grade, new: Grade) -> Iterator[str]:
    old_tests = {test.id: test for test in old.tests}
    pairs = [(old_tests[test.id], test) for test in new.tests if test.id in old_tests]
    worse = [now.title for was, now in pairs if was.status == "passed" and now.status != "passed"]
    better = [now.title for was, now in pairs if was.status != "passed" and now.status == "passed"]
    if worse:
        yield f"it no longer passes {_first_and_count(worse)}"
    if better:
        yield f"it now passes {_first_and_count(better)}"
    if added := len(new.tests) - len(pairs):
        verb = "is" if added == 1 else "are"
        yield f"there {verb} {pluralize(added, 'new test')}"
    is_reweighted = any((was.max_points, was.essential) != (now.max_points, now.essential) for was, now in pairs)
    has_other_results = any((was.points, was.status) != (now.points, now.status) for was, now in pairs)
    if is_reweighted or len(pairs) < len(old_tests):
        yield "the points of the tests have changed"
    elif has_other_results and not (worse or better):
        yield "its tests have other results"


def _first_and_count(titles: list[str]) -> str:
    first = f'"{titles[0]}"'
    return f"{first} and {len(titles) - 1} more" if len(titles) > 1 else first


def _about_corrections(old: Grade, new: Grade) -> Iterator[str]:
    if old.max_points == new.max_points:  # a new maximum rescales every correction, which is not worth listing
        yield from (str(each) for each in new.corrections if each not in old.corrections)
    reasons = {each.reason for each in new.corrections}
    yield from (f"the correction {each.reason!r} is removed" for each in old.corrections if each.reason not in reasons)


def _about_time(old: Grade, new: Grade) -> Iterator[str]:
    if old.days_late and old.days_late != new.days_late:
        if new.days_late:
            lateness = new.lateness
        elif new.days_late is None and new.timing.due and new.digest:
            lateness = "its time is in doubt"
        else:
            lateness = "no longer late"
        yield f"{lateness} (before: {pluralize(old.days_late, 'day')})"
    elif old.penalty != new.penalty or (new.days_late and not old.days_late):
        yield new.lateness
