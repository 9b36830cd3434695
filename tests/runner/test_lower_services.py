"""If a service fails, the last screen looks at the services that it uses."""

import json
import shutil

import pytest

from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.runner import lower_services, open_failures
from labs.runner.lower_services import LowerServices
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.scoring.results import Failure
from labs.traces.events import Subject
from labs.traces.findings import Finding, UnwrittenCode
from tests.commands import ROOT, lab, planted
from tests.stages.solutions import course_of, write_solution

COURSE = inherited_course()
SUITES = {suite.name: suite for suite in COURSE.suites}
WRONG = Failure("wrong", 1, "", "", finding=Finding(symptom="wrong", subject=Subject(values=("a", "b"))))
TOO_MANY_CALLS = Failure("too many calls", 1, "", "", finding=Finding(symptom="wrong"))
HANG = Failure("no answer", 1, "", "", finding=Finding(symptom="hang"))
CRASH = Failure("stopped", 1, "", "", finding=Finding(symptom="stop"))
UNWRITTEN = Failure("", 1, "", "", finding=Finding(unwritten=UnwrittenCode("it", "a.py")))


@pytest.fixture(autouse=True)
def _own_record(tmp_path, monkeypatch):
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path / "runs")


def below(suite, results=(), upper=WRONG, **chosen):
    """Return the services below the last test of a target. `results` has a failure or None for other targets."""
    options = Options(course=COURSE, **chosen)
    record = Record(options)
    for target, failure in dict(results).items():
        for test in select(COURSE, [target]):
            record.add_first_seed(test, failure)
    failed = in_learning_order(COURSE, select(COURSE, [suite]))[-1]
    return LowerServices(options, failed, upper.finding, record)


def names(suites):
    return [suite.name for suite in suites]


def test_a_service_is_below_another_only_if_that_uses_it():
    assert names(COURSE.suites_below(SUITES["shardkv"])) == ["paxos", "paxosrsm", "shardmaster"]
    assert not COURSE.suites_below(SUITES["paxos"])


def test_the_lowest_failure_is_named():
    lower = below("shardkv", {"shardmaster::test_move": WRONG, "lab2::stage2": WRONG})
    assert (lower.failure().test.suite.name, lower.failure().headline) == ("paxos", "wrong")


@pytest.mark.parametrize(
    ("test", "failure", "upper", "may_be_the_cause"),
    [
        ("paxos::No decision if partitioned", WRONG, WRONG, True),
        ("paxos::No decision if partitioned", WRONG, TOO_MANY_CALLS, False),
        ("paxos::No decision if partitioned", HANG, HANG, True),
        ("paxos::No decision if partitioned", HANG, WRONG, False),
        ("paxos::No decision if partitioned", CRASH, HANG, False),
        ("paxos::test_own_vote", WRONG, WRONG, False),
        ("paxos::Forgetting", WRONG, WRONG, False),
    ],
)
def test_a_possible_cause_is_a_basic_test_whose_symptom_fits(test, failure, upper, may_be_the_cause):
    assert below("kvpaxos", {test: failure}, upper).failure().may_be_the_cause == may_be_the_cause


@pytest.mark.parametrize(
    ("test", "rules", "may_be_the_cause"),
    [
        ("shardmaster::Basic leave/join", ("A3",), True),
        ("shardmaster::Basic leave/join", ("B9", "A3"), False),
        ("paxos::No decision if partitioned", ("A8",), False),  # lab 2's A8 is another rule
    ],
)
def test_a_check_of_the_lower_tests_own_rule_has_its_cause_there(test, rules, may_be_the_cause):
    assert set(rules) & set(select(COURSE, [test])[0].grade.rules)
    upper = Failure("uneven", 1, "", "", finding=Finding(symptom="wrong", subject=Subject(rules=rules)))
    assert below("shardkv", {test: WRONG}, upper).failure().may_be_the_cause == may_be_the_cause


