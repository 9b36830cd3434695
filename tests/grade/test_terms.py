"""Play whole terms with made-up results. After each command, the grades must be those of a simple model.

The model knows only the facts: each student's newest work and its day, the corrections, and the points. It does not
know the commands. So the same facts give the same grades however they were split over commands, one student's work
changes no grade outside the team, a timeout adds no points, and nobody gets 0 for another reason than their work.
"""

import csv
import io
import json
import re
import shutil
from contextlib import redirect_stdout
from pathlib import Path

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from labs.course import inherited_course
from labs.grade import regrade
from labs.grade.grading_run import GradeOptions, grade
from labs.grade.lateness import DeadlineOptions
from labs.grade.running import grader
from tests.grade.office import LONG, NAMES, Code, Office, read, write

STUDENTS = ("ann", "bob", "cem", "dan")
GRADEBOOK = "Student,ID,Section,team,viewservice (1),Lab 1 (2)\nPoints Possible,,,,20,100\n"

codes = st.builds(Code, st.lists(st.integers(0, 3), max_size=2), st.sampled_from([4, 4, 3, 1]), st.booleans())
students = st.sampled_from(STUDENTS)


class Term(Office, RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.teams = {"ann": "red", "bob": "red", "cem": "", "dan": ""}
        self.work = {}
        """The code that counts for each student without a team, and for each team."""
        self.shares = {}
        """The share of the maximum that each correction adds, by student and reason."""
        self.of_team = {}
        """The same for the corrections that were made for team red."""
        self.points = self.points_today
        self.late_folders = 0
        self.day, self.days, self.extensions = 0, {}, {}
        """Today, the day of the work that counts, and each student's due date, all in days after the due date."""
        self.penalty = 0
        self.dropped = set()
        self.shown = {}
        """Each student's share of the maximum after the last command."""

    # --- the model

    def owner(self, student):
        return self.teams[student] or student

    def members(self, student):
        return [each for each in STUDENTS if self.owner(each) == self.owner(student)]

    def expected(self, student):
        code, maximum = self.work.get(self.owner(student), Code([], 0, is_slow=False)), sum(self.points)
        passed = set(range(code.finishes)) - set(code.fails)
        earned = sum(self.points[number] for number in passed)
        earned = earned if 3 in passed else min(earned, maximum / 2)
        late = max(0, self.days.get(self.owner(student), 0) - self.extensions.get(student, 0))
        earned = max(0, earned - late * self.penalty * maximum)
        return max(0, earned + maximum * sum(share for (name, _), share in self.shares.items() if name == student))

    def check(self, said):
        """Compare the terminal and all files with the model."""
        maximum, out = sum(self.points), Path("out")
        found = {each["id"]: each["points"] for each in json.loads((out / "results.json").read_text())["submissions"]}
        assert found == pytest.approx({student: self.expected(student) for student in STUDENTS}, abs=0.02)
        table = {
            row["id"]: float(row["points"]) for row in csv.DictReader(io.StringIO((out / "grades.csv").read_text()))
        }
        exported = {row["ID"]: row for row in csv.DictReader(io.StringIO((out / "import.csv").read_text()))}
        for student, points in found.items():
            assert table[student] == json.loads((out / f"gradescope/{student}.json").read_text())["score"] == points
            assert f"<b>{points:g}</b><span>of {maximum} points" in (out / f"students/{student}.html").read_text()
            assert re.search(rf"{student}\.html.*?<b>{points:g}</b>", (out / "index.html").read_text(), re.DOTALL)
            if points / maximum < self.shown.get(student, 0) - 0.01:
                assert f"  {student}: from " in said.partition(" lower grade")[2]
            self.shown[student] = points / maximum
            if student in self.dropped:
                continue
            assert float(exported[student]["viewservice (1)"]) == pytest.approx(20 * points / maximum, abs=0.01)
            assert "Lab 1 (2)" not in exported[student], "a part of a lab must not overwrite the lab's column"
            if code := self.work.get(self.owner(student)):  # a later regrade would use these files
                assert read(out / "submissions" / student) == code
        handed_in = [
            points for student, points in found.items() if self.owner(student) in self.work.keys() - self.dropped
        ]
        assert f"{min(handed_in):g} to {max(handed_in):g} of {maximum} points" in said

    # --- commands

    def command(self, run, interrupt=None):
        """Run a command. If it is interrupted, run it again."""
        self.jobs_until_interrupt = interrupt
        with redirect_stdout(io.StringIO()) as said:
            status = run()
            status = run() if status == 130 else status
        while question := re.search(r"Please decide: .* team red.*\n.*", said.getvalue()):
            assert status == 3
            status, said = 0, io.StringIO(said.getvalue().replace("Please", "") + self.follow(question[0], None))
        assert "Please decide" not in said.getvalue()
        assert status == 0 or "Nobody has any points" in said.getvalue(), said.getvalue()
        return said.getvalue()

    def grade(self, source, has_list=True, interrupt=None, seconds=None, **options):
        Path("list.csv").write_text(
            GRADEBOOK
            + "".join(f"{name},{name},1,{team},,95\n" for name, team in self.teams.items() if name not in self.dropped)
        )
        given = {"limits": None, "seconds": seconds, "sandbox": False, "at_once": 1, "workers": 1, "cluster": None}
        plan = grader.GradingResources.taken_from(given)
        request = GradeOptions(
            inherited_course(), (Path(source),), Path("out"), plan, Path("list.csv") if has_list else None, **options
        )
        self.check(self.command(lambda: grade(request), interrupt))

    def regrade(self, interrupt=None, **options):
        request = regrade.RegradeOptions(inherited_course(), Path("out"), grader.GradingResources(at_once=1), **options)
        said = self.command(lambda: regrade.regrade(request), interrupt)
        if "median" in said:
            self.check(said)

    def upload(self, student, code):
        """Hand in on Blackboard, whose download has all attempts."""
        write(
            Path(f"class/Lab_{student}_attempt_2026-03-{1 + self.day:02}-12-00-00_lab"), code, f"{student} {self.day}"
        )
        self.work[self.owner(student)], self.days[self.owner(student)] = code, self.day

    @initialize(
        first=codes,
        others=st.dictionaries(st.sampled_from(["cem", "dan"]), codes),
        interrupt=st.none() | st.integers(0, 2),
    )
    def deadline(self, first, others, interrupt):
        for student, code in {"ann": first, **others}.items():
            self.upload(student, code)
        self.grade(
            "class",
            deadline=DeadlineOptions("2026-03-01 Europe/Berlin"),
            interrupt=interrupt,
            seconds=LONG,
            lab=("viewservice",),
            patience=2.0,
        )

        self.correction("ann", -10, "team", "t")

    @rule(student=students, code=codes, has_list=st.booleans(), interrupt=st.none() | st.just(0), reuses=st.booleans())
    def late_work(self, student, code, has_list, interrupt, reuses):
        if student in self.dropped:
            return
        self.late_folders += 1
        self.days[self.owner(student)] = self.day = self.day + 1
        folder = Path("late" if reuses else f"late-{self.late_folders}")
        shutil.rmtree(folder, ignore_errors=True)
        write(folder / student, code)
        (folder / student / "attempt.txt").write_text(str(self.late_folders))
        self.work[self.owner(student)] = code
        self.grade(folder, has_list, interrupt, handed_in=f"2026-03-{1 + self.day:02} 12:00")

    @rule(code=st.none() | codes, mailed=st.none() | codes)
    def new_download(self, code, mailed):
        """It has another name, the old attempts, and perhaps a new one. Mailed work may have come before it."""
        if mailed:
            self.late_work("bob", mailed, has_list=False, interrupt=None, reuses=False)
        self.day += 1
        if code:
            self.upload("ann", code)
        self.grade(shutil.copytree("class", f"class ({self.day})"))

    @rule(student=students)
    def work_of_another_lab(self, student):
        if self.owner(student) in self.work.keys() - self.dropped:
            self.day += 1
            write(Path(f"other-{self.day}", student), Code([], 0, is_slow=False), package="lab2_kvpaxos")
            self.grade(f"other-{self.day}")

    @rule()
    def drop_or_come_back(self):
        self.dropped ^= {"cem"}
        self.grade("class")

    @rule(percent=st.sampled_from([0, 5, 10]), student=students, days=st.integers(0, 2))
    def penalty_and_extension(self, percent, student, days):
        self.penalty, self.extensions[student] = percent / 100, days
        self.regrade(deadline=DeadlineOptions(late_penalty=f"{percent}%"), students=(student,), extension=str(days))

    @rule(has_list=st.booleans())
    def first_command_again(self, has_list):
        self.grade("class", has_list)

    @precondition(lambda self: "dan" not in self.work and not self.teams["dan"])
    @rule(code=st.none() | codes)
    def new_partner(self, code):
        """The new list comes with the first submissions, or with late work of somebody else."""
        self.teams["dan"] = "red"
        self.repeat_for_team("dan")
        if code is None or self.dropped:
            self.grade("class")
        else:
            self.late_work("cem", code, has_list=True, interrupt=None, reuses=False)

    def repeat_for_team(self, newcomer):
        """Staff follow the advice about each correction that the newcomer lacks."""
        for (_, reason), share in [*self.of_team.items()]:
            if share and (newcomer, reason) not in self.shares:
                self.shares |= (repeated := {(each, reason): share for each in self.members(newcomer)})
                self.of_team |= repeated

    @rule(student=students, code=codes, interrupt=st.none() | st.just(0))
    def staff_correct_the_files(self, student, code, interrupt):
        if self.owner(student) in self.work:
            for member in self.members(student):
                Path("out/submissions", member, "lab1_pbservice/roles.py").write_text(
                    json.dumps([code, self.owner(student)])
                )
            self.regrade(students=(student,), dry_run=True)
            self.work[self.owner(student)] = code
            self.regrade(interrupt, students=(student,))

    @rule(
        student=students,
        percent=st.sampled_from([-10, 0, 25]),
        reason=st.sampled_from("xXy"),
        how=st.sampled_from("t%pf"),
    )
    def correction(self, student, percent, reason, how):
        """Correct in percent, in points, for the team, or from a file."""
        team = self.teams[student] if how == "t" else ""
        new = {(each, reason.lower()): percent / 100 for each in (self.members(student) if team else [student])}
        self.shares |= new
        self.of_team |= new if team else dict.fromkeys(new, 0)
        if how == "f":
            Path("corrections.csv").write_text(f"Student;Add;Reason\r\n{student};{percent},0 %;{reason}\r\n")
            self.regrade(corrections=Path("corrections.csv"))
        else:
            who = {"teams": (team,)} if team else {"students": (student,)}
            self.regrade(add=percent * sum(self.points) / 100 if how == "p" else f"{percent}%", reason=reason, **who)

    @rule(points=st.lists(st.integers(1, 40), min_size=4, max_size=4), how=st.sampled_from(["later", "points", "runs"]))
    def new_points(self, points, how):
        self.points_today = points
        if how != "later":
            self.points = points
            self.regrade(points=how == "points")

    @rule(keyword=st.sampled_from(NAMES), only=st.sampled_from([(), ("failed",), ("not-run",)]), best=st.booleans())
    def regrade_some_tests(self, keyword, only, best):
        self.regrade(keyword=keyword, only=only, best=best)


@pytest.mark.long
def test_grades_depend_only_on_the_facts(effort):
    """A term has ten steps, so a failure is short enough without shrinking, which would take minutes."""
    options = settings(max_examples=20 * effort, stateful_step_count=10, deadline=None, phases=[Phase.generate])
    run_state_machine_as_test(Term, settings=options)


def test_a_term_with_the_steps_that_once_gave_wrong_grades():
    """The few random terms of a quick check need not contain these."""
    term = Term()
    with term.stack:
        term.deadline(Code([0], 4, False), {"cem": Code([1], 4, False)}, None)
        term.new_download(None, mailed=Code([], 4, False))
        term.work_of_another_lab("ann")
        term.new_partner(None)
        term.drop_or_come_back()
        term.penalty_and_extension(10, "ann", 1)
