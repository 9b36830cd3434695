"""Describe an exception that ended a server's task, and that the server has not noticed."""

from collections.abc import Iterable

from common.snapshot import read_trace
from labs.course.tracebacks import filter_traceback, is_user_code


def describe(errors: Iterable[tuple[str, str]]) -> str:
    """Describe the first exception that has passed through a solution's code. Return "" if there is none.

    `errors` has the server's name and the traceback for each exception. A `CallFailed` is chosen only if there is no
    other exception, because a server may ignore a failed call on purpose.
    """
    for name, text in sorted(errors, key=lambda error: is_failed_call(error[1])):
        places = read_trace(text.replace(", in ", " in "))  # `read_trace` expects the format of `faulthandler`
        if any(is_user_code(place.file) for place in places):
            lines = "".join(f"{line}\n" for line in filter_traceback(text).splitlines() if line)
            return f"A task of {name} ended with this exception, and no code has caught it:\n{lines}"
    return ""


def is_failed_call(traceback: str) -> bool:
    """Whether a traceback ends with a `CallFailed`, and not with an exception that its handler has raised."""
    _, _, last = traceback.rpartition("Traceback (most recent call last):")
    return "\ncommon.host.CallFailed" in last
