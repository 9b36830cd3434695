"""A failure mentions a lower service only for a recorded fact."""

import json
import shutil

import pytest

from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.course.mistakes import plant
from labs.runner import open_failures
from labs.runner.lower_services import lower_fact
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import blank_attempt, cases_of
from labs.scoring.results import Failure
from labs.testing import Edit, Mistake
from labs.traces.findings import Finding, UnwrittenCode
from tests.commands import ROOT, lab

COURSE = inherited_course()
SUITES = {suite.name: suite for suite in COURSE.suites}
WRONG = Failure("wrong", 1, "", "", finding=Finding(symptom="wrong"))
UNWRITTEN = Failure("", 1, "", "", finding=Finding(unwritten=UnwrittenCode("it", "lab2_kvpaxos/paxosrsm/rsm.py")))


@pytest.fixture(autouse=True)
def _own_record(tmp_path, monkeypatch):
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path / "runs")


def fact(target, failures=(), upper=WRONG, **chosen):
    """Return the sentence for a failure of a target's last test. `failures` are those on record for other targets."""
    options = Options(course=COURSE, world="sim", **chosen)
    record = Record(options)
    for other, failure in dict(failures).items():
        tests = select(COURSE, [other])
        for test, case in zip(tests, cases_of(options, tests, ROOT), strict=True):
            attempt = blank_attempt(options, case)
            attempt.status, attempt.failure, attempt.runs = "failed", failure, 1
            record.add_results([(test, [attempt])])
    lower = lower_fact(options, in_learning_order(COURSE, select(COURSE, [target]))[-1], upper.finding, [], record)
    return f"{lower.suite.name} {lower.text}" if lower else ""


def names(suites):
    return [suite.name for suite in suites]


def test_a_service_is_below_another_only_if_that_uses_it():
    assert names(COURSE.suites_below(SUITES["shardkv"])) == ["paxos", "paxosrsm", "shardmaster"]
    assert not COURSE.suites_below(SUITES["paxos"])


def test_a_service_that_has_never_been_tested_is_not_mentioned():
    assert fact("shardkv") == ""


def test_the_lowest_service_with_a_failed_test_is_named():
    failures = {"shardmaster::test_move": WRONG, "paxos::Forgetting": WRONG}
    assert fact("shardkv", failures) == 'paxos has failed its test "Forgetting" with this code.'


def test_a_failure_of_other_code_is_not_mentioned(tmp_path):
    shutil.copytree(ROOT / "lab2_kvpaxos", tmp_path / "mine/lab2_kvpaxos")
    assert fact("kvpaxos", {"paxos::Forgetting": WRONG}, submission=tmp_path / "mine")
    with (tmp_path / "mine/lab2_kvpaxos/paxos/core.py").open("a") as file:
        file.write("IS_MENDED = True\n")
    assert fact("kvpaxos", submission=tmp_path / "mine") == ""


@pytest.mark.parametrize(
    ("file", "service"),
    [
        ("/home/a/mine/lab2_kvpaxos/paxos/core.py", "paxos"),
        ("lab2_kvpaxos/paxosrsm.py", "paxosrsm"),
        ("shardmaster/server.go", "shardmaster"),
        ("shardkv/server.go", ""),
        ("/home/a/paxos/mine/lab3_shardkv/shardkv/server.py", ""),
        ("", ""),
    ],
)
def test_a_crash_names_a_lower_service_only_if_its_line_is_there(file, service):
    crash = Failure("stopped", 1, "", "", finding=Finding(symptom="stop", origin=f"{file}:7" if file else ""))
    assert fact("shardkv", upper=crash).partition(" ")[0] == service


def test_unwritten_code_is_mentioned_only_if_the_run_has_reached_it():
    assert fact("kvpaxos", upper=UNWRITTEN) == "paxosrsm is not finished."
    assert fact("kvpaxos", {"paxosrsm": UNWRITTEN}) == ""


def test_unwritten_code_of_the_service_itself_needs_no_other_reason():
    unwritten = Failure("", 1, "", "", finding=Finding(unwritten=UnwrittenCode("it", "lab2_kvpaxos/kvpaxos/server.py")))
    assert fact("kvpaxos", {"paxos::Forgetting": WRONG}, unwritten) == ""


def test_later_stages_of_the_same_lab_are_not_due_yet():
    assert fact("lab2::stage6", {"lab2::stage9": WRONG}) == ""


def test_the_given_lab_2_is_not_the_students_concern(tmp_path):
    shutil.copytree(ROOT / "lab3_shardkv", tmp_path / "mine/lab3_shardkv")
    assert fact("shardkv", {"paxos::Forgetting": WRONG}, submission=tmp_path / "mine") == ""


def test_a_service_that_the_solution_does_without_is_not_below(tmp_path):
    shutil.copytree(ROOT / "tests/go/solution", tmp_path / "mine", ignore=shutil.ignore_patterns("paxosrsm"))
    assert fact("shardkv", {"paxosrsm": WRONG}, submission=tmp_path / "mine") == ""


def test_a_lower_suite_with_the_name_of_its_lab_has_only_its_own_tests():
    (first, *_) = select(COURSE, ["kvraft"])
    assert fact("kvraft", {first.key: WRONG}) == ""


@pytest.mark.slow
def test_the_screen_says_that_paxos_has_decided_twice_and_the_results_do_not(tmp_path):
    edit = Edit("paxos/paxos.py", "if highest.accepted != NO_BALLOT:", "if False:")
    plant(
        Mistake("", "no value is adopted", "", (edit,), ()),
        ROOT / "examples/lab2-textbook/lab2_kvpaxos",
        tmp_path / "mine",
    )
    words = "test", "kvpaxos::test_many_clients_changing_partitions", "--world=sim", "--seeds=20", "--json=result.json"
    screen = " ".join(lab(*words, "--submission=mine", "--out=run", folder=tmp_path, status=1).stdout.split())
    assert "paxos, which kvpaxos uses, has decided twice in this run" in screen
    assert [test["suite"] for test in json.loads((tmp_path / "result.json").read_text())["tests"]] == ["kvpaxos"]
