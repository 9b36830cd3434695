"""Run `lab grade` and `lab regrade` in this process, with made-up results in place of tests."""

import csv
import io
import json
import os
import re
import shlex
import shutil
import tempfile
import time
from contextlib import ExitStack, chdir, redirect_stdout
from pathlib import Path
from typing import NamedTuple
from unittest.mock import Mock, patch

from msgspec.structs import replace

from common import platforms
from labs import cli
from labs.archives import limited_process
from labs.course import read_course
from labs.course.choices import CHOICES_FILE
from labs.grade import run_again
from labs.grade.ledger import grades, points_scale
from labs.grade.running import copy_submissions, grader, local
from labs.grade.running.job import GradingResult
from labs.grade.upgrade import open_journal
from labs.scoring.results import Attempt
from labs.support import disk_space, paths
from tests.grade import laws
from tests.grade.classes import journal

FILE = "tests/graded/lab1/test_viewservice.py"
NAMES = ("test_first_primary", "test_first_backup", "test_backup_takes_over", "test_dead_backup_is_removed")
"""The journal checks that tests exist. The last one is essential here."""
LONG = 5000.0
"""The first call gives this time limit, which slow work needs."""
IN_THIS_PROCESS = ((limited_process, "_has_limits", True), (copy_submissions, "map_with_limits", map))
"""With these values, submissions are read without a fork. Forking a whole pytest for each file would be slow."""
IN_MEMORY = "/dev/shm" if os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 2**31 else None
"""Where the folders are. These tests write and delete many small files, and would wait for a disk."""


class Code(NamedTuple):
    """A submission: the numbers of the tests that it fails, how many tests finish, and whether it is slow."""

    fails: list[int]
    finishes: int
    is_slow: bool


GOOD, WEAK = Code([], 4, False), Code([0], 4, False)
OUT = "--out out --lab viewservice --patience 2"
DUE = "--due '2026-03-02 23:59 America/Detroit' --late-penalty 10%"


def write(folder, code, author="", package="lab1_pbservice"):
    (folder / package).mkdir(parents=True, exist_ok=True)
    (folder / package / "__init__.py").touch()
    (folder / package / "roles.py").write_text(json.dumps([code, author or folder.name]))


def claim(folder, **chosen):
    """Give a submission the record of a handout with these choices."""
    Path(folder, CHOICES_FILE).write_text(json.dumps(chosen))


def read(folder):
    return Code(*json.loads((folder / "lab1_pbservice/roles.py").read_text())[0])


def column(name="points"):
    """Return a column of `grades.csv`."""
    return [row[name] for row in csv.DictReader(Path("out/grades.csv").read_text().splitlines())]


def totals():
    """Return the points that the grades in the folder have, or would have if they were final."""
    return [f"{grade.total:g}" for grade in open_journal(read_course(""), Path("out")).grades.values()]


def imported():
    """Return the rows of `import.csv` without its headings, or [] if there is none."""
    return [list(row.values()) for row in laws.table("import.csv")]


def export_again(file="list.csv"):
    """Let a roster look as if it had just been exported, with the same content."""
    os.utime(file, ns=(time.time_ns(),) * 2)


def edit_journal(edit):
    """Turn the journal into one of an earlier release. `edit` changes an event, and returns False to drop it."""
    file = Path("out/journal.jsonl")
    newer = ("format", "roster used", "gradebook", "published")
    events = [event for event in journal(file.parent) if event["event"] not in newer]
    for event in events:
        event.pop("replaces_verdicts", None)
        for work in event.get("works", ()):
            del work["unknown_origin"], work["has_stored_files"], work["awaits_time_hints"]
    file.write_text("".join(f"{json.dumps(event)}\n" for event in events if edit(event) is not False))


def hand_in(office, path, code, options="", status=0):
    """Write a submission, and grade its folder."""
    write(Path(path), code, "the same author")
    return office.lab(f"grade {Path(path).parent} {OUT} {options}", status)


