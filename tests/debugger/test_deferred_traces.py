"""`lab test` traces only its first simulated failure. `lab show` and `lab trace` record the other traces."""

import json
import shutil
from functools import partial

import pytest

from labs.course import inherited_course
from labs.debugger import deferred_traces, repetitions
from labs.report.collect_results import gather
from labs.scoring.results import ATTEMPTS_FILE, failures_in_order, read_attempts
from labs.support.exit_status import BadUsage
from labs.traces import deferred, events
from tests import commands
from tests.commands import ROOT

pytestmark = pytest.mark.slow

SERVER = """
from pathlib import Path

from common.protocol import GetView, Ping, View

FOLDER = Path(__file__).parents[3]


class ViewServer:
    def __init__(self, host):
        self.host = host

    async def run(self):
        for _ in (FOLDER / "turns").read_text():
            await self.host.sleep(0.001)
        {more}
        await self.host.serve({{Ping: self.view, GetView: self.view}})

    def view(self, request):
        return View(0, "", "")
"""
TESTS = ["viewservice", "--original", "--world", "sim", "--seed", 1, "--submission", "mine"]


@pytest.fixture
def lab(tmp_path):
    """Run `lab` beside the submission `mine`, whose view service never leaves view 0."""
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    write_server(tmp_path)
    (tmp_path / "turns").write_text("x")
    return partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")


@pytest.fixture
def run(lab, tmp_path):
    lab("test", *TESTS, "-n", 1, "--out", "run", status=1)
    return tmp_path / "run"


def write_server(folder, more=""):
    (folder / "mine/lab1_pbservice/viewservice/server.py").write_text(SERVER.format(more=more))


def failures(run):
    return failures_in_order(read_attempts(run / ATTEMPTS_FILE))


def traced(run):
    """Return for each failure of the report whether it has a trace."""
    return [reported.trace is not None for reported in gather(run).reported_tests]


@pytest.mark.parametrize("options", [["-n", 1], ["-n", 4], ["-n", 4, "-x"]])
def test_only_the_shown_failure_is_traced_with_any_number_of_workers(lab, tmp_path, options):
    done = lab("test", *TESTS, *options, "--out", "run", status=1)
    first, *others = traced(tmp_path / "run")
    assert "What happened" in done.stdout
    assert first
    assert not any(others)
    assert len(deferred.folders_in(tmp_path / "run")) == len(others)
    assert bool(others) != ("-x" in options)


def test_lab_show_records_the_other_traces_and_renews_the_report(lab, run):
    first_deferred = deferred.folders_in(run)[0]
    assert f"lab show {first_deferred.relative_to(run.parent)}" in (run / "report.html").read_text()
    assert not lab("show", "run", status=0).stderr
    assert all(traced(run))
    assert (run / "report.html").read_text().count('id="trace-') == len(failures(run)) > 2


def test_a_deferred_trace_equals_that_of_the_replay(lab, run, tmp_path):
    folder = deferred.folders_in(run)[0]
    lab("show", folder, status=0)
    assert sum(traced(run)) == 2
    lab("test", f"viewservice::{folder.parent.name}", *TESTS[1:], "--out", "again", status=1)
    header, (*recorded, verdict) = events.read(folder / events.FILE)
    expected_header, (*expected, expected_verdict) = events.read(
        tmp_path / "again" / folder.relative_to(run) / events.FILE
    )
    assert (header, recorded, verdict.text) == (expected_header, expected, expected_verdict.text)


def test_lab_trace_lists_all_failures_and_records_the_named_one(lab, run):
    first, second, *others = deferred.folders_in(run)
    listed = [line.split()[0] for line in lab("trace", "run", status=0).stdout.splitlines()[:-1]]
    assert len(listed) >= len(failures(run))
    assert all((run.parent / name).exists() for name in listed)
    assert "verdict" in lab("trace", first.parent, status=0).stdout
    assert "verdict" in lab("trace", second / events.FILE, status=0).stdout
    assert deferred.folders_in(run) == others


def test_changed_code_is_not_traced_until_the_change_is_undone(lab, run, tmp_path):
    folders = deferred.folders_in(run)
    write_server(tmp_path, "# a change")
    assert repetitions.CODE_CHANGED in lab("show", "run", status=0).stderr
    for command in "show", "trace":
        line = commands.refused(command, folders[0], folder=tmp_path)
        assert repetitions.CODE_CHANGED in line
        assert folders[0].parent.name in line.partition("lab test")[2]
    assert deferred.folders_in(run) == folders
    write_server(tmp_path)
    lab("show", "run", status=0)
    assert all(traced(run))


def test_a_seed_that_gives_another_run_leaves_no_trace(lab, run, tmp_path):
    (tmp_path / "turns").write_text("xxx")
    assert deferred_traces.NOT_REPEATED in lab("show", "run", status=0).stderr
    assert sum(traced(run)) == 1


def test_all_failures_are_checked_while_they_do_not_repeat(lab, tmp_path):
    write_server(tmp_path, '(FOLDER / "turns").write_text((FOLDER / "turns").read_text() + "x")')
    lab("test", *TESTS, "-n", 1, "--out", "run", status=1)
    assert {attempt.failure.finding.error for attempt in failures(tmp_path / "run")} == {"NotRepeatable"}


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"harness": "/home/somebody/labs"}, repetitions.NOT_YOURS),
        ({"submission": "/no/such/folder"}, "is gone"),
        ({"seed": "one"}, "cannot be read"),
    ],
)
def test_a_run_that_cannot_be_repeated_is_refused(run, change, reason):
    folder = deferred.folders_in(run)[0]
    file = folder / deferred.FILE
    file.write_text(json.dumps(json.loads(file.read_text()) | change))
    with pytest.raises(BadUsage, match=reason):
        deferred_traces.record(folder, inherited_course())


def test_no_more_is_recorded_than_a_report_holds_however_often_it_is_shown(run, monkeypatch):
    steps = sum(deferred.DeferredTrace.read(trace.parent).steps for trace in run.rglob(events.FILE))
    monkeypatch.setattr(deferred_traces, "MAX_TOTAL_STEPS", steps + 1)
    for _ in range(2):
        deferred_traces.record(run, inherited_course())
        assert traced(run)[:2] == [True, True]
        assert sum(traced(run)) == 2
