"""`lab freedoms`: make each change that the course's rules allow, and check that it keeps all points.

Such a change of the solution is called a freedom.
In the simulation, each freedom runs alone. Real processes are slow, so in the sandbox the freedoms that fit together
run as one solution.
"""

import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future, as_completed
from contextlib import redirect_stdout
from dataclasses import dataclass, field
from functools import cache, partial
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select, select_one
from labs.course import Course, inherited_course
from labs.course.conditions import holds
from labs.course.freedoms import Freedom, combine, load_all, merged, solution_folders, write_solution
from labs.course.manifest import Lab
from labs.machine import available_resources
from labs.mistakes import detection_rates
from labs.mistakes.detection_rates import World
from labs.mistakes.trial import TrialRun
from labs.processes import leftovers
from labs.processes.shutdown_signals import defer_interrupt
from labs.runner import repeat_commands
from labs.runner.options import TestOptions
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_PASSED, BadUsage, interruptible
from labs.support.paths import display_path
from labs.support.run_folders import Run
from labs.support.text import pluralize


@dataclass(frozen=True, slots=True)
class FreedomsOptions:
    """The options of `lab freedoms`."""

    course: Course
    targets: tuple[str, ...] = ()
    """Labs, suites, or parts of the freedoms' names. If this is empty, all freedoms of the course run."""
    sandbox: bool = False
    together: bool = False
    """Whether the freedoms that fit together run as one solution in the simulation, too."""
    seeds: int | None = None
    workers: int | None = None
    folder: Path | None = None
    """The folder with the tables of freedoms. If it is None, each lab's own tables are used."""


class FreedomJob(NamedTuple):
    """Some tests of one solution, for a worker process."""

    lab: str
    freedom: Freedom
    tests: list[str]
    """The keys of the tests, such as `kvpaxos::test_basic`."""
    world: World
    seeds: range


@dataclass(slots=True)
class Candidate:
    """A solution with one or more freedoms, and its results so far."""

    lab: Lab
    freedoms: list[Freedom]
    tests: list[GradedItem]
    not_passed: dict[str, TrialRun] = field(default_factory=dict)
    """The run of each test that did not pass, by the key of the test."""
    error: str = ""
    """Why the tests could not run."""
    waiting: int = 0
    """The number of jobs that are not finished."""

    @property
    def has_lost(self) -> bool:
        """Whether the solution would lose points."""
        return bool(self.error) or any(run.noticed for run in self.not_passed.values())


def run(options: FreedomsOptions) -> int:
    """Run the tests on the chosen freedoms, and print the results. Return the exit status. Raises `BadUsage`."""
    if options.sandbox and options.seeds:
        raise BadUsage("--seeds is for the simulation. Leave out --seeds or --sandbox")
    candidates, left_out = _candidates(options)
    kept_run = Run.begin(None)  # solutions that do not pass are saved in this run's folder
    with interruptible(), TemporaryDirectory(prefix="lab-freedoms-") as folder:
        try:
            _run_all(options, candidates, Path(folder), kept_run)
        finally:
            leftovers.kill_leftovers(Path(folder).name, Path(folder))
    good = sum(len(each.freedoms) for each in candidates if not each.error and not each.not_passed)
    total = sum(len(each.freedoms) for each in candidates)
    print(f"{good} of {pluralize(total, 'freedom')} kept all points.")
    for reason, number in left_out.items():
        print(f"Left out: {pluralize(number, 'freedom')} {reason}.")
    if any(each.has_lost for each in candidates):
        return EXIT_FAILED
    return EXIT_INCONCLUSIVE if any(each.not_passed for each in candidates) else EXIT_PASSED


# --- choosing --------------------------------------------------------------------------------------------------------


