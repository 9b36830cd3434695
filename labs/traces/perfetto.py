"""Export a trace for Perfetto (ui.perfetto.dev) and chrome://tracing, as Chrome's trace events in JSON.

In Perfetto, each server, each client and the network is a process. The first thread of a process shows its lifetime,
its log and its operations. The other threads show the calls that the process made or answered, with one slice (a bar on
the time line) for each call. Slices on one thread must not overlap, so there are as many threads as needed. A fault is
shown as an instant event of the network. Times are in microseconds.

The field "ph" gives the type of an item: "X" is a slice, "i" an instant event, and "M" a name or other metadata. "s"
and "f" are the start and the finish of an arrow. "b" and "e" are the beginning and the end of an operation.

Perfetto's arrows connect whole slices, and leave the slice that starts first. The caller's slice starts before the
slice of the server that answers. So between these two, the arrow for the reply would point the wrong way. Instead, the
caller gets a tiny slice for sending the request, and another for receiving the reply. One arrow leads from the first
tiny slice to the server's slice, and another from there to the second tiny slice.
"""

from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.traces.event_text import format_value, summary
from labs.traces.events import HARNESS, Event, Header
from labs.traces.fault_states import spans
from labs.traces.kinds import MESSAGES, PROCESS_CHANGES

LIFECYCLE_TID: Final = 1
"""The number of the thread that shows when a process starts and ends, its log and its operations."""
FIRST_CALL_TID: Final = 10
"""The number of the first thread for the calls made by the process."""
FIRST_HANDLER_TID: Final = 1000
"""The number of the first thread for the calls answered by the process."""
FIRST_FLOW_TID: Final = 100_000
"""The number of the first thread for the tiny slices at which requests leave and replies return."""
NETWORK: Final = "the network"

PerfettoEvent = dict[str, Any]


def write(header: Header, events: Sequence[Event], file: Path) -> None:
    """Write the trace. Raises `OSError`."""
    file.write_bytes(msgspec.json.encode(document(header, events)))


def document(header: Header, events: Sequence[Event]) -> PerfettoEvent:
    """Return the whole JSON object."""
    return {
        "traceEvents": _PerfettoExporter(events).items,
        "displayTimeUnit": "ms",
        "otherData": {"suite": header.suite, "test": header.test, "world": header.world, "seed": str(header.seed)},
    }


class _ThreadAllocator:
    """The threads of one process. `take` returns a thread that is free from `start` to `end`."""

    def __init__(self, first: int) -> None:
        self._first = first
        self._ends: list[int] = []

    def take(self, start: int, end: int) -> int:
        for slot, busy_until in enumerate(self._ends):
            if busy_until <= start:
                self._ends[slot] = end
                return self._first + slot
        self._ends.append(end)
        return self._first + len(self._ends) - 1


def _microseconds(seconds: float) -> int:
    return round(seconds * 1_000_000)


def _thread_name(tid: int) -> str:
    if tid == LIFECYCLE_TID:
        return "lifecycle"
    if tid < FIRST_HANDLER_TID:
        return "calls"
    if tid < FIRST_FLOW_TID:
        return "answers"
    return "messages"


