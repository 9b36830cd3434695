"""Find the students and teams that staff name in an option or in a table."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from labs.grade.intake import adjustment_table, kept_columns, roster
from labs.grade.intake.submission_owners import name_key
from labs.grade.ledger.grades import Grade
from labs.grade.output.result_files import ROSTER_FILE
from labs.support.exit_status import BadUsage

_NORMALIZERS: Final[tuple[Callable[[str], str], ...]] = (
    lambda name: roster.normalize_name(name).casefold(),
    lambda name: roster.loose_id(name.strip().removesuffix(".0")),
    name_key,
)
"""Functions that simplify a name before it is compared, the strictest first.

Rosters and downloads are matched with the same rules.
"""


class NameResolver:
    """Finds students by their names and by any of their ids in the roster, and teams by their names."""

    def __init__(self, grades: Mapping[str, Grade], out: Path) -> None:
        self._grades = grades
        self._out = out
        self._listed: set[str] = set()
        """The students who have a row in the roster."""
        self._emails: dict[str, str] = {}
        self._team_of = {name: grade.team for name, grade in grades.items()}
        spellings = []
        for name, grade in grades.items():
            spellings += [(name, name), (grade.name, name)]
        if (out / ROSTER_FILE).is_file():
            spellings += self._add_class_list(kept_columns.read_copy(out))
        self._students = _SpellingIndex(spellings)
        self._teams = _SpellingIndex((team, team) for team in self._team_of.values())

    def _add_class_list(self, table: roster.Roster) -> list[tuple[str, str]]:
        """Note who is in the roster, and in which team. Return pairs of a spelling and its student's id."""
        names = list(self._grades)
        index = roster.IdIndex((name, number) for number, name in enumerate(names))
        graded_teams = set(self._team_of.values())
        spellings = []
        for line, listed_id in table.folder_ids(names).items():
            row, number = table.rows_by_line[line], index.find(listed_id)
            if number is None:
                continue
            name = names[number]
            self._listed.add(name)
            self._emails[name] = table.cell(row, "email address", "email")
            if table.team(row) not in graded_teams and not self._team_of[name]:
                self._team_of[name] = table.team(row)  # its members are graded alone
            spellings += [(table.cell(row, column), name) for column in roster.ID_HEADINGS]
        return spellings

    def ids(self, students: Iterable[str], teams: Iterable[str] = ()) -> tuple[str, ...]:
        """Return the ids of these students, and of the members of these teams. Raises `BadUsage`."""
        ids = [self._id([student]) for student in students]
        for team in teams:
            ids += self._members(team)
        return tuple(dict.fromkeys(ids))

    def groups(self, students: Iterable[str], teams: Iterable[str]) -> Iterator[tuple[tuple[str, ...], str]]:
        """Yield `(ids of the members, name of the team)` for each team, and then `(ids of the students, "")`."""
        for team in teams:
            members = self._members(team)
            yield members, self._grades[members[0]].team
        yield self.ids(students), ""

    def of_entry(self, entry: adjustment_table.StaffTableRow) -> tuple[tuple[str, ...], str]:
        """Return whom a row of a table names: `((id,), "")` for a student, or `(ids of the members, name)` for a team.

        A summary row, such as an average, names nobody.
        """
        spellings = [*entry.ids, *entry.others]
        if len(spellings) == 1 and roster.is_summary(spellings[0]) and not self._students_called(spellings[0]):
            return (), ""
        if entry.ids and not any(self._students_called(spelling) for spelling in entry.ids):
            spellings = entry.ids  # another student may have the same name
        if spellings:
            return (self._id(spellings),), ""
        if not entry.team:
            raise BadUsage("this row needs a student or a team")
        return next(self.groups([], [entry.team]))

    def _id(self, spellings: list[str]) -> str:
        """Return the only student who fits all these ids and names. Unknown ones are ignored. Raises `BadUsage`."""
        called = [self._students_called(spelling) for spelling in spellings]
        fitting = [students for students in called if students]
        common = set.intersection(*fitting) if fitting else set()
        if len(common) == 1:
            return common.pop()
        written = " and ".join(map(repr, spellings))
        if common:
            problem = f"several students are called {written}"
            choices = common
        elif fitting:
            problem = f"{written} are different students"
            choices = set.union(*fitting)
        else:
            problem = f"{self._out} has no grade of {written}"
            choices = set(self._grades)
        emails = self._emails if common else {}  # a platform's number does not help staff to tell namesakes apart
        labels = [f"{self._grades[name].label} {emails.get(name, '')}".rstrip() for name in sorted(choices)]
        raise BadUsage(f"{problem}. Choose one of {', '.join(labels)}")

    def _students_called(self, spelling: str) -> set[str]:
        """Return the ids of the students whom this spelling may mean."""
        called = self._students.find(spelling)
        if called & self._listed:  # prefer the roster, because anybody can choose any name for a folder
            called &= self._listed
        return {spelling} if spelling in called else called

    def _members(self, team: str) -> tuple[str, ...]:
        called = self._teams.find(team)
        if team in called:
            called = {team}
        if len(called) != 1:
            teams = ", ".join(sorted(set(self._team_of.values()) - {""}))
            advice = f"Choose one of {teams}" if teams else "Use --student"
            raise BadUsage(f"{self._out} has no team {team!r}. {advice}")
        return tuple(name for name, team in self._team_of.items() if team in called)


class _SpellingIndex:
    """Finds the students or teams that a spelling may mean, with the first of the `_NORMALIZERS` that matches."""

    def __init__(self, meanings: Iterable[tuple[str, str]]) -> None:
        self._meanings: dict[tuple[int, str], set[str]] = defaultdict(set)
        for spelling, meaning in set(meanings):
            for level, form in enumerate(_NORMALIZERS):
                if simplified := spelling and form(spelling):
                    self._meanings[level, simplified].add(meaning)

    def find(self, spelling: str) -> set[str]:
        """Return a new set with all that this spelling may stand for."""
        for level, form in enumerate(_NORMALIZERS):
            if meanings := self._meanings.get((level, form(spelling))):
                return set(meanings)
        return set()
