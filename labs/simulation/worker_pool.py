"""The harness's side of the worker processes: send them seeds, and collect the outcomes."""

import math
import os
import selectors
import signal
import subprocess
import sys
import tempfile
from collections import Counter, deque
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing, suppress
from itertools import groupby
from typing import IO, Final, NamedTuple

import msgspec

from common.mistakes import BLOCKED
from labs.cluster.outcome import Outcome
from labs.course.tracebacks import filter_traceback
from labs.machine import blame
from labs.simulation.job import SimJob
from labs.support import awake_clock
from labs.support.clean_environment import for_servers
from labs.support.paths import python_path
from labs.support.text import harmless

MAX_CONSECUTIVE_CRASHES: Final = 3
"""If this many seeds in a row end the worker process, the other seeds are skipped: they would probably end it, too."""
WALL_CLOCK_TIMEOUT: Final = 120.0
"""The limit for the real time of one seed, in seconds of `awake_clock`."""
MAX_BATCH_SEEDS: Final = 16
"""Several processes divide the seeds of a job into shares. A share has at most this many seeds."""
MIN_BATCHES_PER_PROCESS: Final = 4
"""If a job has enough seeds, it is divided into at least this many shares for each process."""
READ_SIZE: Final = 1 << 20
"""The most bytes that are read from a child process at once."""
MAX_STDERR_LENGTH: Final = 4000
"""The message about the end of a child process has at most this many characters of its error output."""


class _Result(NamedTuple):
    job: SimJob
    outcome: Outcome
    died: bool
    """Whether this seed ended its process."""


_prestarted: list[_WorkerProcess] = []
"""The processes that `prestart_worker` has started, and that no `SimWorker` has taken yet."""


def prestart_worker() -> None:
    """Start a process for the next `SimWorker`, so that it can load the simulation while the harness loads pytest."""
    _prestarted.append(_WorkerProcess())
    _prestarted[-1].start()


