"""The part of a `Platform` that finds the row in the roster for each submission."""

from collections import Counter
from typing import Protocol

from labs.grade.intake.platforms.list_format import ClassList
from labs.grade.intake.spreadsheet import Row
from labs.grade.intake.student_entry import StudentEntry


class StudentLookup(Protocol):
    """The members of `owners.OwnerIndex` that a platform may use.

    Each method returns the line numbers of the matching rows.
    """

    rows: dict[int, Row]
    """The row of each student, by line."""
    teams: dict[str, list[int]]
    """The lines of the members of each team."""
    namesakes: Counter[str]
    """How many submissions have each name."""

    def with_id(self, name: str) -> list[int]:
        """Search the column that was chosen for the ids."""

    def with_any_id(self, name: str) -> list[int]:
        """Search all columns with ids, for an id that only one student has."""

    def with_login(self, name: str) -> list[int]:
        """Search all columns with ids, and then the teams."""

    def with_repository(self, name: str) -> list[int]:
        """Search for the login at the end of a repository's name, such as lab-1-alee."""

    def with_id_inside(self, name: str) -> list[int]:
        """Search a name such as "Lee, Ann(alee)" for ids that are whole words of it. Only one student may fit."""

    def with_name(self, name: str) -> list[int]:
        """Search the students' names. The order of the words does not matter."""

    def with_team(self, name: str) -> list[int]:
        """Search the teams' names. A team is represented by its first member."""


class Matcher:
    """Matches a platform's submissions by their aliases or ids. Subclass it if the download has no such ids."""

    def __init__(self, table: ClassList, students: StudentLookup, works: list[StudentEntry]) -> None:
        self.table = table
        self.students = students
        self.works = works
        """All submissions from this platform."""

    def known_as(self, work: StudentEntry) -> tuple[str, ...]:
        """Return the names of a submission that help to choose the column of the ids.

        This runs first, while `students` can only search the teams.
        """
        return work.aliases or (work.id, work.name)

    def lines(self, work: StudentEntry) -> list[int]:
        """Return the lines that this work may belong to. It is graded only if there is exactly one."""
        students = self.students
        if not work.aliases:
            lines = students.with_id(work.id) or students.with_id(work.name) or students.with_team(work.name)
            lines = lines or students.with_repository(work.id)
            return lines if lines or work.platform else students.with_id_inside(work.id)
        for alias in work.aliases:
            if lines := students.with_login(alias):
                return lines
        return []

    def check_list(self, name: str) -> None:
        """Raise `BadUsage` if the roster, whose file has this name, cannot belong to the download."""

    def ambiguity_advice(self) -> str:
        """Return what staff can do if several rows fit a submission."""
        return "Staff can give it the student's id as its name"

    def advice(self) -> str:
        """Return what staff can do if no submission has a row."""
        return "Check that it is this class's roster. If so, add a column with the ids, logins or teams in these names"

    def is_copy_for_member(self, work: StudentEntry, team: str) -> bool:
        """Whether this is one of the copies of a team's work that the platform makes for each member."""
        return False
