"""`lab test`: choose the graded tests, run them with pytest in this process, and write the results."""

import os
import sys
from contextlib import redirect_stderr, suppress
from dataclasses import replace
from functools import partial
from io import StringIO
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import pytest

from labs.course import Course
from labs.course.manifest import MANIFEST, Suite
from labs.course.submission import FILE as LAB_TOML
from labs.course.submission import check_offered, commands, module_path, packages
from labs.processes import quota
from labs.processes.building import BuildFailed, built
from labs.runner.discovery import check_tests, items_called, read_tests, remark
from labs.runner.display import Reporter, Simplify, Terminal
from labs.runner.options import OWN_CODE, TestOptions
from labs.runner.pytest_plugin import blank_attempt
from labs.runner.selection import course_tests
from labs.scoring import points
from labs.scoring.results import RESULT, VERSION, Attempt, RunResult, TestResult
from labs.simulation.guard import in_editor
from labs.support.files import matching
from labs.support.paths import command, packages_folder, root, runs_folder, short
from labs.support.usage import FAILED, INCONCLUSIVE, INTERRUPTED, PASSED, BadUsage

WIDTH: Final = 100
"""If the output does not go to a terminal, it is this many characters wide."""


def run(options: TestOptions, simplify: Simplify | None = None) -> int:
    """Run the tests and show the results. Return the exit status. Raises `BadUsage`."""
    suites, files = _find(options)
    _check_outputs(options)
    expected = _list(options, files)
    _build_ahead(options, suites)
    workers = _workers(options, len(expected))
    prompt = _prompt(options, len(expected))
    if in_editor():  # it would stop at its breakpoints in each run of the search
        simplify = None
    lab = " ".join(dict.fromkeys(suite.lab for suite in suites))
    heading = f"{lab}, {options.world} world{'s' if options.world == 'both' else ''}" + (
        f", {workers.at_once} workers" if workers.at_once > 1 else ""
    )
    if options.sandbox:  # otherwise, pytest's workers would import modules from a current folder with submissions
        os.environ["PYTHONSAFEPATH"] = "1"
    # Pytest captures standard output while a test runs. A copy of the file descriptor still reaches the user.
    with os.fdopen(os.dup(sys.stdout.fileno()), "w", encoding="utf-8") as terminal:
        width = None if terminal.isatty() else WIDTH
        report = partial(_report, options, lab)
        total = "total of these tests" if options.original or any("::" in file for file in files) else "total"
        out_of_100 = _whole_labs(options.course, files) if options.original and not options.keyword else set()
        table = options.table or options.until_confident or options.repeat is not None  # it has the pass rates
        console = Terminal(file=terminal, width=width)
        reporter = Reporter(
            console, heading, expected, report, total, simplify, table, out_of_100, options.seeds_by_time
        )
        reporter.animated &= not prompt
        code = _pytest([*_arguments(options, files, workers), *prompt], reporter)
        if options.coverage:
            reporter.console.out(_coverage(options, suites, reporter.folder), highlight=False)
    results = reporter.results()
    found = _summary(options, lab, reporter)
    for file in filter(None, (reporter.folder / RESULT, options.json)):
        file.write_bytes(msgspec.json.format(msgspec.json.encode(found), indent=2) + b"\n")
    if reporter.interrupted:
        return INTERRUPTED
    return FAILED if reporter.problems else _status(results, code)


def _pytest(arguments: list[str], plugin: object) -> int:
    """Run pytest without the user's usual options. With `-x`, for example, the first failure would end a grading."""
    os.environ.pop("PYTEST_ADDOPTS", None)
    return pytest.main(arguments, plugins=[plugin])


def _build_ahead(options: TestOptions, suites: list[Suite]) -> None:
    """Build what the tests need, and tell the user. Each test reports a build that fails. Raises `BadUsage`."""
    offered = commands(options.course, options.submission) if options.submission else {}
    needed = [offered[package] for package in dict.fromkeys(suite.package for suite in suites) if package in offered]
    if options.race and not any(each.kit for each in needed):
        raise BadUsage(f"--race is for solutions with the Go kit. Otherwise, add it to `build` in {LAB_TOML}")
    for each in [] if options.sandbox else needed:
        with suppress(BuildFailed):
            built(each, options.builds, options.race, announce=partial(print, file=sys.stderr))


