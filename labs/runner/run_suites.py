"""`lab test`: choose the graded tests, run them with pytest in this process, and write the results."""

import os
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Final, NamedTuple

import msgspec
import pytest

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import in_learning_order
from labs.course.manifest import Suite
from labs.course.submission import (
    language_of,
    module_path,
)
from labs.machine import available_resources
from labs.machine.available_resources import TESTS_PER_CORE
from labs.machine.spare_capacity import PACE_VARIABLE, SpareCapacity
from labs.runner.disk_plugin import FullDiskPlugin, check_space, prune_after
from labs.runner.display import Reporter, Terminal
from labs.runner.last_screen import Simplifier
from labs.runner.options import TestOptions
from labs.runner.parametrization import variants
from labs.runner.prebuild_plugin import PrebuildPlugin
from labs.runner.selected_tests import selected
from labs.scoring import points
from labs.scoring.results import FORMAT_VERSION, RESULT_FILE, RunResult, TestResult, folder_name
from labs.simulation.determinism_guard import is_debugger_attached
from labs.support.exit_status import (
    EXIT_BAD_USAGE,
    EXIT_FAILED,
    EXIT_INCONCLUSIVE,
    EXIT_INTERRUPTED,
    EXIT_PASSED,
    BadUsage,
)
from labs.support.files import is_empty
from labs.support.paths import packages_folder, root, runs_folder

FALLBACK_WIDTH: Final = 100
"""If the output does not go to a terminal, it is this many characters wide."""

MAX_QUICK_REPORT_BYTES: Final = 4 * 1024**2
"""A report on traces of this many bytes takes about two seconds to write."""


def run(options: TestOptions, simplify: Simplifier | None = None) -> int:
    """Run the tests and show the results. Return the exit status. Raises `BadUsage`."""
    check_space(options)
    items = selected(options)
    _check_outputs(options)
    _check_folders(options, items)
    suites = list(dict.fromkeys(item.suite for item in items))
    runs = len(items) * len(variants(options))
    workers = _workers(options, runs)
    prompt = _prompt(options, runs)
    if is_debugger_attached():
        # The search for a simpler failure makes many runs, and the editor's debugger would stop in each of them.
        simplify = None
    lab = " ".join(dict.fromkeys(suite.lab for suite in suites))
    heading = f"{lab}, both worlds" if options.world == "both" else f"{lab}, {options.world} world"
    spare = _spare_capacity(options) if 0 < workers.tests < runs else None
    if spare:
        heading += f", {workers.parallel} or more workers"
    elif workers.parallel > 1:
        heading += f", {workers.parallel} workers"
    if options.sandbox:
        # The current folder may contain submissions, so the processes that we start must not import modules from it.
        os.environ["PYTHONSAFEPATH"] = "1"
    # Pytest captures standard output while a test runs. A copy of the file descriptor still reaches the user.
    with os.fdopen(os.dup(sys.stdout.fileno()), "w", encoding="utf-8") as terminal:
        width = None if terminal.isatty() else FALLBACK_WIDTH
        save = partial(_save, options, lab)
        report = partial(_report, options, lab)
        console = Terminal(file=terminal, width=width)
        reporter = Reporter(console, heading, options, items, save, report, simplify)
        if prompt:
            reporter.animated = False
        os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # an installed plugin could skip, repeat or stop tests
        plugins: list[object] = [reporter, PrebuildPlugin(suites, reporter), FullDiskPlugin(options, reporter)]
        if workers.tests:
            from labs.runner.dispatcher import Dispatcher  # the simulation need not import it

            plugins.append(Dispatcher(workers.tests, spare, reporter))
        code = pytest.main([*_arguments(options, items, workers), *prompt], plugins=plugins)
        if options.coverage:
            reporter.console.out(_coverage(options, suites, reporter.folder), highlight=False)
    results = reporter.results()
    prune_after(options, reporter.folder)
    encoded = _save(options, lab, reporter)  # again, because a simpler run may have changed a failure's message
    if options.json:
        options.json.write_bytes(encoded)
    if reporter.interrupted:
        return EXIT_INTERRUPTED
    if not options.sandbox and any(result.cause == "not built" for result in results):
        return EXIT_BAD_USAGE  # the user has to install something
    return EXIT_FAILED if reporter.problems else _status(results, code)


