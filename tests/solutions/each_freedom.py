"""Run each freedom of labs 1 to 3 alone, in the strictest course that allows it. This is too slow for CI.

.venv/bin/pytest tests/solutions/each_freedom.py -n 2
"""

import re

import pytest

from labs.course import editions, inherited_course, read_course
from labs.course.freedoms import load_all
from labs.mistakes.fairness import is_allowed
from tests.commands import lab

EDITIONS = ["mit2015", "eecs491"]
FREEDOMS = [(name, each) for name, table in load_all(inherited_course()).items() for each in table]


def dropped_by(freedom):
    return re.findall(r"not ([A-Z]\d+)", freedom.when)


def check_alone(name, freedom, folder):
    """Use our course without only the rules that the freedom names. If that is not enough, use an edition."""
    (folder / "course.toml").write_text(f"without_rules = {[f'{name}::{rule}' for rule in dropped_by(freedom)]}")
    courses = (read_course(str(file)) for file in (folder, *map(editions.file_of, EDITIONS)))
    course = next(each for each in courses if is_allowed(freedom, each, each.known[name]))
    said = lab("freedoms", freedom.name, "--course", course.file, "-n", 1, status=0).stdout
    assert "1 of 1 freedom kept all points" in said


@pytest.mark.parametrize(("name", "freedom"), FREEDOMS, ids=[f"{name}-{each.name}" for name, each in FREEDOMS])
def test_a_freedom_keeps_all_points(name, freedom, tmp_path):
    check_alone(name, freedom, tmp_path)
