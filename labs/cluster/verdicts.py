"""Run a test to its verdict, and describe its failure. Both worlds use this module, and so does `lab pack`."""

import traceback
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Final, Literal

from msgspec.structs import replace

from common.host import CallFailed, CallRefused
from labs import linearizability
from labs.cluster import Cluster, NotInTime, ServerStopped
from labs.cluster.failure_subjects import compared_in, hints_of, memory_in, subject_of
from labs.cluster.grading import Inconclusive, NoStart, no_start_message, run_graded_test
from labs.cluster.wrong_reads import ReadConflict, anomaly_of, find_read_conflict
from labs.course.exception_hints import with_task_bug
from labs.course.tracebacks import is_user_code, location_in_log, user_traceback
from labs.traces.event_text import refusal_reason
from labs.traces.events import Subject, Symptom
from labs.traces.findings import Cause, Finding, Frame, ReadAnomaly
from labs.traces.history import Operation
from labs.traces.message_bodies import MAX_BODY_LENGTH, truncate_text

HARNESS_FAILED_PREFIX: Final = "The harness or the test itself failed, so this is no verdict on the solution."
"""The message of a test that has crashed begins with this text."""
MAX_SUBJECT_VALUES: Final = 8
"""A subject keeps at most this many values."""


class NotLinearizable(AssertionError):
    """The clients got wrong answers. A slow machine cannot be the cause."""

    def __init__(self, verdict: linearizability.Verdict) -> None:
        super().__init__(verdict.explanation)
        self.verdict = verdict


async def run_check_judge(test: Callable[[Cluster], Awaitable[None]], cluster: Cluster) -> None:
    """Run a test, check that no server has stopped or sent a forbidden reply, and judge the history.

    Raise the exception that decides the verdict, unless the test has passed.
    """
    await run_graded_test(test, cluster)
    cluster.check()
    async with cluster.judging():
        judge(cluster)


def judge(cluster: Cluster) -> None:
    """After a test, raise an error unless the clients' history is linearizable, or passes the lab's own check."""
    if own_check := cluster.rules.check:
        own_check(cluster.history)
        return
    verdict = _conclusive_verdict(cluster.history)
    if not verdict.ok:
        raise NotLinearizable(verdict)


def contradiction(operations: Iterable[Operation]) -> tuple[Operation, ...]:
    """Return an operation with a wrong answer, and then those that prove it. Return () if all are linearizable.

    A test needs this only for requests other than Get, Put and Append, which it has described as operations on keys.
    Raises `Inconclusive` if the search gives up.
    """
    return _conclusive_verdict(operations).operations


def _conclusive_verdict(operations: Iterable[Operation]) -> linearizability.Verdict:
    verdict = linearizability.check(operations)
    if verdict.ok is None:
        raise Inconclusive(verdict.explanation)
    return verdict


def status_of(error: Exception) -> Literal["inconclusive", "failed", "error"]:
    """Return the status of a test that has raised this exception. With "error", the test itself has crashed."""
    if isinstance(error, Inconclusive):
        return "inconclusive"
    return "failed" if isinstance(error, AssertionError | CallFailed | CallRefused) else "error"


def message_of(error: Exception, cluster: Cluster) -> str:
    """Return the text that the user reads about the exception that has ended a test."""
    cause = _cause(error, cluster)
    if cause == "crash":
        return f"{HARNESS_FAILED_PREFIX}\n{_traceback(error)}".strip()
    if isinstance(error, CallRefused) and (subject := subject_of(error)).request:
        message = f"{subject.asked} answered the test's {subject.request} with an error: {refusal_reason(str(error))}"
    elif isinstance(error, CallFailed | CallRefused):
        message = f"{type(error).__name__}: {error}"
    else:
        message = str(error).strip() or "an assertion of the test does not hold"
    if compared_in(error).needs_reason:
        message = f"{message}\n{_read_conflict(error, cluster).sentence}".strip()
    if _symptom(error) in ("hang", "wrong"):
        message = with_task_bug(message, cluster.names, cluster.log)
        message = f"{message}\n\n{memory_in(error)}".rstrip()
    return no_start_message(message) if cause == "no start" and not isinstance(error, NoStart) else message


def describe(error: Exception, cluster: Cluster) -> Finding:
    """Convert the exception that has ended a test to a `Finding`."""
    subject = _with_answers(error, cluster)
    origin = _origin(error, cluster)
    frames = tuple(_own_frames(error))
    proof: tuple[int, ...] = ()
    if isinstance(error, NotLinearizable):
        origin = error.verdict.anomaly
        proof = _numbers(error.verdict.operations, cluster)
        subject = replace(_disputed(error.verdict), operations=proof)
    if subject.key and subject.shard is None and cluster.shard_of is not None:
        subject = replace(subject, shard=cluster.shard_of(subject.key))
    # Shorten the key and the values in the same way as the trace does.
    values = tuple(truncate_text(value, MAX_BODY_LENGTH) for value in subject.values[:MAX_SUBJECT_VALUES])
    subject = replace(subject, key=truncate_text(subject.key, MAX_BODY_LENGTH), values=values)
    cause, symptom = _cause(error, cluster), _symptom(error)
    anomaly = _anomaly(error, cluster)
    hints = hints_of(error)
    hint = next((hints[each] for each in (anomaly or symptom, symptom, "") if each in hints), "")
    finding = Finding(type(error).__name__, origin, cause, symptom, subject, proof, frames, cluster.episode_hint)
    return replace(finding, anomaly=anomaly, hint=hint)


