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
from runpy import run_path

from labs import cli
from labs.__main__ import main
from labs.simulation import worker_pool
from labs.support import html, paths

MODULES = "debugger.auto_shrink report.show_command screen.search_command"
STAFF_MODULES = "grade.grade_command handout"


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
    if runs := os.environ.pop("PRIVATE_RUNS", ""):
        use_runs_folder(Path(runs))
    sys.path.insert(0, folder)
    sys.argv, sys.orig_argv = words, [sys.executable, "-m", "labs", *words[1:]]
    main()


def use_runs_folder(folder):
    """Use this folder in place of the checkout's `runs`, where other tests keep changing which run is the latest."""
    shared = paths.runs_folder
    for name, module in list(sys.modules.items()):
        if name.startswith("labs.") and vars(module).get("runs_folder") is shared:
            module.runs_folder = lambda: folder


def wait(child, seconds, until, output):
    """Return the exit status of a child. Interrupt it when its output matches `until`. Kill it if it takes too long."""
    handler = signal.signal(signal.SIGALRM, lambda *_: os.kill(child, signal.SIGKILL))
    signal.setitimer(signal.ITIMER_REAL, seconds)
    while not (ended := os.waitpid(child, os.WNOHANG if until else 0))[0]:
        if output.exists() and re.search(until, output.read_text(errors="replace")):
            os.kill(child, signal.SIGINT)
            until = ""
        time.sleep(0.05)
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, handler)
    return os.waitstatus_to_exitcode(ended[1])


if __name__ == "__main__":
    modules = MODULES.split()
    if "handout" in cli.lab.commands:
        modules += STAFF_MODULES.split()
    for name in modules:
        import_module(f"labs.{name}")
    for name in ("pdb", "unittest"):  # pytest imports these when it starts
        import_module(name)
    for template in html.HARNESS_FOLDER.rglob("*.html"):  # each failed run and each grading writes some pages
        html._environment().get_template(str(template.relative_to(html.HARNESS_FOLDER)))
    forked_workers = run_path(str(Path(__file__).with_name("forked_workers.py")))  # a handout has other `tests`
    forked_workers["precompile_graded_tests"]()  # `lab test` imports all tests of its lab
    worker_pool.subprocess = forked_workers["ForkServer"]()
    gc.freeze()
    while line := sys.stdin.buffer.readline():
        seconds, until, *command, streams = json.loads(line)
        if child := os.fork():
            print(wait(child, seconds, until, Path(streams[1])), flush=True)
        else:
            become(*command, streams)