def _candidates(options: FreedomsOptions) -> tuple[list[Candidate], Counter[str]]:
    """Return the solutions to test, and how many of the chosen freedoms cannot run, by reason. Raises `BadUsage`."""
    course = options.course
    candidates: list[Candidate] = []
    left_out: Counter[str] = Counter()
    for lab, chosen in _chosen(options).items():
        usable = []
        for freedom in chosen:
            if reason := _obstacle(freedom, course, lab):
                left_out[reason] += 1
            else:
                usable.append(freedom)
        runs_together = options.sandbox or options.together
        groups = combine(usable, course, lab) if runs_together else [[freedom] for freedom in usable]
        candidates += [Candidate(lab, group, affected_tests(merged(group), course, lab)) for group in groups]
    if not candidates:
        obstacles = " or ".join(left_out)  # such as "for another --course or --edition"
        raise BadUsage(f"this names only freedoms {obstacles}")
    return candidates, left_out


def _obstacle(freedom: Freedom, course: Course, lab: Lab) -> str:
    """Return why a freedom cannot run, or "" if it can."""
    if not is_allowed(freedom, course, lab) or not affected_tests(freedom, course, lab):
        return "for another --course or --edition"
    for folder in solution_folders(freedom, lab):
        if not folder.is_dir():  # an installed package has only the reference solutions
            return f"for the missing solution {display_path(folder)}"
    return ""


def _chosen(options: FreedomsOptions) -> dict[Lab, list[Freedom]]:
    """Return the freedoms that the targets name, by lab. Raises `BadUsage` if a target names none."""
    course = options.course
    rows: list[tuple[Lab, Freedom]] = []
    for lab_name, table in load_all(course, options.folder).items():
        rows += [(course.known[lab_name], freedom) for freedom in table]
    if not rows:
        where = display_path(options.folder or course.labs[0].mistakes)
        raise BadUsage(f"found no tables of freedoms. Write FREEDOMS = [Freedom(…), …] into a file in {where}")
    for target in options.targets:
        if not any(_is_meant(target, lab, freedom, course) for lab, freedom in rows):
            raise BadUsage(f"{target!r} names no freedom. Name a lab or suite that has some, or words of a name")
    chosen: dict[Lab, list[Freedom]] = {}
    for lab, freedom in rows:
        if not options.targets or any(_is_meant(target, lab, freedom, course) for target in options.targets):
            chosen.setdefault(lab, []).append(freedom)
    return chosen


def _is_meant(target: str, lab: Lab, freedom: Freedom, course: Course) -> bool:
    """Whether a target names this freedom: by its lab, package or suite, or else by a part of its name."""
    names_a_lab_or_suite = any(target in (*each.names, each.package) for each in course.labs)
    if names_a_lab_or_suite:
        return target in (lab.name, lab.package, *_suites(freedom, lab))
    return target.lower() in freedom.name.lower()


def _suites(freedom: Freedom, lab: Lab) -> Sequence[str]:
    return freedom.suites or [suite.name for suite in lab.suites]


def is_allowed(freedom: Freedom, course: Course, lab: Lab) -> bool:
    """Whether the course's rules allow a freedom. Raises `BadUsage` if its condition is wrong."""
    try:
        return holds(freedom.when, course, lab)
    except ValueError as error:
        raise BadUsage(f"the freedom {freedom.name!r}: {error}") from None


def affected_tests(freedom: Freedom, course: Course, lab: Lab) -> list[GradedItem]:
    """Return the course's tests of the suites that a freedom affects. Raises `BadUsage`."""
    suites = [suite.name for suite in lab.suites]
    if unknown := set(freedom.suites).difference(suites):
        name = min(unknown)
        raise BadUsage(f"the freedom {freedom.name!r}: {lab.name} has no suite {name!r}, only {', '.join(suites)}")
    return [item for item in _tests(course, lab.name) if item.suite.name in _suites(freedom, lab)]


@cache
def _tests(course: Course, lab: str) -> list[GradedItem]:
    return select(course, [lab])


# --- running ---------------------------------------------------------------------------------------------------------


