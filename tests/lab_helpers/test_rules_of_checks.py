"""A check that watches many tests names rules of the right assignment, and blames no innocent request."""

import ast
import re
from itertools import product

import pytest
from paxos_helpers import Peers
from shardmaster_helpers import Asked, Masters, check_history

from common.protocol import Config, Join, Leave
from labs.catalogue.selection import select
from labs.cluster.failure_subjects import subject_of
from labs.course import editions, inherited_course, read_course
from labs.traces.findings import Finding
from tests.commands import ROOT
from tests.simulating import run

ASSIGNMENTS = {
    "tests/graded/lab1": "lab1_pbservice/README.md",
    "tests/graded/lab2": "lab2_kvpaxos/README.md",
    "tests/graded/lab3": "lab3_shardkv/README.md",
    "tests/graded/durability": "lab2_kvpaxos/DURABILITY.md",
    "tests/graded/sharddurability": "lab3_shardkv/DURABILITY.md",
    "examples/raft": "examples/raft/README.md",
    "examples/transactions": "examples/transactions/README.md",
}


def rules_of_checks(file):
    """Return the rules that a file gives to `about`, directly or through a helper's `_breach`."""
    rules = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("about", "self._breach"):
            given = [ast.unparse(keyword.value) for keyword in node.keywords if keyword.arg == "rules"]
            texts = re.findall(r"'(.*?)'", " ".join(given))
            rules.update(" ".join(texts).split())
    return rules


def test_the_rules_of_all_checks_are_in_their_assignments():
    assert rules_of_checks(ROOT / "tests/graded/lab2/paxos_helpers.py") >= {"A3", "A11", "A12"}
    for folder, assignment in ASSIGNMENTS.items():
        known = set(re.findall(r"\*\*([A-Z]\d+)\.", (ROOT / assignment).read_text()))
        for file in (ROOT / folder).glob("*.py"):
            assert rules_of_checks(file) <= known, file


@pytest.mark.parametrize(("disks", "rules"), [(False, ("A3", "A10")), (True, ())])
def test_a_check_of_paxos_names_its_rule_only_for_peers_without_disks(disks, rules):
    async def test(cluster):
        peers = await Peers.start(cluster, 3, disks=disks)
        await peers.propose(0, 0, "x")
        peers.proposed.clear()
        await peers.until_decided(0)

    outcome = run(test, "lab2_kvpaxos")
    assert "nobody had proposed" in outcome.message
    assert outcome.finding.subject.rules == rules


@pytest.mark.parametrize(("gids", "rules"), [((1, 2), ("A6",)), ((1, 3), ())])
def test_masters_that_differ_break_rule_a6_only_if_they_agree_on_the_change(gids, rules):
    async def test(cluster):
        masters = await Masters.start(cluster, 3)
        ck = await masters.clerk("mck")
        for gid in 1, 2:
            await ck.join(gid, "kv")
        *earlier, newest = await masters.agreed()
        other = Config(newest.num, newest.shards[::-1], {gid: ["kv"] for gid in gids})
        await ck.expect_history([*earlier, other], "")

    outcome = run(test, "lab3_shardkv")
    assert "Query(2) by mck gave" in outcome.message
    assert outcome.finding.subject.rules == rules


def test_a_wrong_step_of_the_history_is_about_the_clerks_whose_changes_it_shows():
    configs = [Config(0, [0, 0], {}), Config(1, [1, 2], {1: ["a"], 2: ["b"]})]
    asked = [Asked(Join(1, ["a"]), "mck-1", 0.0), Asked(Join(2, ["b"]), "mck-2", 0.0), Asked(Leave(1), "mck-3", 1.0)]
    with pytest.raises(AssertionError, match="in one step") as failure:
        check_history(configs, asked)
    subject = subject_of(failure.value)
    assert (subject.asked, subject.servers, subject.rules) == ("", ("mck-1", "mck-2"), ("A2",))


@pytest.mark.parametrize("edition", ["", "mit2015", "eecs491"])
@pytest.mark.parametrize("lab", ["lab1", "lab2", "lab3"])
def test_each_failed_check_of_each_test_names_a_rule_of_its_course(lab, edition):
    course = read_course(str(editions.file_of(edition))) if edition else inherited_course()
    known = set(re.findall(r"\*\*([A-Z]\d+)\.", (ROOT / ASSIGNMENTS[f"tests/graded/{lab}"]).read_text()))
    known -= course.dropped_rules(course.known[lab])
    for item, symptom, cause in product(select(course, [lab]), ("wrong", "hang"), ("", "no start")):
        lines = item.rules_for(Finding(symptom=symptom, cause=cause))
        named = {re.match(r"Rule (\w+)", line)[1] for line in lines}
        assert named, (item.key, symptom, cause)
        assert named <= known, (item.key, lines)


def test_a_max_that_is_too_low_quotes_what_max_must_count():
    async def test(cluster):
        peers = await Peers.start(cluster, 3)
        await peers.expect_max(0, 5, "")

    (item,) = select(inherited_course(), ["paxos::test_max"])
    (line,) = item.rules_for(run(test, "lab2_kvpaxos").finding)
    assert line.startswith("Rule A11: Max counts undecided and forgotten instances")
