"""`breakpoint()` in a simulated server. All servers share one thread, so at the prompt they all stand still."""

import pdb  # noqa: T100
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import IO, Any, Final, TextIO, cast

from common.mistakes import NO_PROMPT, stop_timers
from labs.course.tracebacks import caller
from labs.simulation import determinism_guard
from labs.simulation.errors import NotSimulated
from labs.simulation.event_loop import SimLoop

OTHER_RUN_NOTE: Final = "This is the seed's own run. The story of a failure may tell a simpler run, with other times."


class _LineEditor:
    """Reads lines from the terminal, with editing and a history.

    Python's `readline` module cannot do this here, because it only works on standard input.
    """

    def __init__(self, keys: TextIO, screen: TextIO) -> None:
        from prompt_toolkit import PromptSession  # slow to import
        from prompt_toolkit.input import create_input
        from prompt_toolkit.output import create_output

        self._session: PromptSession[str] = PromptSession(input=create_input(keys), output=create_output(screen))

    def readline(self) -> str:
        """Return the next line, or "" after Ctrl-D or Ctrl-C."""
        try:
            # The prompt needs a thread of its own, because the current thread runs the simulation's event loop.
            return self._session.prompt("(Pdb) ", in_thread=True) + "\n"
        except EOFError, KeyboardInterrupt:
            return ""


class _Prompt(pdb.Pdb):
    """Pdb on the user's terminal.

    It steps over the code of the harness. The guard is off at the prompt, so the user's commands may use real time.
    """

    def __init__(self, loop: SimLoop, keys: TextIO, screen: TextIO) -> None:
        super().__init__(
            stdin=cast(IO[str], _LineEditor(keys, screen)),
            stdout=screen,
            skip=["labs.*", "common.*", "asyncio.*"],
            nosigint=True,
        )
        self.prompt = ""  # the line editor shows the prompt
        self._loop = loop

    def interaction(self, *arguments: Any) -> None:
        if self._loop.is_halted:
            return
        self.message(f"{determinism_guard.running_name()} at {self._loop.now:.4f} s; the whole cluster is paused")
        with determinism_guard.suspended():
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
        """Show the prompt of Pdb, or end the run if there is no terminal. This replaces Python's `breakpoint()`."""
        loop = determinism_guard.current_loop()
        if loop is None:
            return
        self.reached = True
        if not self._terminal:
            error = NotSimulated(f"{NO_PROMPT}\n{determinism_guard.running_name()} is at {caller()}")
            loop.halt(error)
            raise error
        if self._prompt is None:
            stop_timers()
            keys = self._cleanup.enter_context(open(self._terminal))  # noqa: SIM115
            screen = self._cleanup.enter_context(open(self._terminal, "w"))  # noqa: SIM115
            self._cleanup.callback(sys.settrace, sys.gettrace())
            print(OTHER_RUN_NOTE, file=screen, flush=True)
            with determinism_guard.suspended():
                self._prompt = _Prompt(loop, keys, screen)
        self._prompt.set_trace(sys._getframe(1))


def ignore() -> None:
    """Skip breakpoints from now on. The harness repeats runs to record and shrink them, and must not stop there."""
    sys.breakpointhook = pdb.set_trace = lambda *_arguments, **_options: None
