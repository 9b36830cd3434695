"""Format the variables of a server, and their changes, as single lines of a limited width."""

import re
from typing import Final

from labs.traces.variables import Change, Value

DID_NOT_EXIST: Final = "(did not exist)"
REMOVED: Final = "(removed)"
CONTEXT: Final = 12
"""This many characters are shown before the first difference of two long texts."""
MAX_LEADING_ENTRIES: Final = 3
"""Of a collection that does not fit, at most this many entries are shown before the gap."""
MAX_TUPLE_FIELDS: Final = 5
"""A tuple up to this size is cut like a record, and not like a collection."""
MIN_PART_WIDTH: Final = 12
"""A part is left out rather than cut to fewer characters than this."""

_LENGTH_NOTE: Final = re.compile(r" \((?P<length>[\d,]+ \w+), checksum \w+\)$")
"""The end of a scalar that a reader has abbreviated."""


def full_text(value: Value) -> str:
    """Format a value on one line, however long."""
    if value.kind == "scalar":
        return value.text
    parts = [_label(value, key) + full_text(part) for key, part in value.parts.items()]
    return _enclosed(value, parts if value.is_whole else ["…", *parts])


def one_line(value: Value, width: int) -> str:
    """Format a value in at most `width` characters, such as `{0, 1, 2, … 99} (100 members)` or `Op(key="a", …)`."""
    text = whole_line(value, width)
    if text is not None:
        return text
    if value.kind == "scalar":
        return _short_scalar(value.text, width)
    has_fields = value.kind == "record" or (value.text == "tuple" and value.size <= MAX_TUPLE_FIELDS)
    return _cut_end(_short_record(value, width) if has_fields else _short_collection(value, width), width)


def whole_line(value: Value, width: int) -> str | None:
    """Format a value with all its parts. Return None if that takes more than `width` characters."""
    if value.kind == "scalar":
        text = _without_checksum(value.text)
        return text if len(text) <= width else None
    if not value.is_whole:
        return None
    parts = []
    room = width
    for key, part in value.parts.items():
        label = _label(value, key)
        part_text = whole_line(part, room - len(label)) if room > 0 else None
        if part_text is None:
            return None
        parts.append(label + part_text)
        room -= len(parts[-1]) + len(", ")
    text = _enclosed(value, parts)
    return text if len(text) <= width else None


def change_texts(change: Change, width: int) -> tuple[str, str]:
    """Format the old and the new side of a change, each in `width` characters. Of long texts, show the difference."""
    old, new = change.old, change.new
    if old is None or new is None:
        return (
            DID_NOT_EXIST if old is None else one_line(old, width),
            REMOVED if new is None else one_line(new, width),
        )
    if old.kind == new.kind == "scalar":
        return _scalar_change(old.text, new.text, width)
    return one_line(old, width), one_line(new, width)


def size_text(value: Value) -> str:
    """Return the size of a collection, such as "100 members"."""
    one, many = ("member", "members") if value.kind == "set" else ("entry", "entries")
    return f"{value.size:,} {one if value.size == 1 else many}"


# --- values with parts -----------------------------------------------------------------------------------------------


def _label(value: Value, key: str) -> str:
    if value.kind == "record":
        return f"{key}="
    return f"{key}: " if value.kind == "map" else ""


def _enclosed(value: Value, parts: list[str]) -> str:
    inside = ", ".join(parts)
    if value.kind == "record":
        return f"{value.text}({inside})"
    if value.kind == "list":
        if value.text != "tuple":
            return f"[{inside}]"
        return f"({inside},)" if value.size == len(value.parts) == 1 else f"({inside})"
    return f"{{{inside}}}"


def _short_record(value: Value, width: int) -> str:
    """Format the first fields of a record. The last of them may be cut."""
    parts: list[str] = []
    for number, (key, part) in enumerate(value.parts.items(), 1):
        rest = [] if number == len(value.parts) else ["…"]
        room = width - len(_enclosed(value, [*parts, _label(value, key), *rest]))
        text = whole_line(part, room)
        if text is None and room < MIN_PART_WIDTH:
            break
        parts.append(_label(value, key) + (text or one_line(part, room)))
    is_complete = value.is_whole and len(parts) == len(value.parts)
    return _enclosed(value, parts if is_complete else [*parts, "…"])


