"""Read the subject of a failure from its message.

This is the last resort, for a plain `assert` and for the traces of earlier releases. Other failures state a subject.
"""

import re
from collections.abc import Sequence
from typing import Final

from labs.traces.events import Event, Subject

FAILURE_WINDOW_SECONDS: Final = 1.0
"""An answer at most this many seconds before the end of the run may be the one on which the test failed."""

# A value in double quotes, in single quotes (group 1), or in backticks or typographic quotes (group 2).
_QUOTED: Final = re.compile(
    r""""[^"\n]*"|(?<!\w)'([^'\n]*)'(?!\w)|[`\u201c\u2018]([^`\u201d\u2019\n]*)[`\u201d\u2019]"""
)
_INSTANCE: Final = re.compile(r"\b(?:instance |Status\()(\d+)")
_SHARD: Final = re.compile(r"\bshard (\d+)")


def guess_subject(verdict: Event, events: Sequence[Event]) -> Subject:
    """Return the subject that a failure's message names in its first line, or in a line that begins with `assert`."""
    first_line = verdict.text.partition("\n")[0]
    assertions = re.findall(r"\nassert .*", verdict.text)
    message = _in_double_quotes(first_line + "".join(assertions))
    names = dict.fromkeys(event.src for event in events if event.kind == "start")
    servers = tuple(word for word in dict.fromkeys(_words(message)) if word in names)
    has_crashed = any(event.kind == "crash" and event.src in servers for event in events)
    if not has_crashed and (operation := _operation(message, events, verdict.t)):
        key = operation.body["key"]
        without_key = message.replace(f'("{key}"', "", 1)
        return Subject(operation.src, key=key, values=_quoted(without_key))
    values = tuple(value for value in _quoted(message) if value and value not in names)
    return Subject(shard=_number(_SHARD, message), instance=_number(_INSTANCE, message), servers=servers, values=values)


def _number(pattern: re.Pattern[str], message: str) -> int | None:
    """Return the shard or the instance that a message names. Without it, a story would mix all of them.

    Example:
        + px-0 → px-1: Accept(seq=3, "x") → Accepted()
        - px-0 → px-1: Accept(seq=4, "x") → Accepted()
          the test fails with: instance 3 is "x" at px-0, but "y" at px-1
    """
    match = pattern.search(message)
    return int(match[1]) if match else None


def _words(text: str) -> list[str]:
    return re.split(r"[^\w-]+", text)


def _in_double_quotes(message: str) -> str:
    """Put all quoted values into double quotes, also those that `repr` has put into single quotes.

    An apostrophe in a word is no quote.
    """

    def requoted(match: re.Match[str]) -> str:
        if match.lastindex is None:  # the value already has double quotes
            return match[0]
        return f'"{match[match.lastindex]}"'

    return _QUOTED.sub(requoted, message)


def _quoted(message: str) -> tuple[str, ...]:
    """Return the values that are in double quotes in a message."""
    return tuple(dict.fromkeys(re.findall(r'"([^"]*)"', message)))


def _operation(message: str, events: Sequence[Event], end: float) -> Event | None:
    """Return the last operation that the message names, or whose result it quotes.

    It must have been answered just before the end, or not at all.
    """
    calls = [event for event in events if event.kind == "call"]
    answered_at = {event.id: event.t for event in events if event.kind == "answer"}
    words = set(_words(message))
    named = [call for call in calls if f'{call.method.capitalize()}("{call.body["key"]}"' in message]
    of_named_clerks = [call for call in named if call.src in words]
    if of_named_clerks:
        named = of_named_clerks
    if not named:
        named = [call for call in calls if call.id not in answered_at and call.method.capitalize() in words]
    if not named:
        quoted = _quoted(message)
        with_quoted_result = {event.id for event in events if event.kind == "answer" and event.body in quoted}
        named = [call for call in calls if call.id in with_quoted_result]
    recent = [call for call in named if answered_at.get(call.id, end) >= end - FAILURE_WINDOW_SECONDS]
    return max(recent, key=lambda call: (call.id in answered_at, answered_at.get(call.id, 0.0)), default=None)
