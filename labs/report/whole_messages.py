"""Find the requests and replies of a story's line, as the trace has them. A row of the diagram unfolds to them."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from labs.story.call_lists import group_by
from labs.story.lines import Line
from labs.story.message_text import named_content
from labs.story.server_groups import format_names
from labs.support.text import printable_line
from labs.traces.event_text import NamedMessage, format_value
from labs.traces.events import Event

MAX_MESSAGES: Final = 6
"""A row shows this many different messages, and counts the rest."""
MAX_MESSAGE_LENGTH: Final = 1000
"""A message is cut after this many characters. The trace has already cut nearly all longer ones."""


class WholeMessage(NamedTuple):
    """A request or a reply. Equal ones of several servers count as one."""

    title: str
    text: str


class WholeMessages:
    """The messages of a story's `lines`, among the `events` of its trace."""

    def __init__(self, lines: Sequence[Line], events: Sequence[Event]) -> None:
        ids = {call for line in lines for call in line.calls}
        self._events = events
        self._messages = [event for event in events if event.id in ids and event.kind in ("request", "reply")]

    def of(self, line: Line) -> tuple[WholeMessage, ...]:
        """Return the messages of a line. Return none if its text already has them all in full."""
        ids = set(line.calls)
        own = [event for event in self._messages if event.id in ids]
        own += [event for event in self._events[line.event : line.event + 1] if _is_result(event)]
        equal = group_by(own, lambda event: (event.kind, _text(event)))
        line_text = _without_spaces(line.text)
        if all(_without_spaces(text) in line_text for _, text in equal):
            return ()
        messages = [WholeMessage(_title(same), _bounded(text)) for (_, text), same in equal.items()]
        if len(messages) > MAX_MESSAGES:
            messages[MAX_MESSAGES:] = [WholeMessage(f"and {len(messages) - MAX_MESSAGES} more", "")]
        return tuple(messages)


def _is_result(event: Event) -> bool:
    return event.kind == "answer" and event.body is not None


def _text(message: Event) -> str:
    if message.kind == "reply" and message.text:
        return f"refused: {message.text}"
    value = named_content(message)
    needs_name = message.kind == "request" and not isinstance(value, NamedMessage)
    return format_value(value, message.method if needs_name else "")


def _title(equal: Sequence[Event]) -> str:
    """Return the words before equal messages. All events of a call have its receiver as their `dst`."""
    if equal[0].kind == "answer":
        return "result:"
    servers = format_names(sorted({each.dst for each in equal}))
    return printable_line(f"request to {servers}:" if equal[0].kind == "request" else f"reply of {servers}:")


def _without_spaces(text: str) -> str:
    """Remove the spaces after commas. A story adds them, so that its rows can break there."""
    return text.replace(", ", ",")


def _bounded(text: str) -> str:
    rest = len(text) - MAX_MESSAGE_LENGTH
    return printable_line(text if rest <= 0 else f"{text[:MAX_MESSAGE_LENGTH]}… ({rest} more characters)")