def _check_folders(options: TestOptions, items: list[GradedItem]) -> None:
    """Raise `BadUsage` if two tests would start real servers in the same folder, and so disturb each other."""
    if options.world == "sim" or options.workers in (0, 1):
        return
    by_folder: dict[PurePosixPath, GradedItem] = {}
    for item in items:
        first = by_folder.setdefault(folder_name(item.id), item)
        if first is not item:
            raise BadUsage(f"two tests in {first.file} and {item.file} are called {item.name}: rename one of them")


def _prompt(options: TestOptions, tests: int) -> list[str]:
    """Return pytest's arguments that give `breakpoint()` a prompt, or [] if there can be no prompt.

    A prompt needs a terminal that no other run uses. So the simulation must run only one test with one seed.
    """
    is_one_run = options.world == "sim" and tests == len(options.seeds_from()) == 1
    return [f"--prompt-on={os.ttyname(0)}"] if is_one_run and os.isatty(0) else []


def _coverage(options: TestOptions, suites: list[Suite], folder: Path) -> str:
    from labs.simulation import line_coverage  # it takes long to import

    tested = []
    for package in {suite.package for suite in suites}:
        code_folders = module_path(options.course, options.submission, package) or [packages_folder()]
        tested.append(code_folders[0] / package)
    return line_coverage.report(folder, tested)


def _save(options: TestOptions, lab: str, reporter: Reporter) -> bytes:
    """Write `result.json`, and return its content."""
    encoded = msgspec.json.format(msgspec.json.encode(_run_result(options, lab, reporter)), indent=2) + b"\n"
    (reporter.folder / RESULT_FILE).write_bytes(encoded)
    return encoded


def _run_result(options: TestOptions, lab: str, reporter: Reporter) -> RunResult:
    tests = reporter.selected()
    return RunResult(
        version=FORMAT_VERSION,
        lab=lab,
        submission=str(options.submission) if options.submission else None,
        world=options.world,
        points=points.total(tests),
        max_points=points.max_points(tests),
        limits=points.cap_explanations(tests),
        tests=reporter.results(),
        interrupted=reporter.interrupted,
        missing_layers=_missing_layers(reporter.folder) if options.sandbox else [],
    )


def _missing_layers(run: Path) -> list[str]:
    from labs.sandbox.policy import missing_layers

    return [*missing_layers(run)]


def _report(options: TestOptions, lab: str, reporter: Reporter) -> None:
    """Write the report about the failures. Without `--out`, leave a large report to `lab show`."""
    from labs.report.collect_results import run_of
    from labs.report.show_command import REPORT_FILE, write

    run = run_of(reporter.folder.resolve(), _run_result(options, lab, reporter), reporter.attempts())
    if (
        not options.out
        and sum(reported.trace.stat().st_size for reported in run.reported_tests if reported.trace)
        > MAX_QUICK_REPORT_BYTES
    ):
        return
    try:
        write(reporter.folder / REPORT_FILE, run)
    except BadUsage as error:  # for example, the disk is full. The results are still shown
        reporter.problems.append(str(error))


def _check_outputs(options: TestOptions) -> None:
    """Raise `BadUsage` if the results could not be written to the chosen places."""
    for file in (options.json, options.junit):
        if file and not file.absolute().parent.is_dir():
            raise BadUsage(f"cannot write {file}: there is no folder {file.absolute().parent}")
    out = options.out
    if out is not None and out.exists() and (not out.is_dir() or not is_empty(out)):
        raise BadUsage(f"--out {out} is not empty. Choose a new or empty folder")
    try:
        (out or runs_folder()).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise BadUsage(f"cannot make the run's folder: {error}") from None


