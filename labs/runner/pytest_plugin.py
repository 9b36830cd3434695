"""The pytest plugin that runs graded tests in real processes, in the simulation, or in both.

    pytest tests/graded --world both --seeds 50 -n 4 --submission mine

A graded test is a coroutine that takes a `cluster`. This plugin runs it instead of pytest. Every run has a folder, and
every test has its own folder in it. At the end, the plugin counts the processes and socket files that were left behind,
even if the run was interrupted.

`lab test` imports this module before pytest does. Pytest would warn about that, unless this docstring contains the word
PYTEST_DONT_REWRITE
"""

import gc
import os
import signal
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import chain
from pathlib import Path
from types import FrameType, ModuleType, TracebackType
from typing import TYPE_CHECKING, Any, Final, cast

import msgspec
import psutil
import pytest

from labs.catalogue.course_overrides import load_course
from labs.catalogue.discovery import tests_of
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import long_first_shares
from labs.cluster.grading import grading_info_of
from labs.cluster.sweep_episode_loop import FEW_EPISODES_WARNING
from labs.course.file_imports import load_tests
from labs.machine import available_resources
from labs.processes import leftovers, process_control
from labs.processes.shutdown_signals import hide_errors_of_abandoned_generators
from labs.runner import captured_output
from labs.runner.attempts import WorldReport
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions
from labs.runner.parametrization import RunVariant, blank_attempt, variants
from labs.runner.pytest_options import add_options, read_options
from labs.runner.pytest_selection import SelectionHooks, graded_item, is_graded
from labs.scoring.results import Attempt, folder_name
from labs.support.exit_status import BadUsage, redirect_to_devnull
from labs.support.run_folders import Run, RunLock

if TYPE_CHECKING:
    from labs.sandbox.confined_launcher import ConfinedLauncher
    from labs.sandbox.policy import Sandbox


OPTIONS_KEY: Final = pytest.StashKey[TestOptions]()
RUN_KEY: Final = pytest.StashKey[Run]()
RUNNER_KEY: Final = pytest.StashKey[Runner]()
SANDBOX_KEY: Final["pytest.StashKey[Sandbox | None]"] = pytest.StashKey()
ATTEMPT_KEY: Final = pytest.StashKey[Attempt]()
WORKERS_KEY: Final = pytest.StashKey[int]()
"""The number of processes that share the tests, if there are several."""


