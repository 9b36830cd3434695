"""Test that `lab test` finds failures early, and ends with a short screen."""

import re

import pytest
from rich.console import Console

from common.mistakes import BLOCKED, NO_PROMPT
from labs.scoring.failure_headlines import headline, unimplemented_headline
from labs.scoring.results import Attempt, Failure, failures_in_order
from labs.scoring.server_errors import find_unimplemented, with_server_error
from labs.screen import failure_text
from labs.traces.findings import Finding
from tests import commands


def attempt(name, message="", points=1, essential=False):
    made = Attempt(f"test_s.py::{name}", name, "A", "s", "lab0", "sim", points, "passed", 1, essential=essential)
    if message:
        made.status, made.failed_seeds, made.failure = "failed", [1], Failure(message, 1, "", "")
    return made


def test_each_other_failure_of_the_stage_has_its_name_and_the_end_of_its_message():
    crash = 'a ended.\nTraceback (most recent call last):\n  File "a.py", line 1, in f\n    d[k]\nKeyError: 5'
    messages = ["shown in full", crash, f'Get("k") gave "{"0" * 160}": it was lost', "of a later stage"]
    failed = [attempt(f"t{number}", message) for number, message in enumerate(messages)]
    failed[-1].stage = 2
    assert [row.plain for row in failure_text.format_others(Console(width=100), failed)][2:] == [
        "  s::t1: KeyError: 5",
        f'  s::t2: Get("k") gave "{"0" * 20}…{"0" * 20}": it was lost',
    ]


def test_failures_follow_their_ranks_but_those_without_a_verdict_come_last():
    late, busy, early = failed = [attempt(name, "wrong") for name in "abc"]
    busy.status, early.rank, late.rank = "inconclusive", 1, 2
    assert failures_in_order([*failed, attempt("passes")]) == [early, late, busy]


def test_a_test_that_fails_in_both_worlds_is_shown_in_the_simulation():
    real, simulated = attempt("a", "wrong"), attempt("a", "wrong")
    real.world = "process"
    assert failures_in_order([real, simulated]) == [simulated, real]


@pytest.mark.parametrize(
    ("printed", "error"),
    [("WARNING: DATA RACE", "data race"), ("bdb.BdbQuit", "breakpoint"), (NO_PROMPT, "breakpoint"), ("KeyError", "")],
)
def test_the_error_of_a_server_is_classified_only_once(printed, error):
    finding = with_server_error(Finding(), f"a has ended.\n{printed}")
    assert with_server_error(finding, "panic: Get is still to be written: p/client.go").server_error == error


@pytest.mark.parametrize(
    ("message", "start"),
    [
        (
            "Runaway: vs spins\n  at vs/a.py:7 in f: while x:\n  called from vs/b.py:9 in g\nAdvice.",
            "Runaway: vs spins",
        ),
        (f"vs exited.\ncommon.mistakes.Mistake: {BLOCKED}\n  vs/a.py:7 in f: while x:", BLOCKED.partition(".")[0]),
        (f'{BLOCKED}\nCurrent thread 0x1:\n  File "/my code/vs/a.py", line 7 in f', BLOCKED.partition(".")[0]),
    ],
)
def test_the_headline_of_an_endless_loop_has_its_place(message, start):
    assert headline(message) == f"{start}, at vs/a.py:7"


def test_a_loop_that_an_edit_has_moved_fails_in_the_same_way():
    signature = Finding(cause="crash").signature_across_edits
    assert signature("", "blocks, at vs/a.py:7") == signature("", "blocks, at vs/a.py:12")


def test_a_headline_keeps_a_line_of_code_that_ends_with_a_colon():
    assert headline("at a.py:3 in f: while True:\nthis blocks") == "at a.py:3 in f: while True: this blocks"


@pytest.mark.parametrize(
    ("message", "line"),
    [
        ("NotImplementedError: the server is still to be written: p/server.py", "Write the server in mine/p/server.py"),
        ("panic: Clerk.Get is still to be written: p/client.go\n  at", "Write Clerk.Get in mine/p/client.go"),
        (
            'File "/a/b.py", line 3, in take\n    raise NotImplementedError\nNotImplementedError',
            "Write take in /a/b.py",
        ),
        ('File "/a/b.py", line 3, in take\n    loop.add_reader(1, f)\nNotImplementedError', ""),
    ],
)
def test_unwritten_code_gets_one_line(message, line):
    assert unimplemented_headline(find_unimplemented(message), "mine") == line


TEST = """
@graded(part="A", points=1, within=10.0)
async def test_{0}(cluster):
    "Test {0}."
    with open("order", "a") as file:
        print(f"{0}{{cluster.seed}}", file=file)
    assert cluster.seed != {1}, "an unlucky seed"
"""


@pytest.mark.slow
def test_first_seeds_run_first_and_no_seed_follows_a_failure(tmp_path):
    tests = "".join(TEST.format(*each) for each in (("a", 0), ("b", 2), ("c", 1)))
    (tmp_path / "test_own.py").write_text(f'from labs.cluster.grading import graded\nSUITE = "viewservice"\n{tests}')
    done = commands.lab("test", "test_own.py", "--world=sim", "--seeds=3", "-n0", "-v", "--out=run", folder=tmp_path)
    assert list(dict.fromkeys((tmp_path / "order").read_text().split())) == ["a1", "b1", "c1", "a2", "a3", "b2"]
    assert done.stdout.splitlines()[1:3] == ["First failure so far: an unlucky seed", '  in the test "Test c"']
    assert '\nin the test "Test b"' in done.stdout
    assert re.search(r"│ Test b .* failed \(seed 2\)", done.stdout)
    assert "--seed 2" in (tmp_path / "run/test_b/2/trace.jsonl").read_text().partition("\n")[0]


def test_a_wrapped_line_of_a_stack_has_a_hanging_indent():
    rows = failure_text.format_notes(Console(width=28), ["it waits\n  at a.py:3 in f: await self.lock.acquire()"])
    assert [row.plain for row in rows] == ["it waits", "  at a.py:3 in f: await", "      self.lock.acquire()"]


def test_a_headline_shows_that_its_list_goes_on():
    assert headline("these:\na\nb\nc\nd") == "these: a; b; c; …"
