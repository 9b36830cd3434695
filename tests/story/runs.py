"""Build small failed runs by hand."""

from typing import Any

from labs.story import build_story
from labs.story.lines import rows_of
from labs.traces.events import Event, Header
from tests.story.completeness import check_faults, check_rows
from tests.story.evidence import check_lines

HEADER = Header(world="sim", package="lab1_pbservice")
REAL = Header(world="process", package="lab1_pbservice")
STALE = 'Get("a") by ck-2 gave "", expected "new"'


class Run:
    """Builds the events of a run."""

    def __init__(self, *servers: str) -> None:
        self.events = [Event(0.0, "start", name, text="pbserver") for name in servers]
        self.number = 0

    def message(self, t, src, dst, method, body, arrives=None, reply=("Done",)):
        """Add a request with its reply. It is lost if it never arrives (-1)."""
        self.number += 1
        arrives = t + 0.001 if arrives is None else arrives
        call: dict[str, Any] = {"src": src, "dst": dst, "id": self.number, "method": method}
        self.events.append(Event(t, "request", **call, body=body))
        if arrives < 0:
            self.events.append(Event(t, "lose request", **call))
        else:
            self.events += [
                Event(arrives, "arrive", **call),
                Event(arrives, "reply", **call, body=reply if isinstance(reply, dict) else list(reply)),
            ]
            self.events.append(Event(arrives + 0.001, "return", **call))

    def operation(
        self, number: int, t: float, client: str, method: str, key: str, value: str | None, result: Any
    ) -> None:
        """Add an operation that takes 10 ms."""
        body = {"key": key} if value is None else {"key": key, "value": value}
        self.events.append(Event(t, "call", client, id=number, method=method, body=body))
        self.events.append(Event(t + 0.01, "answer", client, id=number, method=method, body=result))

    def told(self, message: str, t: float, header: Header = HEADER, **verdict_fields) -> str:
        """End the run with this failure, and return its story."""
        verdict = Event(t, "verdict", text=message, body={"status": "failed", **verdict_fields})
        events = [*sorted(self.events, key=lambda event: event.t), verdict]
        self.trace = events
        story = build_story.story_of(header, events)
        check_lines(story, events)
        check_rows(story)
        check_faults(story, events)
        self.rows = rows_of(story.lines, 78)
        self.heading = story.heading
        return "\n".join(rows_of(story.lines, 500))

    def all_told(self, t):
        """Return a story with all calls, as if the failure needed each. This tests only their wording."""
        faults = [{"time": 0, "text": "x", "call": call + 1, "is_needed": True} for call in range(self.number)]
        rows = self.told("it failed", t, symptom="wrong", faults=faults).splitlines()
        return "\n".join(row for row in rows if "^" not in row)


def lost_write(forwarded: float | None) -> Run:
    """A Put reaches pb-1, and a later Get at pb-2 does not see it."""
    run = Run("pb-1", "pb-2")
    run.operation(1, 1.0, "ck-1", "put", "a", "new", None)
    run.message(1.001, "ck-1", "pb-1", "Write", ["a", "new"])
    if forwarded is not None:
        run.message(1.003, "pb-1", "pb-2", "Forward", ["a", "new"], forwarded)
    run.events.append(Event(2.0, "kill", "pb-1"))
    run.operation(2, 3.0, "ck-2", "get", "a", None, "")
    run.message(3.001, "ck-2", "pb-2", "Read", ["a"])
    return run
