"""Describe a line of code, and find the lines of a traceback that belong to a student's code."""

import os
import re
import sys
import sysconfig
import traceback
from pathlib import Path
from types import FrameType
from typing import Final

from common.snapshot import CodeLine
from common.wire import encodable
from labs.course import built_in

_ROOT: Final = str(Path(__file__).parents[2]) + os.sep
_OWN: Final = tuple(
    os.path.join(_ROOT, folder, "")
    for folder in (
        "labs/graded",
        "labs/tutorial",
        *(each for lab in built_in() for each in (lab.package, f"labs/{lab.name}")),
    )
)
"""If tests and servers are installed in the same folder as the harness, their paths begin like this."""
_FOREIGN: Final = (
    os.path.dirname(os.__file__) + os.sep,
    sysconfig.get_path("purelib") + os.sep,
    os.path.join(_ROOT, "labs", ""),
    os.path.join(_ROOT, "common", ""),
    "<",
)


def is_own_code(file: str) -> bool:
    """Whether a file belongs to a test or a server, and not to Python or the harness."""
    return file.startswith(_OWN) or not file.startswith(_FOREIGN)


def own_frame(frame: FrameType | None) -> FrameType | None:
    """Return the first frame that belongs to a test or a server: this frame or one of its callers."""
    while frame is not None and not is_own_code(frame.f_code.co_filename):
        frame = frame.f_back
    return frame


def caller() -> str:
    """Describe the line of a test or a server that has called the running code."""
    frame = own_frame(sys._getframe(1))
    return "unknown code" if frame is None else place(frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name)


def place(file: str, line: int, function: str) -> str:
    """Describe a line of code: file, line number, function, and the text of the line."""
    return str(CodeLine(file, line, function).read())


def own_traceback(error: BaseException) -> str:
    """Return the traceback of an error and its causes, without the lines that belong to Python or the harness."""
    return own_lines("".join(traceback.format_exception(error)))


ERROR: Final = re.compile(
    r"^(?:Traceback \(most recent call last\)|common\.mistakes\.Mistake|Current thread .*|\w+ cannot be imported"
    r"|panic: |fatal error: |WARNING: DATA RACE):?",
    re.MULTILINE,
)
"""Matches the beginning of an error message in the log of a stopped server."""
_FRAME: Final = re.compile(r'^([ |]*)File "(.+)", line \d+,? in .+\n?(?:\1  .*\n?)*', re.MULTILINE)
_GO_FRAME: Final = re.compile(r"^.+\n[ \t]+(\S.*\.(?:go|s)):\d+(?: .*)?(?:\n|\Z)", re.MULTILINE)
_GO_FOREIGN: Final = re.compile(r"/|kit/")
"""The Go kit gives the files of a submission relative paths. Those of Go itself are absolute."""


_PYTHON_PLACE: Final = re.compile(r'^[ |]*File "(.+)", line (\d+),? in ', re.MULTILINE)
_OTHER_PLACE: Final = re.compile(r"(?:^[ \t]+|\bat )(\S+\.(?:go|py)):(\d+)", re.MULTILINE)


def place_in_log(text: str) -> str:
    """Return the line at which a server has stopped, as `file:line`, from what it wrote. Empty if there is none."""
    places = _PYTHON_PLACE.findall(text)[-1:] or _OTHER_PLACE.findall(text)[:1]  # Go prints the innermost line first
    return ":".join(places[0]) if places else ""


def own_lines(text: str) -> str:
    """Remove the lines about code of Python, Go or the harness from a printed traceback.

    If there are no other lines, keep all.
    """
    text = encodable(text)
    if any(not _GO_FOREIGN.match(frame[1]) for frame in _GO_FRAME.finditer(text)):
        text = _GO_FRAME.sub(lambda frame: "" if _GO_FOREIGN.match(frame[1]) else frame[0], text)
    if not any(is_own_code(frame[2]) for frame in _FRAME.finditer(text)):
        return text
    return _FRAME.sub(lambda frame: frame[0] if is_own_code(frame[2]) else "", text)
