"""Find an instance of a log for which the servers of one group have announced two different decisions."""

from collections.abc import Sequence
from typing import NamedTuple

from labs.course import Course
from labs.traces.events import Event
from labs.traces.state_table_builder import TableFeed


class Decision(NamedTuple):
    """A server's decision for an instance, as a message has first shown it."""

    server: str
    value: str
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


def first_double_decision(trace: Sequence[Event], course: Course, package: str) -> DoubleDecision | None:
    """Return the first double decision that the state table of this package shows. Its final cells are decisions."""
    make = course.table(package)
    feed = TableFeed(make, course) if make else None
    if feed is None or feed.table.numbered_by != "instance":
        return None
    decided: dict[tuple[str, int], Decision] = {}
    for place, event in enumerate(trace):
        feed.see(event)
        for _, server, instance, cell in feed.take_changes(place):
            if cell and cell.mark == "strong" and isinstance(instance, int) and (group := feed.group(server)):
                whole = feed.table.row(server)[instance]  # the cell of a change is shortened for display
                decision = Decision(server, whole.detail or whole.text, event.t)
                first = decided.setdefault((group, instance), decision)
                if _differ(first.value, decision.value):
                    return DoubleDecision(instance, first, decision)
    return None


def _differ(one: str, other: str) -> bool:
    """Whether two texts surely stand for different values. A value may be cut, and a map may come in any order."""
    return "…" not in one + other and sorted(one.split()) != sorted(other.split())
