"""Measure how soon `lab test LAB --watch` shows a failure after a save: `python -m tests.stages.watch_latency`.

For each stage of labs 1 to 3, the solution has only the stages before it.
"""

import os
import pty
import re
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.course.manifest import Lab
from tests.stages.solutions import course_of, write_solution


def read_until(terminal: int, pattern: bytes) -> None:
    output = b""
    while not re.search(pattern, output):
        output = output[-100:] + os.read(terminal, 65536)


def seconds_after_a_save(lab: Lab, stage: int, folder: Path) -> float:
    write_solution(course_of(), lab.name, stage - 1, folder)
    test = [sys.executable, "-m", "labs", "test", "--world", "sim", "--submission", str(folder)]
    subprocess.run([*test, f"{lab.name}::stage{stage}"], stdout=subprocess.DEVNULL)  # now it is the current stage
    ours, theirs = pty.openpty()
    environment = os.environ | {"TERM": "xterm", "COLUMNS": "80", "LINES": "24"}
    with subprocess.Popen([*test, lab.name, "--watch"], stdin=theirs, stdout=theirs, env=environment) as watch:
        os.close(theirs)
        read_until(ours, b"Checking the earlier|Watching for changes")
        time.sleep(2)  # the save usually has to stop the check of the earlier stages
        with (folder / lab.package / "stage.py").open("a") as file:
            file.write("# saved\n")
        saved_at = time.monotonic()
        read_until(ours, b"in the test ")
        seconds = time.monotonic() - saved_at
        watch.send_signal(signal.SIGINT)
        read_until(ours, b"no longer watching")
    os.close(ours)
    return seconds


if __name__ == "__main__":
    times = []
    for lab in course_of().main_labs:
        for stage in range(1, len(lab.stages) + 1):
            with TemporaryDirectory() as folder:
                times.append(seconds_after_a_save(lab, stage, Path(folder)))
            print(f"{lab.name}::stage{stage}: {times[-1]:.2f} s", flush=True)
    print(f"median {statistics.median(times):.2f} s, longest {max(times):.2f} s")
