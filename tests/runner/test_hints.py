"""A failed test shows a hint only if the hint fits what happened."""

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


def item(dropped=(), **changes):
    """Return a test with these changes to `GRADE`, in a course without the `dropped` rules."""
    suite, grade = inherited_course().suites[0], replace(GRADE, **changes)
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


def test_a_stopped_server_has_no_hint():
    assert item().hint_for(Finding(symptom="stop")) == ""


@pytest.mark.parametrize("rules", [(), ("A12",)])
def test_a_failure_in_a_fixture_has_no_hint(rules):
    assert item().hint_for(Finding(cause="no start", symptom="wrong", subject=Subject(rules=rules))) == ""


def test_an_episode_has_its_own_hint():
    assert item(episodes=5).hint_for(Finding(symptom="hang", episode=EPISODE)) == EPISODE_HINT


def test_a_sweep_has_no_hint_before_its_episode_has_arisen():
    assert item(episodes=5).hint_for(WRONG) == ""


def test_a_hint_leaves_out_the_rules_that_the_course_has_dropped():
    assert item(dropped=["A1"]).hint_for(WRONG) == "a lost vote. See rule A2 of the assignment."
    assert item(dropped=["A1", "A2"]).hint_for(WRONG) == "a lost vote."
    assert item(dropped=["A11"]).hint_for(breach("A11", "A12")) == "a breach of rule A12."
    assert item(dropped=["A11"]).hint_for(breach("A11")) == ""


def test_a_check_of_other_rules_replaces_the_hint():
    assert item().hint_for(breach("A11", "A12")) == "a breach of rules A11 and A12."


def test_a_check_that_shares_a_rule_with_the_test_keeps_the_hint():
    assert item().hint_for(breach("A2", "A12")) == HINT


def test_in_a_sweep_the_rules_of_a_check_are_compared_with_those_of_the_episode():
    assert item(episodes=5).hint_for(breach("A5", episode=EPISODE)) == EPISODE_HINT
    assert item(episodes=5).hint_for(breach("A1", episode=EPISODE)) == "a breach of rule A1."


def test_a_reused_test_does_not_point_to_the_rules_of_a_check():
    assert item(rules=()).hint_for(breach("A12")) == "a lost vote."
