"""Prepare to repeat a simulated failure from its folder, in order to record more of it.

A record must show the run that has failed, so the code must be unchanged. And the folder names code to run, so it must
be the user's own: looking at somebody else's results must not run their code.
"""

import os
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select_one
from labs.cluster.outcome import BusySince
from labs.course import Course, activate_course
from labs.debugger.auto_shrink import SCHEDULE_FILE
from labs.debugger.schedule_files import Schedule, job_of
from labs.runner.code_versions import CodeVersions
from labs.runner.failure_artifacts import header_of_simulation
from labs.simulation.job import SimJob
from labs.support.exit_status import BadUsage
from labs.support.paths import root
from labs.traces import deferred
from labs.traces.deferred import DeferredTrace

CODE_CHANGED: Final = "the code has changed since this run"
NOT_YOURS: Final = "only the user and the copy of the labs that have run the test can repeat it"


class Repetition(NamedTuple):
    """A failed run, and the job that repeats it."""

    folder: Path
    saved: DeferredTrace
    test: GradedItem
    job: SimJob


def read_own(folder: Path) -> DeferredTrace:
    """Read how to repeat the run in a folder. Raises `BadUsage` with a clause that says why that is not possible."""
    try:
        saved = DeferredTrace.read(folder)
        is_own = (folder / deferred.FILE).stat().st_uid == os.getuid()
    except OSError, msgspec.DecodeError:
        raise BadUsage(f"the file {deferred.FILE} cannot be read") from None
    if not is_own or saved.harness != str(root()):
        raise BadUsage(NOT_YOURS)
    return saved


def submission_of(saved: DeferredTrace) -> Path | None:
    """Return the folder with the code of a run, or None for the reference solution."""
    return Path(saved.submission) if saved.submission else None


class Repeater:
    """Prepares repetitions. It reads each source file once."""

    def __init__(self, course: Course) -> None:
        self._course = course
        """The course of a run that has named none."""
        self._versions: dict[tuple[str, str], CodeVersions] = {}

    def prepare(self, folder: Path, saved: DeferredTrace) -> Repetition:
        """Raises `BadUsage` with a clause that says why the run cannot be repeated."""
        course, submission = self.course_of(saved), submission_of(saved)
        if submission and not submission.is_dir():
            raise BadUsage(f"the submission {submission} is gone")
        test = select_one(course, str(course.locate(saved.test))).for_episode(saved.episode)
        if self.versions_of(saved).of(test) != saved.code:
            raise BadUsage(CODE_CHANGED)
        job = job_of(course, test, saved.seed, submission, saved.patience)
        job = replace(
            job,
            header=header_of_simulation(test, saved.seed, saved.replay, job.go),
            schedule=Schedule.read(folder / SCHEDULE_FILE).choices if (folder / SCHEDULE_FILE).exists() else None,
            record_choices=False,
            trace_at_once=True,
            stop_at=BusySince(*saved.busy) if saved.busy else None,
        )
        return Repetition(folder, saved, test, job)

    def course_of(self, saved: DeferredTrace) -> Course:
        """Return the course of a run. Workers that start afterwards inherit it."""
        return activate_course(Path(saved.course)) if saved.course else self._course

    def versions_of(self, saved: DeferredTrace) -> CodeVersions:
        """Return today's sources of a run's submission."""
        key = saved.course, saved.submission
        if key not in self._versions:
            self._versions[key] = CodeVersions(self.course_of(saved), submission_of(saved))
        return self._versions[key]