# --- options ---------------------------------------------------------------------------------------------------------


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of `lab test`."""
    add_options(parser)


def pytest_configure(config: pytest.Config) -> None:
    """Read the options, and make SIGTERM end a run in the same way as Ctrl-C."""
    try:
        options = read_options(config)
        load_course(options.course)
        config.pluginmanager.register(SelectionHooks(config, options))
        worker_input: dict[str, Any] | None = getattr(config, "workerinput", None)
        if worker_input:
            run = Run(worker_input["lab_run"], Path(worker_input["lab_folder"]), worker_input["lab_prunable"])
            config.stash[WORKERS_KEY] = worker_input["workercount"]
            process_control.die_with_parent(os.getppid())  # when this worker dies, its fork servers stop their servers
        else:
            run = Run.begin(None if options.out is None else str(options.out))
        confined = (
            _confined_launcher(options, worker_input, run, config.getoption("collectonly")) if options.sandbox else None
        )
    except BadUsage as error:
        raise pytest.UsageError(str(error)) from None
    config.stash[RUN_KEY] = run
    config.stash[SANDBOX_KEY] = confined.sandbox if confined else None
    config.stash[OPTIONS_KEY] = options
    config.stash[RUNNER_KEY] = Runner(run.id, options, config.getoption("sim_workers"), RunLock(run.folder), confined)
    if confined and not config.getoption("collectonly"):
        config.pluginmanager.register(_AbortOnMemoryError())
    if terminal := config.getoption("prompt_on"):
        config.stash[RUNNER_KEY].simulation.prompt_on(terminal)
    if options.coverage:
        config.stash[RUNNER_KEY].simulation.coverage = run.folder
    if threading.current_thread() is threading.main_thread():  # no other thread may handle signals
        signal.signal(signal.SIGTERM, _interrupt)


def _confined_launcher(
    options: TestOptions, worker_input: dict[str, Any] | None, run: Run, collects_only: bool
) -> "ConfinedLauncher":
    """Return the launcher for a run in the sandbox.

    The process that begins the run prepares and enters the sandbox. The workers of pytest-xdist are already inside the
    sandbox when they start. Each has its own network, so that servers of different tests cannot talk to each other.

    Raises `BadUsage` if this machine cannot stop servers from changing their own results.
    """
    from labs.sandbox.confined_launcher import ConfinedLauncher
    from labs.sandbox.limits import Limits
    from labs.sandbox.policy import Sandbox

    if worker_input:
        return ConfinedLauncher(options.course, run.id, msgspec.json.decode(worker_input["lab_sandbox"], type=Sandbox))
    sandbox = Sandbox.prepare(options.course, Limits.parse(options.limits or ""), run.folder, options.lends or ())
    if not collects_only:
        run.make_folder()
        sandbox.enter()
        sandbox.limit_own_memory()
        secret_paths = [options.submission.resolve()] if options.submission else []
        sandbox.close_files(*secret_paths)
    return ConfinedLauncher(options.course, run.id, sandbox)


def _interrupt(number: int, frame: FrameType | None) -> None:
    signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    raise KeyboardInterrupt("SIGTERM")


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Tell a worker of pytest-xdist which run it belongs to."""
    run = node.config.stash[RUN_KEY]
    node.workerinput.update(lab_run=run.id, lab_folder=str(run.folder), lab_prunable=run.prunable)
    sandbox = node.config.stash[SANDBOX_KEY]
    node.workerinput["lab_sandbox"] = msgspec.json.encode(sandbox)
    if sandbox is not None:
        sandbox.enter()  # this worker's process exists already, so this gives the next worker its own network


# --- collecting ------------------------------------------------------------------------------------------------------


class _TestFile(pytest.Module):
    """A file of tests that is imported without the packages above it."""

    def _getobj(self) -> ModuleType:
        return load_tests(self.path)


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> pytest.Module | None:
    """With `--noconftest`, which `lab test` uses, import only the files of tests themselves."""
    if not parent.config.getoption("noconftest"):
        return None
    course = parent.config.stash[OPTIONS_KEY].course
    return _TestFile.from_parent(parent, path=module_path, nodeid=course.id_of_file(module_path))


@pytest.hookimpl(tryfirst=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, name: str) -> list[pytest.Item] | None:
    """With `--noconftest`, collect only the graded tests that `discovery` finds."""
    if not isinstance(collector, _TestFile):
        return None
    course = collector.config.stash[OPTIONS_KEY].course
    if name in tests_of(course, collector.obj).items:
        return None  # pytest collects it as usual
    return []


@pytest.hookimpl(tryfirst=True)
def pytest_collect_directory(path: Path, parent: pytest.Collector) -> pytest.Dir | None:
    """With `--noconftest`, treat no folder as a package. Pytest would run its `__init__.py` before the tests."""
    return pytest.Dir.from_parent(parent, path=path) if parent.config.getoption("noconftest") else None