class SimWorker:
    """One or more processes that run simulations. They share the seeds of a test.

    Each process is started when it is first needed, and again after it has died. There can be only one `run` at a time.
    Use this as a context manager, or call `stop`.
    """

    def __init__(self, processes: int = 1, real_limit: float = WALL_CLOCK_TIMEOUT) -> None:
        self.real_limit = real_limit
        self._processes = [_prestarted.pop() if _prestarted else _WorkerProcess() for _ in range(processes)]
        self._path: list[str] | None = None
        """The `SimJob.path` of the latest jobs."""
        self._ends: Counter[tuple[str, str, int]] = Counter()
        """How often a process has ended, by the file, the test and the seed that it was running."""
        self.deadline = math.inf
        """At this time of `awake_clock`, all runs are stopped, and they give no outcome."""

    def __enter__(self) -> SimWorker:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def run(self, job: SimJob) -> Iterator[Outcome]:
        """Share the seeds of a job among the processes, and yield each outcome as soon as it is ready.

        If there is only one process, the outcomes are in the order of the seeds. If a process dies or takes too long,
        the outcome of that seed has the status `error`, and a new process runs the other seeds. A seed whose process
        was killed runs again. If the iterator is closed early, the processes are stopped.
        """
        seeds = job.seeds
        waiting = deque(self._shares(job))
        fatal = _FatalSeeds(seeds)
        unfinished = dict.fromkeys(seeds)  # a set with a fixed order
        with closing(self._work(job.path, waiting, more=iter(()))) as results:
            for _, outcome, died in results:
                unfinished.pop(outcome.seed, None)
                yield outcome
                if job.until_failure and outcome.is_wrong:
                    waiting.clear()
                elif died:
                    fatal.add(outcome.seed)
                    if fatal.in_a_row:
                        break
        if fatal.in_a_row:
            message = f"not tried: {MAX_CONSECUTIVE_CRASHES} seeds in a row ended the simulation's process"
            for seed in unfinished:
                yield Outcome(seed, "error", message)

    def _shares(self, job: SimJob) -> Iterator[SimJob]:
        """Divide a job into smaller ones, each with some of its seeds."""
        size = len(job.seeds)
        if len(self._processes) > 1:
            size = min(MAX_BATCH_SEEDS, size // (MIN_BATCHES_PER_PROCESS * len(self._processes)))
        size = max(1, size)
        for start in range(0, len(job.seeds), size):
            seeds = job.seeds[start : start + size]
            yield msgspec.structs.replace(job, seeds=seeds, first_twice=job.first_twice and start == 0)

    def run_jobs(self, jobs: Iterable[SimJob]) -> Generator[tuple[SimJob, Outcome]]:
        """Give each job to the next free process. Yield each outcome with its job as soon as it is ready.

        If there is a `deadline`, `jobs` may be endless.
        """
        for path, jobs_with_path in groupby(jobs, lambda job: job.path):
            with closing(self._work(path, deque(), jobs_with_path)) as results:
                for job, outcome, _ in results:
                    yield job, outcome
            if awake_clock.now() >= self.deadline:
                return

    def _work(self, path: list[str], waiting: deque[SimJob], more: Iterator[SimJob]) -> Generator[_Result]:
        """Run the jobs in `waiting`, and then those in `more`. `path` is the `SimJob.path` of all these jobs.

        If the generator is closed early, stop the processes.
        """
        if self._path not in (None, path):
            self.stop()  # the processes may have imported modules with the same names from other folders
        self._path = path
        try:
            while awake_clock.now() < self.deadline:
                for process in self._processes:
                    if process.todo:
                        continue
                    job = waiting.popleft() if waiting else next(more, None)
                    if job is not None:
                        process.begin(job)
                if not any(process.todo for process in self._processes):
                    return
                yield from self._collect(waiting)
            self.stop()
        except BaseException:
            self.stop()
            raise

    def _collect(self, waiting: deque[SimJob]) -> Iterator[_Result]:
        """Wait briefly for outcomes. If a process dies, the seeds that it has not begun go back to `waiting`."""
        busy = [process for process in self._processes if process.todo]
        with selectors.DefaultSelector() as selector:
            for process in busy:
                selector.register(process, selectors.EVENT_READ)
            ready = {key.fileobj for key, _ in selector.select(awake_clock.POLL_INTERVAL)}
        for process in busy:
            lines = process.read() if process in ready else []
            has_ended = lines is None
            if lines:
                for line in lines:
                    yield _Result(process.job, process.take_outcome(line), died=False)
            elif has_ended and self._gets_another_run(process):
                waiting.appendleft(msgspec.structs.replace(process.job, seeds=process.todo))
                process.stop()
            elif has_ended or awake_clock.now() - process.since > self.real_limit:
                if other_seeds := process.todo[1:]:
                    waiting.appendleft(msgspec.structs.replace(process.job, seeds=other_seeds, first_twice=False))
                exceeded_limit = None if has_ended else self.real_limit
                yield _Result(process.job, process.give_up(exceeded_limit), died=True)

    def _gets_another_run(self, ended: _WorkerProcess) -> bool:
        """Note the end of a process. Return whether the seed that it was running has to run again."""
        run = ended.job.file, ended.job.test, ended.todo[0]
        self._ends[run] += 1
        return blame.excuses_exit(ended.exit_status(), kills_before=self._ends[run] - 1)

    def stop(self) -> None:
        """End the processes."""
        for process in self._processes:
            process.stop()


class _FatalSeeds:
    """The seeds at which a worker process died. Seeds are "in a row" if they follow each other in the job's list."""

    def __init__(self, seeds: list[int]) -> None:
        self.in_a_row = False
        """Whether a worker died at `MAX_CONSECUTIVE_CRASHES` seeds in a row. If so, the other seeds are skipped."""
        self._index_of = {seed: index for index, seed in enumerate(seeds)}
        self._fatal_indices: set[int] = set()

    def add(self, seed: int) -> None:
        """Note that a worker process died at this seed."""
        index = self._index_of[seed]
        self._fatal_indices.add(index)
        for first in range(index - MAX_CONSECUTIVE_CRASHES + 1, index + 1):  # each row of seeds that contains this one
            if self._fatal_indices.issuperset(range(first, first + MAX_CONSECUTIVE_CRASHES)):
                self.in_a_row = True


class NoAnswer(Exception):
    """A child process has ended, or has been silent for too long. The message says which."""


def child_environment() -> dict[str, str]:
    """Return the environment of a `ChildProcess`."""
    return for_servers() | {"PYTHONHASHSEED": "0", "PYTHONPATH": python_path()}


class ChildProcess:
    """A child process that reads and writes lines. It is started when it is first needed."""

    def __init__(self, module: str) -> None:
        self.module = module
        """The module that the process runs."""
        self._process: subprocess.Popen[bytes] | None = None
        self._errors: IO[bytes] | None = None
        self._unread: list[bytes] = []

    def fileno(self) -> int:
        """Return the file descriptor for the process's output."""
        assert self._process is not None
        assert self._process.stdout is not None
        return self._process.stdout.fileno()

    def send(self, order: msgspec.Struct) -> None:
        """Send the process a request, as a line of JSON."""
        self.start()
        assert self._process is not None
        assert self._process.stdin is not None
        unsent = memoryview(msgspec.json.encode(order) + b"\n")
        with suppress(BrokenPipeError):  # if the process has died, `read` will report it
            while unsent:
                unsent = unsent[self._process.stdin.write(unsent) :]

    def read(self) -> list[bytes] | None:
        """Return the complete lines that have arrived, or None if the process has ended."""
        piece = os.read(self.fileno(), READ_SIZE)
        if not piece:
            return None
        *lines, rest = piece.split(b"\n")
        if lines:
            lines[0] = b"".join([*self._unread, lines[0]])
            self._unread = []
        self._unread.append(rest)
        return lines

    def wait_for_lines(self) -> list[bytes]:
        """Like `read`, but wait for at least one line. Raises `NoAnswer`."""
        with selectors.DefaultSelector() as selector:
            selector.register(self, selectors.EVENT_READ)
            for timeout in awake_clock.timeouts(WALL_CLOCK_TIMEOUT):
                lines = self.read() if selector.select(timeout) else []
                if lines is None:
                    raise NoAnswer(self.describe_exit())
                if lines:
                    return lines
        raise NoAnswer(f"the run was stopped because it took more than {WALL_CLOCK_TIMEOUT:g} s of real time")

    def exit_status(self) -> int:
        """Wait for the end of the process. Return its exit status, or -N for signal N."""
        assert self._process is not None
        return self._process.wait()

    def describe_exit(self) -> str:
        """Return a message about the end of the process: its exit status and what it printed."""
        assert self._errors is not None
        status = self.exit_status()
        self._errors.seek(0)
        printed = self._errors.read().decode(errors="replace")[-MAX_STDERR_LENGTH:]
        if status == -signal.SIGVTALRM:  # the guard ends the process with this signal if code blocks the event loop
            return f"{BLOCKED}\n{filter_traceback(printed)}"
        return f"the simulation's process exited (exit status {status})\n{printed}"

    def stop(self) -> None:
        """End the process."""
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.wait()
            for pipe in (process.stdin, process.stdout):
                assert pipe is not None
                pipe.close()
        if self._errors is not None:
            self._errors.close()
            self._errors = None
        self._unread = []

    def start(self) -> None:
        """Start the process if it is not running."""
        if self._process is not None and self._process.poll() is None:
            return
        self.stop()
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115  # `stop` closes it
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", self.module],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            env=child_environment(),
            bufsize=0,
        )


