"""Points are a sum, unless an essential test fails."""

import json
from pathlib import Path

import pytest

from labs.cluster.grading import GradingInfo
from labs.grade.ledger import grades
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import class_page, github_actions, student_page
from labs.scoring.points import cap_explanations, max_points, total
from labs.scoring.results import Attempt, Failure, result_with_status
from tests.commands import lab

LIMIT = 'paxos gives 5 points instead of 8, because the essential test "Survives" fails, which limits it to half'
TESTS = '''
from labs.cluster.grading import graded

SUITE = "paxos"


@graded(part="A", points=7.5, within=5)
async def test_first(cluster):
    """First."""


@graded(part="A", points=2, within=5, essential=True, rules="A2")
async def test_survives(cluster):
    """Survives.

    Catches: a single copy.
    """
    raise AssertionError("the data is lost")


@graded(part="A", points=0.5, within=5)
async def test_last(cluster):
    """Last."""
'''


def attempts(essential="failed", other="passed"):
    return [
        Attempt("a", "Survives", "A", "paxos", "lab2", "process", 2, essential, essential=True),
        Attempt("b", "Large", "A", "paxos", "lab2", "process", 7.5, other),
        Attempt("c", "Small", "A", "paxos", "lab2", "process", 0.5, "passed"),
        Attempt("d", "Elsewhere", "B", "kvpaxos", "lab2", "process", 20, "passed"),
    ]


@pytest.mark.parametrize(
    ("essential", "other", "points", "explained"),
    [
        ("passed", "passed", "30", []),
        ("passed", "failed", "22.5", []),
        ("failed", "passed", "25", [LIMIT]),
        ("error", "passed", "28", []),
        ("failed", "failed", "20.5", []),
        ("inconclusive", "passed", "28", []),
        ("skipped", "passed", "28", []),
    ],
)
def test_a_failed_essential_test_limits_its_own_suite_to_half(essential, other, points, explained):
    tests = [result_with_status(each, each.status) for each in attempts(essential, other)]
    assert (str(total(tests)), str(max_points(tests)), cap_explanations(tests)) == (points, "30", explained)


def grade_with(name, essential):
    tests = grades.test_grades(attempts(), attempts(essential), {}, "")
    points = grades.points(tests)
    return grades.Grade(
        id=name, name=name, folder=name, source=name, outcome="graded", points=points, max_points=30, tests=tests
    )


def test_staff_can_give_points_back():
    limited = grade_with("a", "failed")
    assert (limited.points, limited.remarks) == (25, LIMIT)
    assert grades.points(limited.tests, [grades.Correction(3, "a typing error")]) == 28


def test_the_pages_show_who_fails_an_essential_test():
    both = [grade_with("one-copy", "failed"), grade_with("three-copies", "passed")]
    page = class_page.page(grades.ClassResult(1, "lab2", 4, 30, "all", [], both), [], CommandBuilder(Path("grades")))
    section = page.partition("Submissions that fail an essential test")[2].partition("<h2>")[0]
    assert "one-copy" in section
    assert "three-copies" not in section
    assert "5 of 10 points" in student_page.page(both[0])


def test_the_page_of_a_student_has_the_rules_and_the_hint_unless_the_test_is_hidden():
    ran = attempts()
    ran[0].failure = Failure("wrong", 1, "", "", catches="one copy.", rules=["Rule A2: Keep two."])
    grade = grade_with("a", "failed")
    grade.tests = grades.test_grades(attempts(), ran, {}, "")
    page = student_page.page(grade)
    assert page.index("Rule A2: Keep two.") < page.index("<summary>hint</summary><p>This test looks for one copy.")
    assert grade.tests[0].without_details().rules == []


def test_services_that_add_up_the_tests_themselves_get_the_limited_points():
    grade = grade_with("a", "failed")
    result = github_actions.classroom50(grade, dict.fromkeys(github_actions.IDENTITY_VARIABLES.values(), ""))
    assert [(row["score"], row["max-score"]) for row in result["tests"]] == [(5, 10), (20, 20)]
    assert (result["score"], result["max-score"]) == (25, 30)


@pytest.mark.slow
def test_lab_test_shows_the_limit_and_the_rule(tmp_path):
    (tmp_path / "test_own.py").write_text(TESTS)
    done = lab("test", tmp_path / "test_own.py", "--world=sim", "--seeds=1", "-n1", "-v", "--out", tmp_path / "run")
    result = json.loads((tmp_path / "run" / "result.json").read_text())
    assert (result["points"], result["max_points"], result["limits"]) == (5, 10, [LIMIT])
    for text in "Survives (essential)", "5/10", LIMIT, "(rule A2)", "This test looks for a single copy.":
        assert text in " ".join(done.stdout.split())


def test_a_hint_names_all_rules(snapshot):
    info = GradingInfo("Title", "A", 1, 1.0, "a lost vote.", ("A1", "A2", "B3"))
    assert all(rule in info.hint for rule in ("A1", "A2", "B3"))
    assert info.hint == snapshot
