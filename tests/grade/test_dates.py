"""Dates as people and programs write them."""

import pytest

from labs.grade.intake import dates
from labs.grade.intake.platforms import brightspace

NOON = "2026-03-09 12:00"


@pytest.mark.parametrize(
    ("text", "iso"),
    [
        *((each, NOON) for each in ("2026-03-09T12:00:59.5", "2026/3/9 12:00", "09.03.2026 12:00", "9.3.26 12:00 Uhr")),
        *((each, NOON) for each in ("Monday, 9 March 2026, 12:00 PM", "March 9th, 2026 at 12 p.m.", "9-Mar-26 12:00")),
        *((each, NOON) for each in ("Montag, 9. März 2026, 12:00", "lundi 9 mars 2026 à 12h00", "9 mrt. 2026 12.00")),
        *((each, NOON) for each in ("segunda-feira, 9 de março de 2026 às 12:00", "2026年3月9日 12:00")),
        ("mar., 10 abr. 2026 9:05", "2026-04-10 09:05"),
        ("Mar 9, 2026 12:00\N{NARROW NO-BREAK SPACE}AM", "2026-03-09 00:00"),
        *((each, "2026-03-13 23:59") for each in ("3/13/2026", "13/3/26", "13-03-2026", " 2026-03-13 ")),
        *((each, f"{NOON}+00:00") for each in ("Mon Mar 9 12:00:00 UTC 2026", "12:00 UTC, 9 March 2026")),
        *((each, "2026-03-13 17:00") for each in ("5pm March 13, 2026", "3.13.2026 17:00", "mar. 13/03/2026 17:00")),
        (f"{NOON} UTC -05:00", f"{NOON}-05:00"),
        ("3/3/2026 5:00 PM", "2026-03-03 17:00"),
        *((each, f"{NOON}+00:00") for each in ("2026-03-09T12:00:00Z", "9 Mar 2026 12:00 GMT")),
        *((each, f"{NOON}-05:00") for each in ("2026-03-09 12:00:00 -0500", "2026-03-09 12:00-05", f"{NOON} UTC-5")),
        (f"{NOON} America/Argentina/Buenos_Aires", f"{NOON}-03:00"),
        ("2026-03-09+01:00", "2026-03-09 23:59+01:00"),
        ("2026-03-09 AoE", "2026-03-09 23:59-12:00"),
    ],
)
def test_a_date_with_one_meaning_is_read(text, iso):
    assert dates.parse_time(text).iso == iso


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("3/9/2026 12:00", "order of day and month is ambiguous. Write 2026-03-09 or 2026-09-03"),
        ("03-09-26", "order of day and month"),
        ("March 9", "needs a day, a month and a year"),
        ("46090", "Format the cell as a date"),
        ("9.3.202", "the year 202 needs four digits"),
        ("26/03/09", "the year 09 needs four digits"),
        ("26-03-27", "whether the year comes first"),
        ("22:30 PST 2 March 2026", "PST can mean several zones"),
        ("noon 9 March 2026", "'noon' is not understood"),
        ("PM 5:00 2026-03-09", "'PM' is not understood"),
        ("2026-02-30", "no such day"),
        ("2026-03-09 25:00", "no such day or time"),
        ("2026-03-02 23:59 CST", "CST can mean several zones"),
        ("2026-03-02 Mars/Base", "no zone Mars/Base"),
        ("9 March 2026 noon", "'noon' is not understood"),
        ("9 marraskuuta 2026", "'marraskuuta' is not understood"),
        ("9" * 5000, "too long"),
    ],
)
def test_an_unclear_date_is_refused_with_its_cause(text, cause):
    with pytest.raises(dates.TimeParseError, match=cause):
        dates.parse_time(text)


@pytest.mark.parametrize(
    ("text", "days"), [("2", 2), ("+1,5", 1.5), ("2 Days", 2), ("3 Tage", 3), ("36h", 1.5), ("1 week", 7), ("none", 0)]
)
def test_an_extension_may_have_a_unit(text, days):
    assert dates.parse_extension(text) == (days, "")


@pytest.mark.parametrize(
    "written", ["Mar 9, 2026 120 PM", "9. März 2026 1320", "9 mars 2026 13 h 20", "2026-03-09 1320"]
)
def test_brightspace_writes_times_without_a_colon(written):
    (part,) = brightspace.read([f"1-2 - Ann Lee - {written}"], None)
    assert part.time == "2026-03-09 13:20:00"
