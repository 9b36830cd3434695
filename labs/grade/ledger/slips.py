"""Signs that a command has a time or a class list of another lab. This module has no clock and no IO.

Unlike a question, a sign is shown only by the command that causes it. If all is right, staff need not answer.
"""

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from labs.grade.ledger import deadlines
from labs.grade.ledger.changes import Change
from labs.grade.ledger.facts import Deadline, by_team
from labs.grade.ledger.rules import Ledger

FEW: Final = 2
"""So few hand-ins can all be late, or all be early, by chance."""
LONG_BEFORE: Final = timedelta(days=10)
"""Hardly anybody hands in earlier than this before the due date."""


def signs(before: Ledger, after: Ledger, changed: list[Change]) -> Iterator[str]:
    """Yield the reasons to check a command once more."""
    awaited = [change.new.id for change in changed if change.new.is_awaited]
    if awaited and not before.last_collected:
        yield f"An earlier release has exported a grade for {', '.join(awaited)}, whose work may still come."
    if not after.deadline.due:
        return
    for time in sorted(_named_times(after) - _named_times(before)):
        if _is_early(time, after.deadline):
            yield f"--handed-in {time} is long before the due date. Is it left over from another lab?"
    if before.deadline.due == after.deadline.due:
        return
    if before.deadline.due and changed and _hand_ins(after) > _hand_ins(before):
        yield "This command has both added work and moved the due date. Was it meant for another --out?"
    yield from _about_due_date(after, is_first=not before.deadline.due)


def _about_due_date(ledger: Ledger, is_first: bool) -> Iterator[str]:
    """Compare a new due date with the times that platforms and class lists give."""
    deadline, times, teams = ledger.deadline, [], 0
    for student, *_ in by_team(ledger.students.values(), lambda student: student.work):
        theirs = [work.time or student.clues_of(work).listed for work in student.history]
        times += [deadlines.shown(time, deadline) for time in theirs if time]
        if any(theirs):
            teams += 1
    if teams < 2:
        return
    first, last = min(times), max(times)
    days = deadlines.days_late(first, deadline, None)
    if (days and teams > FEW) or deadlines.gives_nothing(days, deadline, ledger.maximum):
        yield f"Every hand-in with a time is late, and the first is from {first}. Is the due date right?"
    is_over = deadlines.days_late(deadlines.at(ledger.last_collected), deadline, None)
    if is_first and is_over and teams > FEW and _is_early(last, deadline):
        yield f"The last hand-in with a time is from {last}. Do the due date and the class list fit this lab?"


def _is_early(time: str, deadline: Deadline) -> bool:
    return deadlines.local(time, deadline) < deadlines.own_due(deadline, None) - LONG_BEFORE


def _named_times(ledger: Ledger) -> set[str]:
    return {time for student in ledger.students.values() for time in student.times.values() if time}


def _hand_ins(ledger: Ledger) -> int:
    return sum(len(student.history) for student in ledger.students.values())
