"""Find the values of a log, and their instances, in the requests of an agreement.

A solution names its messages freely. The *value* of a request is the field with a usual name such as `value`, or
else the first one that has records in it.
"""

import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from labs.story.abbreviate_messages import is_count, parts_of
from labs.story.call_outcomes import Call
from labs.story.message_text import named_content
from labs.story.relevance import FIELD_PATTERNS, enclosed_name
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import NamedMessage

VALUE_FIELD: Final = re.compile(r"v|v_?a|val|values?|decisions")
BALLOT_FIELD: Final = re.compile(r".*ballot.*|n|n_?[ap]|.*num(ber)?|round|proposal_?id")
"""Patterns for the names of the fields that hold values or ballots, in lowercase. A ballot may be a record, too."""

Place = tuple[frozenset[str], int | None]
"""A group of replicas, and an instance of its log."""


class LogValue(NamedTuple):
    """A value in an instance of a group's log."""

    group: frozenset[str]
    instance: int | None
    """None if the request does not show it."""
    value: Any


def entries_in(run: TraceIndex, call: Call) -> Iterator[LogValue]:
    """Yield the values in a request."""
    for instance, value in values_in_record(without_envelope(call)):
        yield LogValue(run.groups.group(call.src), instance, value)


def without_envelope(call: Call) -> Any:
    request = named_content(call.request)
    if enclosed_name(request):
        return next(part for part in parts_of(request).values() if isinstance(part, NamedMessage))
    return request


def values_in_record(record: Any) -> list[tuple[int | None, Any]]:
    """Return the values of a record with their instances. It names a single instance, or lists several."""
    fields = parts_of(record)
    instance = _instance_of(record)
    values = [part for name, part in fields.items() if _is_value_field(name, part)]
    values = values or [part for name, part in fields.items() if _has_operation(name, part)]
    if not values:
        return []
    return _listed_values(values[0]) if instance is None else [(instance, _unwrapped(values[0]))]


def _listed_values(part: Any) -> list[tuple[int | None, Any]]:
    """Read `{7: value}`, `[[7, value]]` or `[Decision(seq=7, value)]`. Anything else is one value without instance."""
    listed: list[tuple[int | None, Any]] = []
    for key, item in parts_of(part).items():
        if isinstance(part, dict) and str(key).isdecimal():
            listed.append((int(key), _unwrapped(item)))
        elif isinstance(part, list) and isinstance(item, list) and len(item) > 1 and is_count(item[0]):
            listed.append((item[0], _unwrapped(item[-1])))
        elif isinstance(part, list) and _is_decision(item):
            listed += values_in_record(item)
    return listed or [(None, _unwrapped(part))]


def _is_decision(record: Any) -> bool:
    """Whether a record has just an instance and its value. A client's operation may have a `seq`, too, but has more."""
    return len(parts_of(record)) == len(("instance", "value")) and _instance_of(record) is not None


def _instance_of(record: Any) -> int | None:
    for name, part in parts_of(record).items():
        if FIELD_PATTERNS["instance"].fullmatch(str(name).lower()) and is_count(part):
            return int(part)
    return None


def _is_value_field(name: object, part: Any) -> bool:
    return bool(VALUE_FIELD.fullmatch(str(name).lower())) and part not in (None, "", [], {})


def _has_operation(name: object, part: Any) -> bool:
    """Whether a field has a record or encoded data, and is no ballot."""
    if BALLOT_FIELD.fullmatch(str(name).lower()):
        return False
    if isinstance(part, NamedMessage):
        return not BALLOT_FIELD.fullmatch(part.name.lower())
    is_encoded = isinstance(part, dict) and set(part) == {"hex"}
    return is_encoded or any(_has_operation(*each) for each in parts_of(part).items())


def _unwrapped(value: Any) -> Any:
    """Return the only record or text in nested lists, such as a batch of one operation with its proposer's number."""
    while isinstance(value, list):
        others = [item for item in value if not is_count(item)]
        if len(others) != 1:
            break
        (value,) = others
    return value


def contains(body: Any, value: Any) -> bool:
    return body == value or any(contains(part, value) for part in parts_of(body).values())
