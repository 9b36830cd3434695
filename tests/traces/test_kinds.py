"""Test the table of kinds, the states that follow from it, and the data of events in old traces."""

from pathlib import Path
from typing import Any, get_args

import msgspec
import pytest

from labs.debugger.event_lines import describe_event
from labs.traces.events import Event, EventData, Header, read, write
from labs.traces.fault_states import spans
from labs.traces.filters import EventSelector, TraceFilter
from labs.traces.kinds import KINDS, Kind, Subkind
from labs.traces.message_bodies import MAX_DECODED_BYTES, body_of, is_truncated
from tests.traces.page import record

HOLD = Event(0.0, "note", text="any words", subkind="hold replies", data=EventData(link=("a", "b")))


def test_each_kind_has_a_row_and_each_state_can_end() -> None:
    assert sorted(["", *KINDS]) == sorted([*get_args(Kind), *get_args(Subkind)])
    for kind, info in KINDS.items():
        assert {KINDS[end].about for end in info.ended_by} == ({info.about} if info.state else set()), kind


def test_a_state_lasts_until_an_event_of_the_same_server_or_link_ends_it() -> None:
    events = [
        Event(0.0, "pause", "a"),
        Event(0.0, "resume", "b"),
        Event(0.0, "kill", "a"),
        Event(0.0, "crash", "a"),
        Event(0.0, "tap", "a", "b"),
        Event(0.0, "tap", "a", "b"),
        HOLD,
        Event(0.0, "tap", "a", "b", subkind="untap"),
    ]
    assert [(span.state, span.target, span.begin, span.end) for span in spans(events)] == [
        ("paused", ("a",), 0, 2),
        ("dead", ("a",), 2, None),
        ("unreliable", ("a", "b"), 4, 5),
        ("unreliable", ("a", "b"), 5, 7),
        ("replies held", ("a", "b"), 6, None),
    ]


def test_held_replies_are_a_fault_of_a_link_whatever_their_text() -> None:
    assert describe_event(HOLD) == "a > b: replies are held back"
    assert all(EventSelector(TraceFilter(kinds=(name,))).fits(HOLD) for name in ("fault", "note"))


@pytest.mark.parametrize(
    ("kind", "text", "subkind", "data"),
    [
        ("note", "the replies of b to a are held back", "hold replies", {"link": ("a", "b")}),
        ("note", "the replies of b to a are released", "release replies", {"link": ("a", "b")}),
        ("note", "the episode begins at …", "stop message", {"link": ("a", "b"), "call": 7, "is_reply": True}),
        ("note", "the stopped messages go on", "release messages", {}),
        ("note", "the action waits for the stopped messages, so they go on", "abandon episode", {}),
        ("note", "a comes 2.0 ms late to the Lock at a.go:3", "late lock", {"seconds": 0.002, "place": "a.go:3"}),
        ("note", "12 events were left out here: of a long run, beginning and end are kept", "gap", {"count": 12}),
        ("note", "storm: cut 0.50, pause 0.10, 2 deaths", "storm", {}),
        ("note", "attack: lose disk 0.5 a", "attack", {"fault": "lose disk"}),
        ("note", "> put a '12 events were left out here'", "", {}),
        ("log", "the stopped messages go on", "", {}),
        ("tap", "no faults", "untap", {}),
        ("disk fault", "no faults", "sound disk", {}),
        ("disk fault", "0.1 s slower, syncs fail", "faulty disk", {}),
        ("disk fault", "lost, and replaced by an empty disk", "", {}),
        ("fail", "no reply within 0.5 s", "", {"reason": "timeout"}),
        ("fail", "network: the request or its reply was lost", "", {}),  # real processes wrote this for any reason
    ],
)
def test_an_old_trace_gets_its_data_when_it_is_read(
    tmp_path: Path, kind: Kind, text: str, subkind: str, data: dict[str, Any]
) -> None:
    write(
        tmp_path / "old", Header(world="sim", package="p"), [Event(0, "reply", "a", "b", 7), Event(0, kind, text=text)]
    )
    _, (_, event) = read(tmp_path / "old")
    assert (event.kind, event.text, event.subkind, event.data) == (kind, text, subkind, EventData(**data))


def test_a_new_trace_needs_no_upgrade(tmp_path: Path) -> None:
    file = record(tmp_path)
    _, *lines = file.read_bytes().splitlines()
    assert [msgspec.json.decode(line, type=Event) for line in lines] == read(file)[1]


@pytest.mark.parametrize(
    ("value", "cut", "large"),
    [
        (["a … (b)", 1], False, False),
        ([["x" * 600]], True, False),
        ([b"\xff" * 600], True, False),
        (list(range(600)), True, False),
        (dict.fromkeys(range(600)), True, False),
        (["x" * 2 * MAX_DECODED_BYTES], True, True),
    ],
)
def test_a_cut_body_is_recognised(value: Any, cut: bool, large: bool) -> None:
    body = body_of(msgspec.msgpack.encode(value))
    assert (is_truncated(body), is_truncated(body, large=True)) == (cut, large)
