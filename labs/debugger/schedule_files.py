"""Schedules: runs of graded tests, saved in files.

A run is described by its choices, such as how long a message took. Only the choices whose outcome was not the simplest
are saved.

The file is JSON: an object with the fields of `Schedule`. Each of its choices is an object with the fields of
`labs.cluster.choices.Choice`.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from labs.catalogue.discovery import warn_once
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select_one
from labs.cluster.choices import DELAY_PREFIX, DISK_PREFIX, FATE_PREFIX, INFINITE_DELAY, LOCK_PREFIX, Choice
from labs.cluster.outcome import Outcome
from labs.cluster.storm import fault_name
from labs.course import Course
from labs.course.submission import check_runnable
from labs.runner.built_programs import simulated_program
from labs.runner.failure_artifacts import header_of_simulation
from labs.runner.options import TestOptions
from labs.runner.sim_jobs import job_for
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.paths import command, display_path
from labs.support.text import pluralize

MAX_CHOICES_SHOWN: Final = 40
"""At most this many choices of a run are shown."""
CHANGED_RUN_NOTE: Final = "This is not the run that was saved: the servers, the test or the harness have changed."
VERSION: Final = 1
"""The version of the format of `Schedule`. Increase it when a field changes its meaning or is removed."""


class Schedule(msgspec.Struct):
    """A saved run."""

    version: int
    suite: str
    test: str
    """The name of the test's function."""
    seed: int
    """The seed for everything that is not a choice, such as random numbers in the servers."""
    patience: float
    failure: str
    """The message with which the run failed when it was saved. Empty if it passed."""
    digest: str
    """A checksum of the run. It shows whether a repeated run is the same as the saved one."""
    choices: list[Choice]
    episode: str = ""
    """The name of the episode, if the test is a sweep or a generated scenario."""
    file: str = ""
    """The file that contains the test, if the user has written that test. Otherwise empty."""
    go: str = ""
    """The version of Go, if the servers are written in it."""
    go_is_inspectable: bool = False
    """Whether the servers in Go were built to show their lines and variables, as earlier releases did not."""

    @classmethod
    def of(cls, item: GradedItem, patience: float, failure: str, outcome: Outcome) -> Schedule:
        """Return the schedule of a run whose choices were recorded."""
        return cls(
            version=VERSION,
            suite=item.suite.name,
            test=item.name,
            seed=outcome.seed,
            patience=patience,
            failure=failure,
            digest=outcome.sim.digest,
            choices=outcome.sim.choices,
            episode=item.episode,
            file=str(item.file) if item.is_own() else "",
            go=outcome.sim.go,
            go_is_inspectable=bool(outcome.sim.go),
        )

    def write(self, file: Path) -> None:
        """Save the schedule. Raises `BadUsage`."""
        try:
            file.write_bytes(msgspec.json.format(msgspec.json.encode(self), indent=1) + b"\n")
        except OSError as error:
            raise BadUsage(f"cannot write {file}: {error.strerror}") from None

    @classmethod
    def read(cls, file: Path) -> Schedule:
        """Read a saved schedule. Raises `BadUsage`."""
        try:
            content = file.read_bytes()
            version = msgspec.json.decode(content, type=_Versioned).version
            if version != VERSION:
                raise BadUsage(f"{file} has version {version}, but this program reads version {VERSION}")
            return msgspec.json.decode(content, type=cls)
        except OSError as error:
            raise BadUsage(f"cannot read the schedule {file}: {error.strerror}") from None
        except msgspec.MsgspecError as error:
            raise BadUsage(f"{file} is not a schedule from `lab shrink` or `lab debug`: {error}") from None

    def about_go(self, outcome: Outcome) -> str:
        """Return a warning if the saved run and the new `outcome` used different versions of Go.

        Otherwise return an empty string.
        """
        if not self.go or not outcome.sim.go or self.go == outcome.sim.go:
            return ""
        return f"This run was saved with {self.go}, but you have {outcome.sim.go}. Only the same Go repeats it exactly."

    def item(self, course: Course) -> GradedItem:
        """Return the graded test. Raises `BadUsage` if it no longer exists."""
        return select_one(course, f"{self.file or self.suite}::{self.test}").for_episode(self.episode)

    def job(self, course: Course, submission: Path | None) -> SimJob:
        """Return the job that repeats this run, if it is given the choices. Raises `BadUsage`.

        A long run in Go that an earlier release has saved may repeat only in a build that shows no lines or variables.
        """
        item = self.item(course)
        job = job_of(course, item, self.seed, submission, self.patience)
        if job.go is None or self.go_is_inspectable or self.go != job.go.version or self._is_repeated_by(job):
            return job
        options = TestOptions(course=course, submission=submission)
        earlier = replace(job, go=simulated_program(options, item.suite.package, warn_once, is_inspectable=False))
        return earlier if self._is_repeated_by(earlier) else job

    def _is_repeated_by(self, job: SimJob) -> bool:
        with SimWorker() as worker:
            return run(worker, job, self.choices).sim.digest == self.digest

    def replay(self, course: Course, submission: Path | None = None, folder: Path | None = None) -> Outcome:
        """Run the test with this schedule. If there is a `folder`, save the trace below it. Raises `BadUsage`."""
        job = self.job(course, submission)
        with SimWorker() as worker:
            return run(worker, job, self.choices, folder)


