"""The harness's side of the worker processes: send them seeds, and collect the outcomes."""

import os
import selectors
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import IO, Final

import msgspec

from common.mistakes import BLOCKED
from labs.simulation.choices import Choice
from labs.simulation.one_run import LIMIT, Outcome
from labs.simulation.worker import SimJob
from labs.support.paths import python_path
from labs.support.tracebacks import own_lines
from labs.traces.events import Header

ENDS_IN_A_ROW: Final = 3
"""If this many seeds in a row end the worker process, the others are not tried: they would probably end it, too."""
REAL_LIMIT: Final = 120.0
"""The limit for the real time of one seed, in seconds."""
MANY_SEEDS: Final = 10
"""If a test runs with at least this many seeds, the first seed runs twice, to check that both runs are the same."""
SHARE: Final = 16
"""If there are several processes, each gets at most this many seeds at a time."""


class SimWorker:
    """One or more processes that run simulations. They share the seeds of a test.

    Each process is started when it is first needed, and again after it has died. There can be only one `run` at a time.
    Use this as a context manager, or call `stop`.
    """

    def __init__(self, processes: int = 1, real_limit: float = REAL_LIMIT) -> None:
        self.real_limit = real_limit
        self._processes = [_Seeds() for _ in range(processes)]
        self._path: list[str] = []

    def __enter__(self) -> "SimWorker":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def run(
        self,
        file: str | Path,
        test: str,
        package: str,
        seeds: Iterable[int],
        path: Iterable[str | Path] = (),
        patience: float = 1.0,
        limit: float = LIMIT,
        folder: str | Path | None = None,
        note_choices: bool = False,
        schedule: Sequence[Choice] | None = None,
        histories: Iterable[int] = (),
        header: Header | None = None,
        failed_twice: bool = True,
    ) -> Iterator[Outcome]:
        """Run the test with each seed, and yield each outcome as soon as it is ready.

        If there is only one process, the outcomes are in the order of the seeds. If a process dies or takes too long,
        the outcome of that seed has the status `error`, and a new process runs the other seeds. If the iterator is
        closed early, the processes are stopped.

        If `note_choices` is true, the outcomes include the random choices. With a `schedule`, all choices that it does
        not contain have their simplest outcome. The outcomes of the seeds in `histories` include their history even if
        they passed. Traces are saved in `folder`, with this `header`.

        Unless `failed_twice` is false, a seed that fails runs again, to check that the failure can be replayed.
        """
        seeds = list(seeds)
        job = SimJob(str(file), test, package, [], [str(folder) for folder in path], patience, limit)
        job.folder = None if folder is None else str(folder)
        job.header = header
        job.note_choices = note_choices or schedule is not None
        job.schedule = None if schedule is None else list(schedule)
        job.histories = list(histories)
        job.first_twice, job.failed_twice = len(seeds) >= MANY_SEEDS, failed_twice
        if job.path != self._path:
            self.stop()  # the processes may have imported modules with the same names from other folders
            self._path = job.path
        over = False
        try:
            yield from self._run(job, seeds)
            over = True
        finally:
            if not over:
                self.stop()

    def _run(self, job: SimJob, seeds: list[int]) -> Iterator[Outcome]:
        count = len(self._processes)
        share = len(seeds) if count == 1 else max(1, min(SHARE, len(seeds) // (4 * count)))
        rest = iter(seeds)
        fatal = _Fatal(seeds)
        with selectors.DefaultSelector() as selector:
            while not fatal.in_a_row:
                for process in self._processes:
                    given = process.todo or list(islice(rest, share))
                    if given and not process.busy:
                        process.begin(job, given)
                        selector.register(process, selectors.EVENT_READ)
                        job.first_twice = False
                busy = [process for process in self._processes if process.busy]
                if not busy:
                    return
                wakes = min(process.since for process in busy) + self.real_limit
                ready = {key.fileobj for key, _ in selector.select(max(0.0, wakes - time.monotonic()))}
                for process in busy:
                    lines = process.read() if process in ready else []
                    for line in lines or ():
                        yield process.told(line)
                    ended = lines is None or time.monotonic() - process.since > self.real_limit
                    if ended or not process.todo:
                        selector.unregister(process)
                        process.busy = False
                    if ended:
                        outcome = process.give_up(None if lines is None else self.real_limit)
                        fatal.add(outcome.seed)
                        yield outcome
        for seed in [*(seed for process in self._processes for seed in process.todo), *rest]:
            yield Outcome(seed, "error", f"not tried: {ENDS_IN_A_ROW} seeds in a row ended the simulation's process")
        self.stop()

    def stop(self) -> None:
        """End the processes."""
        for process in self._processes:
            process.stop()


class _Fatal:
    """The seeds at which a worker process died. Seeds are successive if they are neighbours in the list of seeds."""

    def __init__(self, seeds: list[int]) -> None:
        self.in_a_row = False
        """Whether a worker died at `ENDS_IN_A_ROW` successive seeds. If so, the remaining seeds are not tried."""
        self._place = {seed: place for place, seed in enumerate(seeds)}
        self._places: set[int] = set()

    def add(self, seed: int) -> None:
        """Add a seed."""
        place = self._place[seed]
        self._places.add(place)
        firsts = range(place - ENDS_IN_A_ROW + 1, place + 1)
        self.in_a_row |= any(self._places.issuperset(range(first, first + ENDS_IN_A_ROW)) for first in firsts)


class Child:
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

    def tell(self, order: msgspec.Struct) -> None:
        """Send the process a request, as a line of JSON."""
        self.start()
        assert self._process is not None
        assert self._process.stdin is not None
        left = memoryview(msgspec.json.encode(order) + b"\n")
        with suppress(BrokenPipeError):  # if the process has died, `read` will report it
            while left:
                left = left[self._process.stdin.write(left) :]

    def read(self) -> list[bytes] | None:
        """Return the complete lines that have arrived, or None if the process has ended."""
        piece = os.read(self.fileno(), 1 << 20)
        if not piece:
            return None
        *lines, rest = piece.split(b"\n")
        if lines:
            lines[0] = b"".join([*self._unread, lines[0]])
            self._unread = []
        self._unread.append(rest)
        return lines

    def last_words(self) -> str:
        """Return a message about the end of the process: its exit status and what it printed."""
        assert self._process is not None
        assert self._errors is not None
        status = self._process.wait()
        self._errors.seek(0)
        printed = self._errors.read().decode(errors="replace")[-4000:]
        if status == -signal.SIGVTALRM:
            return f"{BLOCKED}\n{own_lines(printed)}"
        return f"the simulation's process ended (exit status {status})\n{printed}"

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
        environment = os.environ | {"PYTHONHASHSEED": "0", "PYTHONPATH": python_path()}
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115  # `stop` closes it
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", self.module],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            env=environment,
            bufsize=0,
        )


class _Seeds(Child):
    """One worker process, and the seeds that it is working on."""

    def __init__(self) -> None:
        super().__init__("labs.simulation.worker")
        self.todo: list[int] = []
        """The seeds that were sent to the process and have no outcome yet."""
        self.busy = False
        self.since = 0.0
        """The real time when the process started to run the first seed of `todo`."""

    def begin(self, job: SimJob, seeds: list[int]) -> None:
        """Send the process the seeds that it should run now."""
        self.start()  # first, because starting a process resets `todo`
        self.todo, self.busy, self.since = seeds, True, time.monotonic()
        job.seeds = seeds
        self.tell(job)

    def told(self, line: bytes) -> Outcome:
        """Return the next outcome."""
        self.todo.pop(0)
        self.since = time.monotonic()
        return msgspec.json.decode(line, type=Outcome)

    def give_up(self, limit: float | None) -> Outcome:
        """Return the outcome of the seed that ended the process, or that took longer than `limit`."""
        if limit is not None:
            message = f"this seed took more than {limit:g} s of real time, and the simulation was stopped"
        else:
            message = self.last_words()
        seed, *rest = self.todo
        self.stop()
        self.todo = rest
        return Outcome(seed, "error", message)

    def stop(self) -> None:
        """End the process."""
        super().stop()
        self.todo, self.busy = [], False
