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

from labs.benchmark.command_cost import CommandCost, time_command
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.course import mistakes, read_course
from labs.support import paths

TARGET_PROCESS_SECONDS: Final = 300.0
"""The target: on two cores, all suites together take at most this many seconds in real processes."""
TARGET_SIM_SECONDS: Final = 30.0
"""The target: simulating all suites with one seed takes at most this many seconds."""
TARGET_UNFINISHED_SECONDS: Final = 15.0
"""The target: simulating one suite with three seeds takes at most this many seconds, if the solution is unfinished."""
TARGET_STARTUP_RATIO: Final = 2
"""The target: one short simulated test takes at most this many times as long as an empty test in pytest."""
UNFINISHED_MISTAKES: Final = ("a proposer tries once", "a decision is not told")
"""Mistakes of lab 2 that leave out a part of a solution, so that tests wait until their time is up."""
TEXTBOOK_SOLUTION: Final = "examples/lab2-textbook"
TEXTBOOK_RUNS: Final = {
    "one seed": ["--world", "sim", "--seeds", "1"],
    "simulated by default": ["--world", "sim"],
    "in processes": [],
}
"""The options of `lab test` for each run of the solution in `TEXTBOOK_SOLUTION`, by the run's title."""


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Run all suites in both worlds, in each round."""
    selection = ["viewservice", "-k", "first"] if options.small else []
    costs: dict[str, list[CommandCost]] = {"process": [], "sim": []}
    failures: dict[str, list[int]] = {"process": [], "sim": []}
    for number in range(options.rounds):
        for world, words in (("process", []), ("sim", ["--seeds", "1"])):
            options.say(f"round {number + 1} of {options.rounds}: {world}")
            cost, failed = _run([*selection, "--world", world, *words])
            costs[world].append(cost)
            failures[world].append(failed)
    times = {world: [cost.seconds for cost in runs] for world, runs in costs.items()}
    return [
        Metric("all graded suites, in processes", "s", times["process"], at_most=TARGET_PROCESS_SECONDS),
        Metric("  their CPU time", "s", [cost.cpu_seconds for cost in costs["process"]]),
        Metric("  of their tests failed", "tests", failures["process"], at_most=0),
        Metric("one seed of all graded tests, simulated", "s", times["sim"], at_most=TARGET_SIM_SECONDS),
        Metric("  of these failed", "tests", failures["sim"], at_most=0),
        _start(options),
        *_unfinished(options),
        *_textbook(options),
    ]


def _start(options: BenchmarkOptions) -> Metric:
    """Measure the start of `lab test`: compare a short simulated test with an empty test in plain pytest."""
    with tempfile.TemporaryDirectory(prefix="lab-start-") as folder:
        Path(folder, "test_empty.py").write_text("def test_empty(): pass\n")
        environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        rounds = 1 if options.small else 9
        ratios = []
        for _ in range(rounds):
            began = time.perf_counter()
            subprocess.run(
                [sys.executable, "-m", "pytest"], cwd=folder, env=environment, capture_output=True, check=True
            )
            pytest_seconds = time.perf_counter() - began
            cost, _failed = _run(["viewservice::test_first_primary", "--world", "sim", "--seed", "1"])
            ratios.append(cost.seconds / pytest_seconds)
    return Metric(
        "one simulated test, compared with an empty test in pytest", "times", ratios, at_most=TARGET_STARTUP_RATIO
    )


def _unfinished(options: BenchmarkOptions) -> Iterator[Metric]:
    """Measure how long the tests take if a part of the solution is missing, for each of `UNFINISHED_MISTAKES`."""
    unfinished = []
    for table in mistakes.load_all(read_course("")).values():
        unfinished += [mistake for mistake in table if mistake.name in UNFINISHED_MISTAKES]
    for mistake in unfinished:
        options.say(f"unfinished: {mistake.name}")
        package = next(suite.package for suite in read_course("").main_suites if suite.name == mistake.suite)
        selection = [mistake.suite]
        if options.small:
            selection += ["-k", mistake.caught_by[0]]
        with tempfile.TemporaryDirectory(prefix="lab-unfinished-") as folder:
            mistakes.plant(mistake, paths.packages_folder() / package, Path(folder))
            words = [*selection, "--world", "sim", "--seeds", "3", "--submission", folder]
            seconds, failed = _run_rounds(words, options.rounds)
        yield Metric(
            f"three seeds of {mistake.suite}, if {mistake.name}", "s", seconds, at_most=TARGET_UNFINISHED_SECONDS
        )
        yield Metric(f"  failed because {mistake.name}", "tests", failed, at_least=1)


def _textbook(options: BenchmarkOptions) -> Iterator[Metric]:
    """Measure a lab 2 with a textbook Paxos, like the one that students write. Only a checkout has this code."""
    folder = paths.root() / TEXTBOOK_SOLUTION
    if not folder.is_dir():
        return
    selection = "kvpaxos::test_basic" if options.small else "lab2"
    for name, words in TEXTBOOK_RUNS.items():
        options.say(f"lab 2 with a textbook Paxos: {name}")
        seconds, failed = _run_rounds([selection, "--submission", str(folder), *words], options.rounds)
        yield Metric(f"lab 2 with a textbook Paxos, {name}", "s", seconds)
        yield Metric(f"  of its tests failed, {name}", "tests", failed, at_most=0)


def _run_rounds(words: list[str], rounds: int) -> tuple[list[float], list[int]]:
    """Run `lab test` once in each round. Return how long each run took, and how many tests did not pass in each."""
    runs = [_run(words) for _ in range(rounds)]
    return [cost.seconds for cost, _ in runs], [failed for _, failed in runs]


def _run(words: list[str]) -> tuple[CommandCost, int]:
    """Run `lab test`. Return how long it took, and how many tests did not pass."""
    with tempfile.TemporaryDirectory(prefix="lab-suites-") as folder:
        result = Path(folder) / "result.json"
        cost = time_command(["test", *words, "--json", str(result), "--out", f"{folder}/out"])
        tests = json.loads(result.read_text())["tests"]
    return cost, sum(test["status"] not in ("passed", "skipped") for test in tests)


main = command("suites", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