class _Versioned(msgspec.Struct):
    """Only the version of a saved schedule. It is read first, since the other fields may differ between versions."""

    version: int


def replay_command(file: Path, submission: Path | None) -> str:
    """Return the command that repeats a saved run."""
    option = ["--submission", display_path(submission)] if submission else []
    return f"{command()} {shell_words.join(['replay', display_path(file), *option])}"


def job_of(course: Course, item: GradedItem, seed: int, submission: Path | None, patience: float) -> SimJob:
    """Return the job that runs a graded test once and records all its choices. Raises `BadUsage`."""
    if submission is not None:
        check_runnable(course, submission, item.suite.package, "sim")
    options = TestOptions(course=course, submission=submission, patience=patience)
    go = simulated_program(options, item.suite.package, warn_once)
    return job_for(item, options, [seed], go=go, record_choices=True, header=header_of_simulation(item, seed, "", go))


def run(worker: SimWorker, job: SimJob, choices: Sequence[Choice] | None, folder: Path | None = None) -> Outcome:
    """Run a job with these choices, and give all other choices their simplest outcome.

    If `choices` is None, all choices are drawn at random from the job's seed instead. If there is a `folder`, save the
    trace in a subfolder of it, which is named after the seed.
    """
    schedule = None if choices is None else list(choices)
    (outcome,) = worker.run(replace(job, schedule=schedule, folder=None if folder is None else str(folder)))
    return outcome


# --- in words --------------------------------------------------------------------------------------------------------


DELAY_KIND: Final = "message delays"
TEST_STEP_KIND: Final = "test steps"
CHOICE_KINDS: Final = (
    DELAY_KIND,
    "message faults",
    "late locks",
    "disk events",
    "server and link faults",
    TEST_STEP_KIND,
)
"""The kinds of choices. Disk events are the times of syncs and the data that disks lost. Test steps are operations that
the test chooses at random."""


def kind_of(choice: Choice) -> str:
    """Return the kind of a choice, one of `CHOICE_KINDS`."""
    if choice.of.startswith(DELAY_PREFIX):
        return DELAY_KIND
    if choice.of.startswith(FATE_PREFIX):
        return "message faults"
    if choice.of.startswith(LOCK_PREFIX):
        return "late locks"
    if choice.of.startswith(DISK_PREFIX):
        return "disk events"
    return "server and link faults" if choice.of in ("storm", "attack") else TEST_STEP_KIND


def is_timing(choice: Choice) -> bool:
    """Whether a choice is an ordinary variation of timing, which also occurs without any fault."""
    return choice.of.startswith((DELAY_PREFIX, LOCK_PREFIX, DISK_PREFIX)) and isinstance(choice.value, float)


NO_FAULT_TEXT: Final = "nothing"
"""The text for a choice whose outcome is that no fault happens, or that the test takes no step."""
_BEFORE_METHOD: Final = {"request": "", "reply": "the reply to ", "failure": "the error for the failed "}


