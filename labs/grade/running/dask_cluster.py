"""Grade on other machines: each submission is a Dask task. If a worker dies, Dask gives its task to another worker.

A submission is sent as an archive, and its results are sent back as JSON. So a worker only needs the same version of
this project and of the course. It needs no shared disk and no access to the grader's machine. Twice a second, each task
checks whether its result is still needed. So if the grader is interrupted, its tasks stop too.

Workers can join and change at any time. So each task compares the worker's `identity` with that of the grader.
"""

import hashlib
import io
import logging
import os
import tarfile
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import CancelledError
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Final, Protocol

import msgspec
from distributed import Client, Future, get_worker

from labs.archives import unpacking
from labs.course import ENVIRONMENT_VARIABLE, Course, activate_course, helper_imports, inherited_course, read_course
from labs.course.manifest import MANIFEST_FILE
from labs.course.version_hash import version
from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import is_hidden
from labs.grade.running.concurrency import Parallelism, choose_parallelism, processes_of_tests
from labs.grade.running.job import GradingJob, GradingResult, RunningJob, harness_error_result
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.paths import HARNESS_FOLDER

CONNECT_TIMEOUT: Final = 30.0
"""Seconds to wait for the scheduler."""
WORKER_TIMEOUT: Final = 30.0
"""Seconds to wait for a worker if there is none."""
POLL_INTERVAL: Final = 0.5
"""Seconds between two checks whether a running task is finished, or still needed."""


class SubmissionSource(Protocol):
    """The interface of `grader.Grader`: it provides submissions, and receives their results."""

    def folder(self, work: Work) -> Path:
        """Return the folder with the files of a submission."""

    def on_started(self, work: Work, run: str) -> None:
        """Record that a submission was sent. `run` is empty, because this machine has no folder for the run."""

    def finish(self, work: Work, result: GradingResult, slot: int) -> bool:
        """Receive the result of a finished job. Return whether the job has to run once more."""


@contextmanager
def _scheduler(course: Course, address: str, needs_sandbox: bool, jobs: int) -> Iterator[_SchedulerClient]:
    """Connect to a scheduler that has workers, all of which can grade. Raises `BadUsage`."""
    for name in ("distributed", "distributed.client"):  # they log tracebacks of the errors that we report
        logging.getLogger(name).setLevel(logging.CRITICAL)
    try:
        client = Client(address, timeout=CONNECT_TIMEOUT, set_as_default=False)
    except (OSError, ValueError) as error:
        raise BadUsage(f"no Dask scheduler answers at {address}: {error}") from None
    except TypeError, RuntimeError:  # TLS without a key, or TCP although the settings require TLS
        raise BadUsage(f"{address} does not fit Dask's settings for TLS. See docs/staff/autograders.md") from None
    with client:  # at the end, the scheduler cancels the remaining tasks
        scheduler = _SchedulerClient(client, address, identity(course), needs_sandbox, jobs)
        scheduler.wait_for_slots()
        scheduler.check_workers()
        yield scheduler


def check(course: Course, address: str, needs_sandbox: bool) -> None:
    """Raise `BadUsage` unless the cluster can grade."""
    with _scheduler(course, address, needs_sandbox, 1):
        pass


def run(course: Course, address: str, jobs: Sequence[tuple[Work, GradingJob]], source: SubmissionSource) -> Parallelism:
    """Run all jobs. Return how many jobs ran at the same time. Raises `BadUsage` if the cluster cannot run them."""
    with _scheduler(course, address, any(job.limits for _, job in jobs), len(jobs)) as scheduler:
        slots = scheduler.wait_for_slots()
        tasks = {}
        for work, job in jobs:
            tasks[scheduler.submit(work, job, source.folder(work))] = (work, job)
            source.on_started(work, "")
        finished = 0
        while tasks:
            time.sleep(POLL_INTERVAL)
            scheduler.wait_for_slots()
            for future, (work, job) in list(tasks.items()):
                if (result := scheduler.take_result(future, job)) is not None:
                    del tasks[future]
                    if source.finish(work, result, finished % slots):
                        tasks[scheduler.submit(work, job, source.folder(work))] = (work, job)
                    finished += 1
    return Parallelism(min(slots, len(jobs)), max(job.workers for _, job in jobs))


