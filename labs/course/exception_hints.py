"""Put an exception of a solution, its line of code and a remedy into the first lines of a failure's message.

This works on printed text, because a real process leaves nothing else behind.
"""

import re
from collections.abc import Callable, Iterable
from typing import Final

from common.snapshot import CodeLine
from common.task_bugs import PREFIX, SEPARATOR

ERROR_HINTS: Final = {
    r"readonly attribute\n.*\bdataclass\b": "Remove @dataclass: a Request, Reply or Record does not need it.",
    r"object can't be awaited": "Remove this `await`, or define the function with `async def`.",
    r"a coroutine was expected, got <(bound method|function)": "Call the function, as in host.spawn(self.work()).",
    r"'coroutine' object (has no attribute|is not)": "Put `await` before the call that returned this value.",
    r"expected a method that this server has": "Add a handler for this request to the receiver's host.serve({…}).",
    r"unsupported operand .*'method'|not supported between .*'method'": "Call the method with (), as in host.now().",
    r"no attribute 'items'\n.*\.serve\(": "Pass a dict, as in host.serve({Ping: self.ping}).",
    r"is None, expected str$": 'Use "" instead of None.',
    r"\n.*(<{7} |={7}$|>{7} )": "Git has left a conflict here. If a pull of the handout caused it, run: ./lab update",
}
"""What to do about errors whose own text does not say it. A pattern sees the error and its line of code."""

_FRAME: Final = re.compile(r'^  File "(.{1,999})", line (\d{1,9})(?:, in (.+))?(?:\n    (.+))?', re.MULTILINE)
_ERROR: Final = re.compile(r"^\w.{0,999}", re.MULTILINE)
_TASK_BUG: Final = re.compile(f"{PREFIX}(.{{1,999}})")


def with_error_summary(traceback: str) -> str:
    """Put a summary before a Python traceback from `filter_traceback`. Return any other text unchanged."""
    _, heading, last = traceback.rpartition("Traceback (most recent call last):\n")
    error, frames = _ERROR.search(last), _FRAME.findall(last)
    if not (heading and error and frames):
        return traceback
    file, line, function, source = frames[-1]
    place = CodeLine(file, int(line), function or "<module>", source.strip())
    return f"{_summary(error[0], place.short())}\n\n{traceback}"


def with_task_bug(message: str, servers: Iterable[str], log_of: Callable[[str], str]) -> str:
    """If a server has logged a bug in a task, add it below the message's first line."""
    for name in servers:
        if bug := _TASK_BUG.search(log_of(name)):
            error, _, place = bug[1].partition(SEPARATOR)
            advice = "The server kept running: gather(return_exceptions=True) and `except` hide such an exception."
            first_line, newline, rest = message.partition("\n")
            return f"{first_line}\nA task of {name} raised {_summary(error, place, advice)}{newline}{rest}"
    return message


def _summary(error: str, place: str, default_remedy: str = "") -> str:
    text = f"{error}\n  {place}".rstrip()
    for pattern, remedy in ERROR_HINTS.items():
        if re.search(pattern, text, re.MULTILINE):
            return f"{text}\n{remedy}"
    return f"{text}\n{default_remedy}".rstrip()
