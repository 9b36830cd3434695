"""Test that `lab test` finds failures early, and ends with a short screen."""

import re

import pytest
from rich.console import Console

from labs.cluster.grading import NO_START
from labs.runner import summary
from labs.scoring.results import Attempt, Failure, summarise
from labs.traces.findings import Finding
from tests import commands


def attempt(name, message="", points=1, essential=False):
    made = Attempt(f"test_s.py::{name}", name, "A", "s", "lab0", "sim", points, "passed", 1, essential=essential)
    if message:
        made.status, made.failed_seeds, made.failure = "failed", [1], Failure(message, 1, "", "")
    return made


def test_the_points_show_the_limit_by_an_essential_test():
    results = [summarise([attempt("survives", "lost", essential=True)]), summarise([attempt("other", points=9)])]
    console = Console(width=120, record=True)
    console.print(summary.points_of_parts("lab0", {each.id: "A" for each in results}, results, "total"))
    assert [" ".join(line.split()) for line in console.export_text().splitlines()] == [
        "part A: s 5/10 1 passed, 1 failed",
        "lab0 total 5/10 points",
        's gives 5 points instead of 9, because the essential test "survives" fails, which limits it to half.',
    ]


def test_failures_are_grouped_by_their_signature_and_keep_the_end_of_their_message():
    crash = 'a ended.\nTraceback (most recent call last):\n  File "a.py", line 1, in f\n    d[k]\nKeyError: 5'
    long = f"the masters differ: {'1, ' * 20}does the result depend on the order of a map?"
    found = [(crash, "a.py:1"), (crash, "a.py:1"), (crash, "a.py:2"), (long, "test.py:3"), ("others", "test.py:3")]
    failed = [attempt(f"t{number}", message) for number, (message, _) in enumerate(found)]
    for each, (_, origin) in zip(failed, found, strict=True):
        each.failure.finding = Finding("AssertionError", origin)
    assert " ".join(" ".join(summary.other_failures(failed, failed[0], 60)).split()) == (
        f"s::t3 and 1 more: {long} s::t1: fails in the same way s::t2: KeyError: 5"
    )


def test_a_failure_that_repeats_and_is_simple_is_shown_first():
    rare, busy, unknown, episode, plain = failed = [attempt(name, "wrong") for name in "abcde"]
    rare.failure.repeats, episode.failure.repeats, plain.failure.repeats = False, True, True
    unknown.part = episode.part = plain.part = "B"
    busy.status, episode.failure.episode = "inconclusive", "an episode"
    assert sorted(failed, key=lambda each: summary.difficulty(failed, each)) == [plain, episode, unknown, rare, busy]
    assert summary.begin_with(failed, plain) == "5 tests do not pass. Begin with this one."


TEST = """
@graded(part="A", points=1, within=10.0)
async def test_{0}(cluster):
    "Test {0}."
    with open("order", "a") as file:
        print(f"{0}{{cluster.seed}}", file=file)
    assert cluster.seed != {1}, "an unlucky seed"
"""


def test_a_failure_of_a_fixture_is_not_shown_first():
    early, own = attempt("a", f"{NO_START}: no backup"), attempt("b", "a wrong view")
    early.suite = own.suite = "viewservice"
    early.failure.cause = "no start"
    assert min([early, own], key=lambda each: summary.difficulty([own], each)) is own


@pytest.mark.slow
def test_first_seeds_run_first_and_no_seed_follows_a_failure(tmp_path):
    tests = "".join(TEST.format(*each) for each in (("a", 0), ("b", 2), ("c", 1)))
    (tmp_path / "test_own.py").write_text(f'from labs.cluster.grading import graded\nSUITE = "viewservice"\n{tests}')
    done = commands.lab("test", "test_own.py", "--world=sim", "--seeds=3", "-n0", "-v", "--out=run", folder=tmp_path)
    assert list(dict.fromkeys((tmp_path / "order").read_text().split())) == ["a1", "b1", "c1", "a2", "a3", "b2"]
    assert done.stdout.splitlines()[1:3] == ["First failure: Test c", "  an unlucky seed"]
    assert re.search(r"│ Test b .* failed \(seed 2\)", done.stdout)
    assert "--seed 2" in (tmp_path / "run/test_b/2/trace.jsonl").read_text().partition("\n")[0]
