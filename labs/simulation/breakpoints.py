"""`breakpoint()` in a simulated server. All servers share one thread, so at the prompt they all stand still."""

import os
import pdb  # noqa: T100
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import IO, Any

from common.mistakes import NO_PROMPT, stop_timers
from labs.course.tracebacks import caller
from labs.simulation import guard
from labs.simulation.errors import NotSimulated
from labs.simulation.event_loop import SimLoop


class _Prompt(pdb.Pdb):
    """Pdb on the user's terminal. It steps over the harness, and its commands may do what servers must not."""

    def __init__(self, loop: SimLoop, keys: IO[str], screen: IO[str]) -> None:
        super().__init__(stdin=keys, stdout=screen, skip=["labs.*", "common.*", "asyncio.*"], nosigint=True)
        self._loop = loop

    def interaction(self, *arguments: Any) -> None:
        if self._loop.is_halted:
            return
        self.message(f"{guard.who()} at {self._loop.now:.4f} s; the whole cluster stands still")
        with guard.suspended():
            super().interaction(*arguments)

    def do_quit(self, arg: str) -> bool:
        """End the test."""
        self._loop.halt(NotSimulated("you ended the test at the pdb prompt"))
        self.set_continue()
        return True

    do_q = do_exit = do_EOF = do_quit  # noqa: N815


class Breakpoints:
    """Handles the breakpoints of one run."""

    def __init__(self, terminal: str) -> None:
        """`terminal` is the device for the prompt. If it is empty, a breakpoint ends the run."""
        self._terminal = terminal
        self._cleanup = ExitStack()
        self._prompt: _Prompt | None = None
        self.reached = False
        """Whether the run has reached a breakpoint."""

    @contextmanager
    def enabled(self) -> Iterator[None]:
        """Stop at breakpoints inside this `with` block."""
        sys.breakpointhook = pdb.set_trace = self._stop
        with self._cleanup:
            self._cleanup.callback(ignore)
            yield

    def _stop(self, *_arguments: Any, **_options: Any) -> None:
        loop = guard.current_loop()
        if loop is None or os.environ.get("PYTHONBREAKPOINT") == "0":
            return
        self.reached = True
        if not self._terminal:
            error = NotSimulated(f"{NO_PROMPT}\n{guard.who()} is at {caller()}")
            loop.halt(error)
            raise error
        if self._prompt is None:
            stop_timers()
            keys, screen = (self._cleanup.enter_context(open(self._terminal, mode)) for mode in "rw")  # noqa: SIM115
            self._cleanup.callback(sys.settrace, sys.gettrace())
            with guard.suspended():
                self._prompt = _Prompt(loop, keys, screen)
        self._prompt.set_trace(sys._getframe(1))


def ignore() -> None:
    """Skip breakpoints from now on. The harness repeats runs to record and shrink them, and must not stop there."""
    sys.breakpointhook = pdb.set_trace = lambda *_arguments, **_options: None
