"""Find the students in a roster to whom a submission belongs."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import combinations, combinations_with_replacement
from os.path import lexists
from typing import Final, NamedTuple

from labs.grade.intake import platforms
from labs.grade.intake.name_comparison import MAX_ID_LENGTH, letters_of, words_of
from labs.grade.intake.platforms.matcher import Matcher
from labs.grade.intake.roster import IdIndex, Roster, Row, is_empty, loose_id, normalize_name
from labs.grade.intake.student_entry import StudentEntry

_LAB_NUMBER: Final = re.compile(r"(?<![^\W_])lab[\W_]0?\d(?![^\W_])", re.IGNORECASE)


class _LoginColumn(NamedTuple):
    """A column that may have the logins in the names of repositories."""

    heading: str
    logins: IdIndex
    prefix: str
    matches: int
    """The number of repositories that it matches, including those of teams."""
    lines: dict[str, int]
    """The line for the name of each repository."""


class OwnerIndex:
    """The students of a roster. Each is known by the number of its line."""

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
        # The following tables lead from a name or an id to the lines of the roster.
        without_path = [(row, name) for row, name in self.students if not table.cell(row, "path")]
        ids = [(spelling, row.line) for row, name in self.students for spelling in table.spellings(row, name)]
        self._ids = IdIndex(ids)
        self._similar = _grouped((loose_id(spelling), line) for spelling, line in ids)
        self._logins = IdIndex((table.cell(row, "github_username"), row.line) for row, _ in without_path)
        self._other_ids = IdIndex((name, row.line) for row, _ in without_path for name in table.ids(row))
        self._similar_in_any_column = _grouped(
            (loose_id(each), row.line) for row, name in without_path for each in (name, *table.ids(row))
        )
        self._names = _grouped((name, row.line) for row, _ in without_path for name in self._names_of(row))
        self._team_words = _grouped((name_key(table.team(row)), row.line) for row, _ in self.students)
        self._of_teams = _grouped(
            (normalize_name(row.cells[column]).casefold(), self._first_of_team(row))
            for row in table.student_rows
            for column in table.team_columns[1:]
            if not row.cells[column].strip().isdigit()
        )
        """The teams, by the other cells that their members share, such as the name of their repository."""
        self.namesakes = Counter(work.name for work in handed_in)
        """How many submissions have each name."""
        self._numbers: dict[int, set[str]] = {}
        """The words in the names of each line's earlier hand-ins. The platform's id of the student is among them."""
        others = [work for work in handed_in if not work.platform and not self.with_id(work.id)]
        self._repository_prefix, matched = self._common_prefix(others)
        self.login_heading = ""
        """The heading of the column in which the logins were found by their content, or ""."""
        self._find_logins([row for row, _ in without_path], others, matched)

    def note_earlier_parts(self, parts: Mapping[int, Collection[str]]) -> None:
        """Note the names that each line's hand-ins had in earlier downloads. They tell a student from a namesake."""
        self._numbers = {line: set(re.split("[_ ]", " ".join(names))) for line, names in parts.items() if names}

    def of(self, work: StudentEntry) -> list[int]:
        """Return the lines that this work may belong to. For a team, return the line of its first member."""
        lines = self.matchers[work.platform].lines(work)
        if not lines and len(namesakes := self.with_name(work.name)) > 1:
            lines = namesakes
        if len(lines) > 1 and work.platform:
            return [line for line in lines if work.id in self._numbers.get(line, ())] or lines
        return lines

    def without_other_work(self, work: StudentEntry) -> list[int]:
        """Like `of`, without the namesakes whose work is known to have another number."""
        lines = self.of(work)
        return [line for line in lines if line not in self._numbers] if len(lines) > 1 and work.platform else lines

    def with_repository(self, name: str) -> list[int]:
        """Return the lines for the name of a repository, such as lab-1-alee."""
        if lines := self._of_teams.get(normalize_name(name).casefold()):
            return lines
        prefix = self._repository_prefix
        return self.with_login(name.removeprefix(prefix)) if prefix and name.startswith(prefix) else []

    def with_id_inside(self, name: str) -> list[int]:
        """Return the line of the only student whose id is a whole word of this name, or [].

        An id may itself have several words, such as ann.lee. The 1 in lab_1 is no id, and the name of a
        repository has its own rule. If the name also has the full name or the team of others, as the 3 in
        team-3 may be, it is unclear.
        """
        if self._repository_prefix and name.startswith(self._repository_prefix):
            return []
        name = _LAB_NUMBER.sub(" ", normalize_name(name)[:MAX_ID_LENGTH])
        words = list(re.finditer(r"[^\W_]+", name))
        lines: set[int] = set()
        others = []
        for first, last in combinations_with_replacement(words, 2):
            part = name[first.start() : last.end()]
            lines.update(self._similar_in_any_column.get(loose_id(part), ()))
            others += [self._names.get(name_key(part)), self._team_words.get(name_key(part))]
        return list(lines) if len(lines) == 1 and all(lines <= set(each) for each in others if each) else []

    def _first_of_team(self, row: Row) -> int:
        return self.teams.get(self._table.team(row).casefold(), [row.line])[0]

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

    def _common_prefix(self, works: list[StudentEntry]) -> tuple[str, int]:
        """Return the text before the student's login in the names of repositories, and how many names have it.

        For example, return ("lab-1-", 2) for the repositories lab-1-alee and lab-1-bkim.
        """
        has_logins = self._table.column("github_username", "github_id") is not None
        repositories = [work for work in works if has_logins or _is_clone(work)]
        return _most_frequent(prefix for prefix, login in _splits(repositories) if self.with_login(login))

    def _find_logins(self, rows: list[Row], works: list[StudentEntry], matched: int) -> None:
        """Take the logins from a column that matches more than `matched` of these submissions, whatever its heading.

        A column may also have the logins of others, such as reviewers. So it must contradict no column of ids. If
        several columns contradict each other, only one with "git" in its heading is used.
        """
        columns = [each for each in self._login_columns(rows, works) if each.matches > matched]
        known = {work.id: lines[0] for work in works if len(lines := self.with_repository(work.id)) == 1}
        columns = [each for each in columns if not _contradict(each.lines, known)]
        if any(_contradict(one.lines, other.lines) for one, other in combinations(columns, 2)):
            columns = [each for each in columns if "git" in each.heading.lower()]
        if columns and not any(_contradict(one.lines, other.lines) for one, other in combinations(columns, 2)):
            best = max(columns, key=lambda each: each.matches)
            self._logins, self._repository_prefix, self.login_heading = best.logins, best.prefix, best.heading

    def _login_columns(self, rows: list[Row], works: list[StudentEntry]) -> Iterator[_LoginColumn]:
        """Yield the columns whose cells are at the end of most of these submissions' names.

        A match by chance must not give one student the work of another, as with the folder ann-lee and the login lee.
        So a column needs logins that differ and are no numbers, and most of the submissions must look like clones.
        """
        splits = list(_splits(works))
        are_clones = all(map(_is_clone, works))
        for position, heading in enumerate(self._table.head if splits else ()):
            cells = {row.line: login_in(row.cells[position]) for row in rows if not is_empty(row.cells[position])}
            mostly_differ = len(set(cells.values())) > len(cells) / 2  # some students may have a note such as "none"
            if position in (*self._table.name_columns, self._table.team_column) or not mostly_differ:
                continue
            logins = IdIndex((cell, line) for line, cell in cells.items() if not cell.isdigit())
            prefix, count = _most_frequent(
                prefix for prefix, login in splits if logins.find(login) or self._is_named_team(login)
            )
            has_assignment = count > 1 or are_clones or any(char.isdigit() for char in prefix)
            if count >= len(works) / 2 and has_assignment:
                lines = {work.id: line for work in works if (line := logins.find(work.id.removeprefix(prefix)))}
                yield _LoginColumn(heading, logins, prefix, count, lines)

    def _is_named_team(self, name: str) -> bool:
        return not name.isdigit() and bool(self.with_team(name))


def login_in(cell: str) -> str:
    """Return the login in a cell, which may be written as @alee, or as the address of a profile."""
    return loose_id(cell.strip().rstrip("/").rpartition("/")[2].removeprefix("@"))


def _contradict(one: Mapping[str, int], other: Mapping[str, int]) -> bool:
    return any(other.get(name, line) != line for name, line in one.items())


def _is_clone(work: StudentEntry) -> bool:
    return lexists(f"{work.source}/.git")


def _splits(works: Iterable[StudentEntry]) -> Iterator[tuple[str, str]]:
    """Yield each way to cut the name of a submission after a dash."""
    for work in works:
        for dash in re.finditer("-", work.id):
            yield work.id[: dash.end()], work.id[dash.end() :]


def _most_frequent(prefixes: Iterable[str]) -> tuple[str, int]:
    """Return the most frequent prefix and its count. Among equally frequent ones, return the shortest."""
    counts = Counter(prefixes)
    prefix = min(counts, key=lambda each: (-counts[each], len(each)), default="")
    return prefix, counts[prefix]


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
