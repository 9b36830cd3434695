"""Decide whether a message is about the subject of a failure, about something else, or neither.

A solution defines its own messages. So this module can only look at the texts in them, and for the usual field names.
`topic_of` asks these questions in order, about a request and its replies together:

1. Does it name another instance than the subject's? Then it is about something "other".
2. Does it have a table with the key? Then it is "data".
3. Does it have a value in dispute? Then it is about the "subject".
4. Does it have a field called `key`? Then that field decides between "subject" and "other".
5. Does it name another shard? Then it is "other".
6. Does it contain the key anywhere? Then it is about the "subject".
7. Is it an empty table for the key's shard, or too large for the trace? Then it is "data".
8. Does it name the subject's shard or instance? Then it is about the "subject". Otherwise it is "neither".
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, Literal

import msgspec

from common.protocol import Join, Leave, Query
from labs.story.abbreviate_messages import is_count, is_id, parts_of
from labs.traces.event_text import NamedMessage, content, format_value
from labs.traces.events import Event, Subject
from labs.traces.field_names import bytes_from_hex
from labs.traces.message_bodies import is_truncated

MIN_SUBSTRING_LENGTH: Final = 5
"""A value with at least this many characters is also recognised inside a longer text, such as a Get's result."""
FIELD_PATTERNS: Final = {
    "shard": re.compile(r"shard_?(s|ids?|nums?|index|idx|no)?"),
    "instance": re.compile(r"(seq|instance|slot)_?(s|id|num)?|wanted|news"),
    "view": re.compile(r"view_?(num|number|no|id)?"),
}
"""Patterns for the names of the fields that hold a shard, an instance or a view. They match names in lowercase."""
REQUESTS_WITHOUT_SHARD: Final = frozenset(name.lower() for name in (Join.__name__, Leave.__name__, Query.__name__))
"""The requests to the shard master that are about no single shard.

A solution may use one record for all requests to the shard master. In these requests, the record's field for the shard
is unused, and must be ignored.
"""
VALUE_PREFIX_LENGTH: Final = 60
"""A longer value is recognised by this many of its first characters, because the trace cuts long messages."""
MIN_CONFIGURATION_FIELDS: Final = 3
"""A configuration has a number, shards and groups. Skipping smaller records saves much time in a long trace."""
MAX_WANTED_VALUES: Final = 2
"""A shortened message keeps at most this many of the values in dispute, the last ones."""

Topic = Literal["subject", "data", "neither", "other"]
"""How a call is related to the subject. It has:

- subject: an operation on the key, a value in dispute, the shard or the instance.
- data: a table with the key, an empty table of its shard, or a message so large that the trace has left it out.
- neither: nothing of these kinds.
- other: only another key, shard or instance.
"""


def topic_of(messages: list[Event], subject: Subject) -> Topic:
    """Return the topic of a request with its replies."""
    by_number = _by_number(messages, subject)
    if by_number == "other" and subject.instance is not None:  # the same value may be proposed in another instance
        return "other"
    if subject.key and any(stored_value(message, subject.key) is not None for message in messages):
        return "data"
    if any(disputed_values_in(message, subject) for message in messages):
        return "subject"
    keys = keys_in([content(message) for message in messages]) if subject.key else set()
    is_key_unused = keys == {""} and by_number == "subject"  # one record may serve for operations and for transfers
    if keys and not is_key_unused:
        return "subject" if subject.key in keys else "other"
    if subject.shard is not None and _is_without_shard(messages[0]):
        return "neither"
    if by_number == "other":
        return "other"
    if subject.key and any(has_text(message.body, subject.key, whole=True) for message in messages):
        return "subject"
    if by_number == "subject" and subject.key and any(map(has_empty_table, messages)):
        return "data"
    return "data" if any(is_truncated(message.body, large=True) for message in messages) else by_number


def stored_value(message: Event, key: str) -> str | None:
    """Return the value that a table in this message has for a key, or None if there is no such table."""
    return _stored(content(message), key)


