"""Read what staff say about time: the due date, extensions, and when work was handed in."""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.grade import corrections
from labs.grade.ledger import deadlines, scale
from labs.grade.ledger.facts import Dated, Deadline, Extension
from labs.grade.ledger.rules import Ledger
from labs.support.usage import BadUsage

_TIME: Final = re.compile(
    r"(?P<day>[12]\d{3}-\d\d-\d\d)([ T](?P<clock>\d?\d:\d\d)(:\d\d(\.\d+)?)?( ?(?P<half>[AaPp][Mm])\b)?)?"
    r" ?(?P<zone>Z|UTC|[-+]\d\d(:?\d\d)?|\w+/[\w/+-]+)?"
)
"""Other orders of day and month are ambiguous, and so are names of zones such as CST."""
_EXAMPLE: Final = '"2026-03-02 23:59 America/Detroit"'


@dataclass(frozen=True, slots=True)
class DeadlineOptions:
    """The options that `lab grade` and `lab regrade` share. None keeps the folder's value, and "none" removes it."""

    due: str | None = None
    late_penalty: str | None = None
    late_days: str | None = None

    def applied_to(self, ledger: Ledger) -> Deadline:
        """Return the folder's deadline with these changes. Raises `BadUsage`."""
        assert ledger.header
        deadline = ledger.deadline
        if self.due == "none":
            return replace(deadline, due="")
        if self.due is not None:
            clock, zone = _parsed(self.due)
            if not (zone or deadline.zone):
                raise BadUsage(f"the due date needs a time zone. Write it like {_EXAMPLE}")
            deadline = replace(deadline, due=clock.isoformat(" ", "minutes"), zone=zone or deadline.zone)
        if self.late_penalty is not None:
            points, out_of = corrections.amount(
                self.late_penalty.replace("none", "0"), scale.maximum(ledger.header.catalogue)
            )
            deadline = replace(deadline, penalty=abs(points) / (out_of or 1))
        if self.late_days is not None:
            if not re.fullmatch(r"none|[0-9]{1,4}", self.late_days):
                raise BadUsage(f"--late-days needs a whole number or none, and not {self.late_days!r}")
            deadline = replace(deadline, most_days=None if self.late_days == "none" else int(self.late_days))
        if self != DeadlineOptions():
            need_due_date(deadline)
        return deadline


def need_due_date(deadline: Deadline) -> None:
    """Raise `BadUsage` if there is no due date."""
    if not deadline.due:
        raise BadUsage(f"these grades have no due date. Add one, such as --due {_EXAMPLE}")


def time(text: str) -> str:
    """Convert a time as staff write it to ISO format. Raises `BadUsage`."""
    clock, zone = _parsed(text)
    return clock.replace(tzinfo=deadlines.zone_named(zone) if zone else None).isoformat(" ", "minutes")


def _parsed(text: str) -> tuple[datetime, str]:
    """Return the time on the clock, and the zone or "". A day alone means its last minute."""
    with suppress(ValueError, KeyError, OSError):
        if found := _TIME.fullmatch(" ".join(text.split())):
            zone = "+00:00" if found["zone"] in ("Z", "UTC") else found["zone"] or ""
            if not zone or deadlines.zone_named(zone):
                written = f"{found['day']} {found['clock'] or '23:59'}{found['half'] or ''}"
                return datetime.strptime(written, "%Y-%m-%d %I:%M%p" if found["half"] else "%Y-%m-%d %H:%M"), zone
    raise BadUsage(f"cannot read the time {text!r}. Write it like {_EXAMPLE}, or with an offset such as -05:00")


def add(
    dated: Dated, ledger: Ledger, students: Iterable[str], team: str, extension: str | None, handed_in: str | None
) -> None:
    """Add an extension for these students, and the time of the hand-in that counts for them. Raises `BadUsage`."""
    for name in students:
        if extension:
            if any(each.student == name for each in dated.extensions):
                raise BadUsage(f"{name} has two extensions. Keep one")
            days = re.fullmatch(r"\+?(\d{1,3}([.,]\d+)?)\s*(d|days?)?", extension.strip().lower())
            more, until = (float(days[1].replace(",", ".")), "") if days else (0.0, time(extension))
            dated.extensions.append(Extension(name, more, until, team))
        if handed_in:
            if not ledger.students[name].number:
                raise BadUsage(f"{name} has handed in nothing. Grade the work first")
            dated.times[name] = time(handed_in)


def add_file(dated: Dated, ledger: Ledger, file: Path, names: corrections.Names) -> None:
    """Add the rows of a CSV file. Raises `BadUsage`."""
    for line, row in corrections.rows(
        file, ("extension", "handed in"), "student (or team), and extension or handed in"
    ):
        with corrections.in_line(file, line):
            add(dated, ledger, *names.of_row(row), row.get("extension"), row.get("handed in"))