def _status(results: list[TestResult], code: int) -> int:
    statuses = {result.status for result in results}
    if statuses & {"failed", "error"}:
        return EXIT_FAILED
    if "inconclusive" in statuses:
        return EXIT_INCONCLUSIVE
    # Pytest reports a failure if any run failed, but with `--policy` the test may still have passed.
    return EXIT_PASSED if code in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) else EXIT_FAILED


# --- which tests, and how --------------------------------------------------------------------------------------------


class _WorkerCounts(NamedTuple):
    """How many processes share the work."""

    tests: int
    """The usual number of workers, which each run one test at a time. If 0, this process runs all tests."""
    seeds: int
    """Each of them has this many child processes, which share the seeds of a simulated test."""

    @property
    def parallel(self) -> int:
        """The total number of processes."""
        return max(1, self.tests) * self.seeds


def _workers(options: TestOptions, tests: int) -> _WorkerCounts:
    """Decide how many processes share the work.

    Tests in real processes mostly wait, so several of them run on each core. The processes of the simulation share
    the first seeds of all tests, and then the other seeds of each test. So even a single test uses all cores.
    """
    cores = max(1, int(available_resources.cores()))
    if options.world == "sim":
        return _WorkerCounts(tests=0, seeds=options.sim_workers)
    workers = options.workers
    if workers is None:
        wanted = min(tests, available_resources.max_parallel_tests(TESTS_PER_CORE, _processes(options)))
        workers = wanted if wanted > 1 else 0
    if options.world != "both":
        return _WorkerCounts(tests=workers, seeds=1)
    cores_per_worker = cores // max(1, workers)
    return _WorkerCounts(tests=workers, seeds=max(1, cores_per_worker))


def _processes(options: TestOptions) -> int:
    """Return how many processes and threads a test of the submission may need."""
    return available_resources.processes_of_test(language_of(options.course, options.submission))


def _spare_capacity(options: TestOptions) -> SpareCapacity | None:
    """Return what admits extra tests, or None if the user has chosen their number, or waits for the first failure."""
    if pace_file := os.environ.pop(PACE_VARIABLE, None):  # `lab grade` has chosen -n, as the least number
        return SpareCapacity(int(pace_file), _processes(options))
    return SpareCapacity(None, _processes(options)) if options.workers is None and not options.first else None


def _arguments(options: TestOptions, items: list[GradedItem], workers: _WorkerCounts) -> list[str]:
    """Return the command line for pytest. Settings files are ignored, so that the tests run the same everywhere."""
    arguments = ["-c", os.devnull, "--noconftest", "--rootdir", str(root()), "--import-mode=importlib"]
    arguments += ["-p", "labs.runner.pytest_plugin", "-p", "no:cacheprovider"]
    arguments += ["-p", "no:tmpdir"]  # it would delete the files of earlier runs of pytest, which can take a minute
    arguments += ["-p", "no:unraisableexception"]  # it would swallow a Ctrl-C that hits a destructor (see `__main__`)
    arguments += ["-p", "no:logging"]  # it would keep each logged error in memory, with the messages that caused it
    arguments += ["--sim-workers", str(workers.seeds)]
    if workers.tests:
        arguments += ["--capture", "sys"]  # by default, all workers would capture their output in the same file
    if options.junit is not None:
        arguments += ["--junit-xml", str(options.junit)]
    if options.record is not None:
        arguments += ["--record", str(options.record)]
    if options.first:
        items = in_learning_order(options.course, items)
    # The other options are passed as in `lab test`. Reset those that are handled above or that pytest does not need.
    for_pytest = replace(
        options,
        targets=tuple(item.target for item in items),
        keyword=None,
        table=False,
        workers=None,
        json=None,
        junit=None,
        record=None,
    )
    return arguments + for_pytest.words()
