"""Export a trace for Perfetto (ui.perfetto.dev) and chrome://tracing, as Chrome's trace events in JSON.

In Perfetto, each server, each client and the network is a process. The first thread of a process shows its lifetime,
its log and its operations. The other threads show the calls that the process made or answered, with one slice for each
call. Slices on one thread must not overlap, so there are as many threads as needed. A fault is shown as an
instant event of the network. Times are in microseconds.

Perfetto's arrows connect whole slices, and leave the slice that starts first. A call starts before its answer, so a
reply to the call's own slice would point backwards. Instead, the caller gets a tiny slice for sending the request, and
another for receiving the reply. The arrows lead from the first to the answer, and from there to the second.
"""

from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.traces.events import HARNESS, Event, Header
from labs.traces.wording import LINKS, MESSAGES, said, what

LIFE: Final = 1
"""The number of the thread that shows when a process starts and ends, its log and its operations."""
CALLS: Final = 10
"""The number of the first thread for the calls made by the process."""
ANSWERS: Final = 1000
"""The number of the first thread for the calls answered by the process."""
ARROWS: Final = 100_000
"""The number of the first thread for the tiny slices at which requests leave and replies return."""
NETWORK: Final = "the network"

Item = dict[str, Any]


def write(header: Header, events: Sequence[Event], file: Path) -> None:
    """Write the trace. Raises `OSError`."""
    file.write_bytes(msgspec.json.encode(document(header, events)))


def document(header: Header, events: Sequence[Event]) -> Item:
    """Return the whole JSON object."""
    return {
        "traceEvents": _Picture(events).items,
        "displayTimeUnit": "ms",
        "otherData": {"suite": header.suite, "test": header.test, "world": header.world, "seed": str(header.seed)},
    }


class _Slots:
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


def _us(seconds: float) -> int:
    return round(seconds * 1_000_000)


