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
        self.students = list(table.students(self._known_as(work) for work in handed_in))
        """The row and the id of each student."""
        self._rows = {row.line: row for row, _ in self.students}
        # The following tables lead from a name or an id to the lines of the class list.
        without_path = [(row, name) for row, name in self.students if not table.cell(row, "path")]
        ids = [(spelling, row.line) for row, name in self.students for spelling in table.spellings(row, name)]
        self._ids = Index(ids)
        self._similar = _grouped((loose(spelling), line) for spelling, line in ids)
        self._logins = Index((table.cell(row, "github_username"), row.line) for row, _ in without_path)
        self._other_ids = Index((name, row.line) for row, _ in without_path for name in table.ids(row))
        self._names = _grouped((name, row.line) for row, _ in without_path for name in self._names_of(row))
        self._namesakes = Counter(work.name for work in handed_in)
        """How many submissions have each name."""
        from_moodle = [work for work in handed_in if work.platform == "Moodle"]
        of_participants = [work for work in from_moodle if self._participant(work)]
        self._are_participants = not self.teams and len(of_participants) > len(from_moodle) / 2
        """Whether the numbers in a download from Moodle are those of participants, and not of groups."""
        self._repository_prefix = self._common_prefix([work for work in handed_in if not work.platform])

    def of(self, work: StudentEntry) -> list[int]:
        """Return the lines that this work may belong to. For a team, return the line of its first member."""
        if work.platform == "Brightspace":
            return self._named(work.name) or self._team(work.name) or self._with_id_and_name(work)
        if work.platform == "Moodle":
            return self._in_moodle(work)
        if work.aliases:
            for alias in work.aliases:
                if lines := self._with_login(alias):
                    return lines
            return []
        lines = self._with_id(work.id) or self._with_id(work.name) or self._team(work.name)
        if not lines and self._repository_prefix and work.id.startswith(self._repository_prefix):
            login = work.id.removeprefix(self._repository_prefix)
            return self.of(replace(work, aliases=(login,)))
        return lines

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
        listed_name = self._table.name(self._rows[line])
        return [line] if has_name_of(replace(work, name=name), listed_name) else []

    def _in_moodle(self, work: StudentEntry) -> list[int]:
        """Return the lines for a submission from Moodle.

        Groups and participants are numbered separately, so the name must show which of the two this is.
        """
        if team := self._team(work.name):
            return team
        lines = self._participant(work) or self._named(work.name)
        if not lines and self._are_participants:  # the list may have another form of this name
            lines = self._with_id(work.id)
        if not lines and not work.name.isdigit():
            lines = self._with_id(work.name)
        return lines

    def _participant(self, work: StudentEntry) -> list[int]:
        """Return the lines that fit both the number and the name of a submission from Moodle."""
        is_anonymous = work.name == work.id or self._namesakes[work.name] > 1
        in_file = set(_words(work.name))
        lines = []
        for line in self._with_id(work.id):
            row = self._rows[line]
            in_list = set(_words(self._table.name(row)))
            identifier = set(_words(self._table.cell(row, "identifier")))
            names_agree = in_list <= in_file or in_file <= (in_list | identifier)
            is_listed_by_number = "".join(in_list).isdigit()
            if is_anonymous or names_agree or is_listed_by_number:
                lines.append(line)
        return lines

    def _with_id(self, name: str) -> list[int]:
        line = self._ids.find(name)
        return [line] if line else self._similar.get(loose(name), [])

    def _with_login(self, name: str) -> list[int]:
        line = self._logins.find(name) or self._ids.find(name) or self._other_ids.find(name)
        if line:
            return [line]
        return self._with_id(name) or self._team(name)

    def _team(self, name: str) -> list[int]:
        """Return the first member of the team with this name, or else of each team with the same letters."""
        if members := self.teams.get(plain(name).casefold()):
            return members[:1]
        return self._team_letters.get(_letters(name), [])

    def _named(self, name: str) -> list[int]:
        return self._names.get(in_any_order(name), [])

    def _names_of(self, row: Row) -> set[str]:
        """Return the name of a student, alone and with each id. Some sites add the username to the name."""
        return {in_any_order(f"{each} {self._table.name(row)}") for each in ("", *self._table.ids(row))}

    def _common_prefix(self, works: list[StudentEntry]) -> str:
        """Return the text that stands before the student's login in the names of repositories, or "" if there is none.

        For example, return "lab-1-" for the repositories lab-1-alee and lab-1-bkim.
        """
        has_logins = self._table.column("github_username", "github_id") is not None
        beginnings: Counter[str] = Counter()
        for work in works:
            may_be_repository = has_logins or lexists(f"{work.source}/.git")
            if not may_be_repository or self._with_id(work.id):
                continue
            for dash in re.finditer("-", work.id):
                beginning, login = work.id[: dash.end()], work.id[dash.end() :]
                if self._with_login(login):
                    beginnings[beginning] += 1
        # Choose the most frequent beginning, and among these the shortest.
        return min(beginnings, key=lambda beginning: (-beginnings[beginning], len(beginning)), default="")


def has_name_of(work: StudentEntry, name: str) -> bool:
    """Whether the name in a file, such as leeann from Canvas, can be that of this student."""
    words = _words(name)
    return not words or work.name == work.id or any(word in _letters(work.name) for word in words)


def is_copy_for_member(work: StudentEntry, team: str) -> bool:
    """Whether this is one of the copies, such as "Red-Ann Lee", that older versions of Moodle make for each member."""
    before_dashes = (work.name[: dash.start()] for dash in re.finditer("-", work.name))
    return work.platform == "Moodle" and any(_letters(start) == _letters(team) for start in before_dashes)


def similar_teams(teams: Iterable[str]) -> dict[str, str]:
    """Return, for each team whose name may be a misspelling of another team's, that other team."""
    first_team_with: dict[str, str] = {}
    similar: dict[str, str] = {}
    for team in teams:
        for spelling in sorted(_misspellings(team)):
            other = first_team_with.setdefault(spelling, team)
            if other != team:
                similar |= {team: other, other: team}
    return similar


def _misspellings(team: str) -> set[str]:
    """Return variants of a team's name: without punctuation, without the word "team", and without each letter in turn.

    Two names share a variant if a letter is missing, wrong or swapped. Numbers and short words must be the same,
    because "Team 1" and "Team 2", or "Team A" and "Team B", differ on purpose.
    """
    words = [loose(word) for word in re.findall(r"team|group|\d+|[^\W\d]+", " ".join(_words(team)))]
    spellings = {"".join(words), "".join(word for word in words if word not in ("team", "group"))}
    for number, word in enumerate(words):
        if word.isalpha() and len(word) > 2:
            before = "".join(words[:number])
            after = "".join(words[number + 1 :])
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
    """Return the lines of each name. Empty names and repeated pairs are left out."""
    lines = defaultdict(list)
    for name, line in dict.fromkeys(pairs):
        if name:
            lines[name].append(line)
    return dict(lines)
