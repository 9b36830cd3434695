"""Find the students and teams that staff name in an option or in a table."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from labs.grade.intake import roster, staff_table
from labs.grade.intake.owners import in_any_order
from labs.grade.ledger.grades import Grade
from labs.grade.output.result_files import ROSTER
from labs.support.usage import BadUsage

_FORMS: Final[tuple[Callable[[str], str], ...]] = (
    lambda name: roster.plain(name).casefold(),
    lambda name: roster.loose(name.strip().removesuffix(".0")),
    in_any_order,
)
"""The ways to compare two spellings, the strictest first. They are those of class lists and downloads."""


class Names:
    """Finds students by anything in the class list, and teams by their names."""

    def __init__(self, grades: Mapping[str, Grade], out: Path) -> None:
        self._grades = grades
        self._out = out
        spellings = [(spelling, name) for name, grade in grades.items() for spelling in (name, grade.name)]
        self._listed: set[str] = set()
        self._team_of = {name: grade.team for name, grade in grades.items()}
        labelled = set(self._team_of.values())
        if (out / ROSTER).is_file():
            table = roster.read(out / ROSTER)
            ids = roster.Index((name, number) for number, name in enumerate(grades))
            names = list(grades)
            for row, listed in table.students([name] for name in grades):
                if (number := ids.find(listed)) is not None:
                    self._listed.add(names[number])
                    if table.team(row) not in labelled and not self._team_of[names[number]]:
                        self._team_of[names[number]] = table.team(row)  # its members are graded alone
                    spellings += [(table.cell(row, column), names[number]) for column in roster.IDS]
        self._students = _Spellings(spellings)
        self._teams = _Spellings((team, team) for team in self._team_of.values())

    def ids(self, students: Iterable[str], teams: Iterable[str] = ()) -> tuple[str, ...]:
        """Return the ids of these students, and of the members of these teams. Raises `BadUsage`."""
        members = (name for team in teams for name in self._members(team))
        return tuple(dict.fromkeys([*(self._id([student]) for student in students), *members]))

    def groups(self, students: Iterable[str], teams: Iterable[str]) -> Iterator[tuple[tuple[str, ...], str]]:
        """Yield the members of each team with its name, and then the single students with ""."""
        for members in map(self._members, teams):
            yield members, self._grades[members[0]].team
        yield self.ids(students), ""

    def of_entry(self, entry: staff_table.Entry) -> tuple[tuple[str, ...], str]:
        """Like `groups`, for the student or else the team in a row of a table."""
        spellings = [*entry.ids, *entry.others]
        if len(spellings) == 1 and roster.is_summary(spellings[0]) and not self._called(spellings[0]):
            return (), ""
        if entry.ids and not any(map(self._called, entry.ids)):
            spellings = entry.ids  # another student may have the same name
        if spellings:
            return (self._id(spellings),), ""
        if not entry.team:
            raise BadUsage("this row needs a student or a team")
        return next(self.groups([], [entry.team]))

    def _id(self, spellings: list[str]) -> str:
        """Return the only student who fits all those of these ids and names that we know."""
        fitting = [found for spelling in spellings if (found := self._called(spelling))]
        common = set.intersection(*fitting) if fitting else set()
        if len(common) == 1:
            return common.pop()
        written = " and ".join(map(repr, spellings))
        if common:
            problem = f"several students are called {written}"
        else:
            problem = f"{written} are different students" if fitting else f"{self._out} has no grade of {written}"
        choices = sorted(common or set().union(*fitting) or self._grades)
        raise BadUsage(f"{problem}. Choose one of {', '.join(self._grades[name].label for name in choices)}")

    def _called(self, spelling: str) -> set[str]:
        called = self._students.find(spelling)
        called = called & self._listed or called  # others can choose any name for a folder
        return {spelling} if spelling in called else called

    def _members(self, team: str) -> tuple[str, ...]:
        called = self._teams.find(team)
        called = {team} if team in called else called
        if len(called) != 1:
            teams = ", ".join(sorted(set(self._team_of.values()) - {""}))
            advice = f"Choose one of {teams}" if teams else "Use --student"
            raise BadUsage(f"{self._out} has no team {team!r}. {advice}")
        return tuple(name for name, team in self._team_of.items() if team in called)


class _Spellings:
    """Finds what a spelling stands for. A looser form of it counts only if no stricter one fits."""

    def __init__(self, meanings: Iterable[tuple[str, str]]) -> None:
        self._meanings: dict[tuple[int, str], set[str]] = defaultdict(set)
        for spelling, meaning in meanings:
            for level, form in enumerate(_FORMS):
                if form(spelling):
                    self._meanings[level, form(spelling)].add(meaning)

    def find(self, spelling: str) -> set[str]:
        found = (self._meanings.get((level, form(spelling))) for level, form in enumerate(_FORMS))
        return set(next(filter(None, found), ()))
