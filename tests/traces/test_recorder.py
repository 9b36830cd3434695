"""Test the recorder of traces: the order of events, the limits for long traces, and how messages are shortened."""

import math
import tracemalloc
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec
import pytest

from common.wire import encode
from labs.traces.events import Event, Header, UnreadableTrace, append, read
from labs.traces.message_bodies import MAX_BODY_LENGTH, MAX_DECODED_BYTES, body_of, to_json_value
from labs.traces.recorder import Recorder, SizeLimit

HEADER = Header(world="process", package="lab1_pbservice", test="test_x", seed=7)


def notes(*times: float) -> list[Event]:
    return [Event(time, "note", text=str(time)) for time in times]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "test_x" / "trace.jsonl"


def test_recorded_events_can_be_read(file: Path) -> None:
    events = [Event(0.5, "request", "a", "b", 1, "Echo", ["x", {"hex": "ff"}]), Event(1.0, "verdict")]
    with closing(Recorder(HEADER, file)) as recorder:
        for event in events:
            recorder.add(event)
    assert read(file) == (HEADER, events)


def test_subscribers_get_events_at_once_even_without_a_file() -> None:
    recorder = Recorder(HEADER)
    received: list[Event] = []
    recorder.add(Event(0.0, "note"))
    recorder.subscribe(received.append)
    recorder.add(Event(1.0, "note"))
    assert received == [Event(1.0, "note")]


def test_a_late_event_is_written_in_the_order_of_time(file: Path) -> None:
    with closing(Recorder(HEADER, file)) as recorder:
        for event in notes(1.0, 3.0, 2.0, 5.0):
            recorder.add(event)
        recorder.flush(until=4.0)
        assert [event.text for event in read(file)[1]] == ["1.0", "2.0", "3.0"]
        for event in notes(4.0, 2.5):
            recorder.add(event)
    assert [(event.t, event.text) for event in read(file)[1]] == [
        *((1.0, "1.0"), (2.0, "2.0"), (3.0, "3.0")),
        *(
            (3.0, "2.5"),
            (4.0, "4.0"),
            (5.0, "5.0"),
        ),  # "2.5" was added too late, so it gets the time of the last event in the file
    ]


@pytest.mark.parametrize("flush_every", [1, 7, 1000])
def test_only_the_beginning_and_the_end_of_a_long_trace_are_kept(file: Path, flush_every: int) -> None:
    with closing(Recorder(HEADER, file, start=SizeLimit(10, 10_000), end=SizeLimit(5, 10_000))) as recorder:
        for time, event in enumerate(notes(*map(float, range(100)))):
            recorder.add(event)
            if time % flush_every == 0:
                recorder.flush()
    events = read(file)[1]
    assert [event.t for event in events] == [*range(10), 95, *range(95, 100)]
    assert events[10].text.startswith("85 events were left out")


def test_the_size_of_a_trace_is_limited(file: Path) -> None:
    with closing(Recorder(HEADER, file, start=SizeLimit(1000, 5000), end=SizeLimit(1000, 3000))) as recorder:
        for time in range(10_000):
            recorder.add(Event(float(time), "log", "a", text="x" * (time % 100)))
    assert 7000 < file.stat().st_size < 8500
    assert read(file)[1][-1].t == 9999


def test_the_verdict_can_be_added_later(file: Path) -> None:
    with closing(Recorder(HEADER, file)) as recorder:
        recorder.add(Event(0.5, "note"))
    append(file, Event(1.0, "verdict", text="expected 1, got 2"))
    assert [event.kind for event in read(file)[1]] == ["note", "verdict"]


@pytest.mark.parametrize(
    ("content", "complaint"),
    [
        (b"", "the file is empty"),
        (b"{}\n", "Line 1 is not a valid Header"),
        (b'{"trace":2,"world":"sim","package":"x"}\n', "a trace of version 2, but only version 1 can be read"),
        (b'{"trace":1,"world":"sim","package":"x"}\n{"t":1,"kind":"no such"}\n', "Line 2 is not a valid Event"),
    ],
)
def test_an_invalid_trace_is_refused(file: Path, content: bytes, complaint: str) -> None:
    file.parent.mkdir()
    file.write_bytes(content)
    with pytest.raises(UnreadableTrace, match=complaint):
        read(file)


# --- bodies ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (["k", 1, -2.5, True, None], ["k", 1, -2.5, True, None]),
        (b"text", "text"),
        (b"\xff\x00", {"hex": "ff00"}),
        ({1: "a", b"k": "b", (1, 2): "c"}, {"1": "a", "k": "b", "[1, 2]": "c"}),
        ([math.nan, math.inf], ["nan", "inf"]),
        (msgspec.msgpack.Ext(5, b"\x01"), {"ext": 5, "hex": "01"}),
        ("half of a pair: \ud800", "half of a pair: ?"),
    ],
)
def test_a_body_is_converted_to_json_values(value: Any, expected: Any) -> None:
    assert to_json_value(value) == expected
    assert msgspec.json.decode(msgspec.json.encode(to_json_value(value))) == expected


@pytest.mark.parametrize(
    "value",
    [
        "x" * 1_000_000,
        b"\xff" * 1_000_000,
        ["x" * 200] * 1000,
        list(range(100_000)),
        {str(number): number for number in range(10_000)},
        [[["x" * 1000] * 10] * 10] * 10,
    ],
)
def test_a_long_body_is_cut_and_marked(value: Any) -> None:
    for cut in (to_json_value(value), body_of(msgspec.msgpack.encode(value))):
        text = msgspec.json.encode(cut).decode()
        assert len(text) < 4 * MAX_BODY_LENGTH
        assert "…" in text


def test_a_deep_body_is_cut() -> None:
    deep = b"\x91" * 900 + b"\xc0"  # nested lists
    assert len(msgspec.json.encode(body_of(deep))) < 2 * MAX_BODY_LENGTH


def test_the_small_parts_of_a_large_body_are_kept() -> None:
    encoded = msgspec.msgpack.encode(["key", "x" * MAX_DECODED_BYTES * 2, 7])
    assert body_of(encoded) == ["key", f"… ({MAX_DECODED_BYTES * 2 + 3} bytes)", 7]


def test_invalid_messagepack_is_shown_as_bytes() -> None:
    assert body_of(b"\xa3a\xff\xff") == {"hex": "a361ffff"}


def test_a_body_with_many_parts_needs_little_memory() -> None:
    """An empty dictionary is one byte in a message, but 64 bytes in Python."""
    encoded = encode([[{}] * 10_000] * 500)
    tracemalloc.start()
    body_of(encoded)
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak < len(encoded)
