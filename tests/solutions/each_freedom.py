"""Run each freedom of labs 1 to 3 alone, in the strictest course that allows it. This is too slow for CI.

.venv/bin/pytest tests/solutions/each_freedom.py -n 2
"""

import re
from dataclasses import replace

import pytest

from labs.course import editions, inherited_course, read_course
from labs.course.freedoms import load_all, write_solution
from labs.mistakes.freedoms_command import is_allowed
from tests.commands import lab

pytestmark = pytest.mark.slow

EDITIONS = ["mit2015", "eecs491"]
FREEDOMS = [(name, each) for name, table in load_all(inherited_course()).items() for each in table]
BELOW_LAB_3 = [
    each
    for name, each in FREEDOMS
    if name == "lab2" and any(edit.file.startswith(("paxos/paxos", "paxosrsm/")) for edit in each.edits)
]
"""The freedoms of lab 2 that change what lab 3 builds on."""
PAIRS = {
    "lab2::A13": ["lab3::A13"],
    "lab2::A14": ["lab3::A14"],
    "lab2::B4": ["lab3::A14"],
    "lab2::B6": ["lab3::A11", "lab3::B11"],
}
"""The rules of lab 3 that a course drops with a rule of lab 2. See docs/staff/course.md."""


def dropped_by(freedom):
    return re.findall(r"not ([A-Z]\d+)", freedom.when)


def strictest_course(name, freedom, folder):
    """Return our course without only the rules that the freedom names. If that is not enough, return an edition."""
    dropped = [f"{name}::{rule}" for rule in dropped_by(freedom)]
    dropped += [other for rule in dropped for other in PAIRS.get(rule, [])]
    (folder / "course.toml").write_text(f"without_rules = {dropped}")
    courses = (read_course(str(file)) for file in (folder, *map(editions.file_of, EDITIONS)))
    return next(each for each in courses if is_allowed(freedom, each, each.known[name]))


def check_alone(name, freedom, folder):
    course = strictest_course(name, freedom, folder)
    said = lab("freedoms", freedom.name, "--course", course.file, "-n", 1, status=0).stdout
    assert "1 of 1 freedom kept all points" in said


def check_below_lab_3(freedom, course, folder):
    """Run the tests of lab 3 on a solution whose lab 2 has this freedom."""
    edits = tuple(edit._replace(file=f"../lab2_kvpaxos/{edit.file}") for edit in freedom.edits)
    solutions = freedom.solutions
    if solutions and not course.edition.parameters.get("masters_push"):  # our lab 3 needs more than the textbook has
        solutions += ("{project}/tests/solutions/plain_lab3",)
    write_solution(replace(freedom, edits=edits, solutions=solutions), course, course.known["lab3"], folder)
    once = ("--world", "sim", "--seed", 1, "-n", 1)
    lab("test", "lab3", "--course", course.file, "--submission", folder, *once, status=0)


@pytest.mark.parametrize(("name", "freedom"), FREEDOMS, ids=[f"{name}-{each.name}" for name, each in FREEDOMS])
def test_a_freedom_keeps_all_points(name, freedom, tmp_path):
    check_alone(name, freedom, tmp_path)


@pytest.mark.parametrize("freedom", BELOW_LAB_3, ids=lambda freedom: freedom.name)
def test_a_freedom_of_lab_2_keeps_the_points_of_lab_3(freedom, tmp_path):
    check_below_lab_3(freedom, strictest_course("lab2", freedom, tmp_path), tmp_path / "solution")


@pytest.mark.parametrize("freedom", BELOW_LAB_3, ids=lambda freedom: freedom.name)
def test_a_freedom_of_lab_2_keeps_the_points_of_pushing_masters(freedom, tmp_path):
    course = read_course(str(editions.file_of("eecs491")))
    if not is_allowed(freedom, course, course.known["lab2"]):
        pytest.skip("it needs a rule that EECS 491 does not have")
    check_below_lab_3(freedom, course, tmp_path)
