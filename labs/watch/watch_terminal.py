"""The terminal of `lab test --watch`: it reads single keys, and shows a row of notes and a row of keys.

Without a terminal there are no keys, and notes are ordinary lines. The same is true while the watch is a background
job, because the system would stop it as soon as it read a key or changed the terminal's mode.
"""

import os
import re
import select
import signal
import sys
import termios
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from labs.support.exit_status import signal_handler

ENTER: Final = "\n"
CTRL_D: Final = "\x04"

_STDIN: Final = 0
_LOCAL_MODES: Final = 3
_CONTROL_CHARACTERS: Final = 6
"""These two are indexes into the result of `termios.tcgetattr`."""
_LINE_MODE: Final = termios.ICANON | termios.ECHO

_ESCAPE_SEQUENCE: Final = re.compile(r"\x1b+(\[\[?[0-?]*[ -/]*[@-~]?|O.?|.)?", re.DOTALL)
"""What an arrow key, a function key or Alt with a letter sends, or the beginning of it."""
_UNFINISHED_SEQUENCE: Final = re.compile(r"\x1b+(\[\[?[0-?]*[ -/]*|O)?\Z")

# These are control sequences of xterm, which all usual terminals know.
_SAVE_CURSOR: Final = "\x1b7"
_RESTORE_CURSOR: Final = "\x1b8"
_CURSOR_UP: Final = "\x1b[A"
_ERASE_BELOW: Final = "\x1b[J"
_SCROLL_ALL_ROWS: Final = "\x1b[r"
_END_BRACKETED_PASTE: Final = "\x1b[?2004l"


class KeyDecoder:
    """Finds the keys in a terminal's input, and drops escape sequences."""

    def __init__(self) -> None:
        self._unfinished = ""

    def feed(self, typed: bytes) -> str:
        """Return the keys in this input. Pass b"" after a pause, which ends a sequence such as a single Esc."""
        text = self._unfinished + typed.decode(errors="replace") if typed else ""
        unfinished = _UNFINISHED_SEQUENCE.search(text)
        self._unfinished = unfinished[0] if unfinished else ""
        return _ESCAPE_SEQUENCE.sub("", text).replace("\r", ENTER)


def row_of_keys(labels: dict[str, str]) -> Text:
    """Return a row such as `r rerun  q quit`."""
    return Text("  ").join(Text.assemble((key, "bold"), f" {label}") for key, label in labels.items())


