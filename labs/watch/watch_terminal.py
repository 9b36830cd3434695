"""The terminal of `lab test --watch`: it reads single keys, and shows a failure above its notes and keys.

A failure is printed as ordinary output, below what its run has printed. If it is too long, only its beginning is
printed at first, and the rest when the watch leaves the terminal. In between, the student scrolls on the terminal's
alternate screen, as in a pager. So the scrollback gets each line once.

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
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from labs.screen.progress_rows import side_by_side
from labs.support.exit_status import signal_handler
from labs.watch.watch_scrolling import DOWN, END, HOME, PAGE_DOWN, PAGE_UP, UP, ScrolledText, Window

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
_SCROLL_SEQUENCES: Final = {
    **dict.fromkeys(("[A", "OA"), UP),
    **dict.fromkeys(("[B", "OB"), DOWN),
    **dict.fromkeys(("[H", "OH", "[1~", "[7~"), HOME),
    **dict.fromkeys(("[F", "OF", "[4~", "[8~"), END),
    "[5~": PAGE_UP,
    "[6~": PAGE_DOWN,
}
"""What follows the Esc for the keys that scroll. It depends on the terminal."""

# These are control sequences of xterm, which all usual terminals know.
_SAVE_CURSOR: Final = "\x1b7"
_RESTORE_CURSOR: Final = "\x1b8"
_CURSOR_UP: Final = "\x1b[A"
_ERASE_BELOW: Final = "\x1b[J"
_CURSOR_HOME: Final = "\x1b[H"
_HIDE_CURSOR: Final = "\x1b[?25l"
_SHOW_CURSOR: Final = "\x1b[?25h"
_ENTER_ALTERNATE_SCREEN: Final = "\x1b[?1049h"
_LEAVE_ALTERNATE_SCREEN: Final = "\x1b[?1049l"
_SCROLL_ALL_ROWS: Final = "\x1b[r"
_END_BRACKETED_PASTE: Final = "\x1b[?2004l"


class KeyDecoder:
    """Finds the keys in a terminal's input. It drops escape sequences, except those of the keys that scroll."""

    def __init__(self) -> None:
        self._unfinished = ""

    def feed(self, typed: bytes) -> str:
        """Return the keys in this input. Pass b"" after a pause, which ends a sequence such as a single Esc."""
        text = self._unfinished + typed.decode(errors="replace") if typed else ""
        unfinished = _UNFINISHED_SEQUENCE.search(text)
        self._unfinished = unfinished[0] if unfinished else ""
        return _ESCAPE_SEQUENCE.sub(lambda sequence: _SCROLL_SEQUENCES.get(sequence[1], ""), text).replace("\r", ENTER)


