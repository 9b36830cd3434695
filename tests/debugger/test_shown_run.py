"""Plain `lab debug` opens a run in which the test of the last screen still fails."""

import pytest

from labs.catalogue.selection import select_one
from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.debugger import shown_run
from labs.debugger.auto_shrink import SCHEDULE_FILE
from labs.debugger.schedule_files import Schedule
from labs.runner import open_failures
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import Case, blank_attempt
from labs.scoring.results import Failure
from labs.support.exit_status import BadUsage
from labs.traces.findings import Finding

OPTIONS = Options(course=inherited_course(), world="sim")
TEST = select_one(OPTIONS.course, "viewservice::test_first_backup")


@pytest.fixture
def fail(tmp_path, monkeypatch):
    """Record a last screen that shows a failure with a simplified run."""
    monkeypatch.setattr(open_failures, "runs_folder", lambda: tmp_path)

    def fail(seed, world="sim", finding=None):
        attempt = blank_attempt(OPTIONS, Case(TEST, world, [seed], tmp_path))
        attempt.status, attempt.failure = (
            "failed",
            Failure("wrong", seed, "", str(tmp_path), finding=finding or Finding()),
        )
        Schedule.of(TEST, 1.0, "wrong", Outcome(seed, "failed")).write(tmp_path / SCHEDULE_FILE)
        record = Record(OPTIONS)
        record.add_results([(TEST, [attempt])])
        record.add_shown(TEST, attempt)

    return fail


def choose():
    record, shown = shown_run.latest_failure()
    return shown_run.choose(shown_run.runs_of(record, shown), shown, TEST, OPTIONS)


@pytest.mark.parametrize(
    ("failing", "opened"),
    [
        ({(1, "simplified"), (1, "whole")}, (1, "simplified")),
        ({(1, "whole"), (184, "whole")}, (1, "whole")),
        ({(184, "whole")}, (184, "whole")),
        (set(), (1, "whole")),
    ],
)
def test_the_simplest_run_that_still_fails_is_opened(fail, monkeypatch, failing, opened):
    def run(worker, job, choices):
        fails = (job.seeds[0], "whole" if choices is None else "simplified") in failing
        return Outcome(job.seeds[0], "failed" if fails else "passed")

    monkeypatch.setattr(shown_run, "run", run)
    fail(184)
    fail(1)
    chosen = choose()
    assert (chosen.seed, "simplified" if chosen.schedule else "whole") == opened


def test_without_a_simulated_failure_the_error_says_how_to_get_one(fail, monkeypatch):
    monkeypatch.setattr(shown_run, "run", lambda *_: Outcome(184, "passed"))
    with pytest.raises(BadUsage, match="no failure"):
        shown_run.latest_failure()
    fail(184)
    fail(1, "process")
    with pytest.raises(BadUsage, match="--world sim --for"):
        choose()
    fail(1, "process", Finding(server_error="data race"))
    with pytest.raises(BadUsage, match="data race"):
        choose()
