"""Measure `lab grade --dry-run` on Canvas downloads of 300 and 3,000 students. Each has handed in lab 1."""

import io
import tempfile
import zipfile
from pathlib import Path
from typing import Final

from labs.benchmark.command_cost import time_command
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.support.exit_status import EXIT_PASSED
from labs.support.paths import root

TARGET_SECONDS_PER_STUDENT: Final = 0.1
"""The target: half a minute for 300 students."""


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Measure the time and memory for each size of the class."""
    results = []
    sizes = [3] if options.small else [300, 3000]
    for size in sizes:
        options.say(f"{size} students")
        with tempfile.TemporaryDirectory(prefix="lab-grading-") as folder:
            _make_class(Path(folder), size)
            words = ["grade", f"{folder}/download.zip", "--lab", "lab1", "--dry-run"]
            words += ["--roster", f"{folder}/class.csv", "--out", f"{folder}/out"]
            runs = [time_command(words, statuses=[EXIT_PASSED]) for _ in range(options.rounds)]
        seconds = [run.seconds for run in runs]
        memory = [run.peak_mib for run in runs]
        results.append(
            Metric(f"dry run for {size:,} students", "s", seconds, at_most=size * TARGET_SECONDS_PER_STUDENT)
        )
        results.append(Metric(f"  memory for {size:,} students", "MiB", memory))
    return results


def _make_class(folder: Path, size: int) -> None:
    """Write a Canvas download and a roster. Every student has handed in the reference solution."""
    submission = io.BytesIO()
    with zipfile.ZipFile(submission, "w", zipfile.ZIP_DEFLATED) as archive:
        for file in (root() / "lab1_pbservice").rglob("*.py"):
            archive.write(file, file.relative_to(root()))
    rows = ["Student,ID,Section,Lab 1 (7)", "Points Possible,,,20"]
    with zipfile.ZipFile(folder / "download.zip", "w") as download:
        for number in range(1000, 1000 + size):
            # Canvas names each file after the student, the student's id, the file's id, and the uploaded file.
            download.writestr(f"student_{number}_9{number}_lab1.zip", submission.getvalue())
            rows.append(f"Student {number},{number},A,")
    (folder / "class.csv").write_text("\n".join(rows))


main = command("grading", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