def rows_of_keys(labels: dict[str, str], width: int) -> list[Text]:
    """Return rows such as `r rerun  q quit`. No key is parted from its label."""
    return side_by_side((Text.assemble((key, "bold"), f" {label}") for key, label in labels.items()), width, gap="  ")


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
        self._is_on_alternate_screen = False
        self._failure = ScrolledText()
        self._note = ""
        self._keys: dict[str, str] = {}
        self._size = self._console.size
        """The terminal's size when the notes and keys were last shown."""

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
        except OSError, termios.error:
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
        """Print the rest of the failure, and restore the terminal's mode. The next `read_keys` changes it again."""
        self._restore_mode()
        self._print_rest()

    def _restore_mode(self) -> None:
        if self._saved_mode and self.has_keys:
            with suppress(termios.error):  # the terminal may be gone
                termios.tcsetattr(_STDIN, termios.TCSAFLUSH, self._saved_mode)

    @contextmanager
    def lent(self, restores_screen: bool = False) -> Iterator[None]:
        """Leave the terminal to another program. Ctrl-C is then meant for that program, and Ctrl-Z stops both.

        Unless the program `restores_screen`, its output follows the whole failure, and stays visible afterwards.
        """
        self._restore_mode()
        self._remove_footer()
        if not restores_screen:
            self._print_rest()
        # An ignored signal would stay ignored in the other program, but a handler does not.
        with signal_handler(signal.SIGINT, lambda *_: None), signal_handler(signal.SIGTSTP, signal.SIG_DFL):
            try:
                yield
            finally:
                self._restore_mode()  # the program may have died before it could restore the terminal
                self._write(_END_BRACKETED_PASTE)

    def suspend(self) -> None:
        """Stop this process, as Ctrl-Z usually does. Return after `fg` or `bg`."""
        top = self._failure.top
        self.release()
        self._failure.top = top or 0
        self._saved_mode = None  # the user may change the mode in the meantime
        with signal_handler(signal.SIGTSTP, signal.SIG_DFL):
            signal.raise_signal(signal.SIGTSTP)

    # --- output ------------------------------------------------------------------------------------------------------

    def clear(self) -> None:
        """Clear the screen, and forget the failure."""
        self._remove_footer()
        self._failure = ScrolledText()
        self._console.clear()

    def say(self, text: str, style: str = "bold") -> None:
        """Print a line that stays."""
        self._print_rest()
        self._console.print(Text(text, style))

    def show_failure(self, text: str, note: str, keys: dict[str, str]) -> None:
        """Print as much of a text with colours as fits above this note and these keys, and show those."""
        self._print_rest()
        self._failure, self._note, self._keys = ScrolledText(text), note, keys
        self._size = self._console.size
        self._print(self._failure.take_beginning(self._window()))
        self._draw()

    def print_failure(self, text: str) -> None:
        """Print all of a text with colours."""
        self._print_rest()
        self._print(ScrolledText(text).take_rest())

    def show_footer(self, note: str, keys: dict[str, str]) -> None:
        """Show a note and the keys with their labels below the output, in place of the previous ones."""
        self._note, self._keys = note, keys
        self._draw()

    def scroll(self, key: str) -> None:
        """React to a key that scrolls. It does nothing if the failure fits."""
        if self._is_failure_too_long():
            self._failure.scroll(key, self._window())
            self._draw()

    @property
    def is_resized(self) -> bool:
        """Whether the terminal's size has changed since the notes and keys were shown."""
        return self._console.size != self._size

    def pin_keys(self, keys: dict[str, str]) -> None:
        """Forget the failure, and show the keys at the bottom, while another process writes to the rows above."""
        self._print_rest()
        self._failure = ScrolledText()
        self._read_single_keys()
        rows = rows_of_keys(keys, self._console.width - 1)
        upper_rows = self._console.height - len(rows)
        self._erase_footer = f"{_SAVE_CURSOR}{_SCROLL_ALL_ROWS}{_RESTORE_CURSOR}\r{_ERASE_BELOW}"
        leave_bottom_rows = "\n" * len(rows) + _CURSOR_UP * len(rows)
        scroll_upper_rows = f"\x1b[1;{upper_rows}r"
        bottom_rows = f"\x1b[{upper_rows + 1};1H{self._coloured(rows)}"
        self._write(f"{leave_bottom_rows}{_SAVE_CURSOR}{scroll_upper_rows}{bottom_rows}{_RESTORE_CURSOR}")

    def _draw(self) -> None:
        """Show the notes and keys. Above them is the ordinary output, or the part of the failure that was chosen."""
        self._read_single_keys()
        failure, window, footer = self._failure, self._window(), self._footer()
        if self.is_resized or (failure.is_in_place and failure.printed_height(window.width) > window.height):
            failure.lose_place()
        self._size = self._console.size
        if not self._is_failure_too_long():
            self._remove_footer()
            failure.top = None
            self._print(failure.take_rest())
            self._draw_below_output(footer)
        elif failure.top is None:
            self._draw_below_output([self._position(window), *footer])
        else:
            visible = failure.visible(window)
            self._draw_on_alternate_screen([visible, self._position(window), *footer])

    def _draw_below_output(self, rows: list[Text]) -> None:
        # The cursor waits in the first row. After a resize, we would not know how far up that row is.
        self._remove_footer()
        self._erase_footer = f"\r{_ERASE_BELOW}{_SHOW_CURSOR}"
        self._write(f"{_HIDE_CURSOR}{self._coloured(rows)}\r{_CURSOR_UP * (len(rows) - 1)}")

    def _draw_on_alternate_screen(self, lines: list[Text]) -> None:
        if not self._is_on_alternate_screen:
            self._remove_footer()
            self._is_on_alternate_screen = True
            self._write(f"{_ENTER_ALTERNATE_SCREEN}{_HIDE_CURSOR}")
        self._write(f"{_CURSOR_HOME}{_ERASE_BELOW}{self._coloured(lines)}")

    def _position(self, window: Window) -> Text:
        """Return one row about the rest of the failure. A narrow terminal gets only the first sentence."""
        text = self._failure.position(window)
        return Text(text if len(text) < window.width else text.partition(".")[0][: window.width - 1], "reverse")

    def _footer(self) -> list[Text]:
        width, height = self._console.size
        note = Text(self._note, "bold").wrap(self._console, max(1, width - 1))
        return [*note[-max(1, height // 2) :], *rows_of_keys(self._keys, width - 1)]  # an error can have many lines

    def _is_failure_too_long(self) -> bool:
        width, height = self._console.size
        return self._failure.height(width) > max(0, height - len(self._footer()))

    def _window(self) -> Window:
        width, height = self._console.size
        position_rows = 1 if self._is_failure_too_long() else 0
        return Window(width, max(1, height - len(self._footer()) - position_rows))

    def _print_rest(self) -> None:
        """Return to the ordinary output, and complete the failure there."""
        self._remove_footer()
        self._failure.top, self._failure.is_in_place = None, False
        self._print(self._failure.take_rest())

    def _remove_footer(self) -> None:
        """Remove all that is not ordinary output."""
        if self._is_on_alternate_screen:
            self._is_on_alternate_screen = False
            self._write(f"{_LEAVE_ALTERNATE_SCREEN}{_SHOW_CURSOR}")
        erase, self._erase_footer = self._erase_footer, ""
        if _SCROLL_ALL_ROWS in erase or (erase and self.has_keys):  # in the background, the last rows are the shell's
            self._write(erase)

    def _print(self, lines: list[Text]) -> None:
        if lines:
            with suppress(OSError):  # the terminal may be gone
                self._console.print(Text("\n").join(lines))

    def _coloured(self, lines: Iterable[Text]) -> str:
        with self._console.capture() as text:
            self._console.print(Text("\n").join(lines), end="")
        return text.get()

    def _write(self, text: str) -> None:
        with suppress(OSError):  # the terminal may be gone
            sys.stdout.write(text)
            sys.stdout.flush()
