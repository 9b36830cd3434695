"""Signs that staff have used the due date or the roster of another lab. This module has no clock and no IO."""

from collections.abc import Iterator
from typing import Final

from labs.grade.ledger import deadlines
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grade_changes import GradeChange
from labs.grade.ledger.late_marks import with_corrected_zone

MAX_COINCIDENTAL_HAND_INS: Final = 2
"""Up to this many hand-ins can all be late, or all be early, by chance."""


def sanity_warnings(before: Ledger, after: Ledger, changed: list[GradeChange]) -> Iterator[str]:
    """Yield the signs of a slip in a command that has turned the ledger `before` into `after`."""
    deadline = after.deadline
    if not deadline.due or before.deadline.due == deadline.due:
        return
    if before.deadline.due and changed and _count_hand_ins(after) > _count_hand_ins(before):
        yield "this command has both added work and moved the due date. Was it meant for another --out?"
    if after.confirmed_due == deadline.due:  # otherwise these doubts are questions about the grades
        yield from doubts_about_due_date(after)


def doubts_about_due_date(ledger: Ledger) -> Iterator[str]:
    """Compare the due date with the times that platforms and rosters give."""
    deadline = ledger.deadline
    times = []
    teams_with_time = 0
    for members in by_team(ledger.students.values(), lambda student: student.work):
        student = members[0]
        team_times = [
            work.time or with_corrected_zone(student.hints_of(work), student.found_at[number], deadline, None).listed
            for number, work in enumerate(student.history, 1)
        ]
        times += [deadlines.format_time(time, deadline) for time in team_times if time]
        if any(team_times):
            teams_with_time += 1
    if teams_with_time < 2:
        return
    first, last = min(times), max(times)
    fewest_days_late = deadlines.days_late(first, deadline, None)
    is_more_than_few = teams_with_time > MAX_COINCIDENTAL_HAND_INS
    if (fewest_days_late and is_more_than_few) or deadlines.forfeits_all_points(
        fewest_days_late, deadline, ledger.maximum
    ):
        yield f"every attempt with a time is late, and the first is from {first}. Is the due date right?"
    last_found = max(time for student in ledger.students.values() for time in student.found_at.values())
    was_collected_after_due_date = deadlines.days_late(deadlines.from_timestamp(last_found), deadline, None)
    if (
        deadline.due == ledger.first_due
        and was_collected_after_due_date
        and is_more_than_few
        and deadlines.is_early(last, deadline)
    ):
        yield f"the last attempt with a time is from {last}. Do the due date and the roster fit this lab?"


def _count_hand_ins(ledger: Ledger) -> int:
    return sum(len(student.history) for student in ledger.students.values())
