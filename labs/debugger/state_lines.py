"""Format the variables of a server, and their changes, as lines for the terminal."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from rich.text import Text

from labs.debugger.worker_protocol import ChangeText
from labs.support.text import printable_line
from labs.traces.variable_text import change_texts, one_line, size_text, whole_line
from labs.traces.variables import Change, Value, changes

MAX_VALUE_WIDTH: Final = 140
"""The maximum length of a value on one line. Longer values are split into their parts, or cut."""
MAX_CHANGE_WIDTH: Final = 70
"""The maximum length of the old value of a change, and of the new one."""
MAX_ENTRIES_SHOWN: Final = 12
"""Only this many entries of a collection get a line: the last ones, because they are usually the newest."""
MAX_LINES: Final = 200
"""The maximum number of lines for one server."""


def state_lines(state: Value, earlier: Value | None = None, names: Sequence[str] = ()) -> list[Text]:
    """Format the variables of a server, and mark those that differ from an `earlier` state.

    If there are `names`, show only the parts whose paths contain one of them.
    """
    lines = _lines_of_parts("", state, earlier or state, [unquoted(name) for name in names])
    shown = list(islice(lines, MAX_LINES))
    if hidden := sum(1 for _ in lines):
        shown.append(Text(f"  … and {hidden} more lines. Name a part to see it", "dim"))
    return shown


def change_text(server: str, change: Change) -> ChangeText:
    """Format the path and both sides of a change."""
    old, new = map(printable_line, change_texts(change, MAX_CHANGE_WIDTH))
    path = f"len({server}.{change.path[4:]}" if change.path.startswith("len(") else f"{server}.{change.path}"
    return ChangeText(printable_line(path), None if change.old is None else old, None if change.new is None else new)


def change_line(change: ChangeText) -> Text:
    """Format a change, such as `px-1.ballot: 9 → 5`."""
    line = Text.assemble((f"{change.path}: ", "dim"))
    if change.old is None:
        return line.append(f"{change.new}", "yellow").append(" (new)")
    if change.new is None:
        return line.append(f"{change.old} is gone", "yellow")
    return line.append(change.old).append(" → ").append(change.new, "yellow")


def unquoted(path: str) -> str:
    """Remove the quotes from a path, as the debugger's prompt does with a typed `values["a"]`."""
    return path.replace('"', "").replace("'", "")


def _lines_of_parts(path: str, value: Value, old: Value | None, names: Sequence[str]) -> Iterator[Text]:
    """Yield the lines for the parts of a value. `old` is the earlier value, or None if this one is new."""
    if old is not None and (old.kind, old.text) != (value.kind, value.text):
        old = None
    keys = list(value.parts)
    removed = [key for key in old.parts if key not in value.parts] if old is not None and value.is_whole else []
    if value.kind != "record" and not names:
        keys, removed = keys[-MAX_ENTRIES_SHOWN:], removed[-MAX_ENTRIES_SHOWN:]
        if len(keys) < value.size:
            style = "bold yellow" if _differs(old, value) else ""
            yield Text.assemble(f"  {printable_line(path)} has ", (size_text(value), style), ", which end with:")
    for key in keys:
        part, part_path = value.parts[key], value.path_of(path, key)
        old_part = None if old is None else old.parts.get(key, None if old.is_whole else part)
        if not names or _is_named(part_path, names):
            yield from _lines(part_path, part, old_part)
        elif part.parts:
            yield from _lines_of_parts(part_path, part, old_part, names)
    for key in removed:
        assert old is not None
        if not names or _is_named(value.path_of(path, key), names):
            line = f"  {value.path_of(path, key)} is gone, was {one_line(old.parts[key], MAX_CHANGE_WIDTH)}"
            yield Text(printable_line(line), "yellow")


def _lines(path: str, value: Value, old: Value | None) -> Iterator[Text]:
    """Yield one line for a value that fits, a scalar or a set. Otherwise, yield the lines of its parts."""
    if value.parts and value.kind != "set" and whole_line(value, MAX_VALUE_WIDTH) is None:
        yield from _lines_of_parts(path, value, old, ())
        return
    head, text = printable_line(f"  {path} = "), printable_line(one_line(value, MAX_VALUE_WIDTH))
    if not _differs(old, value):
        yield Text(head + text)
    elif old is None:
        yield Text.assemble(head, (text, "bold yellow"), "  (new)")
    else:
        was = whole_line(old, MAX_VALUE_WIDTH) or change_texts(Change(path, old, value), MAX_CHANGE_WIDTH)[0]
        yield Text.assemble(head, (text, "bold yellow"), printable_line(f"  (was {was})"))


def _differs(old: Value | None, new: Value) -> bool:
    return old is None or any(changes(old, new))


def _is_named(path: str, names: Sequence[str]) -> bool:
    return any(name in unquoted(path) for name in names)