class _WorkerProcess(ChildProcess):
    """One worker process, and the seeds that it is working on."""

    def __init__(self) -> None:
        super().__init__("labs.simulation.worker")
        self.todo: list[int] = []
        """The seeds that were sent to the process and have no outcome yet."""
        self.job: SimJob
        self.since = 0.0
        """The time of `awake_clock` when the process started to run the first seed of `todo`."""
        self._job_began = 0.0

    def begin(self, job: SimJob) -> None:
        """Send the process the job that it should run now."""
        self.send(job)  # first, because starting a process resets `todo`
        self.job = job
        self.todo = list(job.seeds)
        self.since = self._job_began = awake_clock.now()

    def take_outcome(self, line: bytes) -> Outcome:
        """Decode a line that the process has written. It is the outcome of the first seed in `todo`."""
        outcome = msgspec.json.decode(line, type=Outcome)
        self.todo.pop(0)
        if self.job.until_failure and outcome.is_wrong:
            self.todo.clear()
        self.since = awake_clock.now()
        # The worker's own clock goes on after Ctrl-Z. That would use up the time for this test's further seeds.
        return msgspec.structs.replace(outcome, real_seconds=min(outcome.real_seconds, self.since - self._job_began))

    def give_up(self, limit: float | None) -> Outcome:
        """Stop the process, and return an error as the outcome of its current seed.

        `limit` is the time limit that the seed has exceeded, or None if the process has exited unexpectedly.
        """
        if limit is not None:
            message = f"this seed took more than {limit:g} s of real time, and the simulation was stopped"
        else:
            message = harmless(self.describe_exit())
        seed = self.todo[0]
        self.stop()
        return Outcome(seed, "error", message)

    def stop(self) -> None:
        """End the process."""
        super().stop()
        self.todo = []
