"""Measure whether a correct solution survives sleeps and pauses. This takes too long for a test.

    python -m tests.project.interrupted_runs RUNS WORD…

Each run is a `lab test WORD…`, which is interrupted at random moments. The runs take turns at three kinds of
interruption: the imitated Mac sleeps, the command is paused as with Ctrl-Z, or all its processes are paused.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import psutil

from tests.commands import LAB, ROOT
from tests.project.imitation.mac import Mac

MAX_INTERRUPTIONS = 3
SECONDS_BETWEEN = (0.5, 10.0)
PAUSE_SECONDS = (0.3, 1.0, 3.0, 8.0, 17.0, 35.0)
SLEEP_SECONDS = (1, 10, 600, 36_000)


def sleep(process, mac, random):
    mac.sleep(random.choice(SLEEP_SECONDS))


def pause_command(process, mac, random):
    os.killpg(process.pid, signal.SIGSTOP)
    time.sleep(random.choice(PAUSE_SECONDS))
    os.killpg(process.pid, signal.SIGCONT)


def pause_all(process, mac, random):
    os.killpg(process.pid, signal.SIGSTOP)
    paused = []
    for each in psutil.Process(process.pid).children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            if each.status() != psutil.STATUS_STOPPED:  # a server that a test has paused must stay so
                each.suspend()
                paused.append(each)
    time.sleep(random.choice(PAUSE_SECONDS))
    for each in paused:
        with suppress(psutil.NoSuchProcess):
            each.resume()
    os.killpg(process.pid, signal.SIGCONT)


def one_run(words, interrupt, random, folder):
    """Return the number of interruptions, the exit status, the number of tests with each status, and the output."""
    mac, output = Mac(folder / "mac"), folder / "output"
    environment = os.environ | (mac.environment if interrupt is sleep else {})
    interruptions = 0
    with output.open("w") as file:
        command = [*LAB, "test", *words, "--out", folder / "run"]
        process = subprocess.Popen(command, cwd=ROOT, env=environment, stdout=file, stderr=file, process_group=0)
    for _ in range(random.randint(1, MAX_INTERRUPTIONS)):
        time.sleep(random.uniform(*SECONDS_BETWEEN))
        if process.poll() is None:
            interrupt(process, mac, random)
            interruptions += 1
    status = process.wait()
    tests = json.loads((folder / "run/result.json").read_text())["tests"]
    return interruptions, status, Counter(test["status"] for test in tests), output.read_text()


def main():
    runs, *words = sys.argv[1:]
    for number in range(int(runs)):
        interrupt = (sleep, pause_command, pause_all)[number % 3]
        with TemporaryDirectory() as folder:
            interruptions, status, tests, output = one_run(words, interrupt, Random(f"{words} {number}"), Path(folder))
        remarks = [line for line in output.splitlines() if line.startswith("* ")]
        print(f"{interrupt.__name__} {interruptions} times: status {status}", dict(tests), *remarks, flush=True)
        if status:
            print(output[-3000:])


if __name__ == "__main__":
    main()