def _stored(body: Any, key: str) -> str | None:
    if isinstance(body, dict) and isinstance(body.get(key), str):
        return str(body[key])
    for part in parts_of(body).values():
        value = _stored(part, key)
        if value is not None:
            return value
    return None


def _is_without_shard(request: Event) -> bool:
    return any(str(text).lower() in REQUESTS_WITHOUT_SHARD for text in _texts(request.body))


def _by_number(messages: list[Event], subject: Subject) -> Topic:
    """Return the topic of these messages, judged only by the shards or instances that they name."""
    for name, number in (("instance", subject.instance), ("shard", subject.shard)):
        if number is None:
            continue
        named: set[int] = set()
        for message in messages:
            named |= numbers_named(content(message), name)
        if number in named:
            return "subject"
        if named:
            return "other"
    return "neither"


def numbers_named(body: Any, name: str) -> set[int]:
    """Return the numbers of the shards, instances or views in a message. `name` says which of the three.

    Instances are not searched for inside a value or a list, because there `seq` numbers the requests of a client.
    """
    if isinstance(body, int | str):
        return set()
    if isinstance(body, list) and len(body) == 1:  # Go sends one struct as its only parameter
        body = body[0]
    numbers: set[int] = set()
    is_configuration = _configuration(body) is not None
    for field, value in parts_of(body).items():
        if FIELD_PATTERNS[name].fullmatch(str(field).lower()) and not is_configuration:
            if name == "instance" and is_count(value):  # other instances in the message are not its topic
                return {value}
            numbers.update(_numbers(value))
        # Look for instances only in nested records, and not in a field such as `v` or `value`.
        if name != "instance" or (isinstance(value, NamedMessage) and not str(field).lower().startswith("v")):
            numbers |= numbers_named(value, name)
    return numbers


def enclosed_name(body: Any) -> str:
    """If a message names its instance only in a record inside it, return the name of that record. Otherwise ""."""
    parts = parts_of(body)
    records = [part for part in parts.values() if isinstance(part, NamedMessage)]
    if len(records) != 1 or any(FIELD_PATTERNS["instance"].fullmatch(str(field).lower()) for field in parts):
        return ""
    is_of_a_client = "key" in records[0].fields or any(map(is_id, records[0].fields.values()))
    return records[0].name if numbers_named(records[0], "instance") and not is_of_a_client else ""


def _numbers(value: Any) -> Iterator[int]:
    """Yield a number, the numbers of a list, the first number of each pair, or the keys of a table."""
    if isinstance(value, dict):
        yield from (int(key) for key in value if str(key).isdecimal())
        return
    items = value if isinstance(value, list) else [value]
    for item in items:
        first = item[0] if isinstance(item, list) and item else item
        if is_count(first):
            yield first


def configurations(body: Any) -> Iterator[tuple[int, list[int]]]:
    """Yield the number of each configuration in a message, and the owners of its shards."""
    if configuration := _configuration(body):
        yield configuration
    for part in parts_of(body).values():
        yield from configurations(part)


def has_configuration(message: Event) -> bool:
    """Whether a request or a reply contains a configuration."""
    return any(configurations(content(message)))


def _configuration(record: Any) -> tuple[int, list[int]] | None:
    """If a record is a configuration, return its number and the owners of its shards."""
    if isinstance(record, list) or len(parts_of(record)) < MIN_CONFIGURATION_FIELDS:
        return None
    fields = {str(field).lower(): value for field, value in parts_of(record).items()}
    match fields:
        case {"num": int(number), "shards": [_, *_] as owners, "groups": _} if all(map(is_count, owners)):
            return number, list(owners)
    return None


