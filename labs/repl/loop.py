"""The loop of a prompt: read a command, carry it out, and start again, until the user leaves."""

import asyncio
import contextlib
import os
import sys
import termios
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Final

from prompt_toolkit import PromptSession
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.formatted_text import FormattedText
from prompt_toolkit.history import FileHistory

from labs.repl.grammar import QUIT_COMMANDS
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED
from labs.support.paths import runs_folder
from labs.support.text import printable

TOOLBAR_REFRESH_INTERVAL: Final = 0.5
"""Seconds between two updates of the toolbar."""
TERMIOS_CC_INDEX: Final = 6
"""The index of `cc`, the list of special characters, in the result of `termios.tcgetattr`."""


async def run_repl(
    do: Callable[[str], Awaitable[bool]],
    prompt: Callable[[], str],
    complete: Callable[[list[str]], list[str]],
    history: str,
    toolbar: Callable[[], FormattedText] | None = None,
    needs_quit: bool = False,
) -> int:
    """Carry out what the user types, until they leave. Without a terminal, carry out the lines of standard input.

    `do` carries out a line, and returns whether it succeeded. `complete` returns the words that can follow the words
    typed so far. `history` is the name of a file with earlier lines, for the arrow keys. If `needs_quit` is true and
    the input is a file or a pipe, the session goes on after the end of the input, unless a line says `quit`. Returns
    the exit status.
    """
    if not is_interactive():
        return await execute_input(do, prompt, needs_quit and not sys.stdin.isatty())
    runs_folder().mkdir(parents=True, exist_ok=True)
    session: PromptSession[str] = PromptSession(
        history=FileHistory(str(runs_folder() / history)),
        completer=CommandCompleter(complete),
        complete_while_typing=False,
        bottom_toolbar=toolbar,
        refresh_interval=TOOLBAR_REFRESH_INTERVAL if toolbar else 0.0,
    )
    with keys_typed_ahead():
        while True:
            try:
                line = await session.prompt_async(prompt(), handle_sigint=False)
            except EOFError, KeyboardInterrupt:
                return EXIT_PASSED
            if line.strip() in QUIT_COMMANDS:
                return EXIT_PASSED
            await do(line)


async def execute_input(do: Callable[[str], Awaitable[bool]], prompt: Callable[[], str], needs_quit: bool) -> int:
    """Carry out all lines of standard input, and print each line. Returns 1 if one of them failed, or 0."""
    status = EXIT_PASSED
    lines = lines_of_input(needs_quit)
    while (line := await lines.get()) not in QUIT_COMMANDS:
        show(f"\n{prompt()}{line}")
        if not await do(line):
            status = EXIT_FAILED
    return status


def is_interactive() -> bool:
    """Whether a user sits at a terminal."""
    return sys.stdin.isatty() and sys.stdout.isatty()


def show(text: str) -> None:
    """Print a text for the user. Control characters in it are made visible, because servers may have written it."""
    with contextlib.suppress(OSError):  # the terminal or the pipe was closed
        print(printable(text), flush=True)


class CommandCompleter(Completer):
    """Completes the word at the cursor when the user presses Tab."""

    def __init__(self, complete: Callable[[list[str]], list[str]]) -> None:
        self._complete = complete

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterable[Completion]:
        """Yield the possible words that begin like the word at the cursor."""
        words = document.text_before_cursor.split(" ")
        prefix = words.pop()
        for word in self._complete([each for each in words if each]):
            if word.startswith(prefix):
                yield Completion(word, start_position=-len(prefix))


@contextlib.contextmanager
def keys_typed_ahead() -> Iterator[None]:
    """If the user types Ctrl-D while a command runs, keep it for the next prompt, like all other keys.

    Between two prompts the terminal is in its normal mode. In this mode, it would treat Ctrl-D as the end of the input,
    and the next prompt would never get the key.
    """
    before = termios.tcgetattr(sys.stdin)
    without_eof = termios.tcgetattr(sys.stdin)
    disabled = os.fpathconf(sys.stdin.fileno(), "PC_VDISABLE").to_bytes()
    without_eof[TERMIOS_CC_INDEX][termios.VEOF] = disabled
    termios.tcsetattr(sys.stdin, termios.TCSANOW, without_eof)
    try:
        yield
    finally:
        with contextlib.suppress(termios.error):  # the terminal was closed
            termios.tcsetattr(sys.stdin, termios.TCSANOW, before)


def lines_of_input(needs_quit: bool) -> asyncio.Queue[str]:
    """Return a queue that gets the lines of standard input as they arrive, except empty ones.

    Unless `needs_quit` is true, it gets `quit` at the end of the input.
    """
    loop = asyncio.get_running_loop()
    lines: asyncio.Queue[str] = asyncio.Queue()

    def read() -> None:
        # Do not read from `sys.stdin` itself: Python closes it at the end of the process, which fails while this thread
        # is still reading. `RuntimeError` means that the loop is closed, because the session is over.
        with contextlib.suppress(RuntimeError), open(sys.stdin.fileno(), "rb", closefd=False) as source:
            for line in source:
                if line.strip():
                    loop.call_soon_threadsafe(lines.put_nowait, line.decode(errors="replace").strip())
            if not needs_quit:
                loop.call_soon_threadsafe(lines.put_nowait, QUIT_COMMANDS[0])

    # The event loop cannot wait for a file, so a thread reads it. This is a daemon thread, so the process can end while
    # the thread still waits.
    threading.Thread(target=read, daemon=True).start()
    return lines
