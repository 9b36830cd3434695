"""Put the operations of clerks and the requests of the test into words. The failing one is the last line of a story."""

from collections.abc import Sequence
from typing import Final

from labs.story.abbreviate_messages import shortened
from labs.story.lines import Line
from labs.story.relevance import wanted_texts
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import HARNESS, Event

MAX_RESULT_LENGTH: Final = 100
MAX_REPLY_LENGTH: Final = 200
"""The result of an operation, and a reply to the test, are shortened to about this many characters."""


def changes_line(run: TraceIndex, changes: Sequence[int], beginning: str, named: int) -> Line:
    """Return one line for the operations, or the requests of the test, at these indexes. `named` are written out."""
    text = ", ".join(_change_text(run, run.events[at]) for at in changes[:named])
    if len(changes) > named:
        text += f" and {len(changes) - named} more"
    return Line(run.events[changes[0]].t, f"{beginning} {text}", event=changes[0])


def _change_text(run: TraceIndex, asked: Event) -> str:
    """Write a change. If the test has sent it straight to a server, as with Start, name that server."""
    return f"{operation_text(asked)} at {asked.dst}" if asked.dst in run.servers else operation_text(asked)


def compared_operations(run: TraceIndex) -> list[Line]:
    """Return a line for each compared operation whose messages may be missing from the trace."""
    lines = []
    for began in run.focus.compared:
        event = run.events[began]
        if event.kind != "call" or (run.tries(began) and run.has_all_messages):
            continue
        text = f"{event.src}: {operation_text(event)}, {_how_it_ended(run, began)}"
        lines.append(Line(event.t, text, kind="operation", event=began, dst=(event.src,)))
    return lines


def _how_it_ended(run: TraceIndex, began: int) -> str:
    ended = run.answered_at.get(run.events[began].id)
    if not ended:
        later = run.after_the_failure("answer", run.events[began].id)
        return f"answered only at {later.t:.4f} s" if later else "not answered"
    answer = run.events[ended]
    if answer.body is None:
        return f"answered at {answer.t:.4f} s"
    return f"answered with {_result(run.events, began, ended)} at {answer.t:.4f} s"


def last_line(run: TraceIndex) -> Line:
    """Describe the event that shows the failure."""
    focus = run.focus
    end, client = run.events[focus.end], focus.subject.asked
    line = Line(end.t, "the test fails", kind="failure", event=focus.end)
    if end.kind == "crash":
        return line._replace(text=f"{end.src} exits unexpectedly: {end.text}", dst=(end.src,))
    if focus.halted:
        return line._replace(text=f"the test fails; {focus.halted} is still busy", dst=(focus.halted,))
    if focus.asked is None:
        return line
    asked = run.events[focus.asked]
    operation, wanted = operation_text(asked), wanted_texts(run.subject, run.subject.values)
    if end.kind == "verdict":
        calls = (asked.id,) if asked.kind == "request" else ()
        return line._replace(text=_waiting(run, focus.asked, operation, wanted), calls=calls, dst=(client,))
    result = _result(run.events, focus.asked, focus.end, wanted)
    label = f"{operation} gives {result}"
    if asked.kind == "request":
        text = f"{client} answers the test's {operation} with {result}"
        return line._replace(text=text, calls=(asked.id,), src=client, dst=(HARNESS,), label=label)
    if run.wrong_call is None:
        return line._replace(text=f"{client} gets {result} for {operation}", dst=(client,))
    server = run.wrong_call.dst
    text = f"{client} gets {result} from {server} for {operation}"
    return line._replace(text=text, src=server, dst=(client,), label=label)


def _waiting(run: TraceIndex, index: int, operation: str, wanted: Sequence[str]) -> str:
    """Return the last line's text if the verdict ends the story. The failing operation begins at `index`."""
    asked = run.events[index]
    if asked.kind == "call":
        if asked.id in run.answered_at:
            return f"the test fails; the last operation of {asked.src} was {operation}"
        if not run.is_long_after(run.focus.end, asked):  # for example, the clerk has refused the operation
            return f"the test fails during {asked.src}'s {operation}"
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
    replies = (each for each in events[asked : end + 1] if each.kind == "reply" and each.id == events[asked].id)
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
    if isinstance(request, NamedMessage):
        return shortened(request, MAX_RESULT_LENGTH)
    return format_value(request, asked.method)