def _whole_labs(course: Course, files: list[str]) -> set[str]:
    """Return the labs whose files of tests are all among these."""
    suites = course.suites
    parts = {suite.lab for suite in suites if not set(map(str, suite.files)) <= set(files)}
    return {suite.lab for suite in suites} - parts


def _prompt(options: TestOptions, tests: int) -> list[str]:
    """Return the arguments that give `breakpoint()` a prompt. It needs a terminal that no other run uses."""
    is_one_run = options.world == "sim" and tests == len(options.seeds_from()) == 1
    return [f"--prompt-on={os.ttyname(0)}"] if is_one_run and os.isatty(0) else []


def _coverage(options: TestOptions, suites: list[Suite], folder: Path) -> str:
    from labs.simulation import line_coverage  # it takes long to import

    names = {suite.package for suite in suites}
    tested = [
        (module_path(options.course, options.submission, name) or [packages_folder()])[0] / name for name in names
    ]
    return line_coverage.report(folder, tested)


def _summary(options: TestOptions, lab: str, reporter: Reporter) -> RunResult:
    tests = reporter.selected()
    return RunResult(
        version=VERSION,
        lab=lab,
        submission=str(options.submission) if options.submission else None,
        world=options.world,
        points=points.total(tests),
        max_points=points.max_points(tests),
        limits=points.limits(tests),
        tests=reporter.results(),
        interrupted=reporter.interrupted,
        missing_layers=_missing_layers(reporter.folder) if options.sandbox else [],
    )


def _missing_layers(run: Path) -> list[str]:
    from labs.sandbox.plan import missing_layers

    return [*missing_layers(run)]


def _report(options: TestOptions, lab: str, reporter: Reporter) -> Path | None:
    """Write the report about the failures, and return its file.

    Return None if nothing failed, or if the report cannot be written.
    """
    attempts = reporter.attempts()
    if not any(attempt.failure for attempt in attempts):
        return None
    from labs.report.gathering import run_of
    from labs.report.showing import FILE, write

    run = run_of(reporter.folder.resolve(), _summary(options, lab, reporter), attempts)
    try:
        return write(reporter.folder / FILE, run)
    except BadUsage as error:  # for example, the disk is full. The results are still shown
        reporter.problems.append(str(error))
        return None


def catalogue(
    course: Course, targets: tuple[str, ...], keyword: str | None = None, original: bool = False
) -> list[Attempt]:
    """Return an empty result for each selected graded test. There is at least one.

    Raises `BadUsage`, also if one of their files has a test that cannot be graded.
    """
    options = TestOptions(targets=targets, course=course, keyword=keyword, original=original)
    _, files = _find(options, strict=True)
    return list(_list(options, files).values())


def _check_outputs(options: TestOptions) -> None:
    """Raise `BadUsage` if the results could not be written to the chosen places."""
    for file in filter(None, (options.json, options.junit)):
        if not file.absolute().parent.is_dir():
            raise BadUsage(f"cannot write {file}: there is no folder {file.absolute().parent}")
    out = options.out
    if out is not None and out.exists() and (not out.is_dir() or any(out.iterdir())):
        raise BadUsage(f"--out {out} is not empty. Choose a new or empty folder")
    try:
        (out or runs_folder()).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise BadUsage(f"cannot make the run's folder: {error}") from None


def _status(results: list[TestResult], code: int) -> int:
    statuses = {result.status for result in results}
    if statuses & {"failed", "error"}:
        return FAILED
    if "inconclusive" in statuses:
        return INCONCLUSIVE
    # Pytest reports a failure if any run failed, but with `--policy` the test may still have passed.
    return PASSED if code in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) else FAILED


# --- which tests, and how --------------------------------------------------------------------------------------------


def selected(options: TestOptions) -> tuple[list[Suite], dict[str, Attempt]]:
    """Return the selected suites, and an empty result of each test by its id (without the world). Raises `BadUsage`."""
    suites, files = _find(options)
    tests: dict[str, Attempt] = {}
    for test in _list(options, files).values():
        name = test.test.partition("[")[0]
        if name not in tests or test.world == "process":
            tests[name] = test
    return suites, tests


