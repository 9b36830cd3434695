"""Evidence from the check that failed: the answers that contradict each other. The wrong one ends the story."""

from collections.abc import Iterator, Sequence
from typing import Final

from labs.story.abbreviate_messages import shortened
from labs.story.call_outcomes import Call, attempts, request_ids
from labs.story.lines import Line
from labs.story.relevance import wanted_texts
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import HARNESS, Event

MAX_RESULT_LENGTH: Final = 100
MAX_REPLY_LENGTH: Final = 200
"""The result of an operation, and a reply to the test, are shortened to about this many characters."""


def compared_calls(run: TraceIndex) -> Iterator[Call]:
    """Yield the calls that have brought the compared answers, and earlier tries that may have been executed, too."""
    for began in run.focus.compared:
        event = run.events[began]
        tries = [] if run.subject.is_computation else _tries(run, began)
        yield from tries
        if event.kind == "request" and not (tries and run.by_id[event.id].is_a_change and run.has_all_messages):
            yield run.by_id[event.id]
    if run.focus.asked is not None and not run.focus.is_hang and not run.subject.is_computation:
        tries = _tries(run, run.focus.asked)
        is_a_read = run.events[-1].kind == "answer" and run.events[-1].body is not None
        if len(set(tries)) > 1 or not is_a_read or any(map(run.is_late, tries)):  # else the last line says it all
            yield from tries


def _tries(run: TraceIndex, began: int) -> list[Call]:
    """Return the tries that may have executed an operation or a request of the test."""
    event, tries = run.events[began], run.tries(began)
    chosen = attempts(tries)
    is_retried = len(chosen) > 1
    if run.is_a_change(began):
        return [*chosen, *([] if is_retried else _refused(run, tries)), *_same_id(run, tries)]
    is_notable = is_retried or any(map(run.is_late, chosen)) or began == run.focus.asked
    return chosen if is_notable or event.kind == "call" else []


def _refused(run: TraceIndex, tries: Sequence[Call]) -> list[Call]:
    """Return a try that a server may have executed although it has refused it.

    Either the server has passed this try on, or it has answered the last try without passing that on, as if it knew it.
    """
    refused = [call for call in tries if call.returned_at and call.status != tries[-1].status]
    passed_on = [call for call in refused if _was_passed_on(run, call)]
    at_same_server = [call for call in refused if call.dst == tries[-1].dst and not _was_passed_on(run, tries[-1])]
    return passed_on[:1] or at_same_server[-1:]


def _same_id(run: TraceIndex, tries: Sequence[Call]) -> list[Call]:
    """Return the last request of an earlier operation that a server could take for the same one, because of its ids."""
    if not tries or not (ids := request_ids(tries[-1])):
        return []
    earlier = [call for call in run.calls if call.sent_at < tries[0].sent_at and call.src not in run.servers]
    return [call for call in earlier if call.reply and call.src != HARNESS and request_ids(call) == ids][-1:]


def _was_passed_on(run: TraceIndex, call: Call) -> bool:
    """Whether the server has sent a disputed value of this request to another one before it replied."""
    during = run.events[call.sent_at : call.replied_at]
    sent = [run.by_id[event.id] for event in during if (event.kind, event.src) == ("request", call.dst)]
    return any(run.values_in(other) & run.values_in(call) for other in sent)


def compared_operations(run: TraceIndex) -> Iterator[Line]:
    """Yield a line for each compared operation whose messages are not in the trace."""
    for began in run.focus.compared:
        event = run.events[began]
        if event.kind != "call" or (run.tries(began) and run.has_all_messages):
            continue
        end = "not answered"
        if ended := run.answered_at.get(event.id):
            result = "" if run.events[ended].body is None else f" with {_result(run.events, began, ended)}"
            end = f"answered{result} at {run.events[ended].t:.4f} s"
        text = f"{event.src}: {operation_text(event)}, {end}"
        yield Line(event.t, text, kind="operation", event=began, dst=(event.src,))


def last_line(run: TraceIndex) -> Line:
    """Describe the event that shows the failure."""
    events, focus = run.events, run.focus
    server = run.wrong_call.dst if run.wrong_call else ""
    end, client = events[focus.end], focus.subject.asked
    line = Line(end.t, "the test fails", kind="failure", event=focus.end)
    if end.kind == "crash":
        return line._replace(text=f"{end.src} exits unexpectedly: {end.text}", dst=(end.src,))
    if focus.halted:
        return line._replace(text=f"the test fails; {focus.halted} is still busy", dst=(focus.halted,))
    if focus.asked is None:
        return line
    asked = events[focus.asked]
    operation, wanted = operation_text(asked), wanted_texts(run.subject, run.subject.values)
    if end.kind == "verdict":
        calls = (asked.id,) if asked.kind == "request" else ()
        return line._replace(text=_waiting(run, focus.asked, operation, wanted), calls=calls, dst=(client,))
    result = _result(events, focus.asked, focus.end, wanted)
    if asked.kind == "call" and server:
        text = f"{client} gets {result} from {server} for {operation}"
        return line._replace(text=text, src=server, dst=(client,), label=f"{operation} gives {result}")
    if asked.kind == "call":
        return line._replace(text=f"{client} gets {result} for {operation}", dst=(client,))
    text = f"{client} answers the test's {operation} with {result}"
    return line._replace(text=text, calls=(asked.id,), src=client, dst=(HARNESS,), label=f"{operation} gives {result}")


def _waiting(run: TraceIndex, index: int, operation: str, wanted: Sequence[str]) -> str:
    """Return the last line's text if the verdict ends the story. The failing operation begins at `index`."""
    asked = run.events[index]
    if asked.kind == "call":
        if asked.id in run.answered_at:
            return f"the test fails; the last operation of {asked.src} was {operation}"
        return f"the test fails; {asked.src} has waited for {operation} since {asked.t:.4f} s"
    if run.by_id[asked.id].reply:
        result = _result(run.events, index, run.focus.end, wanted)
        return f"the test fails; {asked.dst} had answered {operation} with {result}"
    return f"the test fails; {asked.dst} has not answered its {operation} of {asked.t:.4f} s"


def _result(events: Sequence[Event], asked: int, end: int, wanted: Sequence[str] = ()) -> str:
    """Describe the answer to the operation or request at index `asked`. Look no further than index `end`."""
    if events[end].kind == "answer":
        result = events[end].body
        return "an answer" if result is None else shortened(result, MAX_RESULT_LENGTH, wanted)
    replies = (each for each in events[asked : end + 1] if (each.kind, each.id) == ("reply", events[asked].id))
    reply = next(replies, None)
    if reply is None:
        return "a reply"
    return f"a refusal: {reply.text}" if reply.text else shortened(content(reply), MAX_REPLY_LENGTH, wanted)


def operation_text(asked: Event) -> str:
    """Write an operation of a clerk, or a request of the test."""
    if asked.kind == "call" and asked.method == "txn":
        parts = [f"{name} {shortened(value, MAX_RESULT_LENGTH)}" for name, value in asked.body.items() if name != "key"]
        return f"Txn({', '.join(parts)})"
    if asked.kind == "call":
        return f"{asked.method.capitalize()}({', '.join(shortened(each, 0) for each in asked.body.values())})"
    request = content(asked)
    return (
        shortened(request, MAX_RESULT_LENGTH)
        if isinstance(request, NamedMessage)
        else format_value(request, asked.method)
    )
