"""Read dates as people, spreadsheets and platforms write them. A date that could mean two things is refused."""

import re
import unicodedata
from datetime import date, datetime, time
from typing import Final, NamedTuple

from labs.grade.ledger.deadlines import zone_named

MAX_DATE_LENGTH: Final = 100
"""A longer text is no date."""
_MONTHS: Final = (
    "january januar janner janvier enero janeiro gennaio januari",
    "february februar fevrier febrero fevereiro febbraio februari",
    "march marz mrz mars marzo marco maart mrt",
    "april avril abril aprile",
    "may mai mayo maio maggio mei",
    "june juni juin junio junho giugno",
    "july juli juillet julio julho luglio",
    "august aout agosto augustus",
    "september septembre septiembre setembro settembre",
    "october oktober octobre octubre outubro ottobre",
    "november novembre noviembre novembro",
    "december dezember decembre diciembre dezembro dicembre",
)
"""The names of each month in the languages of `column_headings`, without accents. A name may be abbreviated."""
_MIN_MONTH_LETTERS: Final = 3
"""An abbreviation of a month needs this many letters."""
_WEEKDAYS: Final = (
    "monday tuesday wednesday thursday friday saturday sunday "
    "montag dienstag mittwoch donnerstag freitag samstag sonnabend sonntag "
    "lundi mardi mercredi jeudi vendredi samedi dimanche lunes martes miercoles jueves viernes sabado domingo "
    "segunda terca quarta quinta sexta lunedi martedi mercoledi giovedi venerdi sabato domenica "
    "maandag dinsdag woensdag donderdag vrijdag zaterdag zondag"
)
_FILLER_WORDS: Final = {
    "st", "nd", "rd", "th", "er", "of", "at", "on", "until", "bis", "um", "uhr", "a", "as", "de", "del", "las", "om",
    "ore", "alle", "feira", "t", "年", "月", "日",
}  # fmt: skip
"""Words in a date that do not change its meaning."""
_NAMED_OFFSETS: Final = {"Z": "+00:00", "UTC": "+00:00", "GMT": "+00:00", "AOE": "-12:00"}
_SECONDS: Final = re.compile(r"(?<=\d:\d\d):\d\d([.,]\d+)?")
_ZONE: Final = re.compile(
    r"(?<![a-z])(?P<name>(Z|UTC|GMT|AoE)(?![a-z]| ?[-+]\d)|[a-z]+/[a-z][\w/+-]*)"
    # An offset must follow a space, "UTC", "GMT", a time or an ISO date. So the "-2026" in 13-03-2026 is no offset.
    r"|((UTC|GMT) ?| |(?<=:\d\d)|(?<=[ap]m)|(?<=\d{4}-\d\d-\d\d))(?P<sign>[-+])(?P<hours>\d\d?)(:?(?P<minutes>\d\d))?$",
    re.IGNORECASE,
)
_AM_PM: Final = r" ?(?P<half>[ap])\.? ?m\b\.?"
"""Matches "am" and "p.m."."""
_TIME_PATTERNS: Final = (
    re.compile(rf"(?<!\d)(?P<hour>\d\d?)(:| ?h ?)(?P<minute>\d\d)(?!\d)({_AM_PM})?", re.IGNORECASE),
    re.compile(rf"(?<=\d{{4}}),? (?P<hour>\d\d?)\.(?P<minute>\d\d)({_AM_PM}| Uhr)?$", re.IGNORECASE),
    re.compile(rf"(?<![^ ])(?P<hour>\d\d?){_AM_PM}", re.IGNORECASE),
)
"""The three forms of a time of day: "23:59" or "23h59"; "23.59", which must follow the year; and "11 pm"."""
_DURATION: Final = re.compile(r"\+?(\d{1,3}(?:[.,]\d+)?) ?([a-z]*)")
_DAYS_PER_UNIT: Final = {
    "": 1,
    "d": 1,
    "day": 1,
    "tag": 1,
    "tage": 1,
    "jour": 1,
    "week": 7,
    "h": 1 / 24,
    "hour": 1 / 24,
}
_EXAMPLE: Final = "Write it like 2026-03-09 23:59"


class TimeParseError(ValueError):
    """A text is no time, or could mean several. The message says why, and what to write instead."""


class ParsedTime(NamedTuple):
    """A time as it was written."""

    clock: datetime
    zone: str
    """A name such as "Europe/Berlin", an offset such as "+01:00", or ""."""

    @property
    def iso(self) -> str:
        """The time in ISO format. It has an offset only if it has a zone."""
        zone = zone_named(self.zone) if self.zone else None
        return self.clock.replace(tzinfo=zone).isoformat(" ", "minutes")


def parse_time(text: str) -> ParsedTime:
    """Read a date, perhaps with a time and a zone. A day alone means its last minute. Raises `TimeParseError`."""
    if len(text) > MAX_DATE_LENGTH:
        raise TimeParseError(f"it is too long. {_EXAMPLE}")
    words = unicodedata.normalize("NFKC", text).split()
    rest = _SECONDS.sub("", " ".join(words))
    rest, zone = _split_zone(rest)
    try:
        rest, clock = _split_clock(rest)
        return ParsedTime(datetime.combine(_day(rest), clock), zone)
    except TimeParseError:
        raise
    except ValueError:
        raise TimeParseError(f"there is no such day or time. {_EXAMPLE}") from None


