"""Put the operations of clerks and the requests of the test into words. The failing one is the last line of a story."""

from collections.abc import Sequence
from itertools import product
from typing import Final

from labs.story.abbreviate_messages import Detail, shortened
from labs.story.call_lists import first_of
from labs.story.lines import Line, with_shorter
from labs.story.message_text import details_of, error_text
from labs.story.relevance import wanted_texts
from labs.story.short_labels import without_names
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage, content, format_value, refusal_reason
from labs.traces.events import HARNESS, Event

MAX_RESULT_LENGTH: Final = 100
MAX_REPLY_LENGTH: Final = 200
"""The result of an operation, and a reply to the test, are shortened to about this many characters."""
MAX_LABEL_LENGTH: Final = 80
"""The label of the last line has at most this many characters, if possible. It may take two rows of the diagram."""


def changes_line(run: TraceIndex, changes: Sequence[int], beginning: str, named: int) -> Line:
    """Return one line for the operations, or the requests of the test, at these indexes. `named` are written out."""
    full, _, half, *_ = details_of(run)
    versions = []
    for count, detail in product(range(named, 0, -1), (full, half)):
        text = ", ".join(_change_text(run, run.events[at], detail) for at in changes[:count])
        if len(changes) > count:
            text += f" and {len(changes) - count} more"
        versions.append(Line(run.events[changes[0]].t, f"{beginning} {text}", event=changes[0]))
    return with_shorter(versions)


def _change_text(run: TraceIndex, asked: Event, detail: Detail) -> str:
    """Write a change. If the test has sent it straight to a server, as with Start, name that server."""
    text = _operation_text(asked, detail)
    return f"{text} at {asked.dst}" if asked.dst in run.servers else text


def compared_operations(run: TraceIndex) -> list[Line]:
    """Return a line for each compared operation whose messages may be missing from the trace."""
    lines = []
    for began in run.focus.compared:
        event = run.events[began]
        if event.kind != "call" or (run.tries(began) and run.has_all_messages):
            continue
        lines.append(with_shorter([_operation_line(run, began, detail) for detail in details_of(run)]))
    return lines


def _operation_line(run: TraceIndex, began: int, detail: Detail) -> Line:
    event = run.events[began]
    text = f"{event.src}: {_operation_text(event, detail)}, {_how_it_ended(run, began, detail)}"
    return Line(event.t, text, kind="operation", event=began, dst=(event.src,))


def _how_it_ended(run: TraceIndex, began: int, detail: Detail) -> str:
    ended = run.answered_at.get(run.events[began].id)
    if not ended:
        later = run.after_the_failure("answer", run.events[began].id)
        return f"answered only at {later.t:.4f} s" if later else "not answered"
    answer = run.events[ended]
    if answer.body is None:
        return f"answered at {answer.t:.4f} s"
    return f"answered with {_result(run.events, began, ended, detail)} at {answer.t:.4f} s"


def last_line(run: TraceIndex) -> Line:
    """Describe the event that shows the failure."""
    versions = [_last_line(run, detail) for detail in details_of(run)]
    label = first_of(each.label for each in versions if len(each.label) <= MAX_LABEL_LENGTH) or versions[-1].label
    return with_shorter(versions)._replace(label=label)


def _last_line(run: TraceIndex, detail: Detail) -> Line:
    focus = run.focus
    end, client = run.events[focus.end], focus.subject.asked
    line = Line(end.t, "the test fails", kind="failure", event=focus.end)
    if end.kind == "crash":
        return line._replace(text=f"{end.src} exits unexpectedly: {error_text(end.text, detail)}", dst=(end.src,))
    if focus.halted:
        return line._replace(text=f"the test fails; {focus.halted} is still busy", dst=(focus.halted,))
    if focus.asked is None:
        return line
    asked = run.events[focus.asked]
    operation, wanted = _operation_text(asked, detail), wanted_texts(run.subject, run.subject.values)
    if end.kind == "verdict":
        calls = (asked.id,) if asked.kind == "request" else ()
        return line._replace(text=_waiting(run, focus.asked, operation, wanted, detail), calls=calls, dst=(client,))
    result = _result(run.events, focus.asked, focus.end, detail, wanted)
    label = f"{without_names(operation)} gives {without_names(result)}"
    if asked.kind == "request":
        text = f"{client} answers the test's {operation} with {result}"
        return line._replace(text=text, calls=(asked.id,), src=client, dst=(HARNESS,), label=label)
    if run.wrong_call is None:
        return line._replace(text=f"{client} gets {result} for {operation}", dst=(client,))
    server = run.wrong_call.dst
    text = f"{client} gets {result} from {server} for {operation}"
    return line._replace(text=text, src=server, dst=(client,), label=label)


def _waiting(run: TraceIndex, index: int, operation: str, wanted: Sequence[str], detail: Detail) -> str:
    """Return the last line's text if the verdict ends the story. The failing operation begins at `index`."""
    asked = run.events[index]
    if asked.kind == "call":
        if asked.id in run.answered_at:
            return f"the test fails; the last operation of {asked.src} was {operation}"
        if not run.is_long_after(run.focus.end, asked):  # for example, the clerk has refused the operation
            return f"the test fails during {asked.src}'s {operation}"
        return f"the test fails; {asked.src} has waited for {operation} since {asked.t:.4f} s"
    if run.by_id[asked.id].reply:
        result = _result(run.events, index, run.focus.end, detail, wanted)
        return f"the test fails; {asked.dst} had answered {operation} with {result}"
    return f"the test fails; {asked.dst} has not answered its {operation} of {asked.t:.4f} s"


def _result(events: Sequence[Event], asked: int, end: int, detail: Detail, wanted: Sequence[str] = ()) -> str:
    """Describe the answer to the operation or request at index `asked`. Look no further than index `end`."""
    if events[end].kind == "answer":
        result = events[end].body
        return (
            "an answer"
            if result is None
            else shortened(result, detail.reply_share * MAX_RESULT_LENGTH, wanted, detail=detail)
        )
    replies = (each for each in events[asked : end + 1] if each.kind == "reply" and each.id == events[asked].id)
    reply = next(replies, None)
    if reply is None:
        return "a reply"
    if reply.text:
        return f"an error: {error_text(refusal_reason(reply.text), detail)}"
    return shortened(content(reply), detail.reply_share * MAX_REPLY_LENGTH, wanted, detail=detail)


def _operation_text(asked: Event, detail: Detail) -> str:
    """Write an operation of a clerk, or a request of the test."""
    room = detail.request_share * MAX_RESULT_LENGTH
    if asked.kind == "call" and asked.method == "txn":
        parts = [
            f"{name} {shortened(value, room, detail=detail)}" for name, value in asked.body.items() if name != "key"
        ]
        return f"Txn({', '.join(parts)})"
    if asked.kind == "call":
        arguments = [shortened(each, 0, detail=detail) for each in asked.body.values()]
        return f"{asked.method.capitalize()}({', '.join(arguments)})"
    request = content(asked)
    if isinstance(request, NamedMessage):
        return shortened(request, room, detail=detail)
    return format_value(request, asked.method)
