"""Each freedom of labs 1 to 3 keeps all points, in the strictest course that allows it."""

import re

import pytest

from labs.course import editions, inherited_course, read_course
from labs.course.freedoms import load_all
from labs.mistakes.fairness import is_allowed
from tests.commands import lab

EDITIONS = ["mit2015", "eecs491"]
FREEDOMS = [(name, each) for name, table in load_all(inherited_course()).items() for each in table]


def strictest_course(name, freedom, folder):
    """Return our course without only the rules that the freedom names. If that is not enough, return an edition."""
    dropped = [f"{name}::{rule}" for rule in re.findall(r"not ([A-Z]\d+)", freedom.when)]
    (folder / "course.toml").write_text(f"without_rules = {dropped}")
    courses = (read_course(str(file)) for file in (folder, *map(editions.file_of, EDITIONS)))
    return next(course for course in courses if is_allowed(freedom, course, course.known[name]))


@pytest.mark.slow
@pytest.mark.parametrize(("name", "freedom"), FREEDOMS, ids=[f"{name}-{each.name}" for name, each in FREEDOMS])
def test_a_freedom_keeps_all_points(name, freedom, tmp_path):
    course = strictest_course(name, freedom, tmp_path)
    said = lab("freedoms", freedom.name, "--course", course.file, "-n", 1, status=0).stdout
    assert "1 of 1 freedom kept all points" in said


def test_no_name_of_a_freedom_is_a_part_of_another():
    names = [each.name.lower() for _, each in FREEDOMS]
    assert not [name for name in names if sum(name in other for other in names) > 1]
