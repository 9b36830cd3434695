"""Let pytest run the cases of `lab test`. It gets them as values: no path or option is parsed a second time."""

import gc
import os
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from types import ModuleType
from typing import Final

import pytest

from labs.course.file_imports import load_tests
from labs.runner import pytest_hooks
from labs.runner.active_run import ActiveRun
from labs.runner.dispatcher import Dispatcher, Lost
from labs.runner.forked_worker import PhaseReport
from labs.runner.parametrization import Case
from labs.runner.pytest_hooks import CASE_KEY, RUN_KEY, run_item

_ARGUMENTS: Final = (
    *("-c", os.devnull, "--noconftest"),  # no file of settings counts, so that the tests run the same everywhere
    "--assert=plain",  # `load_tests` rewrites the assertions
    *("-p", "no:cacheprovider"),
    *("-p", "no:tmpdir"),  # it would delete the files of earlier runs of pytest, which can take a minute
    *("-p", "no:unraisableexception"),  # it would swallow a Ctrl-C that hits a destructor (see `__main__`)
    *("-p", "no:logging"),  # it would keep each logged error in memory, with the messages that caused it
)
_JUNIT_VARIABLE: Final = "LAB_JUNIT"


def run_cases(run: ActiveRun, cases: Sequence[Case], dispatcher: Dispatcher | None) -> None:
    """Run the cases in this order, or else in the dispatcher's workers. The results go to `run.notify`.

    Raises `KeyboardInterrupt`, and any error outside of a test, after pytest has cleaned up.
    """
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # an installed plugin could skip, repeat or stop tests
    capture = "--capture=sys" if dispatcher else "--capture=fd"  # with fd, all workers would share one file
    plugin = _LabTestPlugin(run, cases, dispatcher)
    status = pytest.main([*_ARGUMENTS, capture], plugins=[pytest_hooks, plugin])
    if plugin.error:
        raise plugin.error
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
        raise RuntimeError(f"pytest has ended with {status!r}")


class _TestFile(pytest.Module):
    """A file of tests that is imported without the packages above it."""

    def _getobj(self) -> ModuleType:
        return load_tests(self.path)


class _LabTestPlugin:
    """Replaces pytest's collection and its terminal, and with a dispatcher also its loop."""

    def __init__(self, run: ActiveRun, cases: Sequence[Case], dispatcher: Dispatcher | None) -> None:
        self._run = run
        self._cases = cases
        self._dispatcher = dispatcher
        self._cases_of_test: defaultdict[tuple[Path, str], list[Case]] = defaultdict(list)
        for case in cases:
            self._cases_of_test[case.item.file, case.item.name].append(case)
        self._config: pytest.Config
        self._items: dict[str, pytest.Item] = {}
        """The item of each case, by its id."""
        self._send_report: Callable[[PhaseReport], None] | None = None
        """In a worker, this sends a report to the main process."""
        self.error: BaseException | None = None
        """The exception that has ended the session early."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        """Pass on the options that pytest itself acts on."""
        options = self._run.options
        self._config = config
        config.stash[RUN_KEY] = self._run
        config.option.maxfail = int(options.first)
        if options.junit:  # pytest expands variables in this path, but only once. So a folder may be called `$HOME`
            os.environ[_JUNIT_VARIABLE] = str(options.junit.absolute())
            config.option.xmlpath = f"${_JUNIT_VARIABLE}"

    @pytest.hookimpl(specname="pytest_configure", trylast=True)
    def pytest_finish_configuration(self, config: pytest.Config) -> None:
        """Remove the variable that pytest has now read, and pytest's own output."""
        os.environ.pop(_JUNIT_VARIABLE, None)
        config.pluginmanager.unregister(name="terminalreporter")

    def pytest_collection(self, session: pytest.Session) -> bool:
        """Make an item for each case. Collecting its file also finds the fixtures there."""
        course = self._run.options.course
        for file in dict.fromkeys(case.item.file for case in self._cases):
            _TestFile.from_parent(session, path=file, nodeid=course.id_of_file(file)).collect()
        session.items = [self._items[case.id] for case in self._cases]
        session.testscollected = len(session.items)
        gc.freeze()  # pytest often runs the garbage collector, which can now skip all objects that exist so far
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_pycollect_makeitem(self, collector: pytest.Module, name: str, obj: object) -> list[pytest.Item]:
        """Return the items for a name in a file of tests. Only the selected tests have any."""
        cases = self._cases_of_test.get((collector.path, name), [])
        for case in cases:
            with_variant = name + case.id.removeprefix(case.item.id)
            self._items[case.id] = pytest.Function.from_parent(collector, name=with_variant, callobj=obj)
            self._items[case.id].stash[CASE_KEY] = case
        return [self._items[case.id] for case in cases]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """If there is a dispatcher, run the items in its workers."""
        if self._dispatcher is None:
            return None
        config = self._config
        with closing(self._dispatcher.dispatch(self._work)) as messages:
            for message in messages:
                if isinstance(message, PhaseReport):
                    report = config.hook.pytest_report_from_serializable(config=config, data=message.serialized)
                    config.hook.pytest_runtest_logreport(report=report)
                elif isinstance(message, Lost):
                    item = self._items[message.case]
                    report = pytest.TestReport(item.nodeid, item.location, {}, "failed", message.reason, "call")
                    config.hook.pytest_runtest_logreport(report=report)
                else:
                    self._run.notify(message)
        for case in self._dispatcher.unstarted():  # each test has to report that the machine allows no more processes
            run_item(self._items[case.id])
        return True

    def _work(self, case: str, send_report: Callable[[PhaseReport], None]) -> None:
        self._send_report = send_report
        self._config.hook.pytest_runtest_protocol(item=self._items[case], nextitem=None)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """In a worker, send each report to the main process."""
        if self._send_report:
            serialized = self._config.hook.pytest_report_to_serializable(config=self._config, report=report)
            self._send_report(PhaseReport(serialized))

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Remember that the user has stopped the run."""
        self.error = excinfo.value if isinstance(excinfo.value, KeyboardInterrupt) else KeyboardInterrupt()

    def pytest_internalerror(self, excinfo: pytest.ExceptionInfo[BaseException]) -> bool:
        """Remember an error outside of the tests, and keep pytest from printing it."""
        self._run.crash_if_out_of_memory(excinfo.value)
        self.error = excinfo.value
        return True
