"""Test that messages get the names of their fields, also inside encoded entries of a log."""

import sys
from typing import Any

import msgspec
import pytest

from common.protocol import Config, Done, Value
from common.wire import Record, Request, encode
from labs.course import inherited_course
from labs.traces.event_text import content, format_value, is_lower_layer
from labs.traces.events import Event
from labs.traces.field_names import with_field_names
from labs.traces.filters import EventSelector, TraceFilter
from labs.traces.message_bodies import body_of
from labs.traces.message_shapes import MAX_SHAPES_BYTES, Shape, shapes_in


class Reconfigure(Record, tag=True):
    config: Config


class Change(Record):
    key: str
    value: str
    number: int


class Order(Request[Value | Done]):
    change: Change


class Agree(Request[list[str]]):
    seq: int
    entry: bytes


SHAPES = msgspec.to_builtins(shapes_in([sys.modules[__name__]]))
CONFIG = Config(3, [7, 7], {7: ["a"]})


def call(request: Request[Any], reply: Any = None, number: int = 1) -> list[Event]:
    who = "a", "b", number, type(request).__name__
    return [
        Event(1.0, "request", *who, body_of(encode(request))),
        Event(1.0, "arrive", *who),
        Event(1.0, "reply", *who, body_of(encode(reply))),
        Event(1.0, "return", *who),
    ]


def words(events: list[Event], shapes: Any = SHAPES) -> list[str]:
    _, *messages = with_field_names([Event(0.0, "start", "a", body=shapes), *events])
    with_body = [each for each in messages if each.body is not None]
    return [format_value(content(each), each.method if each.kind == "request" else "") for each in with_body]


def test_nested_records_and_replies_have_names() -> None:
    texts = words(call(Order(Change("k", "v", 1)), Value("x")))
    assert texts == ['Order(change=Change(key="k", value="v", number=1))', 'Value(value="x")']


def test_a_list_of_texts_is_not_taken_for_a_reply_with_a_name() -> None:
    assert words(call(Agree(1, b""), ["first", "x"]))[1] == '["first", "x"]'


@pytest.mark.parametrize(
    ("entry", "shown"),
    [
        (encode((5, Reconfigure(CONFIG))), '[5, Reconfigure(config=Config(num=3, shards=[7, 7], groups={"7":["a"]}))]'),
        (encode([Change("k", "v", 1)]), '[Change(key="k", value="v", number=1)]'),
        (encode([encode([1, 2])]), "[[1, 2]]"),
        (encode([Change("k", "v" * 900, 1), 2]), '[["k", "… (cut)"]]'),
        (encode([1, 2]) + b"more", '{"hex":"9201026d6f7265"}'),
        (b"\xdd\xff\xff\xff\xff", '{"hex":"ddffffffff"}'),
        (b"\xff\xfe", '{"hex":"fffe"}'),
    ],
)
def test_messagepack_inside_bytes_is_decoded_as_far_as_it_was_kept(entry: bytes, shown: str) -> None:
    assert words(call(Agree(1, entry))) == [f"Agree(seq=1, entry={shown})"]


@pytest.mark.parametrize(
    ("wish", "found"),
    [
        (TraceFilter(key="k"), True),
        (TraceFilter(key="v"), False),
        (TraceFilter(config=7), True),
        (TraceFilter(values=("Change",)), True),
    ],
)
def test_a_search_uses_the_named_field_or_else_all_fields(wish: TraceFilter, found: bool) -> None:
    events = with_field_names([Event(0.0, "start", "a", body=SHAPES), *call(Agree(1, encode(Change("k", "v", 7))))])
    assert bool(list(EventSelector(wish).of(events))) == found


def test_a_body_that_does_not_fit_its_class_gets_no_names() -> None:
    assert words([Event(1.0, "request", "a", "b", 1, "Order", ["k", 2])]) == ['Order("k", 2)']


@pytest.mark.parametrize(
    "shapes",
    [
        "text",
        [{"name": "Order", "fields": {"x": 99}, "reply": -5}],
        [{"name": "Order", "fields": {"x": ["or", *[["or", 0, 0, 0]] * 50]}, "reply": {}}],
        [{"name": "Order", "fields": {"x" * MAX_SHAPES_BYTES: "any"}, "reply": 0}],
    ],
)
def test_invalid_shapes_give_no_names(shapes: Any) -> None:
    request = Event(1.0, "request", "a", "b", 1, "Order", [[[[[[[[1]]]]]]]])
    assert words([request], shapes) == ["Order([[[[[[[1]]]]]]])"]


def test_a_trace_without_shapes_gets_the_names_of_official_messages() -> None:
    (ping,) = with_field_names([Event(1.0, "request", "a", "vs", 1, "Ping", ["a", 2])], inherited_course())
    assert format_value(content(ping)) == 'Ping(me="a", viewnum=2)'


def test_only_requests_of_other_packages_are_of_the_layer_below() -> None:
    from lab3_shardkv import roles

    below = {shape.name for shape in shapes_in([roles], "lab3_shardkv") if shape.below}
    assert {"Prepare", "Accept"} <= below
    assert not {"Offer", "Join", "GetShards"} & below


def test_the_request_of_a_clerk_is_never_of_the_layer_below() -> None:
    shapes = [Shape("Agree", reply="any", below=True)]
    for role, expected in (("server", True), ("clerk", False)):
        _, request, *_ = with_field_names([Event(0.0, "start", "a", body=shapes, text=role), *call(Agree(1, b""))])
        assert is_lower_layer(request) == expected