def test_a_rule_that_both_tests_are_about_does_not_blame_the_lower_one():
    lower = "viewservice::Restarted primary treated as dead"
    assert "A1" in select(COURSE, [lower])[0].grade.rules
    upper = Failure("no Ping", 1, "", "", finding=Finding(symptom="wrong", subject=Subject(rules=("A1",))))
    assert not below("pbservice::test_lost_pings", {lower: WRONG}, upper).failure().may_be_the_cause


def test_a_possible_cause_comes_before_a_lower_failure_that_is_none():
    lower = below("shardkv", {"paxos::test_own_vote": WRONG, "shardmaster::test_move": WRONG})
    assert lower.failure().test.suite.name == "shardmaster"


def test_later_stages_of_the_same_lab_are_not_due_yet():
    lower = below("lab2::stage6", {f"lab2::stage{number}": None for number in range(1, 6)} | {"lab2::stage9": WRONG})
    assert (lower.not_passed(), lower.failure()) == ([], None)


def test_a_service_that_has_passed_or_was_never_begun_is_not_mentioned():
    assert names(below("kvpaxos", {"lab2::stage1": None}).not_passed()) == ["paxos", "paxosrsm"]
    lower = below("kvpaxos", {"paxos": None, "paxosrsm": UNWRITTEN})
    assert (lower.not_passed(), lower.failure()) == ([], None)


def test_the_given_lab_2_is_not_the_students_concern(tmp_path):
    shutil.copytree(ROOT / "lab3_shardkv", tmp_path / "mine/lab3_shardkv")
    assert names(below("shardkv", submission=tmp_path / "mine").not_passed()) == ["shardmaster"]


def test_a_service_that_the_solution_does_without_is_not_below(tmp_path):
    shutil.copytree(ROOT / "tests/go/solution", tmp_path / "mine", ignore=shutil.ignore_patterns("paxosrsm"))
    assert names(below("shardkv", submission=tmp_path / "mine").not_passed()) == ["paxos", "shardmaster"]


def test_a_lower_suite_with_the_name_of_its_lab_has_only_its_own_tests():
    (first, *_) = select(COURSE, ["kvraft"])
    assert below("kvraft", {first.key: WRONG}).failure() is None


def test_code_for_the_sandbox_is_never_simulated():
    below("pbservice", sandbox=True).simulate_first_stages(pytest.fail)


@pytest.mark.slow
def test_a_failing_log_does_not_hide_the_wrong_paxos_below_it(tmp_path, monkeypatch):
    monkeypatch.setattr(lower_services, "MAX_SECONDS", 100.0)
    planted("lab2_kvpaxos", "half of the peers are a majority", tmp_path / "mine")
    lower = below("kvpaxos", {"paxosrsm": WRONG}, submission=tmp_path / "mine")
    lower.simulate_first_stages(str)
    assert lower.failure().test.suite.name == "paxos"
    below("kvpaxos", submission=tmp_path / "mine").simulate_first_stages(pytest.fail)  # the result is recorded


@pytest.mark.slow
def test_the_screen_names_the_lower_service_and_the_results_do_not(tmp_path):
    write_solution(course_of(), "lab1", 1, tmp_path / "mine")
    shutil.copytree(ROOT / "lab1_pbservice/pbservice", tmp_path / "mine/lab1_pbservice/pbservice", dirs_exist_ok=True)
    words = "test", "pbservice::test_data_survives_the_primary", "--world=sim", "--seed=1", "--json=result.json"
    done = lab(*words, "--submission=mine", "--out=run", folder=tmp_path, status=1)
    assert "The cause may be in viewservice" in done.stdout
    assert "Hint:" not in done.stdout
    assert "test viewservice --submission mine --world sim\n" in done.stdout
    assert [test["suite"] for test in json.loads((tmp_path / "result.json").read_text())["tests"]] == ["pbservice"]
