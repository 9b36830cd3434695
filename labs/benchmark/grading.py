"""Measure `lab grade --dry-run` on Canvas downloads of 300 and 3,000 students. Each has handed in lab 1."""

import io
import os
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path
from typing import Final

from labs.benchmark.figures import BenchmarkOptions, Figure, command
from labs.support.paths import root

SECONDS_PER_STUDENT: Final = 0.1
"""The target: half a minute for 300 students."""


def measure(options: BenchmarkOptions) -> list[Figure]:
    """Measure the time and memory for each size of the class."""
    figures = []
    for size in (3,) if options.small else (300, 3000):
        options.say(f"{size} students")
        with tempfile.TemporaryDirectory(prefix="lab-grading-") as folder:
            _make_class(Path(folder), size)
            seconds, memory = zip(*(_dry_run(Path(folder)) for _ in range(options.rounds)), strict=True)
        figures.append(Figure(f"dry run for {size:,} students", "s", seconds, at_most=size * SECONDS_PER_STUDENT))
        figures.append(Figure(f"  memory for {size:,} students", "MiB", memory))
    return figures


def _make_class(folder: Path, size: int) -> None:
    work = io.BytesIO()
    with zipfile.ZipFile(work, "w", zipfile.ZIP_DEFLATED) as archive:
        for file in (root() / "lab1_pbservice").rglob("*.py"):
            archive.write(file, file.relative_to(root()))
    rows = ["Student,ID,Section,Lab 1 (7)", "Points Possible,,,20"]
    with zipfile.ZipFile(folder / "download.zip", "w") as download:
        for number in range(1000, 1000 + size):
            download.writestr(f"student_{number}_9{number}_lab1.zip", work.getvalue())
            rows.append(f"Student {number},{number},A,")
    (folder / "class.csv").write_text("\n".join(rows))


def _dry_run(folder: Path) -> tuple[float, float]:
    """Return the seconds, and the peak memory of the largest process in MiB."""
    words = [sys.executable, "-m", "labs", "grade", f"{folder}/download.zip", "--lab", "lab1", "--dry-run"]
    words += ["--roster", f"{folder}/class.csv", "--out", f"{folder}/out"]
    began = time.perf_counter()
    with subprocess.Popen(words, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), words)
    return time.perf_counter() - began, usage.ru_maxrss / (2**20 if sys.platform == "darwin" else 2**10)


main = command("grading", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
