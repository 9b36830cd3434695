"""Run `lab` commands in forks of a process that has imported the harness, which is most of a short command's work.

Each line of standard input describes a command (see `tests/commands.py`). The answer is a line with its exit status.
"""

import gc
import json
import os
import signal
import sys
from importlib import import_module

from labs import cli

MODULES = "grade.grading_run handout debugger.cause report.showing runner.searching"


def become(words, folder, environment, streams):
    """Turn this process into `python -m labs WORDS`."""
    for number, file in enumerate(streams):
        with open(file, "ab" if number else "rb") as stream:
            os.dup2(stream.fileno(), number)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.path.insert(0, folder)
    sys.argv = ["lab", *words]
    cli.main()


def wait(child, seconds):
    """Return the exit status of a child. Kill it if it takes too long."""
    signal.signal(signal.SIGALRM, lambda *_: os.kill(child, signal.SIGKILL))
    signal.setitimer(signal.ITIMER_REAL, seconds)
    _, status = os.waitpid(child, 0)
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    for name in MODULES.split():
        import_module(f"labs.{name}")
    import_module("jinja2")
    gc.freeze()
    while line := sys.stdin.buffer.readline():
        seconds, *command = json.loads(line)
        if child := os.fork():
            print(wait(child, seconds), flush=True)
        else:
            become(*command)
