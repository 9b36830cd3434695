"""Run graded tests on a changed reference solution, until one of them fails.

The harness and the tests are imported once. Each change is tested in a forked process, which only has to import the
lab. So a change that the first tests notice costs a fraction of a second.
"""

import logging
import os
import resource
import signal
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from importlib.machinery import SourceFileLoader
from pathlib import Path
from tempfile import TemporaryFile
from types import CodeType, FrameType
from typing import IO, Any, Final, NamedTuple, TypeVar

import msgspec

from labs.mistakes.measuring import gist
from labs.processes import system
from labs.runner.one_test import GradedItem
from labs.simulation.errors import SimulationError
from labs.simulation.one_run import NOT_IMPORTED, Outcome, run
from labs.simulation.worker import checks
from labs.support.usage import discard

SAME_RUNS: Final = 3
"""A test gets no more seeds when this many of its runs were the same with and without the change."""
LATER_LABS: Final = 2
"""The tests of later labs run only with this many seeds, because they rarely notice what all others missed."""
TOO_SLOW: Final = 20.0
"""A run that needs more processor time than this, in seconds, counts as failed. No run of the reference needs 2 s."""
MEMORY: Final = 2 * 2**30
"""The maximum address space of a run, in bytes."""

T = TypeVar("T")


class Normal(msgspec.Struct):
    """What was measured when a test ran on the unchanged solution."""

    seconds: float
    """Processor time of the first run."""
    digests: list[str]
    """The digests of the first runs."""
    functions: set[tuple[str, int]]
    """All functions that the test calls, each with its file and first line."""


class Trial(NamedTuple):
    """A change of the solution, and the tests that may notice it."""

    package: str
    """The lab that is changed."""
    sources: Mapping[Path, str]
    """The new text of each changed file."""
    items: Sequence[GradedItem]
    """All tests run with the first seed, in this order. Then all run with the second seed, and so on."""
    seeds: int
    normal: Mapping[str, Normal]
    """For each test, the measurements on the unchanged solution. A test that is missing here runs with all seeds.

    The keys are the names that `full_name` returns.
    """


class Verdict(msgspec.Struct):
    """How a trial ended."""

    test: str
    """The test that failed, or an empty string if all passed."""
    seed: int
    message: str
    seconds: float = 0.0
    """Real time."""


def full_name(item: GradedItem) -> str:
    """Return the name of a test with its suite. Tests of different suites may have the same name."""
    return f"{item.suite.name}::{item.name}"


def try_all(trials: Iterable[tuple[T, Trial]], workers: int) -> Iterator[tuple[T, Verdict]]:
    """Try changes, and yield each verdict as soon as it is known."""
    jobs = ((change, partial(_try, trial)) for change, trial in trials)
    for change, lines, status, seconds in _forked(jobs, workers):
        verdict = msgspec.json.decode(lines[-1], type=Verdict)
        verdict.seconds = round(seconds, 2)
        if status:
            verdict.message = f"the process ended with status {status}: an endless loop, or too much memory"
        yield change, verdict


def observe(items: Iterable[GradedItem], seeds: int, workers: int) -> dict[str, Normal]:
    """Run tests on the unchanged solution, with at most `SAME_RUNS` seeds."""
    jobs = ((full_name(item), partial(_observe, item, min(seeds, SAME_RUNS))) for item in items)
    return {name: msgspec.json.decode(lines[-1], type=Normal) for name, lines, _, _ in _forked(jobs, workers)}


def _forked(
    jobs: Iterable[tuple[T, Callable[[IO[bytes]], None]]], workers: int
) -> Iterator[tuple[T, list[bytes], int, float]]:
    """Do each job in a forked process, and yield the lines that it wrote, its exit status, and its real time."""
    running: dict[int, tuple[T, IO[bytes], float]] = {}
    waiting = iter(jobs)
    parent = os.getpid()
    while True:
        while len(running) < workers and (job := next(waiting, None)) is not None:
            notes: IO[bytes] = TemporaryFile(buffering=0)  # noqa: SIM115  # closed below
            child = os.fork()
            if child == 0:
                _work(parent, job[1], notes)
            running[child] = job[0], notes, time.monotonic()
        if not running:
            return
        child, status = os.wait()
        name, notes, began = running.pop(child)
        with notes:
            notes.seek(0)
            lines = notes.read().splitlines()
        if os.waitstatus_to_exitcode(status) > 0:
            raise RuntimeError(f"{name}: the measurement itself failed, see above")
        yield name, lines, os.waitstatus_to_exitcode(status), time.monotonic() - began


# --- in the forked processes -----------------------------------------------------------------------------------------


def _work(parent: int, job: Callable[[IO[bytes]], None], notes: IO[bytes]) -> None:
    status = 1
    try:
        system.die_with_parent(parent)
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends its children itself
        discard(2)  # the simulation reports endless loops there
        logging.disable()
        job(notes)
        status = 0
    except BaseException:
        print(traceback.format_exc(), flush=True)
    finally:
        os._exit(status)


def _try(trial: Trial, notes: IO[bytes]) -> None:
    """Write a line before each run, because the run may end the process. At the end, write a line with the verdict."""
    _replace_sources(trial.sources)
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
    after = checks()
    same: Counter[str] = Counter()
    for seed in range(1, trial.seeds + 1):
        for item in trial.items:
            name = full_name(item)
            if same[name] == SAME_RUNS or (item.suite.package != trial.package and seed > LATER_LABS):
                continue
            _write(notes, Verdict(item.name, seed, ""))
            signal.setitimer(signal.ITIMER_PROF, TOO_SLOW)  # its signal ends the process
            outcome = _run(item, seed, after)
            if outcome.status in ("failed", "error"):
                _write(notes, Verdict(item.name, seed, gist(outcome.message)))
                return
            same[name] += name in trial.normal and outcome.digest in trial.normal[name].digests
    _write(notes, Verdict("", trial.seeds, ""))


def _replace_sources(sources: Mapping[Path, str]) -> None:
    """Let this process import these texts instead of the files."""
    original = SourceFileLoader.get_code

    def get_code(self: SourceFileLoader, name: str) -> CodeType | None:
        text = sources.get(Path(self.path))
        return original(self, name) if text is None else compile(text, self.path, "exec")

    SourceFileLoader.get_code = get_code  # type: ignore


def _observe(item: GradedItem, seeds: int, notes: IO[bytes]) -> None:
    functions = set()

    def called(frame: FrameType, _event: str, _argument: Any) -> None:
        functions.add((frame.f_code.co_filename, frame.f_code.co_firstlineno))

    after = checks()
    sys.settrace(called)
    began = time.process_time()
    outcomes = [_run(item, 1, after)]
    seconds = time.process_time() - began
    sys.settrace(None)
    outcomes += [_run(item, seed, after) for seed in range(2, seeds + 1)]
    assert all(outcome.status == "passed" for outcome in outcomes), f"{item.name} fails on the unchanged solution"
    _write(notes, Normal(seconds, [outcome.digest for outcome in outcomes], functions))


def _run(item: GradedItem, seed: int, after: Sequence[Any]) -> Outcome:
    try:
        return run(item.function, item.suite.package, seed, item.grade.within, after=after)
    except (Exception, SimulationError) as error:
        return Outcome(seed, "error", f"{NOT_IMPORTED.strip()} {type(error).__name__}: {error}")


def _write(notes: IO[bytes], line: msgspec.Struct) -> None:
    notes.write(msgspec.json.encode(line) + b"\n")