class Office:
    """An empty current folder, in which no test really runs."""

    def __init__(self, all_laws=True):
        super().__init__()
        self.all_laws = all_laws
        self.stack = ExitStack()
        self.stack.enter_context(chdir(self.stack.enter_context(tempfile.TemporaryDirectory(dir=IN_MEMORY))))
        for module, name, value in (
            (grader, "RunningJob", self.run_job),
            (points_scale, "catalogue", lambda *_: self.catalogue()),
            (run_again, "catalogue", lambda *given: [test for test in self.catalogue() if given[-1] in test.test]),
            (paths, "command", lambda: "lab"),
            (local, "POLL_INTERVAL", 0),
            (platforms, "sync", lambda _: None),  # no machine crashes here, and no disk is full
            (disk_space, "why_full", lambda _: None),
            *IN_THIS_PROCESS,
        ):
            self.stack.enter_context(patch.object(module, name, value))
        self.points_today = [4, 3, 2, 1]
        self.wrong_tests = []
        """The numbers of the tests that fail every submission."""
        self.unclear_tests = []
        """The numbers of the tests that are inconclusive."""
        self.hidden_file = None
        """The file of the last test, if that test is hidden."""
        self.is_lenient = False
        """Whether the last test passes every submission."""
        self.jobs_until_interrupt = None

    def teardown(self):
        self.stack.close()

    def hide_last_test(self):
        """Return the option for the hidden test."""
        Path("hidden").mkdir()
        self.hidden_file = Path("hidden/test_more.py").resolve()
        self.hidden_file.write_text(f"async def {NAMES[3]}():\n    pass\n")
        return "--tests hidden"

    def correct_hidden_test(self):
        """Make it lenient, or strict again."""
        self.is_lenient = not self.is_lenient
        self.hidden_file.write_text(f"{self.hidden_file.read_text()}    assert True\n")

    def catalogue(self):
        files = [FILE, FILE, FILE, self.hidden_file or FILE]
        return [
            Attempt(f"{file}::{name}", name, "A", "viewservice", "lab1", "process", points, essential=name == NAMES[3])
            for file, name, points in zip(files, NAMES, self.points_today, strict=True)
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
        fails = [number for number in code.fails if number != 3 or not self.is_lenient] + self.wrong_tests
        attempts = [
            replace(test, status="failed" if number in fails else "passed", runs=1)
            for number, test in enumerate(self.catalogue()[:finishes])
        ]
        for number in self.unclear_tests:
            attempts[number] = replace(attempts[number], status="inconclusive", undecided=1)
        tests = grades.test_grades(job.tests, attempts, {}, "out of time")
        outcome = "graded" if all(test.ran for test in tests) else "timed out"
        return Mock(poll=Mock(return_value=GradingResult(outcome, "", tests, 1.0)))

    def run(self, line):
        """Run a command as it is typed. Return its exit status and its output."""
        words = shlex.split(line)
        with redirect_stdout(io.StringIO()) as said, patch.dict(os.environ), patch("sys.argv", ["lab", *words]):
            status = cli.lab.main([*words, "--no-sandbox"], standalone_mode=False)
        self.jobs_until_interrupt = None
        return status, said.getvalue()

    def lab(self, line, status=0):
        """Run a command, check the laws, and return its output."""
        ended, said = laws.checked(self.run, line, self.all_laws)
        assert status in (None, ended), said
        return said

    def confirmed(self, line, status=0):
        """Run a command that finds no work for somebody, and confirm the 0. Return the output of both commands."""
        said = self.lab(line, 3)
        return said + self.lab(re.search("handed in nothing, to give 0: lab (.*)", said)[1], status)

    def fresh_import(self, status=0, roster="list.csv"):
        """Export the roster again. Return the last cell of each row that is to be imported then."""
        export_again(roster)
        self.lab(f"grade --out out --roster {roster}", status)
        return [row[-1] for row in imported()]

    def follow(self, said, status=0):
        """Type the last command that the output suggests."""
        return self.lab(re.findall(r"lab (regrade .*)", said)[-1], status)
