"""Test `lab show`, and the report that `lab test` writes after a failure."""

import errno
import re
import shutil
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

import pytest

from labs.catalogue.selection import select_one
from labs.course import inherited_course, mistakes
from labs.report import show_command
from labs.report.collect_results import gather
from labs.support.exit_status import BadUsage
from labs.traces import events
from labs.traces.events import Event, UnreadableTrace
from tests import commands
from tests.commands import ROOT, refused
from tests.traces.made_up import made_up

MISTAKE: Final = "Gets do not ask the backup"

Lab = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture
def lab(tmp_path: Path) -> Lab:
    """A function that runs `lab` without a screen and waits for its end."""
    return partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")


@pytest.fixture
def trace(tmp_path: Path) -> Path:
    """A trace as a file."""
    file = tmp_path / "some" / "trace.jsonl"
    file.parent.mkdir()
    events.write(file, *made_up(200))
    return file


@pytest.mark.slow
def test_a_failed_test_has_a_report_with_all_details(lab: Lab, tmp_path: Path) -> None:
    (mistake,) = (each for each in mistakes.load(ROOT / "tests/graded/lab1/mistakes/lab1.py") if each.name == MISTAKE)
    mistakes.plant(mistake, ROOT / "lab1_pbservice", tmp_path / "mine")
    words = ["-k", "old_primary_serves_no_gets or basic_fail", "--world", "sim", "--seeds", 2, "--submission", "mine"]
    done = lab("test", "pbservice", *words, "--out", tmp_path / "run", status=1)
    assert "lab show run\n" in done.stdout
    whole = (tmp_path / "run" / "report.html").read_text()
    for part in (
        "Old primary does not serve Gets",
        "./lab test pbservice -k",
        "lab debug",
        "What happened",
        f"0/{select_one(inherited_course(), 'lab1::test_old_primary_serves_no_gets').grade.points:g}",
        "late_get(ck_old",
    ):
        assert part.removeprefix("./") in whole, part
    assert 'id="trace-0"' in whole
    (reported,) = gather(tmp_path / "run").reported_tests
    folder = tmp_path / "run" / "pbservice" / "test_old_primary_serves_no_gets" / "1"
    assert reported.trace == folder / "simplest" / "1" / "trace.jsonl"
    shutil.move(tmp_path / "run", tmp_path / "elsewhere")
    (reported,) = gather(tmp_path / "elsewhere").reported_tests
    assert reported.trace is not None
    assert reported.trace.is_file(), "the report must still find the trace after the folder was moved"
    assert "elsewhere" in reported.trace.parts


@pytest.mark.command("show")
def test_show_creates_the_report_of_a_run_and_prints_its_path(lab: Lab, tmp_path: Path) -> None:
    done = lab("test", "viewservice", "-k", "first_primary", "-n0", "--out", "run", status=0)
    page = tmp_path / "run" / "report.html"
    assert not page.exists(), "no report is needed if nothing has failed"
    assert "report" not in done.stdout
    done = lab("show", "run")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == [
        "report  run/report.html",
        "There is no screen here. Open the report in a browser.",
    ]
    assert "First primary" in page.read_text()
    page.write_text("mine")
    assert lab("show", "run", "--no-open").stdout == "report  run/report.html\n"
    assert page.read_text() == "mine", "an up-to-date report must not be written again"


@pytest.mark.slow
def test_show_accepts_a_trace(lab: Lab, trace: Path) -> None:
    done = lab("show", trace, "--no-open")
    assert (done.returncode, done.stdout) == (0, "report  some/trace.html\n")
    assert "A made-up run" in trace.with_suffix(".html").read_text()


@pytest.mark.slow
def test_show_accepts_a_folder_that_contains_traces(lab: Lab, trace: Path, tmp_path: Path) -> None:
    lab("show", trace.parent.parent, "--no-open", status=0)
    assert "A made-up run" in (tmp_path / "report.html").read_text()


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["nothing"], r"there is no run nothing\. Name its folder, or a run in "),
        (["empty"], r"empty is not the folder of a run\. It contains neither result\.json nor trace\.jsonl"),
        (["wrong.jsonl"], r"wrong\.jsonl is not a trace. Line 1 is not a valid Header"),
        (["page.html"], r"page\.html is already a report\. Open it in a browser"),
    ],
)
@pytest.mark.slow
def test_bad_usage_is_one_clear_line(tmp_path: Path, words: list[str], said: str) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "wrong.jsonl").write_text("no trace\n")
    (tmp_path / "page.html").write_text("")
    assert re.search(said, refused("show", *words, folder=tmp_path))


def test_the_first_and_last_event_of_a_trace_can_be_read(trace: Path, tmp_path: Path) -> None:
    header, last = events.header_and_last_event(trace)
    whole = events.read(trace)
    assert (header, last) == (whole[0], whole[1][-1])
    events.write(trace, header, [])
    assert events.header_and_last_event(trace) == (header, None)
    trace.write_bytes(b"")
    with pytest.raises(UnreadableTrace):
        events.header_and_last_event(trace)
    events.write(trace, header, [Event(0.0, "note", text="a\u2028b")])
    assert events.header_and_last_event(trace)[1] == Event(0.0, "note", text="a\u2028b")


def test_a_report_that_a_full_disk_has_cut_short_is_not_kept(trace, monkeypatch):
    def write_half(file, text):
        file.write_bytes(text[:100].encode())
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Path, "write_text", write_half)
    with pytest.raises(BadUsage, match="No space left"):
        show_command.show(str(trace), opens=False)
    assert not trace.with_suffix(".html").exists()
