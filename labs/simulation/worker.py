"""`python -m labs.simulation.worker`: run seeds of a test in a separate process.

The harness itself never imports a submission. Each line of standard input is a `SimJob`. As soon as a seed is done, the
worker writes its `Outcome` as one line of JSON. It ends when standard input ends, or when its parent dies.
"""

import ctypes
import importlib
import importlib.util
import os
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from time import perf_counter
from typing import Any, BinaryIO, Final, NoReturn

import msgspec
from msgspec.structs import replace

from common import platforms
from labs.cluster import Cluster, episodes
from labs.cluster.grading import Inconclusive, grade_of, in_episode
from labs.course import Rules, built_in, helpers, inherited_course
from labs.course.loading import load_tests
from labs.course.tracebacks import own_traceback
from labs.simulation import breakpoints, guard
from labs.simulation.choices import Choice
from labs.simulation.one_run import LIMIT, NOT_IMPORTED, NOT_REPEATABLE, Outcome, Test, run
from labs.traces.events import Header

PR_SET_PDEATHSIG: Final = 1


class SimJob(msgspec.Struct):
    """A test, the lab to run it on, and the seeds."""

    file: str
    """The file with the test."""
    test: str
    """The name of the test function."""
    package: str
    seeds: list[int]
    path: list[str] = []
    """Folders at the front of the module path.

    All jobs of a worker must have the same folders, because imported modules stay in the process.
    """
    patience: float = 1.0
    limit: float = LIMIT
    folder: str | None = None
    """The folder for the traces of failed seeds, as `<seed>/trace.jsonl`. If it is None, no traces are saved."""
    header: Header | None = None
    """The header of these traces."""
    histories: list[int] = []
    """The outcomes of these seeds include the history of the run, even if it passed."""
    longest_history: int | None = None
    """They do not if the history has more bytes than about this."""
    digests: bool = True
    """Whether every outcome needs a digest. A run without one is faster."""
    first_twice: bool = False
    """Whether to run the first seed twice, to check that both runs are the same."""
    failed_twice: bool = True
    """The same for each seed that fails. Only the second run saves a trace."""
    note_choices: bool = False
    """Whether the outcomes include the random choices."""
    schedule: list[Choice] | None = None
    """The random choices of the run to replay. A choice that is not listed gets its simplest outcome.

    Without a schedule, the run makes new random choices.
    """
    until_failure: bool = False
    """Whether to leave out the seeds after the first one that fails."""
    terminal: str | None = None
    """The device for the prompt of `breakpoint()`. If it is empty, a breakpoint is an error. If None, it is skipped."""
    note_output: bool = False
    """Whether the outcomes include all that the servers wrote."""
    coverage: list[str] = []
    """To measure coverage: the run's folder, and then the folders with the code."""
    episode: str = ""
    """If the test is a sweep, the only episode to play. By default, each seed plays its part of the order."""


def main() -> None:
    """Work until standard input ends."""
    serve(_jobs)