class _SchedulerClient:
    """The calls to a Dask scheduler. Each of them raises `BadUsage` if the grading cannot continue."""

    def __init__(self, client: Client, address: str, grader_identity: str, needs_sandbox: bool, jobs: int = 1) -> None:
        self._jobs = jobs
        self._client = client
        self._address = address
        self._identity = grader_identity
        self._needs_sandbox = needs_sandbox

    @contextmanager
    def _connected(self) -> Iterator[None]:
        lost = BadUsage(
            f"the connection to the Dask scheduler at {self._address} is lost. To continue, restart the scheduler and "
            "its workers, and run the same command again"
        )
        if self._client.status != "running":
            raise lost
        try:
            yield
        except Exception as error:  # a client without a connection raises errors of many types
            if isinstance(error, OSError | CancelledError) or self._client.status != "running":
                raise lost from None
            raise

    def wait_for_slots(self) -> int:
        """Wait until there is a worker. Return how many jobs the workers can run at once."""
        deadline = time.monotonic() + WORKER_TIMEOUT
        while time.monotonic() < deadline:
            with self._connected():
                threads: dict[str, int] = self._client.nthreads(callback_timeout=CONNECT_TIMEOUT)
            if threads:
                return sum(threads.values())
            time.sleep(POLL_INTERVAL)
        raise BadUsage(
            f"the Dask scheduler at {self._address} has no workers. To continue, start some with "
            f"`dask worker {self._address}`, and run the same command again"
        )

    def check_workers(self) -> None:
        """Raise `BadUsage` if a worker has other tests, or if submissions could cheat on it."""
        for worker, worker_identity in self._ask_workers(own_identity).items():
            if worker_identity != self._identity:
                raise BadUsage(
                    f"the Dask worker at {worker} has another version of the project, or another course. Stop it, or "
                    f"restart it with the same as on this machine ({ENVIRONMENT_VARIABLE}=PATH names its copy of the "
                    "course). Then run the same command again"
                )
        if self._needs_sandbox:
            for worker, why in self._ask_workers(why_unsafe).items():
                if why:
                    raise BadUsage(f"the Dask worker at {worker} cannot grade. {why}")

    def _ask_workers(self, question: Callable[[], str]) -> dict[str, str]:
        """Call a function on each worker that can be reached. Return the answers, by the workers' addresses."""
        with self._connected():
            replies = self._client.run(question, on_error="return")
        answers = {}
        for worker, reply in replies.items():
            if isinstance(reply, OSError):  # the worker has just died
                continue
            if isinstance(reply, Exception):
                raise BadUsage(
                    f"the Dask worker at {worker} cannot load this project or its course: {reply!r}. Stop or repair "
                    "it, and run the same command again"
                )
            answers[worker] = reply
        return answers

    def submit(self, work: Work, job: GradingJob, folder: Path) -> Future[bytes]:
        """Send a job, with the submission in `folder`."""
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w:gz") as packed:
            packed.add(folder, "")
        arguments = (self._identity, msgspec.json.encode(job), archive.getvalue(), _hidden_files(job), self._jobs)
        key = f"lab-grade-{work.folder}-{uuid.uuid4().hex}"
        with self._connected():
            return self._client.submit(work_on, *arguments, key=key, pure=False)

    def take_result(self, future: Future[bytes], job: GradingJob) -> GradingResult | None:
        """Return the result of a task, or None if it has none yet. A failed task has the outcome "broken"."""
        if future.status in ("pending", "lost"):
            return None
        with self._connected():
            if future.status == "error":
                error = future.exception()
                result = harness_error_result(job, f"the cluster failed: {type(error).__name__}: {error}")
            else:
                try:
                    result = msgspec.json.decode(future.result(CONNECT_TIMEOUT), type=GradingResult)
                except TimeoutError:  # the worker has died before we got the result, so the task runs again
                    return None
            future.release()  # otherwise Dask would compute the result again when its worker dies
        if result.outcome == "broken":
            self.check_workers()  # an unfit worker would take all remaining jobs, because it refuses them so quickly
        return result


def _hidden_files(job: GradingJob) -> dict[str, bytes]:
    """Return the content of the folder with the job's hidden tests, if it has any."""
    folders = {Path(test.test).parent for test in job.tests if is_hidden(test.test)}
    files: dict[str, bytes] = {}
    for folder in folders:
        files |= {str(name): file.read_bytes() for name, file in glob_files(folder).items()}
    return files


# --- on the worker ---------------------------------------------------------------------------------------------------


