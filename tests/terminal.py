"""Run `lab` in a terminal of 80 by 24."""

import os
import pty
import re
import subprocess
import sys
from contextlib import suppress

COLUMNS, ROWS = 80, 24


def last_screen(project, *words):
    """Run the `lab` command of a project, and return the rows that stay visible above the prompt."""
    ours, theirs = pty.openpty()
    size = {"COLUMNS": str(COLUMNS), "LINES": str(ROWS)}
    environment = os.environ | size | {"PYTHONPATH": str(project), "LAB_COURSE": "", "TERM": "xterm"}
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
