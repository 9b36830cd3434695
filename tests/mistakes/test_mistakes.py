"""Check that the tables of mistakes are complete. `tests/solutions` checks that the graded tests notice them."""

from typing import Final

import pytest

from labs.course import inherited_course
from labs.course.mistakes import load_all, load_kinds
from labs.mistakes.detection_rates import expected_tests

MISTAKES: Final = load_all(inherited_course())
"""All planted mistakes, by lab."""


@pytest.mark.parametrize("lab", ["lab1", "lab2", "lab3"])
def test_there_are_enough_mistakes(lab: str) -> None:
    assert len(MISTAKES[lab]) >= 30
    assert len({(mistake.suite, mistake.name) for mistake in MISTAKES[lab]}) == len(MISTAKES[lab])


@pytest.mark.parametrize("services", ["VS PB", "PX KV", "SM SK", "DK"])
def test_every_kind_has_a_mistake_or_a_reason(services: str) -> None:
    kinds = {name: kind for name, kind in load_kinds(inherited_course()).items() if name[:2] in services}
    made = {mistake.student_bug for mistakes in MISTAKES.values() for mistake in mistakes}
    assert not [name for name, kind in kinds.items() if (name in made) == bool(kind.left_out)]


def test_every_kind_is_known() -> None:
    made = {mistake.student_bug for mistakes in MISTAKES.values() for mistake in mistakes}
    assert made <= {"", *load_kinds(inherited_course())}


@pytest.mark.parametrize(
    ("lab", "name"),
    [
        ("lab1", "Gets do not ask the backup, but wait for the Ping, and are refused if it fails"),
        ("lab2", "two of four peers are a majority"),
    ],
)
def test_breaking_a_central_rule_costs_five_points(lab, name):
    (mistake,) = (each for each in MISTAKES[lab] if each.name == name)
    assert sum(item.grade.points for item in expected_tests(inherited_course(), lab, mistake)) >= 5
