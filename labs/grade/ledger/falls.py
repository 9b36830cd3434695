"""The grades that a command has lowered, each with its reason and the way back. This module has no clock and no IO."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from labs.grade.ledger import rules
from labs.grade.ledger.facts import Deadline, reason_key
from labs.grade.ledger.grades import Grade, points
from labs.grade.ledger.questions import option
from labs.grade.ledger.rules import Ledger, Student
from labs.scoring.results import rounded

ROUNDING: Final = 0.02
"""A new scale can change points by this much, although nothing else has changed."""


class Fall(NamedTuple):
    """A grade that has become a smaller share of its maximum."""

    old: Grade
    new: Grade
    reason: str
    undo: list[str]
    """The options of each `lab regrade` that is needed to undo it."""


def falls(before: Ledger, after: Ledger) -> Iterator[Fall]:
    """Compare two ledgers. If a student's new work was still waiting in the first, the earlier work is compared."""
    for name, new in rules.grades(after).items():
        earlier = before.students.get(name)
        old = (rules.grade(before, name) or earlier.last_grade) if earlier else None
        if earlier and old and new.points < _on_scale(old, new) - ROUNDING:
            reason, *own = _explain(old, new, earlier, after.students[name])
            undo = [f"{option('student', name)} {each}" for each in own]
            if new.penalty and before.deadline != after.deadline:
                undo.append(_options_of(before.deadline))
            yield Fall(old, new, reason, undo or [f"{option('student', name)} --extension DAYS"] * bool(new.penalty))


def _options_of(deadline: Deadline) -> str:
    if not deadline.due:
        return "--due none"
    due, days = option("due", f"{deadline.due} {deadline.zone}"), str(deadline.most_days).lower()
    return f"{due} --late-penalty {100 * deadline.penalty:g}% --late-days {days}"


def _earlier_times(earlier: Student, now: Student) -> Iterator[str]:
    """Yield the options that bring back a student's extension, and the time of the hand-in."""
    if (extension := earlier.extension) != now.extension:
        yield option("extension", (extension.until or f"{extension.days:g}") if extension else 0)
    if earlier.times != now.times:
        yield option("handed-in", earlier.times.get(now.number) or now.work.time or "TIME")


def _explain(old: Grade, new: Grade, earlier: Student, now: Student) -> list[str]:
    was = next((each.number for each in old.hand_ins if each.counts), 0)
    if was != now.number and was:
        what = f"hand-in {now.number} ({now.work.label}) counts now" if now.number else new.note
        if old.team != new.team and not now.work.time:
            return [f"the team has changed, and {what}. If that is wrong, correct the class list and grade again"]
        return [what + (f", {new.penalty.reason}" if new.penalty else ""), f"--choose {was}"]
    if changed := [each for reason, each in now.adjustments.items() if each != earlier.adjustments.get(reason)]:
        had = {reason_key(reason): each.amount for reason, each in earlier.adjustments.items() if each.points}
        reasons = {reason_key(each.reason): each.reason for each in changed}
        undo = (f"{option('reason', reason)} --add {had.get(key, 0)}" for key, reason in reasons.items())
        return [f"the correction {', '.join(map(repr, reasons.values()))}", *undo]
    if new.penalty and (points(old.tests), old.max_points) == (points(new.tests), new.max_points):
        return [new.penalty.reason, *_earlier_times(earlier, now)]
    had_status = {test.id: test.status for test in old.tests}
    worse = [test.title for test in new.tests if test.status != "passed" == had_status.get(test.id, "passed")]
    more = f" and {len(worse) - 1} more" * (len(worse) > 1)
    reason = f'it does not pass "{worse[0]}"{more}' if worse else "the points of the tests have changed"
    return [reason, _give_back(old, new, "points from before the regrade")]


def _give_back(old: Grade, new: Grade, reason: str) -> str:
    """Return the correction that restores the old share. It replaces an earlier one with this reason."""
    others = [each for each in (*new.corrections, new.penalty) if each and each.reason != reason]
    missing = _on_scale(old, new) - points(new.tests) - sum(each.points for each in others)
    return f"{option('reason', reason)} --add {rounded(missing):g}"


def _on_scale(old: Grade, new: Grade) -> float:
    return old.points * new.max_points / old.max_points if old.max_points else old.points
