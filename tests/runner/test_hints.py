"""A failed test shows a hint only if the hint fits what happened, and names the rules of the failed check."""

import re
from dataclasses import replace

import pytest

from labs.cluster.grading import GradingInfo
from labs.course import inherited_course
from labs.runner.graded_item import GradedItem
from labs.traces.events import Subject
from labs.traces.findings import Finding, Hint

GRADE = GradingInfo("A title", "A", points=1, within=10.0, catches="a lost vote.", rules=("A1", "A2"))
HINT = "a lost vote. See rules A1 and A2 of the assignment."
EPISODE = Hint("a late request.", ("A5",))
EPISODE_HINT = "a late request. See rule A5 of the assignment."
WRONG, HANG = Finding(symptom="wrong"), Finding(symptom="hang")


async def scenario(cluster):
    pass


def item(dropped=(), safety=(), liveness=(), **changes):
    """Return a test with these changes to `GRADE`, in a course without the `dropped` rules."""
    suite, grade = replace(inherited_course().suites[0], safety=safety, liveness=liveness), replace(GRADE, **changes)
    return GradedItem("test_it", suite.files[0], scenario, grade, suite, "test_it", dropped_rules=frozenset(dropped))


def breach(*rules, episode=None):
    """Return the finding of a check that names its own rules."""
    return Finding(symptom="wrong", subject=Subject(rules=rules), episode=episode)


def test_a_hint_without_a_symptom_fits_a_wrong_answer_and_a_hang():
    assert item().hint_for(WRONG) == item().hint_for(HANG) == HINT


@pytest.mark.parametrize(("fitting", "other"), [(WRONG, HANG), (HANG, WRONG)])
def test_a_hint_with_a_symptom_fits_only_that_symptom(fitting, other):
    test = item(symptom=fitting.symptom)
    assert test.hint_for(fitting) == HINT
    assert test.hint_for(other) == ""


def test_a_stopped_server_is_not_blamed_on_a_rule():
    assert item().hint_for(Finding(symptom="stop", subject=Subject(rules=("A9",)))) == ""


@pytest.mark.parametrize("cause", ["not loaded", "not built", "crash"])
def test_a_test_that_could_not_run_names_no_rule(cause):
    assert item(safety=("B1",)).hint_for(Finding(cause=cause, symptom="wrong")) == ""


def test_a_failure_that_the_test_was_not_written_for_names_the_rules_of_the_suite():
    assert item(liveness=("B6",), symptom="wrong").hint_for(HANG) == "a breach of rule B6."
    assert item(safety=("B1",), symptom="hang").hint_for(WRONG) == "a breach of rule B1."
    assert item(liveness=("B6",), symptom="hang").hint_for(HANG) == HINT


def test_the_check_of_the_history_adds_the_rules_of_the_suite():
    hint = item(safety=("B1",), symptom="wrong").hint_for(Finding(symptom="wrong", proof=(2, 1)))
    assert hint.startswith(GRADE.catches)
    assert re.findall(r"[AB]\d+", hint) == ["B1", "A1", "A2"]


@pytest.mark.parametrize(("rules", "named"), [((), "B1"), (("A12",), "A12")])
def test_a_failure_in_a_fixture_names_no_rule_of_the_test(rules, named):
    finding = Finding(cause="no start", symptom="wrong", subject=Subject(rules=rules))
    assert item(safety=("B1",)).hint_for(finding) == f"a breach of rule {named}."


def test_an_episode_has_its_own_hint():
    assert item(episodes=5).hint_for(Finding(symptom="hang", episode=EPISODE)) == EPISODE_HINT


def test_a_sweep_has_no_hint_before_its_episode_is_triggered():
    assert item(episodes=5).hint_for(WRONG) == ""


def test_a_hint_leaves_out_the_rules_that_the_course_has_dropped():
    assert item(dropped=["A1"]).hint_for(WRONG) == "a lost vote. See rule A2 of the assignment."
    assert item(dropped=["A1", "A2"]).hint_for(WRONG) == "a lost vote."
    assert item(dropped=["A11"]).hint_for(breach("A11", "A12")) == "a breach of rule A12."
    assert item(dropped=["A11"]).hint_for(breach("A11")) == HINT


def test_a_check_of_other_rules_replaces_the_hint():
    assert item().hint_for(breach("A11", "A12")) == "a breach of rules A11 and A12."


def test_a_check_that_shares_a_rule_with_the_test_keeps_the_hint():
    hint = item().hint_for(breach("A2", "A12"))
    assert hint.startswith(GRADE.catches)
    assert re.findall(r"[AB]\d+", hint) == ["A2", "A12"]


def test_in_a_sweep_the_rules_of_a_check_are_compared_with_those_of_the_episode():
    assert item(episodes=5).hint_for(breach("A5", episode=EPISODE)) == EPISODE_HINT
    assert item(episodes=5).hint_for(breach("A1", episode=EPISODE)) == "a breach of rule A1."


def test_a_reused_test_does_not_point_to_the_rules_of_a_check():
    assert item(rules=()).hint_for(breach("A12")) == "a lost vote."