def _find(options: TestOptions, strict: bool = False) -> tuple[list[Suite], list[str]]:
    """Return the selected suites, and the arguments that select them in pytest. See `check_tests` for `strict`."""
    offered = _offered(options.course, options.submission)
    if not strict:  # in `lab grade`, a misspelt lab could be the name of a student's folder
        targets = (each for target in options.targets for each in _files_in(options.course, target) or [target])
        options = replace(options, targets=tuple(targets))
    suites, files = _meant(options, offered)
    check_tests(options.course, (Path(file.partition("::")[0]) for file in files), strict)
    for suite in suites:
        if suite not in offered:
            raise BadUsage(
                f"there is no {suite.package} in the submission {options.submission}. "
                f"To begin with it: {command()} new {suite.lab} {options.submission}"
            )
    _check_world(options, suites)
    return suites, list(dict.fromkeys(files))


def _meant(options: TestOptions, offered: list[Suite]) -> tuple[list[Suite], list[str]]:
    """Return the suites that the targets name, and their files or tests. Raises `BadUsage`."""
    checkpoints = course_tests(options.course).checkpoints
    if not options.targets:
        suites = (
            [suite for suite in offered if not options.course.known[suite.lab].optional]
            if options.submission
            else list(options.course.main_suites)
        )
        if not suites:
            names = ", ".join(lab.name for lab in options.course.labs)
            raise BadUsage(f"no lab of this course is tested by default here. Name one of {names}")
        return suites, [str(file) for suite in suites for file in suite.files]
    suites = []
    files: list[str] = []
    for target in options.targets:
        name, _, test = target.partition("::")
        if name.endswith(".py") and Path(name).is_file():  # a student could hand in a file called lab1
            meant = [read_tests(options.course, Path(name)).suite]
            files.append(target)
        elif target in checkpoints:
            meant = list(options.course.find_suites(target))
            files += [f"{item.file}::{item.name}" for item in checkpoints[target]]
        else:
            try:
                meant = list(options.course.find_suites(name))
            except BadUsage as error:
                raise BadUsage(_instead(options.course, target, options.submission) or str(error)) from None
            files += (
                _tests(options.course, meant, test) if test else [str(file) for suite in meant for file in suite.files]
            )
        suites += meant
    return suites, files


def _files_in(course: Course, target: str) -> list[str]:
    """Return the files of graded tests in a folder. Return [] if the target is no such folder, or a name of tests."""
    folder = Path(target)
    if not folder.is_dir() or any((folder / name).exists() for name in (*course.packages, LAB_TOML)):  # a submission
        return []
    with suppress(BadUsage):
        course.find_suites(target)
        return []
    if (folder / MANIFEST).is_file() and all(folder.resolve() != lab.folder for lab in course.labs):
        return []
    files = [*matching(folder, ["**/test_*.py"]).values()]
    graded = [file for file in files if b"SUITE" in file.read_bytes()]
    if files and not graded:
        raise BadUsage(f"{target} has no graded tests, which need a line SUITE = …. Run unit tests with pytest")
    for file in (file for file in files if file not in graded):
        remark(f"Left out: {short(file)} has no SUITE. Run unit tests with pytest.")
    return [*map(str, graded)]


def _tests(course: Course, suites: list[Suite], test: str) -> list[str]:
    """Return the ids of the tests with this name or title. Raises `BadUsage`."""
    found = [f"{item.file}::{item.name}" for suite in suites for item in items_called(course, test, suite)]
    if not found:
        raise BadUsage(f"{suites[0].name} has no test {test!r}")
    return found


def _instead(course: Course, target: str, submission: Path | None) -> str:
    """If the target is a folder with a submission, say how to test it."""
    if submission != OWN_CODE or not Path(target).is_dir():
        return ""
    labs = dict.fromkeys(suite.lab for suite in course.main_suites if suite.package in packages(course, Path(target)))
    return f"{target} is a folder. To test your code in it: {command()} test {' '.join(labs)} --submission {target}"


def _offered(course: Course, submission: Path | None) -> list[Suite]:
    """Return the suites that can be run: all, or those whose package is in the submission. Raises `BadUsage`."""
    if submission is None:
        return list(course.suites)
    there = packages(course, submission)
    return [suite for suite in course.suites if suite.package in there]


def _check_world(options: TestOptions, suites: list[Suite]) -> None:
    """Raise `BadUsage` if the submission cannot run these suites in the chosen world."""
    if options.submission is not None:
        for suite in suites:
            check_offered(options.course, options.submission, suite.package, options.world)


