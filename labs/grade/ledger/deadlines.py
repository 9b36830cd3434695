"""Days late and their penalty. This module has no clock and no IO.

Times are texts in ISO format. One without an offset is in the zone of the due date. Days are those of that zone's
calendar, so a change to summer time moves no deadline. Seconds are ignored: 23:59:30 meets a due date of 23:59.
"""

import math
from datetime import datetime, timedelta, tzinfo
from zoneinfo import ZoneInfo

from labs.grade.ledger.facts import Deadline, Extension
from labs.grade.ledger.grades import Correction
from labs.scoring.results import Points, rounded
from labs.support.text import counted


def zone_named(name: str) -> tzinfo | None:
    """Return a zone such as "Europe/Berlin" or "+01:00". Raises `ValueError`, `KeyError` and `OSError`."""
    return datetime.fromisoformat(f"2000-01-01T00:00{name}").tzinfo if name[0] in "+-" else ZoneInfo(name)


def local(time: str, deadline: Deadline) -> datetime:
    """Return what a clock in the zone of the due date shows at this time."""
    moment = datetime.fromisoformat(time)
    moment = moment.astimezone(zone_named(deadline.zone)) if moment.tzinfo else moment
    return moment.replace(tzinfo=None, second=0, microsecond=0)


def days_late(time: str, deadline: Deadline, extension: Extension | None) -> int:
    """Return the number of days that have begun between a student's due date and this time."""
    due = local(deadline.due, deadline)
    if extension:
        due = max(due, local(extension.until, deadline)) if extension.until else due + timedelta(days=extension.days)
    return max(0, math.ceil((local(time, deadline) - due) / timedelta(days=1)))


def is_too_late(days: int | None, deadline: Deadline) -> bool:
    """Whether work with this many days late gives no points."""
    return deadline.most_days is not None and (days or 0) > deadline.most_days


def penalty(days: int | None, deadline: Deadline, earned: Points, maximum: Points) -> Correction | None:
    """Return what these days cost. It is never more than the tests have earned."""
    if not days:
        return None
    late = f"{counted(days, 'day')} late"
    if is_too_late(days, deadline):
        return Correction(-earned, f"{late}, and the limit is {deadline.most_days}")
    lost = min(earned, rounded(days * deadline.penalty * maximum))
    return Correction(-lost, late) if lost else None