class _PerfettoExporter:
    """Converts all events to items of the JSON file."""

    def __init__(self, events: Sequence[Event]) -> None:
        self.items: list[PerfettoEvent] = []
        self._end = _microseconds(events[-1].t) + 1 if events else 1
        self._pids: dict[str, int] = {}
        self._slots: dict[tuple[int, int], _ThreadAllocator] = {}
        self._flows = count(1)
        self._lives: dict[str, PerfettoEvent] = {}
        self._calls(events)
        for event in events:
            if event.kind not in MESSAGES:
                self._draw(event)
        self._states([event for event in events if event.kind in PROCESS_CHANGES])
        self.items += self._names()

    def _pid(self, name: str) -> int:
        return self._pids.setdefault(name, len(self._pids) + 1)

    def _names(self) -> Iterator[PerfettoEvent]:
        for name, pid in self._pids.items():
            yield {"ph": "M", "name": "process_name", "pid": pid, "tid": 0, "args": {"name": name}}
            yield {"ph": "M", "name": "process_sort_index", "pid": pid, "tid": 0, "args": {"sort_index": pid}}
        for pid, tid in sorted({(each["pid"], each["tid"]) for each in self.items}):
            yield {"ph": "M", "name": "thread_name", "pid": pid, "tid": tid, "args": {"name": _thread_name(tid)}}

    # --- calls -------------------------------------------------------------------------------------------------------

    def _calls(self, events: Sequence[Event]) -> None:
        calls: dict[int, list[Event]] = {}
        for event in events:
            if event.kind in MESSAGES:
                self._pid(event.src)
                self._pid(event.dst)
                calls.setdefault(event.id, []).append(event)
        for call in calls.values():
            if call[0].kind == "request":  # otherwise the trace does not contain the start of this call
                self._call(call)

    def _call(self, call: list[Event]) -> None:
        request = call[0]
        ended = self._first_time([event for event in call if event.kind in ("return", "fail")])
        call_slice = self._slice(request.src, FIRST_CALL_TID, request, ended, {"request": summary(request)})
        answers: list[PerfettoEvent] = []
        for event in call[1:]:
            match event.kind:
                case "arrive":
                    replies = [each for each in call if each.kind == "reply" and each.t >= event.t]
                    answers.append(self._slice(event.dst, FIRST_HANDLER_TID, event, self._first_time(replies), {}))
                    self._arrow("request", self._moment(request), answers[-1])
                case "reply":
                    call_slice["args"]["reply"] = summary(event)
                case "return" if answers:
                    self._arrow("reply", answers[0], self._moment(event))
                case "fail" | "lose request" | "lose reply":
                    target = answers[0] if event.kind == "lose reply" and answers else call_slice
                    self._instant(f"{event.kind} {event.method}", event.t, target["pid"], target["tid"], event.text)

    def _first_time(self, events: list[Event]) -> int:
        """Return the time of the first of these events, or the end of the trace if there is none."""
        return _microseconds(events[0].t) if events else self._end

    def _slice(self, name: str, first_thread: int, event: Event, end: int, args: PerfettoEvent) -> PerfettoEvent:
        """Add the slice of a call to a process.

        `first_thread` is `FIRST_CALL_TID` for the caller, or else `FIRST_HANDLER_TID`.
        """
        start, pid = _microseconds(event.t), self._pid(name)
        slots = self._slots.setdefault((pid, first_thread), _ThreadAllocator(first_thread))
        peer = {"to": event.dst} if first_thread == FIRST_CALL_TID else {"from": event.src}
        item = {
            "ph": "X",
            "name": event.method,
            "cat": "call" if first_thread == FIRST_CALL_TID else "answer",
            "ts": start,
            "dur": max(1, end - start),
            "pid": pid,
            "tid": slots.take(start, max(start + 1, end)),
            "args": {"id": event.id, **peer, **args},
        }
        self.items.append(item)
        return item

    def _moment(self, event: Event) -> PerfettoEvent:
        """Add a slice of one microsecond to the caller, as one end of an arrow."""
        ts, pid = _microseconds(event.t), self._pid(event.src)
        tid = self._slots.setdefault((pid, FIRST_FLOW_TID), _ThreadAllocator(FIRST_FLOW_TID)).take(ts, ts + 1)
        item = {"ph": "X", "name": f"{event.kind} {event.method}", "cat": "message", "ts": ts, "dur": 1}
        self.items.append(item | {"pid": pid, "tid": tid, "args": {"id": event.id}})
        return self.items[-1]

    def _arrow(self, kind: str, begin: PerfettoEvent, end: PerfettoEvent) -> None:
        """Add an arrow from the last microsecond of one slice to the first of another."""
        shared = {"name": kind, "cat": "message", "id": next(self._flows)}
        sent = min(begin["ts"] + begin["dur"] - 1, end["ts"])
        self.items.append({"ph": "s", "ts": sent, "pid": begin["pid"], "tid": begin["tid"], **shared})
        self.items.append({"ph": "f", "ts": end["ts"], "pid": end["pid"], "tid": end["tid"], "bp": "e", **shared})

    # --- everything else ---------------------------------------------------------------------------------------------

    def _draw(self, event: Event) -> None:
        info = event.info
        if event.kind == "start":
            self._lives[event.src] = self._span(event, event.text or "running")
        elif info.state == "dead":
            if life := self._lives.pop(event.src, None):
                self._close(life, event)
            self._instant(
                f"{event.kind} {event.text}".strip(), event.t, self._pid(event.src), LIFECYCLE_TID, event.text
            )
        elif info.about == "operation":
            self._operation(event)
        elif info.about == "server":
            self._instant(event.text or event.kind, event.t, self._pid(event.src), LIFECYCLE_TID, "")
        elif info.about == "link":
            name = f"{event.exact_kind} {' > '.join(event.target)}"
            self._instant(name, event.t, self._pid(NETWORK), LIFECYCLE_TID, event.text)
        else:
            name = f"{event.kind} {summary(event)}"
            self._instant(name, event.t, self._pid(HARNESS), LIFECYCLE_TID, event.text, scope="g")

    def _states(self, events: Sequence[Event]) -> None:
        """Add a slice for each state of a living process, such as a pause."""
        for span in spans(events):
            if span.state != "dead":
                item = self._span(events[span.begin], span.state)
                if span.end is not None:
                    self._close(item, events[span.end])

    def _span(self, event: Event, name: str) -> PerfettoEvent:
        """Add a slice that lasts until `_close` ends it."""
        ts = _microseconds(event.t)
        item = {"ph": "X", "name": name, "cat": "process", "ts": ts, "dur": self._end - ts, "tid": LIFECYCLE_TID}
        self.items.append(item | {"pid": self._pid(event.src), "args": {}})
        return self.items[-1]

    def _close(self, span: PerfettoEvent, event: Event) -> None:
        span["dur"] = max(1, _microseconds(event.t) - span["ts"])

    def _operation(self, event: Event) -> None:
        if event.kind == "call":
            phase, args = "b", {"asked": format_value(event.body)}
        else:
            phase, args = "e", {"answer": format_value(event.body)}
        item = {
            "ph": phase,
            "name": event.method,
            "cat": "operation",
            "id": f"o{event.id}",
            "ts": _microseconds(event.t),
            "pid": self._pid(event.src),
            "tid": LIFECYCLE_TID,
            "args": args,
        }
        self.items.append(item)

    def _instant(self, name: str, t: float, pid: int, tid: int, text: str, scope: str = "t") -> None:
        """Add an instant event. Its scope is "t" for one thread, or "g" for the whole picture."""
        args = {"text": text} if text else {}
        ts = _microseconds(t)
        self.items.append({"ph": "i", "s": scope, "name": name, "ts": ts, "pid": pid, "tid": tid, "args": args})
