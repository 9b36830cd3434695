"""Leave out the words that a story would only repeat. A terminal has few rows; the diagram keeps the whole text.

Unlike `abbreviate_messages`, this loses nothing: the reader can restore each text from the rows above it.
"""

import re
from collections.abc import Iterator
from typing import Final

from labs.story.server_groups import format_names, stem

MIN_REFERENCE_LENGTH: Final = 24
"""Fields with fewer characters are quicker to read again than to look up."""
REFERENCE: Final = "as above"

_STRING: Final = r'"(?:[^"\\]|\\.)*"'
_TOKEN: Final = re.compile(rf"{_STRING}|(?P<opening>\w*\()|(?P<closing>\))")
_NAME_OF_TYPE: Final = re.compile(rf"{_STRING}|\b(?P<field>\w+)=(?P<type>\w+)\(")
_FIRST_FIELD: Final = re.compile(rf"{_STRING}|\b(?P<type>\w+)\((?P<field>\w+)=")
_LEFT_OUT: Final = re.compile(rf"{_STRING}|\((?P<count>\d+ (?:equal|other)(?:, \d+ other)?) calls? not shown\)")
_DISPENSABLE: Final = re.compile(rf"{_STRING}|(?P<time>\d\.\d{{4}}) s\b|(?P<reply>→ \w+)\(\)")
_FIELD_OF_GO: Final = re.compile(rf'"(?P<name>[A-Z]\w+)":|{_STRING}')
_LIST_OF_NAMES: Final = re.compile(rf'{_STRING}|\[(?P<names>"[\w-]+-\d+"(?:, "[\w-]+-\d+")+)\]')


class Contractor:
    """Removes the repetitions from the texts of a story's lines, which it gets in order.

    Example:
        - ck-1 → kv-0: Execute(op=Op(kind="put", key="a", value="1")) → Value(value="")
        - kv-0 → kv-1: Accept for instance 3: Op(kind="put", key="a", value="1") → Accepted
        + ck-1 → kv-0: Execute(Op(kind="put", key="a", value="1")) → Value("")
        + kv-0 → kv-1: Accept for instance 3: Op(as above) → Accepted
    """

    def __init__(self) -> None:
        self._latest_fields: dict[str, str] = {}

    def versions(self, text: str) -> list[str]:
        """Return a text without its repetitions, and a tighter version that is less easy to read."""
        plain = _contracted(text, dict(self._latest_fields))
        return [plain, _tightened(plain)]

    def remember(self, text: str) -> None:
        """Note that this text is shown, so that the next ones can refer to it."""
        _contracted(text, self._latest_fields)


def _tightened(text: str) -> str:
    """Leave out the last few characters that a text can do without.

    Example:
        - a → b: Ask(1), 5 times until 0.5000 s → Done() (3 equal calls not shown)
        + a → b: Ask(1), 5 times until 0.5000 → Done (+3 equal)
    """
    text = _LEFT_OUT.sub(lambda match: f"(+{match['count']})" if match["count"] else match[0], text)
    text = _FIELD_OF_GO.sub(lambda match: f"{match['name']}:" if match["name"] else match[0], text)
    return _DISPENSABLE.sub(lambda match: match["time"] or match["reply"] or match[0], text)


def _contracted(text: str, latest_fields: dict[str, str]) -> str:
    short = _NAME_OF_TYPE.sub(_without_field_name, text)
    short = _FIRST_FIELD.sub(_without_field_name, short)
    return _with_references(_LIST_OF_NAMES.sub(_as_group, short), latest_fields)


def _without_field_name(match: re.Match[str]) -> str:
    """Leave out the name of a field if the name of the type beside it says the same, as in `config=Config(`."""
    if match["field"] and match["type"].endswith(match["field"].capitalize()):
        return f"{match['type']}("
    return match[0]


def _as_group(match: re.Match[str]) -> str:
    """Write `["kv-0", "kv-1"]` as the story writes these servers elsewhere."""
    names = re.findall(r"[\w-]+", match["names"] or "")
    return f"[{format_names(names)}]" if len(set(map(stem, names))) == 1 else match[0]


def _with_references(text: str, latest_fields: dict[str, str]) -> str:
    """Refer to the latest record of the same type if it reads the same. Update `latest_fields`, its text by type."""
    parts, done = [], 0
    for name, start, end in _outer_records(text):
        fields = text[start:end]
        if latest_fields.get(name) == fields and len(fields) >= MIN_REFERENCE_LENGTH:
            parts += [text[done:start], REFERENCE]
        else:
            parts += [text[done:start], _with_references(fields, latest_fields)]
            latest_fields[name] = fields
        done = end
    return "".join(parts) + text[done:]


def _outer_records(text: str) -> Iterator[tuple[str, int, int]]:
    """Yield the type of each record that is in no other one, and where its fields begin and end."""
    opened: list[re.Match[str]] = []
    for token in _TOKEN.finditer(text):
        if token["opening"]:
            opened.append(token)
        elif token["closing"] and opened:
            opening = opened.pop()
            if not opened and opening[0] != "(":
                yield opening[0], opening.end(), token.start()
