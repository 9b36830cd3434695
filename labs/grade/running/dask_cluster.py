"""Grade on other machines: each submission is a Dask task. If a worker dies, Dask gives its task to another worker.

A submission is sent as an archive, and its results are sent back as JSON. So a worker only needs the same version of
this project and of the course. It needs no shared disk and no access to the grader's machine. Twice a second, each task
checks whether its result is still needed. So if the grader is interrupted, its tasks stop too.
"""

import io
import tarfile
import time
import uuid
from collections.abc import Callable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import Final, Protocol

import msgspec
from distributed import Client, Future, as_completed, get_worker

from labs.archives import unpacking
from labs.course import VARIABLE, Course, choose, inherited_course
from labs.course.version import version
from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import is_hidden
from labs.grade.running.budget import Parallelism
from labs.grade.running.job import GradingJob, GradingResult, Running, broken
from labs.sandbox.limits import Limits
from labs.sandbox.plan import Sandbox
from labs.support.files import matching
from labs.support.usage import BadUsage

CONNECT_SECONDS: Final = 30.0
"""Seconds to wait for the scheduler, and for a first worker."""
LOOK_EVERY: Final = 0.5
"""Seconds between two checks whether a running task is still needed."""


class SubmissionSource(Protocol):
    """The interface of `grader.Grader`: it provides submissions, and receives their results."""

    def folder(self, work: Work) -> Path:
        """Return the folder with the files of a submission."""

    def begun(self, work: Work, run: str) -> None:
        """Record that a submission was sent. `run` is empty, because this machine has no folder for the run."""

    def finish(self, work: Work, result: GradingResult, slot: int) -> bool:
        """Receive the result of a finished job. Return whether the job has to run once more."""


def run(course: Course, address: str, jobs: Sequence[tuple[Work, GradingJob]], source: SubmissionSource) -> Parallelism:
    """Run all jobs. Return how many jobs ran at the same time. Raises `BadUsage` if the cluster cannot run them."""
    try:
        client = Client(address, timeout=CONNECT_SECONDS, set_as_default=False)
    except (OSError, ValueError) as error:
        raise BadUsage(f"no Dask scheduler answers at {address}: {error}") from None
    with client:
        slots = _check(course, client, address)
        if any(job.limits for _, job in jobs):
            _check_sandboxes(client)
        tasks = {}
        try:
            for work, job in jobs:
                tasks[_submit(client, work, job, source)] = (work, job)
                source.begun(work, "")
            completed = as_completed(list(tasks), loop=client.loop)
            for slot, future in enumerate(completed):
                work, job = tasks[future]
                if source.finish(work, _result_of(future, job), slot % slots):
                    again = _submit(client, work, job, source)
                    tasks[again] = (work, job)
                    completed.add(again)
        finally:
            client.cancel(list(tasks))
    return Parallelism(min(slots, len(jobs)), max(job.workers for _, job in jobs))


def _submit(client: Client, work: Work, job: GradingJob, source: SubmissionSource) -> "Future[bytes]":
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz") as packed:
        packed.add(source.folder(work), "")
    key = f"lab-grade-{work.folder}-{uuid.uuid4().hex}"
    return client.submit(work_on, msgspec.json.encode(job), archive.getvalue(), _hidden_files(job), key=key, pure=False)


def _hidden_files(job: GradingJob) -> dict[str, bytes]:
    """Return the content of the folder with the job's hidden tests, if it has any."""
    folders = {Path(test.test).parent for test in job.tests if is_hidden(test.test)}
    files: dict[str, bytes] = {}
    for folder in folders:
        files |= {str(name): file.read_bytes() for name, file in matching(folder).items()}
    return files


def _result_of(future: "Future[bytes]", job: GradingJob) -> GradingResult:
    """Return the result of a task. If the cluster failed, the outcome is "broken", and the submission is not judged."""
    error = future.exception()
    if error is None:
        return msgspec.json.decode(future.result(), type=GradingResult)
    return broken(job, f"the cluster failed: {type(error).__name__}: {error}")


def _check(course: Course, client: Client, address: str) -> int:
    """Return how many jobs the workers can run at once. Raises `BadUsage` if a worker has another version."""
    try:
        client.wait_for_workers(1, timeout=CONNECT_SECONDS)
    except TimeoutError:
        raise BadUsage(
            f"the Dask scheduler at {address} has no workers: start some with dask worker {address}"
        ) from None
    try:
        identities = client.run(own_identity)
    except Exception as error:  # for example, the worker does not have this module
        raise BadUsage(f"a Dask worker cannot grade, since it lacks this project or a part of it: {error!r}") from None
    others = [worker for worker, worker_identity in identities.items() if worker_identity != identity(course)]
    if others:
        raise BadUsage(
            f"the Dask worker at {others[0]} has another version of the project, or another course. Install the same "
            f"as on this machine. If you use --course, copy the course there, and start the worker with {VARIABLE}=PATH"
        )
    return sum(client.nthreads().values())


def _check_sandboxes(client: Client) -> None:
    """Raise `BadUsage` if there is a worker on which submissions could cheat."""
    for worker, why in client.run(why_unsafe).items():
        if why:
            raise BadUsage(f"the Dask worker at {worker} cannot grade. {why}")


# --- on the worker ---------------------------------------------------------------------------------------------------


def own_identity() -> tuple[str, bytes]:
    """Return the identity of this worker."""
    return identity(inherited_course())


def identity(course: Course) -> tuple[str, bytes]:
    """Return what must be the same on all machines: the version of the tests, and the course's settings."""
    settings = msgspec.structs.replace(course.settings, labs=())
    return version(course), msgspec.json.encode(settings, order="sorted", enc_hook=lambda _path: None)


def why_unsafe() -> str:
    """Return why submissions could change results or read the work of others on this worker, or "" if they cannot."""
    try:
        sandbox = _sandbox()
    except BadUsage as error:
        return str(error)
    if not sandbox.keeps_apart:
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


def work_on(job: bytes, archive: bytes, hidden: dict[str, bytes] | None = None) -> bytes:
    """Grade one submission. This is the Dask task. Return a `GradingResult` as JSON."""
    course = inherited_course()
    if course.file:
        choose(course.file)  # the worker's path may be relative, and the job runs in another folder
    with TemporaryDirectory(prefix="lab-grade-") as scratch:
        packed, folder = Path(scratch, "submission.tgz"), Path(scratch, "submission")
        packed.write_bytes(archive)
        unpacking.extract(packed, folder)
        task = msgspec.json.decode(job, type=GradingJob)
        if task.limits is not None:
            if why := why_unsafe():  # this worker may have joined after the check at the beginning
                return msgspec.json.encode(broken(task, f"a Dask worker cannot grade. {why}"))
            task.layers = _sandbox().layers
        ids = _place_hidden(task, hidden or {}, Path(scratch, "hidden").resolve())
        running = Running(course, task, folder, Path(scratch, "run"))
        is_wanted = _is_wanted()
        while (result := running.poll()) is None:
            if not is_wanted():
                running.stop()
            time.sleep(LOOK_EVERY)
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
