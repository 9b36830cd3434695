"""A failed test shows a hint only if it fits the failed check and its symptom, and quotes the rules of that check."""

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
    assert shown(item(), WRONG) == (HINT, "A2 A1")
    assert shown(item(), HANG) == (HINT, "B6 A2 A1")


def test_a_failure_with_another_symptom_names_only_the_rules_of_the_suite():
    assert shown(item(symptom="wrong"), HANG) == ("", "B6")
    assert shown(item(symptom="hang"), WRONG) == ("", "B1")
    assert shown(item(symptom="hang"), HANG) == (HINT, "A2 A1 B6")


def test_the_rules_of_a_test_come_first_only_at_its_decisive_check():
    test = item(catches="", symptom="wrong")
    assert shown(test, Finding(symptom="wrong", subject=VALUES, hint="a late vote.")) == ("a late vote.", "A2 A1 B1")
    assert shown(test, Finding(symptom="wrong", subject=VALUES)) == ("", "B1 A2 A1")


def test_the_check_of_the_history_names_the_rules_of_the_suite_first():
    assert shown(item(symptom="wrong"), Finding(symptom="wrong", proof=(2, 1))) == (HINT, "B1 A2 A1")


def test_a_repeated_append_names_the_rule_against_it_first():
    assert shown(item(catches=""), Finding(symptom="wrong", subject=VALUES, anomaly="twice")) == ("", "B2 B1 A2 A1")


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


@pytest.mark.parametrize("fields", [{"has_task_bug": True}, {"subject": Subject(is_busy=True)}])
def test_a_failure_that_names_a_line_of_the_solution_has_no_hint(fields):
    assert item().hint_for(Finding(symptom="hang", hint="a late vote.", **fields)) == ""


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
    assert shown(item(dropped=["A11"]), breach("A11", "A12")) == ("", "A12")
    assert shown(item(dropped=["A11"]), breach("A11")) == (HINT, "A2 A1")


def test_a_check_with_its_own_rules_keeps_the_hint_only_if_it_shares_one_with_the_test():
    assert shown(item(), breach("A11", "A12", hint="a late vote.")) == ("", "A11 A12")
    assert shown(item(), breach("A12", "A2")) == (HINT, "A2 A12")


def test_in_a_sweep_the_rules_of_a_check_are_compared_with_those_of_the_episode():
    assert shown(item(episodes=5), breach("A5", episode=EPISODE)) == (EPISODE.catches, "A5")
    assert shown(item(episodes=5), breach("A1", episode=EPISODE)) == ("", "A1")


def test_a_reused_test_does_not_point_to_the_rules_of_a_check():
    assert shown(item(rules=()), breach("A12")) == (HINT, "")


def test_a_rule_is_quoted_if_the_assignment_has_a_statement_for_it():
    test = replace(item(), statements={"A2": "Votes count once."})
    failure = Failure("wrong", 1, "", "", catches=test.hint_for(WRONG), rules=test.rules_for(WRONG))
    assert failure.text().splitlines()[1:4] == ["Rule A2: Votes count once.", "Rule A1", f"Hint: {HINT}"]
