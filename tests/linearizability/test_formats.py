"""Test that histories of other programs get the right verdict, or are refused with a reason."""

import json

import pytest

from labs.linearizability import check
from labs.linearizability.reading import BadLine, read


def in_turn(*operations, end="return"):
    """Return JSON lines in which one client does these operations one after the other."""
    return "\n".join(
        json.dumps({"client": 1, "key": "k", "call": 2 * number, end: 2 * number + 1, **each})
        for number, each in enumerate(operations)
    )


def put(value, **more):
    return {"op": "put", "value": value, **more}


def get(result, **more):
    return {"op": "get", "result": result, **more}


def verdict(text):
    return check(read(text.encode()))


@pytest.mark.parametrize(("op", "after"), [("put", "b"), ("append", "ab")])
def test_a_failed_write_has_no_effect(op, after):
    writes = put("a", result=True), put("b", op=op, result=False)
    assert verdict(in_turn(*writes, get("a"))).ok is True
    assert verdict(in_turn(*writes, get(after))).ok is False


@pytest.mark.parametrize("name", ["ret", "end", "Return", "return_"])
def test_another_name_for_return_is_refused(name):
    with pytest.raises(BadLine, match=f'line 1: unknown field "{name}"'):
        verdict(in_turn(put("a"), put("b"), get("a"), end=name))


@pytest.mark.parametrize(
    "more", [{"result": "no"}, {"result": 0}, {"ok": False}, {"error": "full"}, {"status": 503}, {"type": "fail"}]
)
def test_another_way_to_record_a_failure_is_refused(more):
    with pytest.raises(BadLine, match='Write "result": false'):
        verdict(in_turn(put("a", **more)))
