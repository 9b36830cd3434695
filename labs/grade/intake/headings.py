"""The names that the platforms give to the columns of a class list. docs/staff/gradebooks.md lists the sources."""

import re
import unicodedata
from functools import lru_cache
from typing import Final

from labs.grade.intake.spreadsheet import Row

IDS: Final = (
    "id", "identifier", "sis login id", "sis user id", "username", "id number", "student id", "student number",
    "org defined id", "sid", "login", "netid", "user id", "github username", "roster identifier",
    "email address", "email",
)  # fmt: skip
"""The columns that may identify a student, the best first."""
NAMES: Final = ("name", "full name", "student", "student name")
FIRST_AND_LAST: Final = ("first name", "last name")
TEAMS: Final = ("team", "team name", "team id", "group name")
"""The columns that name a team. "Group" is often a tutorial group, so it counts only in Moodle's worksheet."""
HANDED_IN: Final = ("handed in", "handed in at", "hand-in time", "last modified (submission)")
SUBMITTED: Final = ("submitted at", "submitted on", "submission time", "submission date", "submission timestamp")
"""In a class list, these columns say when the work came. In a table of extensions, they may say when a request came."""
EXTENSIONS: Final = (
    "extension", "extensions", "extension days", "extension (days)", "extension until", "extra days",
    "extended until", "extended to", "extended due date", "extension due date", "new due date", "new deadline",
)  # fmt: skip
MOST_TITLE_ROWS: Final = 50
"""We look for the column names in this many rows at the top of a table."""
_LONGEST_HEADING: Final = 500
_LONGEST_TIME: Final = 99
_FIRST_PLACE_OF_MAXIMUM: Final = 3
"""In Moodle's worksheet, we look for the maximum from this column on."""

_SYNONYMS: Final = {
    "identifier": ("identifiant", "identificador", "identificatie", "identificativo"),
    "id number": ("id-nummer", "matrikelnummer", "numéro d'identification", "número de id"),
    "username": ("anmeldename", "benutzername", "nom d'utilisateur", "nombre de usuario", "gebruikersnaam"),
    "email address": ("e-mail-adresse", "adresse de courriel", "dirección de correo", "e-mailadres"),
    "full name": ("vollständiger name", "nom complet", "nombre completo", "nome completo", "volledige naam"),
    "first name": ("given name", "vorname", "prénom", "nombre", "nome", "voornaam"),
    "last name": (
        "surname", "family name", "nachname", "nom", "nom de famille", "apellido(s)", "apellidos",
        "sobrenome", "cognome", "achternaam",
    ),
    "group": ("gruppe", "groupe", "grupo", "gruppo", "groep", "grupp", "grup", "группа", "グループ"),
    "last modified (submission)": ("zuletzt geändert (abgabe)", "dernière modification (travail remis)"),
    "due date": ("fälligkeitsdatum",),
    "extension": ("verlängerung", "fristverlängerung", "prolongation", "prórroga", "proroga", "uitstel"),
    "status": ("statut", "estado", "stato"),
    "grade": ("bewertung", "calificación", "valutazione", "cijfer"),
    "maximum grade": ("max points", "bestwertung", "note maximale", "calificación máxima", "nota máxima"),
}  # fmt: skip
_DECORATION: Final = re.compile(
    r" \(\d+\)$"  # Canvas
    r"| ?(\[[^\[\]]*\] ?)?\|\d+$| \[Total Pts.*"  # Blackboard
    r"| (Points|Text) Grade( <.*)?$"  # Brightspace
    r"|^Assignment: | \(Real\)$",  # Moodle
    re.IGNORECASE,
)


def _letters(heading: str) -> str:
    return re.sub(r"[\s_.'\u2019\ufeff\u200b-]", "", unicodedata.normalize("NFKC", heading).casefold())


_ENGLISH: Final = {_letters(word): _letters(english) for english, words in _SYNONYMS.items() for word in words}


def title(heading: str) -> str:
    """Return a heading without the platform's additions: "Lab 1" for "Lab 1 (4711)"."""
    return _DECORATION.sub("", heading.strip())


@lru_cache(maxsize=1024)
def key(heading: str) -> str:
    """Return the same text for all spellings of a heading, such as "First Name", "first_name" and "Vorname"."""
    heading = heading[:_LONGEST_HEADING]
    # Only text columns lose the platform's additions. An assignment "Team (4711)" has grades, not teams.
    letters = _letters(title(heading) if " Text" in heading else heading)
    return _ENGLISH.get(letters, letters)


def worksheet_maximum(rows: list[Row]) -> int | None:
    """If these rows come from Moodle's grading worksheet, return its column with the maximum grade. Else return None.

    Moodle translates the headings, but the order is the same in all languages: "Participant 101" comes first, the
    maximum follows the grade, and the time of the last grading (or "-") comes later.
    """
    rows = [row for row in rows if re.fullmatch(r"\D{3,}\d+", row.cells[0].strip())]
    words_before_number = {row.cells[0].strip().rstrip("0123456789") for row in rows}
    if len(words_before_number) != 1:
        return None
    cells = rows[0].cells
    times = [column for column, cell in enumerate(cells) if _is_time(cell)]
    last_time = max(times, default=0)
    for column in reversed(range(_FIRST_PLACE_OF_MAXIMUM, last_time)):
        is_constant = all(row.cells[column : column + 1] == [cells[column]] for row in rows)
        if is_constant and re.fullmatch(r"\d+[.,]\d\d+", cells[column]):
            return column
    return None


def worksheet_submission_time(rows: list[Row], maximum: int) -> int | None:
    """Return the column in which Moodle's worksheet has the time of each submission, or None.

    After the maximum come two columns of times: that of the submission, and then that of the grade.
    """
    if not rows:
        return None
    students = [row for row in rows if row.cells[maximum]]
    columns = range(maximum + 1, len(rows[0].cells))
    times = [column for column in columns if all(_is_time(row.cells[column]) for row in students)]
    return times[0] if len(times) > 1 else None


def _is_time(cell: str) -> bool:
    return cell == "-" or bool(re.search(r"\d{4}.* \d+[:.h]\d\d", cell[:_LONGEST_TIME]))


def from_headings(rows: list[Row]) -> list[Row]:
    """Remove titles above the column names. Return [] if there are no column names."""
    ids = {key(name) for name in (*IDS, "first name")}
    known = ids | {key(name) for name in (*NAMES, *FIRST_AND_LAST, *TEAMS, "path")}

    def known_headings(row: Row) -> int:
        """Count the known headings in a row. A row without an id or a first name has none."""
        keys = {key(cell) for cell in row.cells}
        return len(keys & known) if keys & ids else 0

    counts = [known_headings(row) for row in rows[:MOST_TITLE_ROWS]]
    if any(counts):  # a title may contain one of the names, too: "Email, staff@example.org"
        return rows[counts.index(max(counts)) :]
    return rows if worksheet_maximum(rows[1:]) else []