def _run_all(options: FreedomsOptions, candidates: list[Candidate], folder: Path, kept_run: Run) -> None:
    """Run all tests inside `folder`. Print the result of each solution as soon as it is complete."""
    sandbox = Sandbox.prepare(options.course, Limits(), folder) if options.sandbox else None
    if options.workers:
        workers = options.workers
    elif sandbox:
        workers = available_resources.max_parallel_tests(available_resources.TESTS_PER_CORE)
    else:
        workers = max(1, int(available_resources.cores()))
    with detection_rates.worker_pool(workers, folder, sandbox) as pool:
        pending: dict[Future[dict[str, TrialRun] | str], Candidate] = {}
        for candidate in candidates:
            jobs = _jobs(options, candidate)
            candidate.waiting = len(jobs)
            with defer_interrupt():  # hold back Ctrl-C, because `pool.submit` starts the workers
                pending |= {pool.submit(run_job, job): candidate for job in jobs}
        for done, future in enumerate(as_completed(pending), start=1):
            candidate, result = pending[future], future.result()
            if isinstance(result, str):
                candidate.error = result
            else:
                candidate.not_passed |= result
            candidate.waiting -= 1
            if not candidate.waiting:
                _show(options, candidate, kept_run, candidates.index(candidate) + 1)
            elif sys.stdout.isatty():
                print(f"{done} of {len(pending)} tests\r", end="", flush=True)


def _jobs(options: FreedomsOptions, candidate: Candidate) -> list[FreedomJob]:
    """Return the jobs of a solution. In the simulation, one job runs all tests, because each job imports the lab."""
    job = partial(FreedomJob, candidate.lab.name, merged(candidate.freedoms))
    seeds = range(1, (options.seeds or 1) + 1)
    if options.sandbox:
        return [job([item.key], "sandbox", seeds) for item in candidate.tests]
    return [job([item.key for item in candidate.tests], "sim", seeds)]


def run_job(job: FreedomJob) -> dict[str, TrialRun] | str:
    """Run a job, and return the tests that did not pass. If the solution cannot run, return the reason instead."""
    course = inherited_course()
    write = partial(write_solution, job.freedom, course, course.known[job.lab])
    not_passed = {}
    try:
        # Tests may print.
        with redirect_stdout(StringIO()), detection_rates.trial_in_worker(write, job.world) as solution:
            for test in job.tests:
                for trial_run in solution.run(select_one(course, test), job.seeds, until_failure=True, digests=False):
                    if trial_run.status != "passed":
                        not_passed[test] = trial_run
    except ValueError as error:
        return str(error)
    return not_passed


# --- showing ---------------------------------------------------------------------------------------------------------


def _show(options: FreedomsOptions, candidate: Candidate, kept_run: Run, number: int) -> None:
    """Print the result of a solution. If a test did not pass, keep the solution, so that the user can repeat it."""
    names = [each.name for each in candidate.freedoms]
    title = names[0] if len(names) == 1 else "\n  + ".join([f"{len(names)} freedoms together", *names])
    print(f"{_verdict(candidate)}: {candidate.lab.name}, {title}", flush=True)
    if candidate.error:
        print(f"  {candidate.error}", flush=True)
        return
    if not candidate.not_passed:
        return
    kept_run.make_folder()
    submission = kept_run.folder / f"freedom-{number}"
    write_solution(merged(candidate.freedoms), options.course, candidate.lab, submission)
    replay_options = TestOptions(course=options.course, submission=submission, sandbox=options.sandbox)
    for item in candidate.tests:
        if item.key in candidate.not_passed:
            result = candidate.not_passed[item.key]
            print(f"  {item.key} {result.status}: {detection_rates.message_summary(result.message)}")
            replay = repeat_commands.replay(item, replay_options, "process" if options.sandbox else "sim", result.seed)
            print(f"    {replay}", flush=True)


def _verdict(candidate: Candidate) -> str:
    if candidate.error:
        return "cannot run"
    if candidate.has_lost:
        return "LOSES POINTS"
    return "inconclusive" if candidate.not_passed else "keeps all points"
