"""If a check has several possible causes, the screen names the rule that is broken among theirs."""

import re

import pytest

from labs.course.mistakes import plant, read_table
from labs.testing import Mistake
from tests.commands import ROOT, lab, planted

pytestmark = pytest.mark.slow


def cited_rules(folder, test):
    done = lab("test", test, "--world=sim", "--seed=1", "--submission=mine", "--out=run", folder=folder, status=1)
    return re.findall(r"\w+", re.search(r"(?:\(rules?|Rule)\s([^):]*)", done.stdout)[1])


@pytest.mark.parametrize(
    ("mistake", "rule"),
    [("a Ping every fourth interval", "A1"), ("a server waits a second for the reply to a Ping", "B12")],
)
def test_too_few_pings_cite_the_broken_rule(tmp_path, mistake, rule):
    planted("lab1_pbservice", mistake, tmp_path / "mine")
    assert rule in cited_rules(tmp_path, "pbservice::test_lost_pings")


def test_a_proposer_that_waits_for_a_held_request_is_pointed_to_timeouts(tmp_path):
    table = read_table(ROOT / "tests/graded/lab2/mistakes/freedoms.py")
    edits = table["each_once"](*table["IN_TURN"], *table["ANNOUNCE_IN_TURN"])
    mistake = Mistake("", "calls in turn, without a timeout", "", edits, ())
    plant(mistake, ROOT / "examples/lab2-textbook/lab2_kvpaxos", tmp_path / "mine")
    assert "A13" in cited_rules(tmp_path, "paxos::test_late_accepts")
