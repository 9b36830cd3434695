"""Play whole terms with made-up results. After each command, the grades must be those of a simple model.

The model knows only the facts: each student's newest work, the corrections, and the points of the tests. It does not
know the commands. So the same facts give the same grades however they were split over commands, one student's work
changes no grade outside the team, a timeout adds no points, and nobody gets 0 for another reason than their work.
"""

import csv
import io
import json
import re
import shutil
import tempfile
from contextlib import ExitStack, chdir, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import Mock, patch

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test
from msgspec.structs import replace

from labs.course import inherited_course
from labs.grade import regrade
from labs.grade.grading_run import GradeOptions, grade
from labs.grade.intake import finding
from labs.grade.ledger import grades, scale
from labs.grade.running import grader, local, submissions
from labs.grade.running.job import GradingResult
from labs.scoring.results import Attempt

STUDENTS = ("ann", "bob", "cem", "dan")
FILE = "tests/graded/lab1/test_viewservice.py"
NAMES = ("test_first_primary", "test_first_backup", "test_backup_takes_over", "test_dead_backup_is_removed")
"""The journal checks that tests exist. The last one is essential here."""
GRADEBOOK = "Student,ID,Section,team,viewservice (1),Lab 1 (2)\nPoints Possible,,,,20,100\n"
LONG = 5000.0
"""The first call gives this time limit, which slow work needs."""


class Code(NamedTuple):
    """A submission: the numbers of the tests that it fails, how many tests finish, and whether it is slow."""

    fails: list[int]
    finishes: int
    is_slow: bool


codes = st.builds(Code, st.lists(st.integers(0, 3), max_size=2), st.sampled_from([4, 4, 3, 1]), st.booleans())
students = st.sampled_from(STUDENTS)


def write(folder, code):
    (folder / "lab1_pbservice").mkdir(parents=True, exist_ok=True)
    (folder / "lab1_pbservice/roles.py").write_text(json.dumps([code, folder.name]))


def read(folder):
    return Code(*json.loads((folder / "lab1_pbservice/roles.py").read_text())[0])


