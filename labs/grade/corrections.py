"""Manual corrections: from the options of `lab regrade`, or from a table."""

import math
import re
import unicodedata
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from labs.grade.intake import adjustment_table
from labs.grade.ledger.facts import Adjustment, reason_key
from labs.grade.ledger.grades import Grade
from labs.grade.student_lookup import NameResolver
from labs.support.exit_status import BadUsage

_AMOUNT: Final = re.compile(r"'?([-+]?(?:\d+[.,]?\d*|[.,]\d+)(?:e[-+]?\d+)?)(?:(%)|points?|pts)?", re.IGNORECASE)
"""A number (group 1), perhaps after a spreadsheet's apostrophe. A percent sign (group 2) or "points" may follow."""


def parse_amount(text: str, what: str = "a correction") -> tuple[float, bool]:
    """Read an amount such as "-2.5" or "-10%". Return its number, and whether it is a percentage. Raises `BadUsage`."""
    plain = unicodedata.normalize("NFKC", text)
    plain = re.sub(r"(?<!\d)\s+|\s+(?!\d)", "", plain)  # remove white space, except between two digits
    plain = re.sub("[\N{MINUS SIGN}\N{EN DASH}]", "-", plain)
    match = _AMOUNT.fullmatch(plain)
    number = float(match[1].replace(",", ".")) if match else math.nan
    if not match or not math.isfinite(number):
        raise BadUsage(f"{what} needs a number of points, got {text}. Write it like -2.5 or -10%")
    return number, bool(match[2])


def adjustment(grade: Grade, text: str, reason: str, team: str = "") -> Adjustment:
    """Return a correction of this grade. `text` is its amount, such as "-2.5" or "-10%". Raises `BadUsage`."""
    number, is_percentage = parse_amount(text)
    return Adjustment(grade.id, reason, number, 100 if is_percentage else grade.max_points, team)


def from_table(
    file: Path, table: adjustment_table.StaffTable, reason: str | None, grades: Mapping[str, Grade], names: NameResolver
) -> list[Adjustment]:
    """Return the corrections in a table. `reason` is for the rows without one. Raises `BadUsage`."""
    adjustments: dict[tuple[str, str], Adjustment] = {}
    for entry in table.entries:
        with error_location(file, entry.line):
            students, team = names.of_entry(entry)
            if not students:
                continue
            why = entry.values.get("reason") or reason
            if not why:
                raise BadUsage("a correction needs a student or a team, and a reason. You can also add --reason TEXT")
            for name in students:
                if (name, reason_key(why)) in adjustments:
                    raise BadUsage(
                        f"{name} has a second correction with the reason {why!r}. Keep one, or change a reason"
                    )
                adjustments[name, reason_key(why)] = adjustment(grades[name], entry.values["add"], why, team)
    return list(adjustments.values())


@contextmanager
def error_location(file: Path | None, line: int) -> Iterator[None]:
    """Add the place in a file to the message of a `BadUsage`."""
    try:
        yield
    except BadUsage as error:
        raise BadUsage(f"{file}, line {line}: {error}. No grade has changed") from None
