"""A run says what has changed, and compares only what can be compared."""

import os
from itertools import count
from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.runner import result_changes
from labs.runner.options import TestOptions as Options
from labs.scoring.results import Attempt, Failure
from labs.scoring.server_errors import with_server_error
from labs.traces.findings import Finding

UNCHANGED = "Since the last run: nothing fixed, nothing newly failing."


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Record a run of one test, which passes or ends with `error` after `seeds` seeds. Return the first line."""
    monkeypatch.setattr(result_changes, "runs_folder", lambda: tmp_path)
    numbers = count()

    def run(error="", seeds=1, test="a", world="sim", **options):
        attempt = Attempt(test, test, "A", "paxos", "lab2", world, 1, "failed" if error else "passed", seeds)
        attempt.failure = Failure(error, seeds, "", "", finding=with_server_error(Finding(), error)) if error else None
        number = next(numbers)
        (folder := tmp_path / str(number)).mkdir()
        sentence = result_changes.record(Options(course=inherited_course(), **options), [attempt], folder)
        for file in folder.iterdir():
            os.utime(file, (number, number))
        return sentence.partition("\n")[0]

    return run


def test_a_fix_that_uncovers_another_mistake_is_a_change(run):
    assert run("panic: Get is still to be written: p/client.go") == ""
    assert run("KeyError") == ""
    assert run("KeyError") == UNCHANGED
    assert run("TypeError").endswith(": 1 failing differently.")
    assert run(test="of another stage") == ""
    assert run().endswith(": 1 fixed.")
    assert run() == ""
    assert run("KeyError").endswith(": 1 newly failing.")


def test_other_seeds_neither_break_nor_fix_a_test(run):
    run(seeds=3)
    assert run("rare", seeds=7) == "Since the last run: 1 failing with a new seed."
    assert run(seed=6) == ""
    assert run(seed=7) == "Since the last run: 1 fixed."


@pytest.mark.parametrize(
    "other", [{"submission": Path("x")}, {"world": "process"}, {"patience": 2}, {"out": Path("x")}]
)
def test_runs_with_other_settings_are_not_compared(run, other):
    run("KeyError")
    assert run(**other) == ""
    assert run("KeyError") == UNCHANGED
