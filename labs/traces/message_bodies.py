"""Convert the bodies of messages to JSON for the trace, and cut long ones."""

import math
import re
from functools import lru_cache
from typing import Any, Final

import msgspec

from common.checks import LONG_ARRAY

MAX_BODY_LENGTH: Final = 500
"""About this many characters of a body are kept. A note says how long the whole body was."""
VALUE_OVERHEAD: Final = 2
"""Each value counts as this many characters, in addition to its text."""
MAX_DECODED_BYTES: Final = 16 * 1024
"""Parts of a body with more encoded bytes than this are not decoded, because they would be cut anyway."""

_TRUNCATION_MARK: Final = re.compile(r"… \((?P<size>\d{1,18}) (?P<unit>characters|bytes|more)\)\Z")
"""Ends a text that was cut, or stands for values that were left out. These marks are part of the file format."""

_parts: msgspec.msgpack.Decoder[list[msgspec.Raw]] = msgspec.msgpack.Decoder(list[msgspec.Raw])


def body_of(encoded: bytes | msgspec.Raw) -> Any:
    """Convert an encoded body (the params or the result in MessagePack) to a value for JSON.

    Do not change the result, because equal bodies may share it.
    """
    raw = memoryview(encoded)
    if len(raw) <= MAX_DECODED_BYTES:
        return _small_body(bytes(raw))
    if bytes(raw[:1]) == LONG_ARRAY:  # an array with so many items could need too much memory
        return _left_out(raw)
    try:
        parts = _parts.decode(raw)
    except msgspec.DecodeError, RecursionError:
        return _left_out(raw)
    return to_json_value(parts)


@lru_cache(maxsize=256)  # many messages are sent again and again, such as Pings
def _small_body(encoded: bytes) -> Any:
    return to_json_value(_decoded(encoded))


def to_json_value(value: Any) -> Any:
    """Convert a value for JSON, and cut it if it is long. Bytes become text if they are UTF-8, else {"hex": "…"}."""
    return _Truncator().cut(value)


def truncate_text(text: str, max_length: int) -> str:
    """Return at most `max_length` characters of a text. If the text is longer, add its full length."""
    return text if len(text) <= max_length else f"{text[:max_length]}… ({len(text)} characters)"


def is_truncated(body: Any, large: bool = False) -> bool:
    """Whether the trace has left out a part of this body. With `large`, only parts over `MAX_DECODED_BYTES` count."""
    match body:
        case str() if mark := _TRUNCATION_MARK.search(body):
            return not large or (mark["unit"] == "bytes" and int(mark["size"]) > MAX_DECODED_BYTES)
        case list():
            return any(is_truncated(item, large) for item in body)
        case dict():
            return ("…" in body and not large) or is_truncated([*body, *body.values()], large)
    return False


def _decoded(raw: Any) -> Any:
    try:
        return msgspec.msgpack.decode(raw)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError, ValueError, TypeError:
        return bytes(memoryview(raw))  # invalid data is shown as bytes


def _left_out(raw: Any) -> str:
    return f"… ({len(memoryview(raw))} bytes)"


class _Truncator:
    """Copies a value, and leaves out everything beyond the limit for one body."""

    def __init__(self) -> None:
        self._room = MAX_BODY_LENGTH

    def cut(self, value: Any) -> Any:
        # The parts of a large body are decoded one by one, because all of them together could fill our memory.
        if isinstance(value, msgspec.Raw):
            value = _left_out(value) if len(memoryview(value)) > MAX_DECODED_BYTES else _decoded(value)
        self._room -= VALUE_OVERHEAD
        match value:
            case None | bool() | int():
                return value
            case float():
                return value if math.isfinite(value) else str(value)
            case str():
                return self._text(value)
            case bytes():
                return self._binary(value)
            case list() | tuple():
                return self._items(value)
            case dict():
                return self._fields(value)
            case msgspec.msgpack.Ext():
                return {"ext": value.code, **self._hex(bytes(value.data))}
        return self._text(str(value))

    def _text(self, text: str) -> str:
        text = text if text.isascii() else text.encode(errors="replace").decode()  # JSON cannot hold lone surrogates
        cut = truncate_text(text, max(0, self._room))
        self._room -= len(text)
        return cut

    def _binary(self, data: bytes) -> Any:
        try:
            return self._text(data.decode())
        except UnicodeDecodeError:
            return self._hex(data)

    def _hex(self, data: bytes) -> dict[str, str]:
        digits = self._text(data[: MAX_BODY_LENGTH + 1].hex())
        if len(data) <= MAX_BODY_LENGTH + 1:
            return {"hex": digits}
        kept_digits, _, _ = digits.partition("…")
        return {"hex": f"{kept_digits}… ({len(data)} bytes)"}

    def _items(self, items: Any) -> list[Any]:
        kept: list[Any] = []
        for number, item in enumerate(items):
            if self._room <= 0:
                return [*kept, f"… ({len(items) - number} more)"]
            kept.append(self.cut(item))
        return kept

    def _fields(self, fields: dict[Any, Any]) -> dict[str, Any]:
        kept: dict[str, Any] = {}
        for number, (key, value) in enumerate(fields.items()):
            if self._room <= 0:
                return kept | {"…": f"{len(fields) - number} more"}
            name = self.cut(key)
            kept[name if isinstance(name, str) else str(name)] = self.cut(value)
        return kept
