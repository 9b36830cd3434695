"""Find an instance of a log for which the servers of one group have announced two different decisions."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.story.abbreviate_messages import parts_of
from labs.story.log_requests import VALUE_FIELD, values_in_record
from labs.story.message_text import named_content
from labs.story.server_groups import ServerGroups
from labs.traces.events import Event

ANNOUNCEMENT: Final = re.compile(r"(.*\.)?(handle)?(decided?|decision|learn|chosen|commit)(handler|request)?")
"""The names of the requests that leave no doubt that their value is decided, in lowercase."""


class Decision(NamedTuple):
    """A value that a server has announced as decided."""

    server: str
    value: Any
    time: float


class DoubleDecision(NamedTuple):
    """Two decisions for one instance."""

    instance: int
    first: Decision
    second: Decision

    def __str__(self) -> str:
        first, second = self.first, self.second
        return (
            f"{first.server} announced a value for instance {self.instance} at {first.time:.4f} s,"
            f" and {second.server} another at {second.time:.4f} s"
        )


def first_double_decision(trace: Sequence[Event]) -> DoubleDecision | None:
    """Return the first double decision in a trace whose messages have their names."""
    groups = ServerGroups(trace)
    decided: dict[tuple[frozenset[str], int], Decision] = {}
    for event in trace:
        if event.kind == "request" and event.src in groups.servers and ANNOUNCEMENT.fullmatch(event.method.lower()):
            for instance, value in _announced(named_content(event)):
                decision = Decision(event.src, value, event.t)
                first = decided.setdefault((groups.group(event.src), instance), decision)
                if first.value != value:
                    return DoubleDecision(instance, first, decision)
    return None


def _announced(request: Any) -> Iterator[tuple[int, Any]]:
    """Yield the instances of a request with their values, unless the trace has cut these.

    A field with an unusual name is left out, because it may hold a ballot, too.
    """
    if any(VALUE_FIELD.fullmatch(str(name).lower()) and part for name, part in parts_of(request).items()):
        for instance, value in values_in_record(request):
            if instance is not None and "…" not in repr(value):
                yield instance, value
