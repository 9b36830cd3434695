"""Describe a line of code, and find the lines of a traceback that belong to a student's code."""

import os
import re
import sys
import sysconfig
from collections.abc import Callable
from types import FrameType
from typing import Final

from common.exception_text import traceback_text
from common.snapshot import CodeLine
from common.wire import encodable
from labs.course.built_in import built_in_labs
from labs.support.paths import HARNESS_FOLDER, packages_folder

_ROOT: Final = HARNESS_FOLDER.parent


def _own_prefixes() -> tuple[str, ...]:
    folders = ["labs/graded", "labs/tutorial"]
    for lab in built_in_labs():
        folders += [lab.package, f"labs/{lab.name}"]
    return tuple(os.path.join(_ROOT, folder, "") for folder in folders)


_USER_CODE_PREFIXES: Final = _own_prefixes()
"""How the paths of tests and servers begin if they are installed in the same folder as the harness."""
_LIBRARY_PREFIXES: Final = (
    os.path.dirname(os.__file__) + os.sep,
    sysconfig.get_path("purelib") + os.sep,
    os.path.join(_ROOT, "labs", ""),
    os.path.join(_ROOT, "common", ""),
    os.path.join(packages_folder(), "common", ""),
    "<",  # as in "<frozen runpy>"
)
"""The paths of Python, of installed packages and of the harness begin like this."""


def is_user_code(file: str) -> bool:
    """Whether a file belongs to a test or a server, and not to Python or the harness."""
    return file.startswith(_USER_CODE_PREFIXES) or not file.startswith(_LIBRARY_PREFIXES)


def user_frame(frame: FrameType | None) -> FrameType | None:
    """Return the first frame that belongs to a test or a server: this frame or one of its callers."""
    while frame is not None and not is_user_code(frame.f_code.co_filename):
        frame = frame.f_back
    return frame


def caller() -> str:
    """Describe the line of a test or a server that has called the running code."""
    frame = user_frame(sys._getframe(1))
    return (
        "unknown code"
        if frame is None
        else format_location(frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name)
    )


def format_location(file: str, line: int, function: str) -> str:
    """Describe a line of code: file, line number, function, and the text of the line."""
    return str(CodeLine(file, line, function).read())


def user_traceback(error: BaseException) -> str:
    """Return the traceback of an error and its causes, without the lines that belong to Python or the harness."""
    return filter_traceback(traceback_text(error))


ERROR_START: Final = re.compile(
    r"^(?:Traceback \(most recent call last\)|common\.mistakes\.Mistake|Current thread .*|\w+ cannot be imported"
    r"|panic: |fatal error: |WARNING: DATA RACE):?",
    re.MULTILINE,
)
"""Matches the beginning of an error message in the log of a stopped server."""
_FRAME: Final = re.compile(r'^([ |]*)File "(?P<file>.+)", line \d+,? in .+\n?(?:\1  .*\n?)*', re.MULTILINE)
_GO_FRAME: Final = re.compile(r"^.+\n[ \t]+(?P<file>\S.*\.(?:go|s)):\d+(?: .*)?(?:\n|\Z)", re.MULTILINE)
_GO_LIBRARY_PREFIX: Final = re.compile(r"/|kit/")
"""Matches the beginning of a path that is not the student's: Go's own are absolute, and the kit's are in `kit/`."""


_PYTHON_LOCATION: Final = re.compile(r'^[ |]*File "(.+)", line (\d+),? in ', re.MULTILINE)
_OTHER_LOCATION: Final = re.compile(r"(?:^[ \t]+|\bat )(\S+\.(?:go|py)):(\d+)", re.MULTILINE)


def location_in_log(text: str) -> str:
    """Return the line at which a server has stopped, as `file:line`. Return "" if its log does not show it."""
    if places := _PYTHON_LOCATION.findall(text):
        file, line = places[-1]
    elif places := _OTHER_LOCATION.findall(text):
        file, line = places[0]  # Go prints the innermost line first
    else:
        return ""
    return f"{file}:{line}"


def filter_traceback(text: str) -> str:
    """Remove the lines about code of Python, Go or the harness from a printed traceback.

    If there are no other lines, keep all.
    """
    text = encodable(text)
    text = _only_own_frames(text, _GO_FRAME, lambda file: not _GO_LIBRARY_PREFIX.match(file))
    return _only_own_frames(text, _FRAME, is_user_code)


def _only_own_frames(text: str, frames: re.Pattern[str], is_own: Callable[[str], bool]) -> str:
    if not any(is_own(frame["file"]) for frame in frames.finditer(text)):
        return text
    return frames.sub(lambda frame: frame[0] if is_own(frame["file"]) else "", text)
