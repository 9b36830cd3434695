"""The hooks with which pytest runs a `Case`, for `lab test` (`pytest_main`) and for plain pytest (`pytest_plugin`).

A graded test is a coroutine that takes a `cluster`. Pytest does not call it, but asks the `ActiveRun` for its result.

`pytest_plugin` imports this module before pytest does. Pytest would warn about that, unless this docstring contains the
word PYTEST_DONT_REWRITE
"""

from collections.abc import Generator
from contextlib import closing
from typing import Final

import pytest

from labs.processes.shutdown_signals import hide_errors_of_abandoned_generators
from labs.runner.active_run import ActiveRun
from labs.runner.parametrization import Case
from labs.runner.run_events import Finished, Started
from labs.scoring.results import Attempt

RUN_KEY: Final = pytest.StashKey[ActiveRun]()
CASE_KEY: Final = pytest.StashKey[Case]()
"""An item has this key if it is a graded test."""
_ATTEMPT_KEY: Final = pytest.StashKey[Attempt]()


@pytest.fixture
def cluster() -> None:
    """A placeholder for the cluster of a graded test. The runner makes the real cluster."""


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """If this process simulates all tests, run the first seed of each before more seeds of any."""
    config, run = session.config, session.config.stash[RUN_KEY]
    uses_xdist = hasattr(config, "workerinput") or config.pluginmanager.has_plugin("dsession")
    if uses_xdist or run.options.world != "sim" or config.getoption("collectonly") or session.testsfailed:
        return None
    graded = [item for item in session.items if CASE_KEY in item.stash and not _may_be_skipped(item)]
    items = {item.stash[CASE_KEY].folder: item for item in graded}
    skipped = [item for item in session.items if is_skipped(item)]
    has_other_items = len(items) + len(skipped) < len(session.items)  # such as unit tests
    if len(items) < 2 or has_other_items:
        return None
    for item in skipped:
        run_item(item)
    with closing(run.after_first_seeds([item.stash[CASE_KEY] for item in graded])) as cases:
        for case in cases:
            run_item(items[case.folder])
    return True


def run_item(item: pytest.Item) -> None:
    """Run an item as pytest's own loop does. With `-x`, a failure ends the session."""
    session = item.session
    item.config.hook.pytest_runtest_protocol(item=item, nextitem=None)
    if session.shouldfail or session.shouldstop:
        raise session.Failed(session.shouldfail or session.shouldstop)


def is_skipped(item: pytest.Item) -> bool:
    """Whether an item will certainly be skipped."""
    return item.get_closest_marker("skip") is not None


def _may_be_skipped(item: pytest.Item) -> bool:
    return any(mark.name in ("skip", "skipif", "xfail") for mark in item.iter_markers())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Report the beginning and the end of a case."""
    if CASE_KEY not in item.stash:
        return (yield)
    run, case = item.config.stash[RUN_KEY], item.stash[CASE_KEY]
    run.notify(Started(case.id))
    result = yield
    run.notify(Finished(case.id, item.stash.get(_ATTEMPT_KEY, None)))
    return result


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a case. If it does not pass, show a readable message without the traceback of the harness."""
    if CASE_KEY not in pyfuncitem.stash:
        return None
    attempt = pyfuncitem.stash[_ATTEMPT_KEY] = pyfuncitem.config.stash[RUN_KEY].attempt(pyfuncitem.stash[CASE_KEY])
    if attempt.failure is not None:
        pytest.fail(f"{attempt.title}: {attempt.status}\n{attempt.failure.text()}", pytrace=False)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Give a report the time of its attempt. If pytest has caught an error before there was one, make one from it."""
    report = yield
    if _ATTEMPT_KEY in item.stash and report.when == "call":
        report.duration = item.stash[_ATTEMPT_KEY].seconds
    elif report.failed and CASE_KEY in item.stash and _ATTEMPT_KEY not in item.stash:
        item.stash[_ATTEMPT_KEY] = item.config.stash[RUN_KEY].broken_attempt(item.stash[CASE_KEY], report.longreprtext)
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Stop the fork servers and the simulation, however the tests ended."""
    if exitstatus == pytest.ExitCode.INTERRUPTED:
        hide_errors_of_abandoned_generators()
    session.config.stash[RUN_KEY].close()