def serve(work: Callable[[BinaryIO, BinaryIO], None]) -> NoReturn:
    """Prepare this process for simulations, and call `work`.

    Its arguments are a file that contains the jobs, and a file for the answers.
    """
    if sys.flags.hash_randomization and os.environ.get("PYTHONHASHSEED") != "0":
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
    _die_with_parent()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # only the harness reacts to Ctrl-C, and then ends this process
    answers = os.fdopen(os.dup(1), "wb", buffering=0)
    os.dup2(2, 1)  # text that a submission prints goes to standard error, not between the answers
    jobs = os.fdopen(os.dup(0), "rb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    guard.capture_output()
    if not guard.in_editor():
        breakpoints.ignore()
    with guard.installed():
        work(jobs, answers)
    os._exit(0)  # skip Python's cleanup, which takes long after thousands of runs


def _jobs(jobs: BinaryIO, answers: BinaryIO) -> None:
    decoder = msgspec.json.Decoder(SimJob)
    for line in jobs:
        job = decoder.decode(line)
        coverage = None
        if job.coverage:
            from labs.simulation.line_coverage import measuring  # it takes long to import

            coverage = measuring(*job.coverage)
        for outcome in _outcomes(job):
            if coverage is not None:
                coverage.save()  # this process may be killed after any answer
            say(answers, outcome)
            if job.until_failure and outcome.is_wrong:
                break


def _outcomes(job: SimJob) -> Iterator[Outcome]:
    try:
        test, rules = load(job)
    except NotImported as error:
        for seed in job.seeds:
            yield Outcome(seed, "error", str(error))
    else:
        after = checks()
        grade = grade_of(test)
        is_sweep = grade and grade.episodes and not job.episode and job.schedule is None
        for seed in job.seeds:
            yield _sweep(job, test, rules, seed, after) if is_sweep else _run(job, test, rules, seed, after)


def _sweep(job: SimJob, test: Test, rules: Rules, seed: int, after: Sequence[Callable[[Cluster], None]]) -> Outcome:
    """Learn the steps of a sweep, and play the episodes of this seed. Return the first run that does not pass.

    The order must be the same for all seeds, so the steps are always learned with seed 1.
    """
    began, grade = perf_counter(), grade_of(test)
    assert grade
    whole = learned = _run(job, test, rules, seed, after)
    if whole.status == "passed" and seed != 1:
        learned = run(test, job.package, 1, job.limit, patience=job.patience, rules=rules, digest=False)
    order, tried = learned.episodes, []
    for name in episodes.of_seed(order, grade.episodes, seed) if whole.status == "passed" else ():
        tried.append(name)
        outcome = _run(replace(job, first_twice=False), test, rules, seed, after, name)
        if outcome.status != "passed":
            whole = outcome
            break
    return replace(whole, episodes=tried, all_episodes=len(order), real_seconds=perf_counter() - began)


class NotImported(Exception):
    """The test or the servers could not be imported. The message contains the reason."""


def load(job: SimJob) -> tuple[Test, Rules]:
    """Import the test of a job and the lab's servers, which a run must not do. Raises `NotImported`."""
    try:
        course = inherited_course()
        for folder in reversed(job.path):
            if folder not in sys.path:
                sys.path.insert(0, folder)
        solutions = [str(lab.solution) for lab in course.used_labs(job.package)[1:] if lab not in built_in()]
        sys.path += [folder for folder in solutions if folder not in sys.path]
        course.load_modules()
        rules = course.rules(job.package)
        with helpers.hidden():
            importlib.import_module(f"{job.package}.roles")
        test: Test = getattr(load_tests(Path(job.file)), job.test)
    except BaseException as error:
        raise NotImported(NOT_IMPORTED + own_traceback(error)) from None
    return in_episode(test, job.episode) if job.episode else test, rules


def say(answers: BinaryIO, answer: msgspec.Struct) -> None:
    """Send an answer as a line of JSON."""
    left = memoryview(msgspec.json.encode(answer) + b"\n")
    while left:
        left = left[answers.write(left) :]


def _run(
    job: SimJob, test: Test, rules: Rules, seed: int, after: Sequence[Callable[[Cluster], None]], episode: str = ""
) -> Outcome:
    test = in_episode(test, episode) if episode else test
    first = job.first_twice and seed == job.seeds[0]
    digest = job.digests or first

    def once(folder: Path | None = None) -> Outcome:
        header = job.header and _with_seed(job.header, seed, episode)
        about = folder, job.patience, after, job.note_choices, job.schedule, header
        return run(test, job.package, seed, job.limit, *about, note_output=job.note_output, rules=rules, digest=digest)

    # No second run: callers compare the digest of a schedule, and an editor would stop at its breakpoints again.
    if job.schedule is not None or guard.in_editor():
        return once(None if job.folder is None else Path(job.folder) / str(seed))
    stops = breakpoints.Breakpoints(job.terminal or "")
    with nullcontext() if job.terminal is None else stops.enabled():
        outcome = once()
    failed = outcome.status == "failed"
    if (job.failed_twice if failed else first) and not outcome.runaway:
        again = once(Path(job.folder) / str(seed) if failed and job.folder is not None else None)
        if (
            _fingerprint(again) != _fingerprint(outcome) and not stops.reached
        ):  # the second run has skipped the breakpoint
            outcome.status = "error"
            outcome.message = f"{NOT_REPEATABLE}\n{outcome.message}"
    if outcome.status == "passed" and (seed not in job.histories or _is_too_long(outcome, job.longest_history)):
        outcome.operations, outcome.calls = [], ""
    return outcome


def _fingerprint(outcome: Outcome) -> tuple[object, ...]:
    """Return what must be equal if a run is repeated."""
    return outcome.digest, outcome.status, outcome.virtual_seconds, outcome.messages, outcome.operations


def _is_too_long(outcome: Outcome, most: int | None) -> bool:
    return most is not None and len(outcome.calls) + len(msgspec.json.encode(outcome.operations)) > most


def _with_seed(header: Header, seed: int, episode: str) -> Header:
    """Return the header for another seed of the same test, and for an episode if there is one."""
    replay = header.replay.replace(f" --seed {header.seed}", f" --seed {seed}", 1)
    replay += f" --episode {episode}" if replay and episode else ""
    return replace(header, seed=seed, replay=replay)


def checks() -> list[Callable[[Cluster], None]]:
    """Return functions that check a run after its test has passed."""
    try:
        linearizability: Any = importlib.import_module("labs.linearizability")
    except ModuleNotFoundError:
        return []

    def judge(cluster: Cluster) -> None:
        if own_check := cluster.rules.check:
            own_check(cluster.history)
            return
        verdict = linearizability.check(cluster.history)
        if verdict.ok is None:
            raise Inconclusive(verdict.explanation)
        assert verdict.ok, verdict.explanation

    return [judge]


def _die_with_parent() -> None:
    """Let Linux kill this process when its parent dies. On other systems, it ends after the current job."""
    if platforms.LINUX:
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


if __name__ == "__main__":
    main()
