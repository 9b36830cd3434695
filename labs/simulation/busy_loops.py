"""Describe code that keeps running and never waits, in the same way for Python and Go."""

from collections.abc import Sequence
from typing import Final

from common.mistakes import AWAIT_DOES_NOT_WAIT
from common.snapshot import CodeLine, stack_text
from labs.simulation.errors import Runaway

LOOP_CONDITION_HINT: Final = "If this is a loop that should end by itself, check why its condition stays true."
PYTHON_LOOP_HINT: Final = f"{LOOP_CONDITION_HINT}\n{AWAIT_DOES_NOT_WAIT}"
GO_LOOP_HINT: Final = f"{LOOP_CONDITION_HINT}\nIf it waits for something, use time.Sleep, a channel or a sync.Cond."


def runaway(server: str, problem: str, request: str, places: Sequence[CodeLine], advice: str) -> Runaway:
    """Return the error that ends the run.

    `server` is "" for the test's own code, and `request` is "" outside of a handler. `places` are the solution's lines
    in the stack, the innermost last.
    """
    during = f" while it handles {request}" if request else ""
    message = f"{server or 'the test'} {problem}{during}{stack_text(places)}\n{advice}"
    return Runaway(message, places[-1] if places else None, server)
