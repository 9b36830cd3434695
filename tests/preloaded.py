"""Run `lab` commands in forks of a process that has imported the harness, which is most of a short command's work.

Each line of standard input describes a command (see `tests/commands.py`). The answer is a line with its exit status.
"""

import gc
import json
import os
import re
import signal
import sys
import time
from importlib import import_module
from pathlib import Path

from labs import cli
from labs.__main__ import main
from labs.support import html

MODULES = "debugger.cause report.showing runner.searching"
STAFF_MODULES = "grade.grading_run handout"


def become(words, folder, environment, streams):
    """Turn this process into a command. The program `lab` means `python -m labs`."""
    for number, file in enumerate(streams):
        with open(file, "ab" if number else "rb") as stream:
            os.dup2(stream.fileno(), number)
    os.chdir(folder)
    if words[0] != "lab":
        os.execvpe(words[0], words, environment)
    os.environ.clear()
    os.environ.update(environment)
    sys.path.insert(0, folder)
    sys.argv, sys.orig_argv = words, [sys.executable, "-m", "labs", *words[1:]]
    main()


def wait(child, seconds, until, output):
    """Return the exit status of a child. Interrupt it when its output matches `until`. Kill it if it takes too long."""
    deadline = time.monotonic() + seconds
    while not (ended := os.waitpid(child, os.WNOHANG))[0]:
        if time.monotonic() > deadline:
            os.kill(child, signal.SIGKILL)
        elif until and output.exists() and re.search(until, output.read_text(errors="replace")):
            os.kill(child, signal.SIGINT)
            until = ""
        time.sleep(0.01)
    return os.waitstatus_to_exitcode(ended[1])


if __name__ == "__main__":
    modules = MODULES.split()
    if "handout" in cli.lab.commands:
        modules += STAFF_MODULES.split()
    for name in modules:
        import_module(f"labs.{name}")
    for name in ("pdb", "unittest"):  # pytest imports these when it starts
        import_module(name)
    for name in ("report/page.html", "support/page.html"):  # each failed run writes a report
        html._environment().get_template(name)
    gc.freeze()
    while line := sys.stdin.buffer.readline():
        seconds, until, *command, streams = json.loads(line)
        if child := os.fork():
            print(wait(child, seconds, until, Path(streams[1])), flush=True)
        else:
            become(*command, streams)
