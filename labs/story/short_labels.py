"""Make the text of a message short enough for a label in the diagram."""

import re
from collections.abc import Callable
from typing import Final

from labs.story.abbreviate_messages import VERB_FIELDS, Detail
from labs.story.message_text import details_of
from labs.story.trace_index import TraceIndex

MAX_WHOLE_LENGTH: Final = 34
"""A label has a message with all its fields if that takes at most this many characters."""
LABEL_DETAIL: Final = Detail(0.2, 0.2, 20, is_terse=True)
"""The level of detail for a longer message."""
OBVIOUS_FIELDS: Final = ("key", "value", *VERB_FIELDS)
"""The strings in these fields are understood without their names, even if other fields are left out."""

_STRING: Final = r'"(?:[^"\\]|\\.)*"'
_FIELD_OF_GO: Final = re.compile(rf'"([A-Z][A-Za-z]+)":|({_STRING})')
"""The name of a field of a Go struct (group 1), or any other string (group 2)."""
_STRING_OR_NAME: Final = re.compile(rf'({_STRING})|(\w+)=(?=(""|"|[A-Z]))|(?<=\w)\(\)')
"""A string (group 1), a field's name (2) before the beginning of a string or a record (3), or empty brackets."""


def label_of(run: TraceIndex, text_with: Callable[[Detail], str], is_reply: bool = False) -> str:
    """Return the label of a message. `text_with` writes the message at a level of detail.

    A reply keeps its numbers and inner records, because these often say whether the request has succeeded.
    """
    full = details_of(run)[0]
    whole = without_names(text_with(full))
    if len(whole) <= MAX_WHOLE_LENGTH:
        return whole
    short = without_names(text_with(LABEL_DETAIL._replace(rivals=full.rivals, has_numbers=is_reply)))
    return whole if short == "{…}" else short  # the page cuts it, which leaves more than nothing


def without_names(text: str) -> str:
    """Shorten `Put(seq=1, key="a")` to `Put(seq=1, "a")`, and `Done()` to `Done`.

    Numbers and lists keep their names. So do most strings if the text has a gap: `View(2, "pb-2", …)` would suggest
    that pb-2 is the primary, when that field is left out.
    """
    has_gap = "…" in text
    is_struct = text.startswith("{")  # it has no type that would tell what its strings are

    def shorter(match: re.Match[str]) -> str:
        string, name, beginning = match.groups("")
        is_obvious = name.lower() in OBVIOUS_FIELDS and beginning != '""'
        needs_name = beginning.startswith('"') and (is_struct or (has_gap and not is_obvious))
        return match[0] if string or needs_name else ""

    return _STRING_OR_NAME.sub(shorter, _FIELD_OF_GO.sub(lambda match: match[2] or f"{match[1]}=", text))