def parse_extension(text: str) -> tuple[float, str]:
    """Read the extension of a deadline. Raises `TimeParseError`.

    For a duration such as "2 days", return `(days, "")`. For a new deadline, return `(0, its time in ISO format)`.
    """
    words = " ".join(text.casefold().split())
    if words == "none":
        return 0.0, ""
    if duration := _DURATION.fullmatch(words):
        amount, unit = duration.groups()
        if days_per_unit := _DAYS_PER_UNIT.get(unit.removesuffix("s")):
            return float(amount.replace(",", ".")) * days_per_unit, ""
    return 0.0, parse_time(text).iso


def _split_zone(text: str) -> tuple[str, str]:
    match = _ZONE.search(text)
    if not match:
        return text, ""
    if match["name"]:
        zone = _NAMED_OFFSETS.get(match["name"].upper(), match["name"])
    else:
        hours = int(match["hours"])
        minutes = match["minutes"] or "00"
        zone = f"{match['sign']}{hours:02}:{minutes}"
    try:
        zone_named(zone)
    except ValueError, KeyError, OSError:
        raise TimeParseError(f"there is no zone {zone}. Name one such as America/Detroit or -05:00") from None
    return _without(match).strip(), zone


def _without(match: re.Match[str]) -> str:
    """Return the text that was searched, with a space in place of the match."""
    return match.string[: match.start()] + " " + match.string[match.end() :]


def _split_clock(text: str) -> tuple[str, time]:
    for pattern in _TIME_PATTERNS:
        if match := pattern.search(text):
            hour = int(match["hour"])
            minute = int(match.groupdict().get("minute", 0))
            half = (match["half"] or "").lower()
            if half == "a" and hour == 12:
                hour = 0
            elif half == "p" and hour < 12:
                hour += 12
            return _without(match), time(hour, minute)
    return text, time(23, 59)


def _day(text: str) -> date:
    numbers = re.findall(r"[0-9]+", text)
    month = _month_in(text, is_needed=len(numbers) < 3)
    if month and len(numbers) == 2:
        day, year = reversed(numbers) if len(numbers[0]) == 4 else numbers
        return date(_year(year), month, int(day))
    if re.fullmatch(r"\d{5}([.,]\d+)?", text.strip()):
        raise TimeParseError("it looks like a spreadsheet's number of a day. Format the cell as a date")
    if month or len(numbers) != 3:
        raise TimeParseError(f"it needs a day, a month and a year. {_EXAMPLE}")
    first, second, third = map(int, numbers)
    if len(numbers[0]) == 4:
        return date(_year(numbers[0]), second, third)
    if len(numbers[2]) == 2 and first > 12 and re.search(r"\d-\d", text):
        raise TimeParseError(f"it is ambiguous whether the year comes first. {_EXAMPLE}")
    if second > 12:
        return date(_year(numbers[2]), first, second)
    if first > 12 or first == second or re.search(r"\d\. ?\d+\. ?\d", text):  # with dots, the day comes first
        return date(_year(numbers[2]), second, first)
    day_first = date(_year(numbers[2]), second, first)
    month_first = date(_year(numbers[2]), first, second)
    raise TimeParseError(
        f"the order of day and month is ambiguous. Write {month_first} or {day_first}. "
        "From a spreadsheet, you can also save the file as .xlsx, which has exact dates"
    )


def _year(digits: str) -> int:
    if not re.fullmatch(r"[12]\d{3}|[2-9]\d", digits):  # "09" is refused: 26/03/09 may begin with its year
        raise TimeParseError(f"the year {digits} needs four digits. {_EXAMPLE}")
    return int(digits) if len(digits) == 4 else 2000 + int(digits)


def _month_in(text: str, is_needed: bool) -> int | None:
    """Return the month that is named in a date, or None. `is_needed` means that no number gives the month.

    Raises `TimeParseError` for a word that we do not know, because it could change the meaning.
    """
    words = [word for word in re.findall(r"[^\W\d_]+", text) if _plain(word) not in _FILLER_WORDS]
    # Drop a weekday at the beginning. But "mar." can mean Tuesday or March, so keep it if nothing else gives the month.
    is_only_month = is_needed and len(words) == 1 and _month(words[0])
    begins_with_weekday = words and len(words[0]) > 1 and _begins_one_of(_plain(words[0]), _WEEKDAYS)
    if begins_with_weekday and not is_only_month:
        del words[0]
    for word in words:
        if not _month(word) and re.fullmatch(r"[A-Z]{1,4}[TZ]", word):
            raise TimeParseError(f"{word} can mean several zones. Name one such as America/Detroit or -05:00")
        if not _month(word) or word != words[0]:
            raise TimeParseError(f"the word {word!r} is not understood. {_EXAMPLE}")
    return _month(words[0]) if words else None


def _month(word: str) -> int | None:
    start = _plain(word)
    fitting = [number for number, names in enumerate(_MONTHS, 1) if _begins_one_of(start, names)]
    return fitting[0] if len(fitting) == 1 and len(start) >= _MIN_MONTH_LETTERS else None


def _begins_one_of(start: str, names: str) -> bool:
    """Whether one of the names, which are separated by spaces, begins with `start`."""
    return f" {start}" in f" {names}"


def _plain(word: str) -> str:
    """Return a word in lower case and without accents."""
    characters = unicodedata.normalize("NFKD", word.casefold())
    return "".join(character for character in characters if not unicodedata.combining(character))
