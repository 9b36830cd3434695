"""Find the students in a class list to whom a submission belongs."""

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import replace
from os.path import lexists

from labs.grade.intake.entry import StudentEntry
from labs.grade.intake.roster import LONGEST_ID, Index, Roster, Row, loose, plain


class Owners:
    """The students of a class list. Each is known by the number of its line."""

    def __init__(self, table: Roster, handed_in: list[StudentEntry]) -> None:
        self._table = table
        self.teams = _grouped((table.team(row).casefold(), row.line) for row in table.student_rows)
        self._team_letters = _grouped((_letters(team), lines[0]) for team, lines in self.teams.items())
        self.students = list(table.students(map(self._known_as, handed_in)))
        self._rows = {row.line: row for row, _ in self.students}
        without_path = [(row, name) for row, name in self.students if not table.cell(row, "path")]
        ids = [(each, row.line) for row, name in self.students for each in table.spellings(row, name)]
        self._ids = Index(ids)
        self._similar = _grouped((loose(each), line) for each, line in ids)
        self._logins = Index((table.cell(row, "github_username"), row.line) for row, _ in without_path)
        self._other_ids = Index((each, row.line) for row, _ in without_path for each in table.ids(row))
        self._names = _grouped((each, row.line) for row, _ in without_path for each in self._names_of(row))
        self._namesakes = Counter(work.name for work in handed_in)
        fits = [bool(self._participant(work)) for work in handed_in if work.platform == "Moodle"]
        self._are_participants = not self.teams and 2 * sum(fits) > len(fits)
        self._assignment = self._assignment_of([work for work in handed_in if not work.platform])

    def of(self, work: StudentEntry) -> list[int]:
        """Return the lines that this work may belong to. The first member stands for a team."""
        if work.platform == "Brightspace":
            return self._named(work.name) or self._team(work.name) or self._with_id_and_name(work)
        if work.platform == "Moodle":
            return self._in_moodle(work)
        if work.aliases:
            return next(filter(None, map(self._with_login, work.aliases)), [])
        found = self._with_id(work.id) or self._with_id(work.name) or self._team(work.name)
        if not found and self._assignment and work.id.startswith(self._assignment):
            return self.of(replace(work, aliases=(work.id.removeprefix(self._assignment),)))
        return found

    def _known_as(self, work: StudentEntry) -> tuple[str, ...]:
        """Return the names of a submission that help to choose the column of the ids."""
        if work.platform == "Brightspace" or (work.platform == "Moodle" and self._team(work.name)):
            return ()
        return work.aliases or (work.id, work.name)

    def _with_id_and_name(self, work: StudentEntry) -> list[int]:
        """Return the lines for a name such as "N0042 - Ann Lee". The list may lack the id or the name."""
        number, _, name = work.name.partition(" - ")
        line = self._other_ids.find(number) if name else None
        if line is None:
            return self._named(name)
        return [line] if has_name_of(replace(work, name=name), self._table.name(self._rows[line])) else []

    def _in_moodle(self, work: StudentEntry) -> list[int]:
        """Groups and participants are numbered separately, so the names must show which of them this is."""
        if team := self._team(work.name):
            return team
        found = self._participant(work) or self._named(work.name)
        if not found and self._are_participants:  # the list may have another form of this name
            found = self._with_id(work.id)
        return found or ([] if work.name.isdigit() else self._with_id(work.name))

    def _participant(self, work: StudentEntry) -> list[int]:
        """Return the lines that fit both the number and the name of a submission from Moodle."""
        is_anonymous = work.name == work.id or self._namesakes[work.name] > 1
        theirs, found = set(_words(work.name)), []
        for line in self._with_id(work.id):
            row = self._rows[line]
            listed = set(_words(self._table.name(row)))
            identifier = set(_words(self._table.cell(row, "identifier")))
            if is_anonymous or listed <= theirs or theirs <= listed | identifier or "".join(listed).isdigit():
                found.append(line)
        return found

    def _with_id(self, name: str) -> list[int]:
        line = self._ids.find(name)
        return [line] if line else self._similar.get(loose(name), [])

    def _with_login(self, name: str) -> list[int]:
        line = self._logins.find(name) or self._ids.find(name) or self._other_ids.find(name)
        return [line] if line else self._with_id(name) or self._team(name)

    def _team(self, name: str) -> list[int]:
        return self.teams.get(plain(name).casefold(), [])[:1] or self._team_letters.get(_letters(name), [])

    def _named(self, name: str) -> list[int]:
        return self._names.get(in_any_order(name), [])

    def _names_of(self, row: Row) -> set[str]:
        """Return the name of a student, alone and with each id. Some sites add the username to the name."""
        return {in_any_order(f"{each} {self._table.name(row)}") for each in ("", *self._table.ids(row))}

    def _assignment_of(self, works: list[StudentEntry]) -> str:
        """Return "lab-1-" if the submissions are repositories such as lab-1-alee, or else ""."""
        has_logins = self._table.column("github_username", "github_id") is not None
        beginnings = Counter(
            work.id[: dash.end()]
            for work in works
            if (has_logins or lexists(f"{work.source}/.git")) and not self._with_id(work.id)
            for dash in re.finditer("-", work.id)
            if self._with_login(work.id[dash.end() :])
        )
        return min(beginnings, key=lambda each: (-beginnings[each], len(each)), default="")