def keys_in(body: Any) -> set[str]:
    """Return the values of all fields that are called `key` or `keys`."""
    keys = set()
    for field, value in parts_of(body).items():
        if str(field).lower() == "key" and isinstance(value, str):
            keys.add(value)
        elif str(field).lower() == "keys" and isinstance(value, list):
            keys.update(each for each in value if isinstance(each, str))
        keys |= keys_in(value)
    return keys


def disputed_values_in(message: Event, subject: Subject) -> list[str]:
    """Return the values in dispute that are in this request or reply.

    If the subject has a key, the values count only if the message contains that key, too.
    """
    if not subject.values:
        return []
    texts = list(_texts(message.body))
    if not subject.key:
        return [value for value in subject.values if _count(texts, value, may_be_part=False)]
    if not _count(texts, subject.key, may_be_part=False):
        return []
    if _is_about_another_key(message, subject.key):
        return []
    values = []
    for value in subject.values:
        if not value and is_get_request(message):  # a Get often has an unused, empty field for the value
            continue
        needed = 2 if value == subject.key else 1  # one occurrence is the key itself
        if _count(texts, value[:VALUE_PREFIX_LENGTH], may_be_part=len(value) >= MIN_SUBSTRING_LENGTH) >= needed:
            values.append(value)
    return values


def _is_about_another_key(message: Event, key: str) -> bool:
    """Whether a message names other keys only. It may still contain the text of this key, as the value of another."""
    keys = keys_in(content(message)) - {""}
    return bool(keys) and key not in keys and stored_value(message, key) is None


def is_get_request(message: Event) -> bool:
    """Whether a request asks for a Get, or passes one on."""
    return any(str(text).lower().endswith("get") for text in (message.method, *_texts(message.body)))


def has_text(body: Any, text: str, whole: bool = False) -> bool:
    """Whether the body of a message has this text. Unless `whole` is true, a part of a longer text counts, too."""
    return _count(list(_texts(body)), text, may_be_part=not whole) > 0


def has_empty_table(message: Event) -> bool:
    """Whether a message has a table without entries, as a transfer of no data does."""
    return bool(message.body) and _has_empty_table(content(message))  # Go sends a reply without fields as {}


def _has_empty_table(body: Any) -> bool:
    return body == {} or any(map(_has_empty_table, parts_of(body).values()))


def has_table_of_clients(body: Any) -> bool:
    """Whether a message has a table whose keys, if there are any, are all numbers, such as the ids of clients."""
    if isinstance(body, dict) and all(str(key).lstrip("-").isdecimal() for key in body):
        return True
    return any(map(has_table_of_clients, parts_of(body).values()))


def wanted_texts(subject: Subject, values: Sequence[str]) -> list[str]:
    """Return the texts that a shortened message with these disputed values should keep, the most important first."""
    wanted = [format_value(text) for text in (*values[-MAX_WANTED_VALUES:], subject.key) if text]
    if (shard := subject.shard) is not None:
        # The forms with a space match a field of the message itself. The others match a field of a nested record.
        wanted += [f"shard={shard}", f"Shard={shard}", f'"shard" {shard}', f'"Shard":{shard}', f'"Shard" {shard}']
    return wanted


def _count(texts: list[str | bytes], value: str, may_be_part: bool) -> int:
    """Return how often a value is among the `texts` of a message, as a text of its own or in encoded data.

    If `may_be_part` is true, a longer text that contains the value counts, too.
    """
    encoded = msgspec.msgpack.encode(value)
    count = 0
    for text in texts:
        if isinstance(text, bytes):
            count += text.count(encoded)
        elif text == value or (may_be_part and value in text):
            count += 1
    return count


def _texts(body: Any) -> Iterator[str | bytes]:
    """Yield all strings in a body, including the names of fields. Encoded data is yielded as bytes if possible."""
    match body:
        case str():
            yield body
        case {"hex": str(digits)} if len(body) == 1:
            yield bytes_from_hex(digits) or digits
        case dict():
            for name, value in body.items():
                yield name
                yield from _texts(value)
        case list():
            for value in body:
                yield from _texts(value)
