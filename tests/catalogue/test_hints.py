"""A failure has the hint that was written for its check and its symptom, and names the rules of that check."""

from dataclasses import replace

import pytest

from labs.catalogue.graded_item import GradedItem
from labs.cluster.grading import GradingInfo
from labs.course import inherited_course
from labs.scoring.results import Failure
from labs.traces.events import Subject
from labs.traces.findings import Finding, Hint

HINT = "a lost vote."
GRADE = GradingInfo("A title", "A", points=1, within=10.0, catches=HINT, rules=("A2", "A1"))
EPISODE = Hint("a late request.", ("A5",))
WRONG, HANG = Finding(symptom="wrong"), Finding(symptom="hang")
VALUES = Subject(values=("1", "2"))


async def scenario(cluster):
    pass


def item(dropped=(), **changes):
    """Return a test with these changes to `GRADE`, in a course without the `dropped` rules."""
    suite = replace(inherited_course().suites[0], safety=("B1",), liveness=("B6",), at_most_once=("B2",))
    grade = replace(GRADE, **changes)
    return GradedItem("test_it", suite.files[0], scenario, grade, suite, "test_it", dropped_rules=frozenset(dropped))


def shown(test, finding):
    """Return the hint, and the numbers of the rules."""
    return test.hint_for(finding), " ".join(line.removeprefix("Rule ") for line in test.rules_for(finding))


def breach(*rules, **fields):
    """Return the finding of a check that names its own rules."""
    return Finding(symptom="wrong", subject=Subject(rules=rules), **fields)


def test_a_hint_without_a_symptom_fits_a_wrong_answer_and_a_hang():
    assert shown(item(), WRONG) == (HINT, "A1 A2")
    assert shown(item(), HANG) == (HINT, "A1 A2 B6")


def test_a_failure_with_another_symptom_names_only_the_rules_of_the_suite():
    assert shown(item(symptom="wrong"), HANG) == ("", "B6")
    assert shown(item(symptom="hang"), WRONG) == ("", "B1")
    assert shown(item(symptom="hang"), HANG) == (HINT, "A1 A2 B6")


@pytest.mark.parametrize("fields", [{"subject": VALUES}, {"proof": (2, 1)}])
def test_a_check_that_all_tests_share_names_the_rules_of_the_suite_too(fields):
    assert shown(item(symptom="wrong"), Finding(symptom="wrong", **fields)) == (HINT, "A1 A2 B1")


def test_the_hint_of_a_check_replaces_that_of_the_test():
    assert item().hint_for(Finding(symptom="wrong", hint="a late vote.")) == "a late vote."


def test_a_repeated_append_names_the_rule_against_it():
    assert shown(item(catches=""), Finding(symptom="wrong", subject=VALUES, anomaly="twice")) == ("", "A1 A2 B1 B2")


@pytest.mark.parametrize(
    "finding",
    [
        Finding(symptom="stop", subject=Subject(rules=("A9",))),
        Finding("CallRefused", symptom="wrong"),
        *(Finding(cause=cause, symptom="wrong") for cause in ("not loaded", "not built", "crash")),
    ],
)
def test_a_failure_of_no_check_has_neither_hint_nor_rule(finding):
    assert shown(item(), finding) == ("", "")


@pytest.mark.parametrize(("rules", "named"), [((), "B1"), (("A12",), "A12")])
def test_a_failure_in_a_fixture_names_no_rule_of_the_test(rules, named):
    assert shown(item(), breach(*rules, cause="no start", hint="a late vote.")) == ("", named)


def test_an_episode_has_its_own_hint_once_it_is_triggered():
    assert shown(item(episodes=5), Finding(symptom="wrong", episode=EPISODE)) == (EPISODE.catches, "A5")
    assert shown(item(episodes=5), WRONG) == ("", "B1")


@pytest.mark.parametrize(("anomaly", "hint"), [("lost", EPISODE.catches), ("twice", ""), ("", "")])
def test_the_hint_of_an_episode_can_be_for_one_anomaly(anomaly, hint):
    finding = Finding(symptom="wrong", anomaly=anomaly, episode=EPISODE._replace(symptom="lost"))
    assert shown(item(episodes=5), finding) == (hint, "A5")


def test_the_rules_that_the_course_has_dropped_are_left_out():
    assert shown(item(dropped=["A1"]), WRONG) == (HINT, "A2")
    assert shown(item(dropped=["A1", "A2"]), WRONG) == (HINT, "B1")
    assert shown(item(dropped=["A11"]), breach("A11", "A12")) == (HINT, "A12")
    assert shown(item(dropped=["A11"]), breach("A11")) == (HINT, "A1 A2")


def test_the_rules_of_a_check_replace_those_of_the_test_and_are_not_ranked():
    assert shown(item(), breach("B1", "A12", "A2")) == (HINT, "A2 A12 B1")
    assert shown(item(episodes=5), breach("A1", episode=EPISODE)) == (EPISODE.catches, "A1")


def test_a_reused_test_does_not_point_to_the_rules_of_a_check():
    assert shown(item(rules=()), breach("A12")) == (HINT, "")


def test_a_rule_is_quoted_only_if_the_failed_check_names_it_alone():
    test = replace(item(rules=("A2",)), statements={"A2": "Votes count once.", "A3": "Adopt.", "B1": "Be right."})
    assert test.rules_for(breach("A2")) == ["Rule A2: Votes count once."]
    assert test.rules_for(breach("A2", "A3")) == ["Rule A2", "Rule A3"]
    assert test.rules_for(breach("A4")) == ["Rule A4"]
    assert test.rules_for(WRONG) == ["Rule A2"]
    assert test.rules_for(Finding(symptom="wrong", cause="no start")) == ["Rule B1"]


def test_the_text_for_pytest_and_junit_has_the_rules_and_no_hint():
    text = Failure("wrong", 1, "", "", catches=HINT, rules=item().rules_for(WRONG)).text()
    assert text.splitlines()[:2] == ["wrong", "See rules A1, A2 of the assignment."]
    assert HINT not in text
