"""Save the requests of a test beside its history, so that `lab recheck` can run a lab's own check on them.

The first line of the file names the lab's package. Each other line is a call, with its messages as they were sent.
"""

from pathlib import Path
from typing import Final

import msgspec

from common import protocol
from common.wire import Request, decode_result, encode
from labs.course import Course
from labs.course.tracebacks import user_traceback
from labs.support.exit_status import BadUsage
from labs.traces.history import MAX_HISTORY_BYTES, HarnessCall, History

FILE: Final = "calls.jsonl"


class _CallsHeader(msgspec.Struct):
    package: str
    complete: bool
    """False if the calls were left out, because they are longer than `MAX_HISTORY_BYTES`."""


class _SavedCall(msgspec.Struct, rename={"return_": "return"}):
    address: str
    method: str
    params: bytes
    call: float
    reply: bytes
    return_: float | None


def as_text(package: str, history: History) -> str:
    """Return the content of the file."""
    lines = msgspec.json.Encoder().encode_lines(_saved(call) for call in history.calls)
    fits = len(lines) <= MAX_HISTORY_BYTES
    text = msgspec.json.encode(_CallsHeader(package, complete=fits)) + b"\n"
    if fits:
        text += lines
    return text.decode()


def _saved(call: HarnessCall) -> _SavedCall:
    method = type(call.request).__name__
    return _SavedCall(call.address, method, encode(call.request), call.call, encode(call.reply), call.return_)


def recheck(course: Course, history_file: Path) -> str:
    """Run the lab's own check on a saved history and its calls. Return why it fails, or "". Raises `BadUsage`."""
    file = history_file.with_name(FILE)
    try:
        first, _, rest = file.read_bytes().partition(b"\n")
        head = msgspec.json.decode(first, type=_CallsHeader)
        check = course.rules(head.package).check
        if check is None:
            raise BadUsage(f"this run needs the history check of {head.package}. Name its lab with --course")
        if not head.complete:
            raise BadUsage(f"{file} has no calls, because the test sent too much")
        history = History.read(history_file)
        known = _message_classes(course, head.package)
        history.calls = [_typed(each, known) for each in msgspec.json.Decoder(_SavedCall).decode_lines(rest)]
    except BadUsage:
        raise
    except (OSError, ValueError, msgspec.MsgspecError) as error:
        raise BadUsage(f"cannot read {file}: {error}") from None
    try:
        check(history)
    except AssertionError as error:
        return str(error) or "an assertion of the lab's check does not hold"
    except Exception as error:
        raise BadUsage(f"the history check of {head.package} has an error:\n{user_traceback(error)}") from None
    return ""


def _message_classes(course: Course, package: str) -> dict[str, object]:
    """Return everything that the protocol and the message modules of a lab define, by name."""
    modules = [lab.load(lab.messages) for lab in reversed(course.used_labs(package))]
    known: dict[str, object] = {}
    for module in (protocol, *modules):
        known.update(vars(module))
    return known


def _typed(call: _SavedCall, known: dict[str, object]) -> HarnessCall:
    """Decode the request and the reply of a saved call."""
    kind = known.get(call.method)
    if not (isinstance(kind, type) and issubclass(kind, Request)):
        stand_in = msgspec.defstruct(call.method, [])()  # a test has defined this request, so its fields are unknown
        return HarnessCall(call.address, stand_in, call.call, msgspec.msgpack.decode(call.reply), call.return_)
    reply = None if call.return_ is None else decode_result(kind, call.reply)
    return HarnessCall(call.address, msgspec.msgpack.decode(call.params, type=kind), call.call, reply, call.return_)
