"""`python -m labs.inside.worker`: repeat a run, and answer with the views of its story's rows.

The code of a submission runs only in this process. Each line of its input is a `LookRequest`. It answers with lines of
`Progress`, and then with one `LookResult`.
"""

from typing import BinaryIO

import msgspec

from labs.inside.executed_lines import ExecutedLines
from labs.inside.moments import Row
from labs.inside.observer import Observer
from labs.inside.views import record_of
from labs.simulation.event_loop import SimLoop
from labs.simulation.job import SimJob
from labs.simulation.one_run import run
from labs.simulation.worker import NotImported, load, send_answer, serve
from labs.traces.inside_record import InsideRecord


class LookRequest(msgspec.Struct):
    """A run, and what to look at."""

    job: SimJob
    rows: list[Row]
    sources: dict[str, list[str]]
    """The lines of the user's files, by name."""
    names: dict[str, str]
    """The names of these files, by the real paths under which they run."""


class Progress(msgspec.Struct, tag=True):
    """How far the run has come."""

    time: float


class LookResult(msgspec.Struct, tag=True):
    """The views, and the digest of the run in which they were recorded."""

    digest: str
    record: InsideRecord


def _look(request: LookRequest, answers: BinaryIO) -> LookResult:
    job = request.job
    try:
        test, rules = load(job)
    except NotImported:
        return LookResult("", InsideRecord())
    assert job.header
    loop = SimLoop(job.limit)
    lines = ExecutedLines(request.names)
    observer = Observer(loop, job.header, request.rows, lines, lambda: send_answer(answers, Progress(loop.now)))
    outcome = run(test, job, job.seeds[0], rules, context=observer)
    return LookResult(outcome.sim.digest, record_of(request.rows, observer.segments, request.sources))


def _work(requests: BinaryIO, answers: BinaryIO) -> None:
    for line in requests:
        send_answer(answers, _look(msgspec.json.decode(line, type=LookRequest), answers))


if __name__ == "__main__":
    serve(_work)