@pytest.hookimpl(specname="pytest_collection_modifyitems", trylast=True)
def pytest_start_long_tests_first(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Order the tests for the workers of pytest-xdist, unless the user waits for the first failure."""
    if hasattr(config, "workerinput") and not config.getoption("maxfail"):
        items[:] = chain.from_iterable(shares_of(items, config.stash[WORKERS_KEY]))


def shares_of(items: Sequence[pytest.Item], workers: int) -> list[list[pytest.Item]]:
    """Divide the tests among the workers. Each share begins with essential tests, and then long ones.

    Essential tests come first because grading has a time limit. If that limit is reached before an essential test has
    run, its suite gives at most half of its points.
    """
    essential_first = sorted(items, key=lambda item: not _is_marked(item, "essential"))
    return long_first_shares(essential_first, lambda item: _is_marked(item, "essential", "long"), workers)


def _is_marked(item: pytest.Item, *marks: str) -> bool:
    """Whether the item is a graded test in whose `GradingInfo` one of the fields named in `marks` is true."""
    grade = grading_info_of(getattr(item, "function", None))
    return grade is not None and any(getattr(grade, mark) for mark in marks)


def pytest_collection_finish(session: pytest.Session) -> None:
    """Divide the time for further seeds among the tests, and make garbage collection cheaper."""
    tests = {item.nodeid.partition("[")[0] for item in session.items if is_graded(item) and not _is_skipped(item)}
    workers = session.config.stash.get(WORKERS_KEY, 1)
    tests_per_core = len(tests) / min(workers, available_resources.cores())
    session.config.stash[RUNNER_KEY].simulation.more_seconds /= max(1, tests_per_core)
    gc.freeze()  # pytest often runs the garbage collector, which can now skip all objects that exist so far


# --- running ---------------------------------------------------------------------------------------------------------


@pytest.fixture
def cluster() -> None:
    """A placeholder for the cluster of a graded test. `pytest_pyfunc_call` makes the real cluster."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Make an item for each world in which a graded test runs. For real processes, make one for each repeat."""
    by_name = variants(metafunc.config.stash[OPTIONS_KEY])
    if grading_info_of(metafunc.function) and len(by_name) > 1:
        metafunc.parametrize("cluster", list(by_name.values()), ids=list(by_name), indirect=True)


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool | None:
    """If this process simulates all tests, run the first seed of each before more seeds of any."""
    config, run = session.config, session.config.stash[RUN_KEY]
    uses_workers = hasattr(config, "workerinput") or config.pluginmanager.has_plugin("dsession")
    if (
        uses_workers
        or config.stash[OPTIONS_KEY].world != "sim"
        or config.getoption("collectonly")
        or session.testsfailed
    ):
        return None
    items = {
        run.folder / folder_name(item.nodeid): item
        for item in session.items
        if is_graded(item) and not _may_be_skipped(item)
    }
    skipped = [item for item in session.items if _is_skipped(item)]
    has_other_items = len(items) + len(skipped) < len(session.items)  # such as unit tests
    if len(items) < 2 or has_other_items:
        return None
    for item in skipped:
        config.hook.pytest_runtest_protocol(item=item, nextitem=None)
    run.make_folder()
    tests = {folder: _graded(item) for folder, item in items.items()}
    seeds = config.stash[OPTIONS_KEY].seeds_from()
    with closing(config.stash[RUNNER_KEY].simulation.run_first_seeds(tests, seeds)) as finished:
        for folder in chain(finished, tests):  # first the tests that need no more seeds, then all others
            if folder in items:
                config.hook.pytest_runtest_protocol(item=items.pop(folder), nextitem=None)
            if session.shouldfail or session.shouldstop:
                raise session.Failed(session.shouldfail or session.shouldstop)
    return True


def _is_skipped(item: pytest.Item) -> bool:
    return item.get_closest_marker("skip") is not None


def _may_be_skipped(item: pytest.Item) -> bool:
    return any(mark.name in ("skip", "skipif", "xfail") for mark in item.iter_markers())


def _graded(item: pytest.Function) -> GradedItem:
    return graded_item(item.config.stash[OPTIONS_KEY], item)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a graded test in its world. If it fails, show a readable message without the traceback of the harness."""
    grade = grading_info_of(pyfuncitem.function)
    if grade is None:
        return None
    config = pyfuncitem.config
    options = config.stash[OPTIONS_KEY]
    run = config.stash[RUN_KEY]
    variant = variant_of(pyfuncitem)
    run.make_folder()
    if (sandbox := config.stash[SANDBOX_KEY]) is not None:
        sandbox.note(run.folder)
    folder = run.folder / folder_name(pyfuncitem.nodeid)
    started = time.monotonic()
    seeds = options.seeds_from(variant.repeat)
    report = config.stash[RUNNER_KEY].run(_graded(pyfuncitem), variant.world, seeds, folder)
    if server_output := captured_output.read(folder):
        print(server_output)  # for plain pytest
    attempt = blank_attempt(options, _graded(pyfuncitem), variant)
    _fill_in(attempt, report, time.monotonic() - started)
    is_whole_sweep = grade.episodes and not options.episode
    if is_whole_sweep and report.status == "passed" and report.tally.ran_few(grade.episodes):
        attempt.remark = FEW_EPISODES_WARNING
    pyfuncitem.stash[ATTEMPT_KEY] = attempt
    if attempt.failure is not None:
        pytest.fail(f"{grade.title}: {attempt.status}\n{attempt.failure.text()}", pytrace=False)
    return True


def _fill_in(attempt: Attempt, report: WorldReport, seconds: float) -> None:
    """Copy the result of a test that has run for `seconds` into its attempt."""
    attempt.status = report.status
    attempt.runs = report.runs
    attempt.seconds = seconds + report.earlier_seconds
    attempt.failed_seeds = report.failed_seeds
    attempt.failure = report.failure
    attempt.undecided = report.undecided
    attempt.starved = report.starved
    attempt.decision = report.decision
    attempt.repeat = report.repeat
    attempt.episodes = (len(report.tally.ran), report.tally.known)
    attempt.missed_episodes = len(report.tally.missed)


def variant_of(item: pytest.Function) -> RunVariant:
    """Return the world and the repeat in which this item runs its graded test."""
    if hasattr(item, "callspec"):  # the test has several variants, see `pytest_generate_tests`
        return cast(RunVariant, item.callspec.params["cluster"])
    return RunVariant(item.config.stash[OPTIONS_KEY].worlds[0])


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Any:
    """Add the result of a graded test to its pytest report. Workers send their reports to the main process."""
    report: pytest.TestReport = yield
    if call.when == "call" and ATTEMPT_KEY in item.stash:
        report.duration = item.stash[ATTEMPT_KEY].seconds
        report.lab = msgspec.to_builtins(item.stash[ATTEMPT_KEY])  # type: ignore[attr-defined]
    return report


# --- the end ---------------------------------------------------------------------------------------------------------


class _AbortOnMemoryError:
    """End this process with SIGABRT after a `MemoryError` that no test has caught.

    In the sandbox, servers can use up the harness's memory. `lab grade` recognises this signal as a crash, and then
    gives the test no second try.
    """

    def __init__(self) -> None:
        self._previous_hook = sys.excepthook
        sys.excepthook = self._uncaught

    def _uncaught(self, kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
        self._crash_after(error)
        self._previous_hook(kind, error, trace)

    @pytest.hookimpl(tryfirst=True)
    def pytest_internalerror(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        self._crash_after(excinfo.value)

    def _crash_after(self, error: BaseException) -> None:
        if isinstance(error, MemoryError):
            os.write(2, b"lab: the harness ran out of memory\n")
            os.abort()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """Stop the fork servers and the simulation, however the tests ended."""
    is_worker = hasattr(session.config, "workerinput")
    if is_worker:  # a worker ends anyway, and a signal would now make pytest print a traceback
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
    # An interrupted worker may have another exit status, if it got a second signal. So do this in every worker.
    if is_worker or exitstatus == pytest.ExitCode.INTERRUPTED:
        hide_errors_of_abandoned_generators()
    if exitstatus == pytest.ExitCode.INTERRUPTED and session.config.pluginmanager.has_plugin("dsession"):
        for worker in psutil.Process().children():  # otherwise the workers would finish their tests first
            with suppress(psutil.Error):  # it has just ended
                worker.terminate()
    session.config.stash[RUNNER_KEY].close()


@pytest.hookimpl(trylast=True)
def pytest_unconfigure(config: pytest.Config) -> None:
    """Remove the processes and socket files that a run of graded tests has left behind. Print how many, if any."""
    if RUN_KEY not in config.stash or hasattr(config, "workerinput") or config.getoption("collectonly"):
        return
    config.stash[RUNNER_KEY].close()
    run = config.stash[RUN_KEY]
    if run.folder.exists() and "process" in config.stash[OPTIONS_KEY].worlds:
        left = leftovers.kill_leftovers(run.id, run.folder)
        try:
            if left != leftovers.Leftovers(0, 0):
                print(left.sentence(), file=sys.__stdout__, flush=True)
        except BrokenPipeError:  # nobody reads the output; without this, Python would print an error at exit
            redirect_to_devnull(1)
