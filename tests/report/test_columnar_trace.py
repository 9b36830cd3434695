"""Test the format in which a report stores a trace: as columns, in which repeated values are stored once."""

from typing import Any

import msgspec

from labs.report.columnar_trace import MICROSECONDS_PER_SECOND, columns
from labs.traces.events import Event
from tests.traces.made_up import made_up


def events_of(packed: dict[str, Any]) -> list[Event]:
    """Convert columns back to events."""
    found: list[Event] = []
    now = 0
    for number, step in enumerate(packed["t"]):
        now += step
        found.append(
            Event(
                t=now / MICROSECONDS_PER_SECOND,
                kind=packed["kinds"][packed["kind"][number]],
                src=packed["names"][packed["src"][number]],
                dst=packed["names"][packed["dst"][number]],
                id=packed["id"][number],
                method=packed["methods"][packed["method"][number]],
                body=packed["bodies"][packed["body"][number]],
                text=packed["texts"][packed["text"][number]],
            )
        )
    return found


def test_columns_contain_the_whole_trace() -> None:
    _, found = made_up(5000)
    packed = msgspec.json.decode(msgspec.json.encode(columns(found)))
    assert msgspec.to_builtins(events_of(packed)) == msgspec.to_builtins(found)


def test_values_that_are_equal_in_python_but_not_in_json_are_kept_apart() -> None:
    found = [Event(0.0, "note", body=body) for body in (1, True, 1.0, "1", [1], [True], None)]
    assert [repr(event.body) for event in events_of(columns(found))] == [
        "1",
        "True",
        "1.0",
        "'1'",
        "[1]",
        "[True]",
        "None",
    ]


def test_an_empty_trace_has_empty_columns() -> None:
    assert events_of(columns([])) == []