def own_identity() -> str:
    """Return the identity of this worker. It uses no cache, because each job reads the files anew, too."""
    return identity(read_course.__wrapped__(os.environ.get(ENVIRONMENT_VARIABLE, "")))


def identity(course: Course) -> str:
    """Return a hash of what must be the same on all machines: harness, tests, manifests and the course's settings."""
    files = list(glob_files(HARNESS_FOLDER / "grade", ["**/*.py"]).values())
    for lab in course.labs:
        files.append(lab.folder / MANIFEST_FILE)
        if lab.extra:  # `version` covers only what students get
            files += helper_imports.needed_by(glob_files(lab.tests, ["*.py"]).values(), course.helper_folders)
    settings = msgspec.structs.replace(course.settings, labs=())
    parts = [version.__wrapped__(course), settings, sorted(file.read_bytes() for file in files)]
    return hashlib.sha256(msgspec.json.encode(parts, order="sorted", enc_hook=lambda _path: None)).hexdigest()


def _check_identity(grader_identity: str) -> None:
    if own_identity() != grader_identity:
        raise BadUsage("a Dask worker has another version of the project, or another course")


def why_unsafe() -> str:
    """Return why submissions could change results or read the work of others on this worker, or "" if they cannot."""
    try:
        sandbox = _sandbox()
    except BadUsage as error:
        return str(error)
    if not sandbox.isolates_servers:
        return (
            "Submissions could send jobs to the Dask scheduler, because the sandbox there has neither the layer links "
            "nor network. In Docker, --cap-add SYS_PTRACE adds links."
        )
    if not sandbox.has("landlock") and not sandbox.has("processes"):
        return (
            "Submissions could read each other and the reference solution, because the sandbox there has neither the "
            "layer landlock nor processes. Use another machine, or grade without --cluster."
        )
    return ""


def _sandbox() -> Sandbox:
    """Return the sandbox of this machine. Its layers are tested only once, before any submission runs."""
    return Sandbox.prepare(inherited_course(), Limits(), Path(gettempdir()))


def work_on(
    grader_identity: str, job: bytes, archive: bytes, hidden: dict[str, bytes] | None = None, jobs: int = 1
) -> bytes:
    """Grade one submission. This is the Dask task. Return a `GradingResult` as JSON. Raises `BadUsage`.

    `jobs` is the number of all submissions that are being graded.
    """
    _check_identity(grader_identity)
    course = inherited_course()
    if course.file:
        activate_course(course.file)  # the worker's path may be relative, and the job runs in another folder
    with TemporaryDirectory(prefix="lab-grade-") as scratch:
        packed, folder = Path(scratch, "submission.tgz"), Path(scratch, "submission")
        packed.write_bytes(archive)
        unpacking.extract(packed, folder)
        task = msgspec.json.decode(job, type=GradingJob)
        if task.limits is not None:
            if why := why_unsafe():  # this worker may have joined after the check at the beginning
                return msgspec.json.encode(harness_error_result(task, f"a Dask worker cannot grade. {why}"))
            task.layers = _sandbox().layers
        if task.may_add_workers:  # only this machine knows how many tests fit on it
            processes = processes_of_tests(course, [folder])
            task.workers = choose_parallelism(jobs, get_worker().state.nthreads, None, processes=processes).workers
        ids = _place_hidden(task, hidden or {}, Path(scratch, "hidden").resolve())
        running = RunningJob(course, task, folder, Path(scratch, "run"))
        is_wanted = _is_wanted()
        while (result := running.poll()) is None:
            if not is_wanted():
                running.stop()
            time.sleep(POLL_INTERVAL)
        _check_identity(grader_identity)  # somebody may have replaced the tests meanwhile
        for test in result.tests:
            test.id = ids.get(test.id, test.id)
        return msgspec.json.encode(result)


def _place_hidden(job: GradingJob, files: dict[str, bytes], folder: Path) -> dict[str, str]:
    """Write the hidden tests to `folder`, and change their ids in the job. Return the grader's id for each new id."""
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    ids = {}
    for test in job.tests:
        if is_hidden(test.test):
            new_id = str(folder / Path(test.test).name)
            ids[new_id] = test.test
            test.test = new_id
    return ids


def _is_wanted() -> Callable[[], bool]:
    """Return a function that says whether this task is still needed. It says False once the grader is interrupted."""
    worker = get_worker()
    key = worker.get_current_task()

    def wanted() -> bool:
        task = worker.state.tasks.get(key)
        return task is not None and task.state != "cancelled"

    return wanted