class _Picture:
    """Converts all events to items of the JSON file."""

    def __init__(self, events: Sequence[Event]) -> None:
        self.items: list[Item] = []
        self._end = _us(events[-1].t) + 1 if events else 1
        self._pids: dict[str, int] = {}
        self._slots: dict[tuple[int, int], _Slots] = {}
        self._flows = count(1)
        self._lives: dict[str, Item] = {}
        self._pauses: dict[str, Item] = {}
        self._calls(events)
        for event in events:
            if event.kind not in MESSAGES:
                self._draw(event)
        self.items += self._names()

    def _pid(self, name: str) -> int:
        return self._pids.setdefault(name, len(self._pids) + 1)

    def _names(self) -> Iterator[Item]:
        for name, pid in self._pids.items():
            yield {"ph": "M", "name": "process_name", "pid": pid, "tid": 0, "args": {"name": name}}
            yield {"ph": "M", "name": "process_sort_index", "pid": pid, "tid": 0, "args": {"sort_index": pid}}
        for pid, tid in sorted({(each["pid"], each["tid"]) for each in self.items}):
            name = "life" if tid == LIFE else "calls" if tid < ANSWERS else "answers" if tid < ARROWS else "messages"
            yield {"ph": "M", "name": "thread_name", "pid": pid, "tid": tid, "args": {"name": name}}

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
        over = next((_us(event.t) for event in call if event.kind in ("return", "fail")), self._end)
        asked = self._slice(request.src, CALLS, request, over, {"request": what(request)})
        answers: list[Item] = []
        for event in call[1:]:
            match event.kind:
                case "arrive":
                    done = (_us(each.t) for each in call if each.kind == "reply" and each.t >= event.t)
                    answers.append(self._slice(event.dst, ANSWERS, event, next(done, self._end), {}))
                    self._arrow("request", self._moment(request), answers[-1])
                case "reply":
                    asked["args"]["reply"] = what(event)
                case "return" if answers:
                    self._arrow("reply", answers[0], self._moment(event))
                case "fail" | "lose request" | "lose reply":
                    where = answers[0] if event.kind == "lose reply" and answers else asked
                    self._instant(f"{event.kind} {event.method}", event.t, where["pid"], where["tid"], event.text)

    def _slice(self, name: str, first: int, event: Event, end: int, args: Item) -> Item:
        start, pid = _us(event.t), self._pid(name)
        slots = self._slots.setdefault((pid, first), _Slots(first))
        other = event.dst if first == CALLS else event.src
        item = {
            "ph": "X",
            "name": event.method,
            "cat": "call" if first == CALLS else "answer",
            "ts": start,
            "dur": max(1, end - start),
            "pid": pid,
            "tid": slots.take(start, max(start + 1, end)),
            "args": {"id": event.id, "to" if first == CALLS else "from": other, **args},
        }
        self.items.append(item)
        return item

    def _moment(self, event: Event) -> Item:
        """Add a slice of one microsecond to the caller, as one end of an arrow."""
        ts, pid = _us(event.t), self._pid(event.src)
        tid = self._slots.setdefault((pid, ARROWS), _Slots(ARROWS)).take(ts, ts + 1)
        item = {"ph": "X", "name": f"{event.kind} {event.method}", "cat": "message", "ts": ts, "dur": 1}
        self.items.append(item | {"pid": pid, "tid": tid, "args": {"id": event.id}})
        return self.items[-1]

    def _arrow(self, kind: str, begin: Item, end: Item) -> None:
        """Add an arrow from the last microsecond of one slice to the first of another."""
        both = {"name": kind, "cat": "message", "id": next(self._flows)}
        sent = min(begin["ts"] + begin["dur"] - 1, end["ts"])
        self.items.append({"ph": "s", "ts": sent, "pid": begin["pid"], "tid": begin["tid"], **both})
        self.items.append({"ph": "f", "ts": end["ts"], "pid": end["pid"], "tid": end["tid"], "bp": "e", **both})

    # --- everything else ---------------------------------------------------------------------------------------------

    def _draw(self, event: Event) -> None:
        match event.kind:
            case "start":
                self._lives[event.src] = self._span(event, event.text or "lives")
            case "kill" | "crash":
                for spans in (self._pauses, self._lives):
                    self._close(spans, event)
                self._instant(f"{event.kind} {event.text}".strip(), event.t, self._pid(event.src), LIFE, event.text)
            case "pause":
                self._pauses[event.src] = self._span(event, "paused")
            case "resume":
                self._close(self._pauses, event)
            case "call" | "answer":
                self._operation(event)
            case "log" | "serve" | "disk" | "disk fault":
                self._instant(event.text or event.kind, event.t, self._pid(event.src), LIFE, "")
            case _ if event.kind in LINKS:
                name = f"{event.kind} {event.src} > {event.dst}"
                self._instant(name, event.t, self._pid(NETWORK), LIFE, event.text)
            case _:
                self._instant(f"{event.kind} {what(event)}", event.t, self._pid(HARNESS), LIFE, event.text, scope="g")

    def _span(self, event: Event, name: str) -> Item:
        """Add a slice that lasts until `_close` ends it."""
        ts = _us(event.t)
        item = {"ph": "X", "name": name, "cat": "process", "ts": ts, "dur": self._end - ts, "tid": LIFE}
        self.items.append(item | {"pid": self._pid(event.src), "args": {}})
        return self.items[-1]

    def _close(self, spans: dict[str, Item], event: Event) -> None:
        span = spans.pop(event.src, None)
        if span is not None:
            span["dur"] = max(1, _us(event.t) - span["ts"])

    def _operation(self, event: Event) -> None:
        said_ = {"asked": said(event.body)} if event.kind == "call" else {"answer": said(event.body)}
        item = {"ph": "b" if event.kind == "call" else "e", "name": event.method, "cat": "operation"}
        where = {"pid": self._pid(event.src), "tid": LIFE}
        self.items.append({**item, "id": f"o{event.id}", "ts": _us(event.t), **where, "args": said_})

    def _instant(self, name: str, t: float, pid: int, tid: int, text: str, scope: str = "t") -> None:
        args = {"text": text} if text else {}
        self.items.append({"ph": "i", "s": scope, "name": name, "ts": _us(t), "pid": pid, "tid": tid, "args": args})
