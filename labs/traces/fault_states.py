"""Follow the states that faults cause in servers and links, such as "paused" and "cut"."""

from collections.abc import Iterable
from dataclasses import dataclass

from labs.traces.events import Event


@dataclass(slots=True)
class StateSpan:
    """A period in which a server or a link is in one state."""

    state: str
    target: tuple[str, ...]
    """The server, or the two ends of the link."""
    begin: int
    """The index of the event that begins the state."""
    ended_by: tuple[str, ...]
    """The kinds of event that can end the state."""
    end: int | None = None
    """The index of the event that has ended the state. None if it still lasts."""

    def lasts_at(self, index: int) -> bool:
        """Whether the state has begun before the event with this index, and has not ended yet."""
        return self.begin < index and (self.end is None or index < self.end)


class FaultStates:
    """The states of all servers and links, after the events that were added so far."""

    def __init__(self) -> None:
        self.spans: list[StateSpan] = []
        self._current: dict[tuple[str, ...], list[StateSpan]] = {}

    def add(self, index: int, event: Event) -> None:
        """Apply the next event of a trace."""
        target = event.target
        if not target:
            return
        current = self._current.setdefault(target, [])
        for span in tuple(current):
            if event.exact_kind in span.ended_by:
                span.end = index
                current.remove(span)
        info = event.info
        if info.state and info.state not in self.of(target):
            span = StateSpan(info.state, target, index, info.ended_by)
            current.append(span)
            self.spans.append(span)

    def of(self, target: tuple[str, ...]) -> list[str]:
        """Return the current states of a server or a link, oldest first."""
        return [span.state for span in self._current.get(target, ())]


def spans(events: Iterable[Event]) -> list[StateSpan]:
    """Return all periods in which a server or a link has a fault, in the order of their beginnings."""
    states = FaultStates()
    for index, event in enumerate(events):
        states.add(index, event)
    return states.spans
