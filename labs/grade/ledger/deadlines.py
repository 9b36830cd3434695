"""Days late and their penalty. This module has no clock and no IO.

Times are texts in ISO format. One without an offset is in the zone of the due date. Days are those of that zone's
calendar, so a change to summer time moves no deadline. Seconds are ignored: 23:59:30 meets a due date of 23:59.
"""

import math
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from labs.grade.ledger.facts import Deadline, Extension
from labs.grade.ledger.grades import Correction, points_text
from labs.scoring.results import Points, round_points
from labs.support.text import pluralize

MINUTES_PER_DAY: Final = 24 * 60
WRONG_YEAR_THRESHOLD: Final = timedelta(days=300)
"""If the time of a hand-in is more than this long before the due date, we assume that its year is wrong."""
EARLY_THRESHOLD: Final = timedelta(days=10)
"""Hardly anybody hands in earlier than this before the due date."""


def zone_named(name: str) -> tzinfo | None:
    """Return a zone such as "Europe/Berlin" or "+01:00". Raises `ValueError`, `KeyError` and `OSError`."""
    if name[0] in "+-":
        return datetime.fromisoformat(f"2000-01-01T00:00{name}").tzinfo
    return ZoneInfo(name)


def from_timestamp(seconds: float) -> str:
    """Return the time that is this many seconds after the beginning of 1970."""
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def local_time(time: str, deadline: Deadline) -> datetime:
    """Return what a clock in the zone of the due date shows at this time."""
    moment = datetime.fromisoformat(time)
    if moment.tzinfo:
        moment = moment.astimezone(zone_named(deadline.zone))
    return moment.replace(tzinfo=None, second=0, microsecond=0)


def is_after(time: str, seconds: float, deadline: Deadline) -> bool:
    """Whether a time is later than one in seconds since 1970."""
    return local_time(time, deadline) > local_time(from_timestamp(seconds), deadline)


def format_time(time: str, deadline: Deadline) -> str:
    """Like `local_time`, as a text."""
    return local_time(time, deadline).isoformat(" ", "minutes")


def extended_due_date(deadline: Deadline, extension: Extension | None) -> datetime:
    """Return the due date of a student with this extension."""
    due = local_time(deadline.due, deadline)
    if extension is None:
        return due
    if extension.until:
        return max(due, local_time(extension.until, deadline))
    return due + timedelta(minutes=round(extension.days * MINUTES_PER_DAY))


def extension_text(extension: Extension | None, deadline: Deadline) -> str:
    """Return "of 2 days" or "until 2026-03-09 23:59", or "" if there is no extension."""
    if extension and extension.until:
        return f"until {format_time(extension.until, deadline)}"
    if extension and extension.days:
        unit = "day" if extension.days == 1 else "days"
        return f"of {extension.days:.3g} {unit}"
    return ""


def days_late(time: str, deadline: Deadline, extension: Extension | None) -> int:
    """Return the number of days that have begun between a student's due date and this time."""
    delay = local_time(time, deadline) - extended_due_date(deadline, extension)
    return max(0, math.ceil(delay / timedelta(days=1)))


def has_wrong_year(time: str, deadline: Deadline) -> bool:
    """Whether the time of a hand-in is so long before the due date that its year must be wrong."""
    return local_time(time, deadline) < extended_due_date(deadline, None) - WRONG_YEAR_THRESHOLD


def is_early(time: str, deadline: Deadline) -> bool:
    """Whether the time of a hand-in is suspiciously long before the due date. It may belong to an earlier lab."""
    return local_time(time, deadline) < extended_due_date(deadline, None) - EARLY_THRESHOLD


def forfeits_all_points(days: int | None, deadline: Deadline, maximum: Points) -> bool:
    """Whether even perfect work gets no points if it is this many days late."""
    correction = penalty(days, deadline, earned=maximum, maximum=maximum)
    if correction is None:
        return False
    points_lost = -correction.points  # the points of a penalty are negative
    return points_lost >= maximum


def penalty(days: int | None, deadline: Deadline, earned: Points, maximum: Points) -> Correction | None:
    """Return the penalty for work that is `days` late, as a correction with negative points, or None if there is none.

    The penalty never takes more than the points that the work has `earned` in the tests.
    """
    if not days:
        return None
    late = f"{pluralize(days, 'day')} late"
    if deadline.max_late_days is not None and days > deadline.max_late_days:
        return Correction(-earned, f"{late}, and the limit is {deadline.max_late_days}")
    if share := share_of_earned(days, deadline):
        cost = share * earned
        late += f", {100 * share:.4g}% of the points earned"
    elif deadline.points:
        cost = days * deadline.points
    else:
        cost = days * deadline.penalty * maximum
    lost = min(earned, round_points(cost))
    if lost < round_points(cost):
        late += ", capped at the points earned"
    return Correction(-lost, late) if lost else None


def share_of_earned(days: int | None, deadline: Deadline) -> float:
    """Return the share of the points earned that these days late cost. It is 0 for the other kinds of penalty."""
    return min(1.0, days * deadline.penalty) if days and deadline.is_of_earned else 0.0


def describe_deadline(deadline: Deadline) -> str:
    """Return the due date and its penalty in words."""
    if not deadline.due:
        return "There is no due date."
    return f"Due {deadline.due_with_zone}. {describe_penalty(deadline)}"


def describe_penalty(deadline: Deadline) -> str:
    """Return what late work costs, as a sentence."""
    if deadline.points:
        cost = points_text(deadline.points)
    elif deadline.is_of_earned:
        cost = f"{100 * deadline.penalty:.3g}% of the points earned"
    elif deadline.penalty:
        cost = f"{100 * deadline.penalty:.3g}%"
    else:
        cost = "no points"
    limit = ""
    if deadline.max_late_days is not None:
        limit = f", and work more than {pluralize(deadline.max_late_days, 'day')} late gives 0"
    return f"Each day late costs {cost}{limit}."
