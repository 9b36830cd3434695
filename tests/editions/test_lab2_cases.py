"""The editions drop rules of lab 2, but still notice mistakes that break the remaining rules."""

import pytest

from labs.catalogue.selection import select_one
from labs.course import editions, read_course
from labs.course.mistakes import load
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.commands import ROOT


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edition", "name", "test"),
    [
        ("mit2015", "who hears of a decision takes what it accepted itself for its value", "test_late_accepts"),
        ("mit2015", "a promise leaves out what does not fit into it", "test_much_was_missed"),
        ("eecs491", "a late Accept opens a forgotten instance again", "test_late_messages_are_forgotten"),
        ("eecs491", "Max() is 0 at first", "test_max"),
    ],
)
def test_an_edition_notices_a_mistake_of_paxos(edition, name, test):
    course = read_course(str(editions.file_of(edition)))
    (mistake,) = [each for each in load(ROOT / "tests/graded/lab2/mistakes/lab2.py") if each.name == name]
    with trial(mistake, ROOT / "lab2_kvpaxos", Options(course=course, world="sim")) as planted:
        (run,) = planted.run(select_one(course, f"paxos::{test}"), [1], digests=False)
    assert run.status == "failed"