class Term(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.stack = ExitStack()
        self.stack.enter_context(chdir(self.stack.enter_context(tempfile.TemporaryDirectory())))
        for module, name, value in (
            (grader, "Running", self.run_job),
            (scale, "catalogue", lambda *_: self.catalogue()),
            (regrade, "catalogue", lambda *given: [test for test in self.catalogue() if given[-1] in test.test]),
            (local, "LOOK_EVERY", 0),
            (submissions, "apart", lambda function, *arguments: function(*arguments)),
            (finding, "apart", lambda function, *arguments: function(*arguments)),
        ):
            self.stack.enter_context(patch.object(module, name, value))
        self.teams = {"ann": "red", "bob": "red", "cem": "", "dan": ""}
        self.work = {}
        """The code that counts for each student without a team, and for each team."""
        self.shares = {}
        """The share of the maximum that each correction adds, by student and reason."""
        self.points = self.points_today = [4, 3, 2, 1]
        self.jobs_until_interrupt = None
        self.late_folders = 0

    def teardown(self):
        self.stack.close()

    # --- made-up tests

    def catalogue(self):
        return [
            Attempt(f"{FILE}::{name}", name, "A", "viewservice", "lab1", "process", points, essential=name == NAMES[3])
            for name, points in zip(NAMES, self.points_today, strict=True)
        ]

    def run_job(self, _course, job, files, folder, _earlier):
        if self.jobs_until_interrupt == 0:
            self.jobs_until_interrupt = None
            raise KeyboardInterrupt
        if self.jobs_until_interrupt:
            self.jobs_until_interrupt -= 1
        assert job.patience == 2.0, "only the first call names this option"
        code = read(files)
        finishes = 0 if code.is_slow and job.seconds < LONG else code.finishes
        attempts = [
            replace(test, status="failed" if number in code.fails else "passed", runs=1)
            for number, test in enumerate(self.catalogue()[:finishes])
        ]
        tests = grades.test_grades(job.tests, attempts, {}, "out of time")
        outcome = "graded" if all(test.ran for test in tests) else "timed out"
        return Mock(poll=Mock(return_value=GradingResult(outcome, "", tests, 1.0)))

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
            assert float(exported[student]["viewservice (1)"]) == pytest.approx(20 * points / maximum, abs=0.01)
            assert "Lab 1 (2)" not in exported[student], "a part of a lab must not overwrite the lab's column"
            if code := self.work.get(self.owner(student)):  # a later regrade would use these files
                assert read(out / "submissions" / student) == code
        handed_in = [points for student, points in found.items() if self.owner(student) in self.work]
        assert f"{min(handed_in):g} to {max(handed_in):g} of {maximum} points" in said

    # --- commands

    def command(self, run, interrupt=None):
        """Run a command. If it is interrupted, run it again."""
        self.jobs_until_interrupt = interrupt
        with redirect_stdout(io.StringIO()) as said:
            status = run()
            status = run() if status == 130 else status
        assert status == 0 or "Nobody has any points" in said.getvalue(), said.getvalue()
        return said.getvalue()

    def grade(self, source, has_list=True, interrupt=None, seconds=None, **options):
        Path("list.csv").write_text(
            GRADEBOOK + "".join(f"{name},{name},1,{team},,95\n" for name, team in self.teams.items())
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

    @initialize(
        first=codes,
        others=st.dictionaries(st.sampled_from(["cem", "dan"]), codes),
        interrupt=st.none() | st.integers(0, 2),
    )
    def deadline(self, first, others, interrupt):
        for student, code in {"ann": first, **others}.items():
            write(Path("class", student), code)
            self.work[self.owner(student)] = code
        self.grade("class", interrupt=interrupt, seconds=LONG, lab=("viewservice",), patience=2.0)

    @rule(student=students, code=codes, has_list=st.booleans(), interrupt=st.none() | st.just(0), reuses=st.booleans())
    def late_work(self, student, code, has_list, interrupt, reuses):
        self.late_folders += 1
        folder = Path("late" if reuses else f"late-{self.late_folders}")
        shutil.rmtree(folder, ignore_errors=True)
        write(folder / student, code)
        (folder / student / "attempt.txt").write_text(str(self.late_folders))
        self.work[self.owner(student)] = code
        self.grade(folder, has_list, interrupt)

    @rule(has_list=st.booleans())
    def first_command_again(self, has_list):
        self.grade("class", has_list)

    @precondition(lambda self: "dan" not in self.work and not self.teams["dan"])
    @rule(code=st.none() | codes)
    def new_partner(self, code):
        """The new list comes with the first submissions, or with late work of somebody else."""
        self.teams["dan"] = "red"
        if code is None:
            self.grade("class")
        else:
            self.late_work("cem", code, has_list=True, interrupt=None, reuses=False)

    @rule(student=students, code=codes, interrupt=st.none() | st.just(0))
    def staff_correct_the_files(self, student, code, interrupt):
        if self.owner(student) in self.work:
            for member in self.members(student):
                Path("out/submissions", member, "lab1_pbservice/roles.py").write_text(json.dumps([code]))
            self.regrade(students=(student,), dry_run=True)
            self.work[self.owner(student)] = code
            self.regrade(interrupt, students=(student,))

    @rule(
        student=students,
        percent=st.sampled_from([-10, 0, 25]),
        reason=st.sampled_from("xy"),
        how=st.sampled_from("%ptf"),
    )
    def correction(self, student, percent, reason, how):
        """Correct in percent, in points, for the team, or from a file."""
        team = self.teams[student] if how == "t" else ""
        self.shares |= {(each, reason): percent / 100 for each in (self.members(student) if team else [student])}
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


def test_grades_depend_only_on_the_facts(effort):
    """A term has ten steps, so a failure is short enough without shrinking, which would take minutes."""
    options = settings(max_examples=30 * effort, stateful_step_count=10, deadline=None, phases=[Phase.generate])
    run_state_machine_as_test(Term, settings=options)