def _short_collection(value: Value, width: int) -> str:
    """Format the first entries of a collection, its last entry, and its size."""
    size = f" ({size_text(value)})"
    keys = list(value.parts)
    room = width - len(size) - len(_enclosed(value, ["… "]))
    label = _label(value, keys[-1]) if keys else ""
    if not keys or (room - len(label) < MIN_PART_WIDTH and not whole_line(value.parts[keys[-1]], room - len(label))):
        return _enclosed(value, ["…"]) + size
    last = label + one_line(value.parts[keys[-1]], room - len(label))
    room -= len(last)
    first = []
    for key in keys[:-1][:MAX_LEADING_ENTRIES] if value.is_whole else []:
        text = whole_line(value.parts[key], room - len(_label(value, key)) - len(", "))
        if text is None:
            break
        first.append(_label(value, key) + text)
        room -= len(first[-1]) + len(", ")
    gap = "… " if len(first) + 1 < value.size else ""
    return _enclosed(value, [*first, gap + last]) + size


# --- scalars ---------------------------------------------------------------------------------------------------------


def _split_note(text: str) -> tuple[str, str]:
    """Split a scalar into its content and the note about its length, which is "" unless a reader abbreviated it."""
    note = _LENGTH_NOTE.search(text) if text.endswith(")") else None
    return (text[: note.start()], f" ({note['length']})") if note else (text, "")


def _without_checksum(text: str) -> str:
    return "".join(_split_note(text))


def _short_scalar(text: str, width: int) -> str:
    """Remove the middle of a scalar that is too long."""
    content, note = _split_note(text)
    if width - len(note) < MIN_PART_WIDTH:
        note = ""
    room = width - len(note)
    if len(content) <= room:
        return content + note
    end = max(0, room - 1) // 2
    return _cut_end(content, room - end) + content[len(content) - end :] + note


def _scalar_change(old: str, new: str, width: int) -> tuple[str, str]:
    (old_content, old_note), (new_content, new_note) = _split_note(old), _split_note(new)
    if (old_content, old_note) == (new_content, new_note):  # they differ in the part that the reader has left out
        return _cut_start(old, width), _cut_start(new, width)
    if max(len(old_content + old_note), len(new_content + new_note)) <= width:
        return old_content + old_note, new_content + new_note
    if width - max(len(old_note), len(new_note)) < 2 * CONTEXT:
        old_note = new_note = ""
    pairs = enumerate(zip(old_content, new_content, strict=False))
    common = next((at for at, (one, other) in pairs if one != other), min(len(old_content), len(new_content)))
    if _is_end_shifted(old, new, common):
        return _end_of(old_content, old_note, width), _end_of(new_content, new_note, width)
    start = max(0, common - min(CONTEXT, width // 3))
    return _part_of(old_content, old_note, start, width), _part_of(new_content, new_note, start, width)


def _is_end_shifted(old: str, new: str, common: int) -> bool:
    """Whether two scalars of different lengths have the same `common` characters up to a gap that a reader has left.

    The characters after the gap do not line up then. Strings usually grow at the end, so the end is of interest.
    """
    notes = [_split_note(text)[1] for text in (old, new)]
    gaps = [text.find("…") for text, note in zip((old, new), notes, strict=True) if note]
    return notes[0] != notes[1] and common >= min(*gaps, len(old) - 1, len(new) - 1)


def _end_of(content: str, note: str, width: int) -> str:
    return _cut_start(content, width - len(note)) + note


def _part_of(content: str, note: str, start: int, width: int) -> str:
    return _cut_end(f"…{content[start:]}" if start > 1 else content, width - len(note)) + note


def _cut_end(text: str, width: int) -> str:
    return text if len(text) <= width else text[: max(0, width - 1)] + "…"


def _cut_start(text: str, width: int) -> str:
    return text if len(text) <= width else "…" + text[len(text) - max(0, width - 1) :]