def has_name_of(work: StudentEntry, name: str) -> bool:
    """Whether the name in a file, such as leeann from Canvas, can be that of this student."""
    words = _words(name)
    return not words or work.name == work.id or any(word in _letters(work.name) for word in words)


def is_copy_for_member(work: StudentEntry, team: str) -> bool:
    """Whether this is one of the copies, such as "Red-Ann Lee", that older versions of Moodle make for each member."""
    before_dashes = (work.name[: dash.start()] for dash in re.finditer("-", work.name))
    return work.platform == "Moodle" and _letters(team) in map(_letters, before_dashes)


def similar_teams(teams: Iterable[str]) -> dict[str, str]:
    """Return, for each team whose name may be a misspelling of another team's, that other team."""
    first: dict[str, str] = {}
    similar: dict[str, str] = {}
    for team in teams:
        for spelling in sorted(_misspellings(team)):
            if (other := first.setdefault(spelling, team)) != team:
                similar |= {team: other, other: team}
    return similar


def _misspellings(team: str) -> set[str]:
    """Return a name without punctuation, without the word "team", and without each letter in turn.

    Two names share one of these if a letter is missing, wrong or swapped. Numbers and short words must be the same,
    because "Team 1" and "Team 2", or "Team A" and "Team B", differ on purpose.
    """
    words = [loose(word) for word in re.findall(r"team|group|\d+|[^\W\d]+", " ".join(_words(team)))]
    spellings = {"".join(words), "".join(word for word in words if word not in ("team", "group"))}
    for number, word in enumerate(words):
        if word.isalpha() and len(word) > 2:
            before, after = "".join(words[:number]), "".join(words[number + 1 :])
            spellings |= {before + word[:place] + word[place + 1 :] + after for place in range(len(word))}
    return spellings - {""}


def _words(name: str) -> list[str]:
    """Split a name into words, without the accents and punctuation that platforms may remove from file names."""
    text = unicodedata.normalize("NFKD", name[:LONGEST_ID]).casefold()
    return re.sub(r"[^\w\s]", "", re.sub("[-_,]", " ", text)).split()


def _letters(name: str) -> str:
    return "".join(_words(name))


def in_any_order(name: str) -> str:
    """Return the same text for "Müller, Di" and "Di Muller"."""
    return " ".join(sorted(_words(name)))


def _grouped(pairs: Iterable[tuple[str, int]]) -> dict[str, list[int]]:
    lines = defaultdict(list)
    for name, line in dict.fromkeys(pairs):
        if name:
            lines[name].append(line)
    return dict(lines)