def describe_counts(choices: Sequence[Choice]) -> str:
    """Return the number of choices of each kind in words, such as `2 message delays, 1 disk event`."""
    kinds = [kind_of(choice) for choice in choices]
    counts = [pluralize(kinds.count(kind), kind.removesuffix("s")) for kind in CHOICE_KINDS if kind in kinds]
    return ", ".join(counts) or "nothing"


def listing(choices: Sequence[Choice]) -> str:
    """Describe the first choices, one on each line, and say how many more there are."""
    lines = [describe(choice) for choice in choices[:MAX_CHOICES_SHOWN]]
    if len(choices) > MAX_CHOICES_SHOWN:
        lines.append(f"… and {len(choices) - MAX_CHOICES_SHOWN} more")
    return "\n".join(lines)


def describe(choice: Choice) -> str:
    """Describe a choice in one line, such as `0.1250 s  kv-1 > kv-2: Prepare takes 1.2 ms`."""
    outcome = outcome_of(choice)
    if choice.method:
        outcome = f"{_BEFORE_METHOD[choice.leg]}{choice.method} {outcome}"
    elif choice.of.startswith(DELAY_PREFIX):  # the files of earlier releases have no methods
        outcome = f"message {choice.number} {outcome}"
    elif choice.of.startswith(FATE_PREFIX):
        outcome = f"request {choice.number} {outcome}"
    elif choice.of.startswith(DISK_PREFIX):
        outcome = f"{choice.number} {outcome}"
    return f"{choice.time:9.4f} s  {subject_of(choice)}: {outcome}"


def subject_of(choice: Choice) -> str:
    """Return what a choice is about, such as a link or a clerk."""
    if choice.of == "storm":
        return "random fault"
    if choice.of.startswith(LOCK_PREFIX):  # "lock of SERVER in PLACE"
        return choice.of.removeprefix(LOCK_PREFIX).partition(" ")[0]
    return re.sub(f"^({DELAY_PREFIX}|{FATE_PREFIX})", "", choice.of)


def outcome_of(choice: Choice) -> str:
    """Describe the outcome of a choice, for example `takes 1.2 ms` for a message."""
    if choice.value in ([], ""):
        return NO_FAULT_TEXT
    if choice.of.startswith(FATE_PREFIX):
        return _fate(choice)
    if choice.of.startswith(LOCK_PREFIX):
        lateness = f"{1000 * choice.value:.1f} ms late" if choice.value else "on time"
        return f"comes {lateness} to the Lock at {choice.place}"
    if choice.of.startswith((DELAY_PREFIX, DISK_PREFIX)) and isinstance(choice.value, float):
        return "never arrives" if choice.value >= INFINITE_DELAY else f"takes {1000 * choice.value:.1f} ms"
    if choice.of == "storm":
        kind, *details = choice.value
        return " ".join([fault_name(kind), *map(_words, details)])
    if isinstance(choice.value, list):
        return " ".join(_words(part) for part in choice.value)
    return str(choice.value)


def _words(part: object) -> str:
    if isinstance(part, dict):
        return ", ".join(f"{key} {_words(value)}" for key, value in part.items() if value)
    if isinstance(part, list):
        return f"[{' '.join(map(str, part))}]"
    return f"{part:.2f}" if isinstance(part, float) else str(part)


def _fate(choice: Choice) -> str:
    """Describe what happens to a request and its reply, such as `arrives twice, loses its reply`."""
    copies, reply_lost, reply_delay = choice.value  # `copies` has the delay of each copy of the request that arrives
    if choice.value == choice.simplest:
        return "arrives once and on time, as does its reply"
    if not copies:
        return "is lost"
    faults = []
    if len(copies) > 1:
        faults.append("arrives twice")
    simplest_copies = choice.simplest[0]
    if any(delay not in simplest_copies for delay in copies):
        milliseconds = " and ".join(f"{1000 * delay:.1f}" for delay in copies)
        faults.append(f"is held back {milliseconds} ms")
    if reply_lost:
        faults.append("loses its reply")
    elif reply_delay:
        faults.append(f"has its reply held back {1000 * reply_delay:.1f} ms")
    return ", ".join(faults)
