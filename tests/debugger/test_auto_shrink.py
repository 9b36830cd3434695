"""What `lab test` and `lab shrink` do with a failure that needs one lost message among many faults."""

import re
import subprocess
import sys

import pytest

from labs.debugger.schedule_files import Schedule
from labs.traces import events
from tests.commands import LIMIT, ROOT, lab, planted

pytestmark = pytest.mark.slow

TEST = "pbservice::test_ten_appenders_unreliable"


@pytest.fixture(scope="module")
def words(tmp_path_factory):
    """The arguments that select the failing run."""
    mine = planted("lab1_pbservice", "operations are forwarded side by side", tmp_path_factory.mktemp("mine"))
    return [TEST, "--seed", "1", "--submission", str(mine)]


def run_after(change, words, folder):
    """Run `lab test` after the statement `change` has replaced a part of it. Return its output."""
    program = f"import runpy, signal, sys; sys.path.insert(0, {str(ROOT)!r}); from labs.support import paths; "
    program += "paths.runs_folder = lambda: paths.Path('runs').absolute(); "  # not that of the checkout
    program += f"{change}; runpy.run_module('labs', run_name='__main__')"
    command = [sys.executable, "-uc", program, "test", *words, "--world", "sim", "-n", "1"]  # -u orders our prints
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=LIMIT, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout


def test_the_verdict_has_the_call_that_the_needed_fault_has_hit(words, tmp_path):
    lab("test", *words, "--world", "sim", "--out", tmp_path / "run", status=1)
    (file,) = tmp_path.glob("run/**/simplest/1/trace.jsonl")
    _, trace = events.read(file)
    (lost,) = [event for event in trace if event.kind in ("lose request", "lose reply")]
    text = "the reply to Forward from pb-1 to pb-2 is lost"
    assert trace[-1].body["faults"] == [{"time": lost.t, "text": text, "call": lost.id, "is_needed": True}]


def test_lab_shrink_tells_the_story_of_a_run_that_is_at_least_as_small(words, tmp_path):
    lab("test", *words, "--world", "sim", "--out", tmp_path / "run", status=1)
    (simplified,) = tmp_path.glob("run/**/simplest/1/run.json")
    output = lab("shrink", *words, "--out", tmp_path / "small.json", status=0).stdout
    assert re.search(r"(?s)What happened.*pb-1 → pb-2: Forward.*The test passes without this", output)
    assert len(Schedule.read(tmp_path / "small.json").choices) <= len(Schedule.read(simplified).choices)
    assert "pb-1 > pb-2: Forward " in lab("replay", tmp_path / "small.json", *words[-2:], status=1).stdout


def test_the_message_comes_before_the_search_and_an_interruption_shows_the_original_run(words, tmp_path):
    change = "from labs.debugger.fault_search import FaultSearch; "
    change += "signal.signal(signal.SIGINT, signal.default_int_handler); "
    change += "FaultSearch._find_needed = lambda self: (print('searching'), signal.raise_signal(signal.SIGINT))"
    change += "; from rich.status import Status; Status.update = lambda self, text: print(text)"
    output = run_after(change, words, tmp_path)
    assert re.search("(?s)First failure.*searching.*explaining the failure.*What happened", output)
    assert "Ctrl-C" not in output, "no terminal sends it to this process"
    assert not list(tmp_path.rglob("simplest"))


def test_a_run_with_a_gap_in_its_trace_does_not_replace_one_without(words, tmp_path):
    # The first trace that is looked at is that of the simplest run.
    change = "from labs.traces import events; gaps = iter([True]); events.has_gap = lambda trace: next(gaps, False)"
    assert "What happened" in run_after(change, words, tmp_path)
    assert not list(tmp_path.rglob("simplest"))


def test_a_large_report_waits_for_lab_show(words, tmp_path):
    run_after("from labs.runner import explanation; explanation.MAX_QUICK_REPORT_BYTES = 0", words, tmp_path)
    report = tmp_path / "runs" / "latest" / "report.html"
    assert not report.exists()
    lab("show", report.parent, "--no-open", folder=tmp_path, status=0)
    assert "What happened" in report.read_text()
