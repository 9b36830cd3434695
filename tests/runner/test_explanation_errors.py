"""An error or Ctrl-C while a failure is explained costs only the explanation."""

import json
import re

import pytest

from labs.report.show_command import show
from labs.scoring.results import ATTEMPTS_FILE, read_attempts
from labs.support import explanation_errors
from labs.support.explanation_errors import NOTE, STRICT_VARIABLE, TRACEBACK_FILE
from labs.traces import events
from tests.commands import ROOT, planted, python
from tests.traces.made_up import made_up

TEST = "pbservice::test_old_primary_serves_no_gets"
STORY = "labs.story.attach_to_failure.story_of", "labs.report.page.story_of"
TABLE = "labs.story.table_text.build_table_history", "labs.traces.state_table_builder.build_table_history"
SEARCH = ("labs.debugger.fault_search.FaultSearch.run",)
REPORT = ("labs.report.show_command.page_with",)
ERROR = "raise LookupError('planted')"
LAB_WITH_A_REPLACED_FUNCTION = """
import os, runpy, signal, unittest.mock
signal.signal(signal.SIGINT, signal.default_int_handler)

def replacement(*_):
    {statement}

for function in {functions}:
    unittest.mock.patch(function, replacement).start()
runpy.run_module("labs", run_name="__main__")
"""


@pytest.fixture
def lab_test(tmp_path):
    """A function that runs a failing `lab test` in `tmp_path`, in which some functions only execute a statement."""
    mine = planted("lab1_pbservice", "Gets do not ask the backup", tmp_path / "mine")

    def run(functions, statement, test=TEST, seeds=1):
        program = LAB_WITH_A_REPLACED_FUNCTION.format(functions=functions, statement=statement)
        words = ["test", test, "--submission", mine, "--world", "sim", "--seeds", seeds, "-n", 1, "-x", "--out", "run"]
        words += ["--json", "copy.json", "--junit", "junit.xml"]
        return python("-c", program, *words, folder=tmp_path, PYTHONPATH=str(ROOT), **{STRICT_VARIABLE: ""})

    return run


def saved_result(folder):
    (result,) = json.loads((folder / "run/result.json").read_text())["tests"]
    assert result["status"] == "failed"
    return result


@pytest.mark.slow
@pytest.mark.parametrize("part", [STORY, TABLE, SEARCH, REPORT], ids=["story", "table", "search", "report"])
def test_an_error_leaves_the_results_and_leads_to_its_traceback(lab_test, tmp_path, part):
    done = lab_test(part, ERROR)
    assert (done.returncode, done.stderr) == (1, "")
    result = saved_result(tmp_path)
    assert (tmp_path / "copy.json").read_text() == (tmp_path / "run/result.json").read_text()
    assert "<failure" in (tmp_path / "junit.xml").read_text()
    assert result["message"][:50] in done.stdout.partition(" points")[2]
    assert ("What happened" in done.stdout) == (part in (SEARCH, REPORT))
    (file,) = re.findall(f"{NOTE} Traceback: (.*)", done.stdout)
    assert "LookupError: planted" in (tmp_path / file).read_text()
    assert (tmp_path / "run/report.html").exists() == (part != REPORT)


@pytest.mark.slow
def test_after_an_error_in_the_search_the_failure_is_that_of_the_shrunk_program(lab_test, tmp_path):
    """The files of the shrunk program have already replaced the original ones."""
    done = lab_test(SEARCH, ERROR, "pbservice::test_generated", seeds=200)
    assert NOTE in done.stdout
    (attempt,) = read_attempts(tmp_path / "run" / ATTEMPTS_FILE)
    header, _ = events.read(tmp_path / attempt.failure.folder / events.FILE)
    assert header.replay == attempt.failure.replay


@pytest.mark.slow
def test_the_results_are_written_before_the_search(lab_test, tmp_path):
    assert lab_test(SEARCH, "os._exit(9)").returncode == 9
    assert saved_result(tmp_path)["message"]


@pytest.mark.slow
def test_ctrl_c_during_the_story_shows_and_saves_the_simpler_run_without_it(lab_test, tmp_path):
    done = lab_test(STORY, "signal.raise_signal(signal.SIGINT)")
    assert (done.returncode, done.stderr) == (1, "")
    assert saved_result(tmp_path)["message"][:50] in done.stdout.partition(" points")[2]
    assert NOTE not in done.stdout
    (attempt,) = read_attempts(tmp_path / "run" / ATTEMPTS_FILE)
    assert "simplest" in attempt.failure.folder


def planted_error(*_):
    raise LookupError("planted")


@pytest.mark.parametrize("function", [STORY[1], TABLE[1]])
def test_a_page_has_the_whole_run_and_the_traceback(function, tmp_path, monkeypatch):
    monkeypatch.delenv(STRICT_VARIABLE, raising=False)
    monkeypatch.setattr(function, planted_error)
    events.write(tmp_path / "trace.jsonl", *made_up(20))
    show(str(tmp_path / "trace.jsonl"), opens=False)
    page = (tmp_path / "trace.html").read_text()
    for part in ('id="trace-0"', NOTE, "LookupError: planted"):
        assert part in page


def test_a_traceback_that_cannot_be_saved_is_printed(tmp_path, monkeypatch, capsys):
    monkeypatch.delenv(STRICT_VARIABLE, raising=False)
    with explanation_errors.saved_in(tmp_path / "deleted"):
        planted_error()
    assert "LookupError: planted" in capsys.readouterr().err


def test_nothing_is_caught_in_strict_mode(tmp_path, monkeypatch):
    monkeypatch.setenv(STRICT_VARIABLE, "1")
    with pytest.raises(LookupError), explanation_errors.saved_in(tmp_path):
        planted_error()
    assert not (tmp_path / TRACEBACK_FILE).exists()
