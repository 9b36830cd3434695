"""Run `lab` in a terminal."""

import os
import pty
import re
import subprocess
import sys
import time
from contextlib import suppress

from tests.commands import LIMIT, environment_of

COLUMNS, ROWS = 80, 24


def last_screen(project, *words):
    """Run the `lab` command of a project, and return the rows that stay visible above the prompt."""
    ours, theirs = pty.openpty()
    size = {"COLUMNS": str(COLUMNS), "LINES": str(ROWS)}
    environment = os.environ | size | environment_of(project) | {"TERM": "xterm"}
    command = [sys.executable, "-P", "-m", "labs", *words]
    output = b""
    with subprocess.Popen(command, cwd=project, env=environment, stdin=subprocess.DEVNULL, stdout=theirs):
        os.close(theirs)
        with suppress(OSError):  # Linux reports the end of a terminal as an error
            while chunk := os.read(ours, 65536):
                output += chunk
    os.close(ours)
    after_last_erasure = output.decode().rpartition("\x1b[2K")[2]
    lines = re.sub(r"\x1b\[[\d;?]*\w", "", after_last_erasure).splitlines()
    rows = [line[start : start + COLUMNS] for line in lines for start in range(0, len(line) or 1, COLUMNS)]
    return "\n".join(rows[1 - ROWS :])


class Tmux:
    """A shell in a terminal with a scrollback, whose size can change. Call `close` at the end."""

    def __init__(self, socket, folder, rows=ROWS):
        self._command = ["tmux", "-u", "-S", str(socket), "-f", os.devnull]
        unset = [word for name in ("COLUMNS", "LINES", "PAGER", "LESS", "ENV") for word in ("-u", name)]
        self._run("new-session", "-d", "-x", COLUMNS, "-y", rows, "-c", folder, "env", *unset, "PS1=prompt>", "sh")
        self.press(until="prompt>")

    def _run(self, *words):
        return subprocess.run([*self._command, *map(str, words)], check=True, capture_output=True, text=True).stdout

    def press(self, *keys, until):
        """Type texts or tmux's names of keys. Return the visible rows as soon as they match the pattern `until`."""
        if keys:
            self._run("send-keys", *keys)
        deadline = time.monotonic() + LIMIT
        while not re.search(until, screen := self._run("capture-pane", "-p").rstrip()):
            assert time.monotonic() < deadline, f"expected {until!r}, got\n{screen}"
            time.sleep(0.05)
        return screen.splitlines()

    def resize(self, columns, rows):
        self._run("resize-window", "-x", columns, "-y", rows)

    def lines(self):
        """Return the scrollback and the screen, as the user would copy them."""
        return [line.rstrip() for line in self._run("capture-pane", "-p", "-J", "-S", "-").splitlines()]

    def close(self):
        self._run("kill-server")
