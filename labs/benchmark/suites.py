"""Measure how long the graded suites take: with the reference solutions in both worlds, and with unfinished ones."""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from labs.benchmark.figures import BenchmarkOptions, Figure, command
from labs.course import mistakes, read_course
from labs.support import paths

PROCESS_SECONDS: Final = 100.0
"""The target: on two cores, all suites together take at most this many seconds in real processes."""
SIM_SECONDS: Final = 15.0
UNFINISHED: Final = ("a proposer tries once", "a decision is not told")
"""Mistakes of lab 2 that leave out a part of a solution, so that tests wait until their time is up."""
TEXTBOOK: Final = "examples/lab2-textbook"
TEXTBOOK_RUNS: Final = {
    "one seed": ["--world", "sim", "--seeds", "1"],
    "simulated by default": ["--world", "sim"],
    "in processes": [],
}


def measure(options: BenchmarkOptions) -> list[Figure]:
    """Run all suites in both worlds, in each round."""
    found: dict[str, list[float]] = {}
    for number in range(options.rounds):
        for world, words in (("process", []), ("sim", ["--seeds", "1"])):
            options.say(f"round {number + 1} of {options.rounds}: {world}")
            what = ["viewservice", "-k", "first"] if options.small else []
            seconds, failed = _run([*what, "--world", world, *words])
            found.setdefault(world, []).append(seconds)
            found.setdefault(f"{world}, failed", []).append(failed)
    return [
        Figure("all graded suites, in processes", "s", found["process"], at_most=PROCESS_SECONDS),
        Figure("  of their tests failed", "tests", found["process, failed"], at_most=0),
        Figure("one seed of all graded tests, simulated", "s", found["sim"], at_most=SIM_SECONDS),
        Figure("  of these failed", "tests", found["sim, failed"], at_most=0),
        _start(options),
        *_unfinished(options),
        *_textbook(options),
    ]


def _start(options: BenchmarkOptions) -> Figure:
    """Compare one short simulated test with an empty test in pytest without plugins, in turns."""
    with tempfile.TemporaryDirectory(prefix="lab-start-") as folder:
        Path(folder, "test_empty.py").write_text("def test_empty(): pass\n")
        environment, ratios = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}, []
        for _ in range(1 if options.small else 9):
            began = time.perf_counter()
            subprocess.run(
                [sys.executable, "-m", "pytest"], cwd=folder, env=environment, capture_output=True, check=True
            )
            plain = time.perf_counter() - began
            ratios.append(_run(["viewservice::test_first_primary", "--world", "sim", "--seed", "1"])[0] / plain)
    return Figure("one simulated test, compared with an empty test in pytest", "times", ratios, at_most=2)


def _unfinished(options: BenchmarkOptions) -> Iterator[Figure]:
    """Measure the unfinished solutions."""
    tables = mistakes.load_all(read_course(""))
    for mistake in (each for table in tables.values() for each in table if each.name in UNFINISHED):
        options.say(f"unfinished: {mistake.name}")
        package = next(suite.package for suite in read_course("").main_suites if suite.name == mistake.suite)
        what = [mistake.suite, *(["-k", mistake.caught_by[0]] if options.small else [])]
        with tempfile.TemporaryDirectory(prefix="lab-unfinished-") as folder:
            mistakes.plant(mistake, paths.packages_folder() / package, Path(folder))
            words = [*what, "--world", "sim", "--seeds", "3", "--submission", folder]
            seconds, failed = zip(*(_run(words) for _ in range(options.rounds)), strict=True)
        yield Figure(f"three seeds of {mistake.suite}, if {mistake.name}", "s", seconds, at_most=SIM_SECONDS)
        yield Figure(f"  failed because {mistake.name}", "tests", failed, at_least=1)


def _textbook(options: BenchmarkOptions) -> Iterator[Figure]:
    """Measure a lab 2 with a textbook Paxos, as students have it. Only a checkout has this code."""
    folder = paths.root() / TEXTBOOK
    what = ["kvpaxos::test_basic" if options.small else "lab2", "--submission", str(folder)]
    for name, words in TEXTBOOK_RUNS.items() if folder.is_dir() else ():
        options.say(f"lab 2 with a textbook Paxos: {name}")
        seconds, failed = zip(*(_run([*what, *words]) for _ in range(options.rounds)), strict=True)
        yield Figure(f"lab 2 with a textbook Paxos, {name}", "s", seconds)
        yield Figure(f"  of its tests failed, {name}", "tests", failed, at_most=0)


def _run(words: list[str]) -> tuple[float, int]:
    """Run `lab test`. Return how many seconds it took, and how many tests did not pass."""
    with tempfile.TemporaryDirectory(prefix="lab-suites-") as folder:
        result = Path(folder) / "result.json"
        command_line = [sys.executable, "-m", "labs", "test", *words, "--json", str(result), "--out", f"{folder}/out"]
        began = time.perf_counter()
        subprocess.run(command_line, stdout=subprocess.DEVNULL, check=False)
        seconds = time.perf_counter() - began
        tests = json.loads(result.read_text())["tests"]
    return seconds, sum(test["status"] not in ("passed", "skipped") for test in tests)


main = command("suites", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
