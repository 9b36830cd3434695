"""Decide what to do with fields of a JSON history that are not part of the format.

Many programs add fields such as "node" or "id". These are ignored, and the verdict says so. But a field that may be the
time or the outcome of the answer is refused, because ignoring it can reverse the verdict.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

from labs.support.text import shown

KNOWN_FIELDS: Final = frozenset(("client", "op", "key", "value", "result", "call", "return"))
TXN_FIELDS: Final = ("reads", "writes")
SUCCESS: Final = re.compile(r"ok(ay)?|succe\w*|true|yes|done|(committ|complet|appli|ack)ed", re.IGNORECASE)
FAILURE: Final = re.compile(r"err|fail|abort|reject|refus|exception|timed?.?out|unknown|^info$", re.IGNORECASE)
OUTCOME: Final = re.compile(r"status|outcome|(^|_)(code|ok|res|result)$", re.IGNORECASE)
HTTP_OK: Final = 200
FAILED_OPERATION_HINT: Final = (
    'Write "result": false if the operation had no effect, or "return": null if that is unknown'
)


def fields_of_returned_records(records: Iterable[object]) -> set[str]:
    """Return the names of all fields of those records that have a time in "return".

    An unknown field such as "end" might be the user's name for "return". A field that occurs beside "return" is not.
    """
    names: set[str] = set()
    for record in records:
        if isinstance(record, dict) and record.get("return") is not None:
            names.update(record)
    return names


def ignored_fields(fields: Mapping[str, Any], not_times: Collection[str]) -> list[str]:
    """Return the unknown fields of an operation. Raises `ValueError` if it is not safe to ignore one of them.

    `not_times` has the fields that are certainly not the time of the answer (see `fields_of_returned_records`).
    """
    known = KNOWN_FIELDS.union(TXN_FIELDS) if fields["op"] == "txn" else KNOWN_FIELDS
    names = [name for name in fields if name not in known]
    has_failed = fields.get("result") is False and fields["op"] != "cas"
    counts_as_done = fields.get("return") is not None and not has_failed
    for name in names:
        if name in (*TXN_FIELDS, "expected") and fields[name] is not None:
            raise ValueError(f'"{name}" does not go with "op": "{fields["op"]}". See `lab linearizable --help`')
        if "return" not in fields and name not in not_times and not FAILURE.search(name):
            raise ValueError(
                f'unknown field {shown(name)}, and no "return". Name the time of the answer "return", or write'
                ' "return": null if there was no answer'
            )
        if counts_as_done and _may_be_failure(name, fields[name]):
            raise ValueError(f"unknown field {shown(name)} may mean that the operation failed. {FAILED_OPERATION_HINT}")
    if "return" not in fields and fields.get("result") is not None:
        names.append('result (where "return" is missing)')
    return names


def is_success(value: object) -> bool:
    """Whether a result or status is empty, or plainly reports success."""
    return value in (None, "", HTTP_OK) or bool(SUCCESS.fullmatch(str(value)))


def _may_be_failure(name: str, value: object) -> bool:
    if FAILURE.search(name):
        return bool(value) and not (isinstance(value, str) and value.lower() == "ok")
    if OUTCOME.search(name) or SUCCESS.fullmatch(name):
        return not is_success(value)
    return isinstance(value, str) and bool(FAILURE.match(value))