def _anomaly(error: Exception, cluster: Cluster) -> ReadAnomaly:
    if isinstance(error, NotLinearizable):
        return anomaly_of(error.verdict)
    return _read_conflict(error, cluster).anomaly


def _with_answers(error: Exception, cluster: Cluster) -> Subject:
    """Return an error's subject, with the ids of the requests or operations that its check has compared."""
    subject, log = subject_of(error), cluster._request_log
    if _symptom(error) not in ("wrong", "hang"):
        return replace(subject, is_computation=False, is_memory=False)
    if not subject.operations and not subject.requests:  # otherwise an answer is missing, and no check was reached
        subject = replace(subject, requests=log.compared(compared_in(error).answers, subject))
    checked = _checked_operation(subject, cluster)
    if checked is None:
        waiting = [each for each in cluster.history.in_flight() if each.client in subject.servers]
        return replace(subject, operations=_numbers(waiting[:1], cluster)) if _symptom(error) == "hang" else subject
    others = _read_conflict(error, cluster).operations
    written = [each.value for each in others if each.value] if subject.values else []
    values = tuple(dict.fromkeys((*subject.values, *written)))
    return replace(subject, operations=_numbers((checked, *others), cluster), values=values)


def _checked_operation(subject: Subject, cluster: Cluster) -> Operation | None:
    """Return the clerk's operation whose answer is wrong or missing, or None if the subject is something else."""
    if subject.operations:
        return cluster.history.operations[subject.operations[0] - 1]
    if subject.request and not subject.key:
        return None
    for operation in reversed(cluster.history.operations):
        if operation.client == subject.asked and (not subject.key or subject.key in operation.all_keys):
            return operation
    return None


def _read_conflict(error: Exception, cluster: Cluster) -> ReadConflict:
    """Return what a wrong Get contradicts. The result is empty for any other failure."""
    subject = subject_of(error)
    read = _checked_operation(subject, cluster)
    if read is None or read.op not in ("get", "txn") or read.return_ is None or _symptom(error) != "wrong":
        return ReadConflict()
    return find_read_conflict(read, cluster.history, compared_in(error).expected, subject.values)


def _cause(error: Exception, cluster: Cluster) -> Cause:
    status = status_of(error)
    if status == "error":
        return "crash"
    if status == "inconclusive":
        return ""
    if cluster.not_loaded:
        return "not loaded"
    return "no start" if isinstance(error, NoStart) or cluster.fixtures else ""


def _traceback(error: Exception) -> str:
    """Return the traceback of a crash. Leave out the harness's lines, unless the harness has raised the error."""
    innermost = traceback.extract_tb(error.__traceback__)[-1]
    return user_traceback(error) if is_user_code(innermost.filename) else "".join(traceback.format_exception(error))


def _symptom(error: Exception) -> Symptom:
    if isinstance(error, ServerStopped):
        return "stop"
    if isinstance(error, NotInTime | CallFailed):
        return "hang"
    return "wrong" if status_of(error) == "failed" else ""


def _origin(error: Exception, cluster: Cluster) -> str:
    """Return the line of code at which a server has stopped, or else the line of the test's failed check.

    All requests that were not answered have the same origin, "no answer".
    """
    if isinstance(error, ServerStopped) or cluster.not_loaded:
        return location_in_log(str(error))
    if _symptom(error) == "hang" and subject_of(error).asked:
        return "no answer"
    own = [frame for frame in traceback.extract_tb(error.__traceback__) if is_user_code(frame.filename)]
    return f"{own[-1].filename}:{own[-1].lineno}" if own else ""


def _own_frames(error: BaseException | None) -> Iterator[Frame]:
    """Yield the lines of tests in an error's traceback, and in those of the errors that caused it."""
    while error is not None:
        for frame in traceback.extract_tb(error.__traceback__):
            if is_user_code(frame.filename):
                yield Frame(frame.filename, frame.lineno or 0)
        if error.__cause__:
            error = error.__cause__
        elif error.__suppress_context__:  # `raise … from None`
            return
        else:
            error = error.__context__


def _disputed(verdict: linearizability.Verdict) -> Subject:
    """Return the subject of a history that is not linearizable: the clerk, the key, and the written values involved."""
    if not verdict.operations:
        return Subject(key=verdict.key or "")
    wrong = verdict.operations[0]
    key = verdict.key or wrong.key
    values = []
    for operation in verdict.operations:
        written = operation.writes.get(key) if operation.writes else operation.value
        if written:
            values.append(written)
    return Subject(asked=wrong.client, key=key, values=tuple(values))


def _numbers(operations: Iterable[Operation], cluster: Cluster) -> tuple[int, ...]:
    """Return the numbers that these operations have in the history, counted from 1."""
    numbers = {operation.call: number for number, operation in enumerate(cluster.history, 1)}
    return tuple(numbers[operation.call] for operation in operations)