class _Listing:
    """A pytest plugin that lists the collected tests without printing anything."""

    def __init__(self) -> None:
        self.tests: dict[str, Attempt] = {}
        self.errors: list[str] = []
        """Why the list is not complete."""
        self.interrupted = False

    @pytest.hookimpl(trylast=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        config.pluginmanager.unregister(name="terminalreporter")

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.tests = {item.nodeid: blank_attempt(item) for item in session.items if isinstance(item, pytest.Function)}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.errors.append(report.longreprtext)

    def pytest_internalerror(self, excrepr: object) -> None:
        self.errors.append(str(excrepr))

    def pytest_keyboard_interrupt(self) -> None:
        self.interrupted = True


def _list(options: TestOptions, files: list[str]) -> dict[str, Attempt]:
    """Return the selected tests by id. Raises `BadUsage` if there are none, or if pytest cannot read them."""
    listing = _Listing()
    with redirect_stderr(StringIO()) as said:
        code = _pytest([*_arguments(options, files, _Workers(0, 1)), "--collect-only"], listing)
    if listing.errors:  # in this case, pytest also reports an interruption
        raise BadUsage("these tests have an error:\n" + "\n".join(listing.errors))
    if listing.interrupted:
        raise KeyboardInterrupt
    if code == pytest.ExitCode.USAGE_ERROR:
        raise BadUsage(" ".join(said.getvalue().split()).removeprefix("ERROR: "))
    if code not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
        raise BadUsage(f"pytest could not list the tests, and ended with status {int(code)}. {said.getvalue()}".strip())
    if not listing.tests:
        wanted = [f"matches -k {options.keyword!r}"] * bool(options.keyword) + ["is from 2015"] * options.original
        wanted += ["is a sweep, as --episode needs"] * bool(options.episode)
        wanted += ["is in this course"] * bool(options.course.settings.leave_out)
        raise BadUsage(f"no test of {' '.join(options.targets) or 'any lab'} {' and '.join(wanted) or 'was found'}")
    return listing.tests


class _Workers(NamedTuple):
    """How many processes share the work."""

    tests: int
    """The number of pytest processes, which each run one test at a time. If 0, this process runs all tests."""
    seeds: int
    """Each pytest process has this many child processes, which share the seeds of a simulated test."""

    @property
    def at_once(self) -> int:
        """The total number of processes."""
        return max(1, self.tests) * self.seeds


def _workers(options: TestOptions, tests: int) -> _Workers:
    """Decide how many processes share the work.

    Tests in real processes mostly wait, so several of them run on each core. The processes of the simulation share
    the first seeds of all tests, and then the other seeds of each test. So even a single test uses all cores.
    """
    usable = max(1, int(quota.cores()))
    if options.world == "sim":
        return _Workers(0, max(1, usable if options.workers is None else options.workers))
    wanted = min(tests, quota.tests_at_once(quota.TESTS_PER_CORE)) if options.workers is None else options.workers
    workers = wanted if wanted > 1 or options.workers is not None else 0
    return _Workers(workers, max(1, usable // max(1, workers)) if options.world == "both" else 1)


def _arguments(options: TestOptions, files: list[str], workers: _Workers) -> list[str]:
    """Return the command line for pytest. Settings files are ignored, so that the tests run the same everywhere."""
    arguments = ["-c", os.devnull, "--noconftest", "--rootdir", str(root()), "--import-mode=importlib"]
    arguments += ["-p", "no:lab", "-p", "labs.runner.pytest_plugin"]  # no need for `pytest_entry` and its search
    arguments += ["-p", "no:cacheprovider", "-p", "no:anyio", "-p", "no:hypothesispytest"]  # hypothesis loads slowly
    arguments += ["-p", "no:tmpdir"]  # it would delete the files of earlier runs of pytest, which can take a minute
    arguments += ["-p", "no:logging"]  # it would keep each logged error in memory, with the messages that caused it
    arguments += ["--sim-workers", str(workers.seeds)]
    if workers.tests and not options.first:
        # Each worker begins in another part of the list. So tests that mostly wait run beside tests that compute a lot.
        arguments += ["--dist", "worksteal"]
    if options.sandbox:  # servers can crash a worker, and that must not end the run
        arguments += ["--max-worker-restart", "1000"]
    if options.junit is not None:
        arguments += ["--junit-xml", str(options.junit)]
    if options.record is not None:
        arguments += ["--record", str(options.record)]
    same = replace(options, targets=tuple(files), workers=workers.tests, json=None, junit=None, record=None)
    return [*arguments, *replace(same, table=False).words()]
