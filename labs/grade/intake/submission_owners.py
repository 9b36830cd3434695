"""Find the students in a class list to whom a submission belongs."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable
from os.path import lexists

from labs.grade.intake import platforms
from labs.grade.intake.name_comparison import letters_of, words_of
from labs.grade.intake.platforms.matcher import Matcher
from labs.grade.intake.roster import IdIndex, Roster, Row, loose_id, normalize_name
from labs.grade.intake.student_entry import StudentEntry


class OwnerIndex:
    """The students of a class list. Each is known by the number of its line."""

    def __init__(self, table: Roster, handed_in: list[StudentEntry]) -> None:
        self._table = table
        self.teams = _grouped((table.team(row).casefold(), row.line) for row in table.student_rows)
        self._team_letters = _grouped((letters_of(team), lines[0]) for team, lines in self.teams.items())
        self.matchers: dict[str, Matcher] = {}
        """The matcher of each platform from which there is work. The key "" is for all other work."""
        for platform in {"", *(work.platform for work in handed_in)}:
            works = [work for work in handed_in if work.platform == platform]
            self.matchers[platform] = platforms.named(platform).matcher(table, self, works)
        self.students = list(table.students(self.matchers[work.platform].known_as(work) for work in handed_in))
        """The row and the id of each student."""
        self.rows = {row.line: row for row, _ in self.students}
        # The following tables lead from a name or an id to the lines of the class list.
        without_path = [(row, name) for row, name in self.students if not table.cell(row, "path")]
        ids = [(spelling, row.line) for row, name in self.students for spelling in table.spellings(row, name)]
        self._ids = IdIndex(ids)
        self._similar = _grouped((loose_id(spelling), line) for spelling, line in ids)
        self._logins = IdIndex((table.cell(row, "github_username"), row.line) for row, _ in without_path)
        self._other_ids = IdIndex((name, row.line) for row, _ in without_path for name in table.ids(row))
        self._names = _grouped((name, row.line) for row, _ in without_path for name in self._names_of(row))
        self.namesakes = Counter(work.name for work in handed_in)
        """How many submissions have each name."""
        self._repository_prefix = self._common_prefix([work for work in handed_in if not work.platform])

    def of(self, work: StudentEntry) -> list[int]:
        """Return the lines that this work may belong to. For a team, return the line of its first member."""
        return self.matchers[work.platform].lines(work)

    def with_repository(self, name: str) -> list[int]:
        """Return the lines for the name of a repository, such as lab-1-alee."""
        prefix = self._repository_prefix
        return self.with_login(name.removeprefix(prefix)) if prefix and name.startswith(prefix) else []

    def with_any_id(self, name: str) -> list[int]:
        """Return the only line that has this id in any column, or []."""
        line = self._other_ids.find(name)
        return [] if line is None else [line]

    def with_id(self, name: str) -> list[int]:
        """Return the lines with this id in the column that was chosen for the ids."""
        line = self._ids.find(name)
        return [line] if line else self._similar.get(loose_id(name), [])

    def with_login(self, name: str) -> list[int]:
        """Return the lines with this id in any column, or else those of the team with this name."""
        line = self._logins.find(name) or self._ids.find(name) or self._other_ids.find(name)
        if line:
            return [line]
        return self.with_id(name) or self.with_team(name)

    def with_team(self, name: str) -> list[int]:
        """Return the first member of the team with this name, or else of each team with the same letters."""
        if members := self.teams.get(normalize_name(name).casefold()):
            return members[:1]
        return self._team_letters.get(letters_of(name), [])

    def with_name(self, name: str) -> list[int]:
        """Return the lines of the students with this name."""
        return self._names.get(name_key(name), [])

    def _names_of(self, row: Row) -> set[str]:
        """Return the name of a student, alone and with each id. Some sites add the username to the name."""
        return {name_key(f"{each} {self._table.name(row)}") for each in ("", *self._table.ids(row))}

    def _common_prefix(self, works: list[StudentEntry]) -> str:
        """Return the text that stands before the student's login in the names of repositories, or "" if there is none.

        For example, return "lab-1-" for the repositories lab-1-alee and lab-1-bkim.
        """
        has_logins = self._table.column("github_username", "github_id") is not None
        beginnings: Counter[str] = Counter()
        for work in works:
            may_be_repository = has_logins or lexists(f"{work.source}/.git")
            if not may_be_repository or self.with_id(work.id):
                continue
            for dash in re.finditer("-", work.id):
                beginning, login = work.id[: dash.end()], work.id[dash.end() :]
                if self.with_login(login):
                    beginnings[beginning] += 1
        # Choose the most frequent beginning, and among these the shortest.
        return min(beginnings, key=lambda beginning: (-beginnings[beginning], len(beginning)), default="")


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
    words = [loose_id(word) for word in re.findall(r"team|group|\d+|[^\W\d]+", " ".join(words_of(team)))]
    spellings = {"".join(words), "".join(word for word in words if word not in ("team", "group"))}
    for number, word in enumerate(words):
        if word.isalpha() and len(word) > 2:
            before = "".join(words[:number])
            after = "".join(words[number + 1 :])
            spellings |= {before + word[:place] + word[place + 1 :] + after for place in range(len(word))}
    return spellings - {""}


def name_key(name: str) -> str:
    """Return the same text for "Müller, Di" and "Di Muller"."""
    return " ".join(sorted(words_of(name)))


def _grouped(pairs: Iterable[tuple[str, int]]) -> dict[str, list[int]]:
    """Return the lines of each name. Empty names and repeated pairs are left out."""
    lines = defaultdict(list)
    for name, line in dict.fromkeys(pairs):
        if name:
            lines[name].append(line)
    return dict(lines)