class WatchTerminal:
    """Standard input and output. Call `release` at the end."""

    def __init__(self) -> None:
        self._console = Console(highlight=False, soft_wrap=True)
        self._is_terminal = os.isatty(_STDIN) and sys.stdout.isatty() and not self._console.is_dumb_terminal
        self._decoder = KeyDecoder()
        self._saved_mode: list[Any] | None = None
        """The mode to restore, or None if the watch has not changed it."""
        self._erase_footer = ""
        """The control sequence that removes the rows of notes and keys, or "" if there are none."""

    @property
    def has_keys(self) -> bool:
        """Whether keys can be read now."""
        try:
            return self._is_terminal and os.tcgetpgrp(_STDIN) == os.getpgrp()
        except OSError:  # this is not our controlling terminal, so it has no background jobs
            return self._is_terminal

    # --- input -------------------------------------------------------------------------------------------------------

    def read_keys(self, seconds: float) -> str:
        """Wait at most `seconds` for keys, and return them. If the terminal is gone, return `CTRL_D`."""
        if not self.has_keys:
            time.sleep(seconds)
            return ""
        try:
            self._read_single_keys()
            if select.select([_STDIN], [], [], seconds)[0] and self.has_keys:
                typed = os.read(_STDIN, 1024)
                return self._decoder.feed(typed) if typed else CTRL_D
        except (OSError, termios.error):
            return CTRL_D
        return self._decoder.feed(b"")

    def _read_single_keys(self) -> None:
        """Turn off echo and line editing. A shell turns them on again whenever it has had the terminal."""
        mode = termios.tcgetattr(_STDIN)
        if mode[_LOCAL_MODES] & _LINE_MODE:
            self._saved_mode = self._saved_mode or termios.tcgetattr(_STDIN)
            mode[_LOCAL_MODES] &= ~_LINE_MODE
            mode[_CONTROL_CHARACTERS][termios.VMIN] = 1
            mode[_CONTROL_CHARACTERS][termios.VTIME] = 0
            termios.tcsetattr(_STDIN, termios.TCSANOW, mode)

    def release(self) -> None:
        """Remove the notes and keys, and restore the terminal's mode. The next `read_keys` changes it again."""
        if self._saved_mode and self.has_keys:
            with suppress(termios.error):  # the terminal may be gone
                termios.tcsetattr(_STDIN, termios.TCSAFLUSH, self._saved_mode)
        self.remove_footer()

    @contextmanager
    def lent(self) -> Iterator[None]:
        """Leave the terminal to another program. Ctrl-C is then meant for that program, and Ctrl-Z stops both."""
        self.release()
        # An ignored signal would stay ignored in the other program, but a handler does not.
        with signal_handler(signal.SIGINT, lambda *_: None), signal_handler(signal.SIGTSTP, signal.SIG_DFL):
            try:
                yield
            finally:
                self.release()  # the program may have died before it could restore the terminal
                self._write(_END_BRACKETED_PASTE)

    def suspend(self) -> None:
        """Stop this process, as Ctrl-Z usually does. Return after `fg` or `bg`."""
        self.release()
        self._saved_mode = None  # the user may change the mode in the meantime
        with signal_handler(signal.SIGTSTP, signal.SIG_DFL):
            signal.raise_signal(signal.SIGTSTP)

    # --- output ------------------------------------------------------------------------------------------------------

    def clear(self) -> None:
        """Clear the screen."""
        self.remove_footer()
        self._console.clear()

    def say(self, text: str, style: str = "bold") -> None:
        """Print a line that stays."""
        self.remove_footer()
        self._console.print(Text(text, style))

    def show_footer(self, note: str, keys: Text) -> None:
        """Show a note and the keys in two rows below the output, in place of the previous ones."""
        self.remove_footer()
        self._read_single_keys()
        self._erase_footer = f"\r{_CURSOR_UP}{_ERASE_BELOW}"
        self._write(f"{self._row(Text(note, 'bold'))}\n{self._row(keys)}")

    def pin_keys(self, keys: Text) -> None:
        """Show the keys in the bottom row, while another process writes to the rows above it."""
        self.remove_footer()
        self._read_single_keys()
        height = self._console.height
        self._erase_footer = f"{_SAVE_CURSOR}{_SCROLL_ALL_ROWS}{_RESTORE_CURSOR}\r{_ERASE_BELOW}"
        leave_bottom_row = f"\n{_CURSOR_UP}"
        scroll_upper_rows = f"\x1b[1;{height - 1}r"
        go_to_bottom_row = f"\x1b[{height};1H"
        self._write(
            f"{leave_bottom_row}{_SAVE_CURSOR}{scroll_upper_rows}{go_to_bottom_row}{self._row(keys)}{_RESTORE_CURSOR}"
        )

    def remove_footer(self) -> None:
        """Remove what `show_footer` or `pin_keys` has shown."""
        erase, self._erase_footer = self._erase_footer, ""
        if _SCROLL_ALL_ROWS in erase or (erase and self.has_keys):  # in the background, the last rows are the shell's
            self._write(erase)

    def _row(self, text: Text) -> str:
        text.truncate(self._console.width - 1, overflow="ellipsis")
        with self._console.capture() as row:
            self._console.print(text, end="")
        return row.get()

    def _write(self, text: str) -> None:
        with suppress(OSError):  # the terminal may be gone
            sys.stdout.write(text)
            sys.stdout.flush()
