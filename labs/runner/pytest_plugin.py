"""The plugin with which plain pytest runs graded tests in real processes, in the simulation, or in both.

    pytest tests/graded --world both --seeds 50 -n 4 --submission mine

It turns pytest's options into an `ActiveRun`, and its items into cases, which `pytest_hooks` runs. At the end, it
counts the processes and socket files that were left behind, even if the run was interrupted.

A conftest.py may import this module before pytest does. Pytest would warn about that, unless this docstring contains
the word PYTEST_DONT_REWRITE
"""

import gc
import os
import signal
import sys
from collections.abc import Generator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Any, cast

import msgspec
import psutil
import pytest

from labs.catalogue.course_overrides import load_course
from labs.catalogue.order import essential_first_shares
from labs.cluster.grading import GradingInfo, grading_info_of
from labs.processes import process_control
from labs.processes.shutdown_signals import hide_errors_of_abandoned_generators
from labs.runner import disk_check
from labs.runner.active_run import ActiveRun, sandbox_for
from labs.runner.options import TestOptions
from labs.runner.parametrization import RunVariant, case_of, variants
from labs.runner.pytest_hooks import CASE_KEY, RUN_KEY, is_skipped
from labs.runner.pytest_options import add_options, read_options
from labs.runner.pytest_selection import SelectionHooks, graded_item, is_graded
from labs.runner.run_events import Printed, RunEvent
from labs.support.exit_status import EXIT_INCONCLUSIVE, BadUsage, FilesRemoved, redirect_to_devnull
from labs.support.run_folders import Run
from labs.update.release import check_harness_is_current

pytest_plugins = ["labs.runner.pytest_hooks"]


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of `lab test`."""
    add_options(parser)


def pytest_configure(config: pytest.Config) -> None:
    """Read the options, and begin the run."""
    try:
        check_harness_is_current()
        options = read_options(config)
        load_course(options.course)
        config.pluginmanager.register(SelectionHooks(config, options))
        run = _join_run(config, options) if _is_worker(config) else _begin_run(config, options)
    except BadUsage as error:
        raise pytest.UsageError(str(error)) from None
    run.notify = _print_output
    config.stash[RUN_KEY] = run


def _begin_run(config: pytest.Config, options: TestOptions) -> ActiveRun:
    run = Run.begin(options.out)
    active = ActiveRun(options, run, sandbox_for(options, run), config.option.sim_workers, config.option.prompt_on)
    if not config.getoption("collectonly"):
        active.enter_sandbox()
    return active


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """End the session if a graded test has failed after the code or Python was removed."""
    report = yield
    if report.failed and CASE_KEY in item.stash:
        try:
            disk_check.check_files(None, item.config.stash[RUN_KEY].runner.programs.folders())
        except FilesRemoved as error:
            pytest.exit(str(error), EXIT_INCONCLUSIVE)
    return report


def _print_output(event: RunEvent) -> None:
    if isinstance(event, Printed):
        print(event.text)


# --- pytest-xdist ----------------------------------------------------------------------------------------------------


def _is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")


def _workers(config: pytest.Config) -> int:
    return int(getattr(config, "workerinput", {}).get("workercount", 1))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Tell a worker which run it belongs to."""
    active = node.config.stash[RUN_KEY]
    node.workerinput.update(lab_run=active.run.id, lab_folder=str(active.run.folder), lab_prunable=active.run.prunable)
    node.workerinput["lab_sandbox"] = msgspec.json.encode(active.sandbox)
    if active.sandbox is not None:
        active.sandbox.enter()  # this worker's process exists already, so this gives the next worker its own network


def _join_run(config: Any, options: TestOptions) -> ActiveRun:
    """Return the run of a worker. If there is a sandbox, the worker has started inside of it."""
    process_control.die_with_parent(os.getppid())  # when this worker dies, its fork servers stop their servers
    given = config.workerinput
    sandbox = None
    if options.sandbox:
        from labs.sandbox.policy import Sandbox

        sandbox = msgspec.json.decode(given["lab_sandbox"], type=Sandbox)
    run = Run(given["lab_run"], Path(given["lab_folder"]), given["lab_prunable"])
    return ActiveRun(options, run, sandbox, config.option.sim_workers, config.option.prompt_on)


@pytest.hookimpl(specname="pytest_collection_modifyitems", trylast=True)
def pytest_start_long_tests_first(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Order the tests for the workers, unless the user waits for the first failure."""

    def grade_of(item: pytest.Item) -> GradingInfo | None:
        return grading_info_of(getattr(item, "function", None))

    if _is_worker(config) and not config.getoption("maxfail"):
        items[:] = chain.from_iterable(essential_first_shares(items, grade_of, _workers(config)))


# --- collecting ------------------------------------------------------------------------------------------------------


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Make an item for each world in which a graded test runs. For real processes, make one for each repeat."""
    by_name = variants(metafunc.config.stash[RUN_KEY].options)
    if grading_info_of(metafunc.function) and len(by_name) > 1:
        metafunc.parametrize("cluster", list(by_name.values()), ids=list(by_name), indirect=True)


def variant_of(item: pytest.Function) -> RunVariant:
    """Return the world and the repeat in which this item runs its graded test."""
    if hasattr(item, "callspec"):  # the test has several variants, see `pytest_generate_tests`
        return cast(RunVariant, item.callspec.params["cluster"])
    return RunVariant(item.config.stash[RUN_KEY].options.worlds[0])


def pytest_collection_finish(session: pytest.Session) -> None:
    """Give each graded test its case, and divide the time for further seeds among the tests."""
    active = session.config.stash[RUN_KEY]
    graded = [item for item in session.items if is_graded(item)]
    for item in graded:
        test = graded_item(active.options, item)
        item.stash[CASE_KEY] = case_of(active.options, test, variant_of(item), item.nodeid, active.run.folder)
    tests = {item.stash[CASE_KEY].item.id for item in graded if not is_skipped(item)}
    active.share_time_for_seeds(len(tests), _workers(session.config))
    gc.freeze()  # pytest often runs the garbage collector, which can now skip all objects that exist so far


# --- the end ---------------------------------------------------------------------------------------------------------


@pytest.hookimpl(wrapper=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> Any:
    """Let the workers of pytest-xdist end quickly and quietly."""
    if _is_worker(session.config):  # a worker ends anyway, and a signal would now make pytest print a traceback
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        hide_errors_of_abandoned_generators()  # after a second signal, its exit status does not show the interruption
    elif exitstatus == pytest.ExitCode.INTERRUPTED and session.config.pluginmanager.has_plugin("dsession"):
        for worker in psutil.Process().children():  # otherwise the workers would finish their tests first
            with suppress(psutil.Error):  # it has just ended
                worker.terminate()
    return (yield)


@pytest.hookimpl(trylast=True)
def pytest_unconfigure(config: pytest.Config) -> None:
    """Remove the processes and socket files that a run of graded tests has left behind. Print how many, if any."""
    if RUN_KEY not in config.stash or _is_worker(config) or config.getoption("collectonly"):
        return
    config.stash[RUN_KEY].close()
    try:
        if sentence := config.stash[RUN_KEY].remove_leftovers():
            print(sentence, file=sys.__stdout__, flush=True)
    except BrokenPipeError:  # nobody reads the output; without this, Python would print an error at exit
        redirect_to_devnull(1)
