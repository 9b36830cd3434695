"""`lab check`: run lint, types and tests."""

import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from rich.console import Console
from rich.text import Text

from labs.dev_commands import selection
from labs.dev_commands.dev_tools import install_tools, require_checkout, start_tool
from labs.machine import available_resources
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED
from labs.support.paths import root
from labs.support.text import pluralize

JUNIT_FILE: Final = "build/tests.xml"
"""The result and the duration of each test in the latest check, as JUnit XML."""
NO_TESTS_SELECTED: Final = 5
"""An exit status of pytest."""


def static_checks() -> dict[str, list[str]]:
    """Return the commands for lint and types, by the names of their steps.

    They always cover the whole project. With their caches they take a few seconds, and a changed signature breaks its
    callers in other packages.
    """
    commands = {
        "lint": ["ruff", "check", "."],
        "format": ["ruff", "format", "--check", "."],
        "imports": ["lint-imports", "--no-cache", "--no-logo"],
        "types": ["mypy"],
    }
    # An example with the same package name as a reference solution needs its own run of mypy.
    for file in sorted([*root().glob("examples/*/mypy.ini"), *root().glob("tests/graded/*/solution/mypy.ini")]):
        settings = file.relative_to(root())
        commands[f"types of {settings.parent}"] = ["mypy", "--config-file", str(settings)]
    return commands


def pytest_command(workers: int | None, seeds: int, quick: bool, tests: Sequence[Path]) -> list[str]:
    """Return the command that runs these tests."""
    if workers is None:  # quick tests compute all the time, but tests with real servers also wait
        workers = round(available_resources.cores()) + (1 if quick else 3)
    pytest = f"pytest -q -rfEs --durations 20 --durations-min 3 --junit-xml {JUNIT_FILE} -n {workers} --dist worksteal"
    command = [*pytest.split(), "--world", "both", "--seeds", str(seeds), *map(str, tests)]
    return [*command, "--quick"] if quick else command


def untested(tests: Sequence[Path], results: Path) -> list[Path]:
    """Return the folders and files among `tests` of which pytest has selected no test, according to its JUnit file.

    A wrong mark or a fault in our plugin can drop hundreds of tests, and pytest still passes. So this function finds
    the folders without pytest.
    """
    modules = {case.get("classname", "") for case in ElementTree.parse(results).iter("testcase")}
    selected = {Path(*module.split(".")) for module in modules}
    expected = [folder for folder in selection.folders_of_tests() if selection.is_inside(folder, tests)]
    expected += [path for path in tests if path.suffix == ".py"]
    return [path for path in expected if not any(each.is_relative_to(path.with_suffix("")) for each in selected)]


def run(workers: int | None, seeds: int, quick: bool, paths: Sequence[Path] = (), with_guards: bool = True) -> int:
    """Check the files and folders in `paths`, or else the whole project. Return the exit status. Raises `BadUsage`.

    All steps run, even after one has failed. The tests come last, because pytest's summary matters most.
    """
    require_checkout("check")
    own_tests = selection.tests_for(paths or [root()])
    guards = selection.guards_for(paths) if with_guards else []
    guards = [guard for guard in guards if not selection.is_inside(guard, own_tests)]
    tests = selection.outermost([*own_tests, *guards])
    console = Console(highlight=False, soft_wrap=True)
    install_tools(console, "requirements-manual.txt")
    install_tools(console, "requirements-dev.txt")
    results = root() / JUNIT_FILE
    results.unlink(missing_ok=True)
    # In a new checkout, mypy needs half a minute on one core. Meanwhile, let pytest compile the test files to bytecode,
    # or else each of its workers would compile all of them.
    with start_tool(["pytest", "--collect-only", *map(str, tests)], subprocess.DEVNULL) as compiling:
        failed = [name for name, words in static_checks().items() if _run_step(console, name, words) != 0]
        compiling.kill()
    if _run_step(console, "tests", pytest_command(workers, seeds, quick, tests)) not in (0, NO_TESTS_SELECTED):
        failed.append("tests")
    elif dropped := untested(own_tests if quick else tests, results):  # a guard may have only slow tests
        advice = "Add --full, or check their marks." if quick else "Check their marks."
        console.print(Text(f"pytest selected no test in {', '.join(map(str, dropped))}. {advice}", "red"))
        failed.append("selection")
    scope = f", with the {'quick ' if quick else ''}tests in {', '.join(map(str, own_tests))}" if paths else ""
    if guards:
        scope += f" and {pluralize(len(guards), 'guard')}"
    if failed:
        console.print(Text(f"lab check: {', '.join(failed)} failed{scope}", "red"))
        return EXIT_FAILED
    console.print(Text(f"lab check: all passed{scope}", "green"))
    return EXIT_PASSED


def _run_step(console: Console, name: str, words: Sequence[str]) -> int:
    """Run a step of the check, and print how long it took. Return its exit status."""
    console.print(Text(f"{name}: {' '.join(words)}", "bold"))
    started = time.monotonic()
    with start_tool(words) as step:
        status = step.wait()
    outcome, colour = ("passed", "green") if status == 0 else ("failed", "red")
    console.print(Text(f"{name} {outcome} after {time.monotonic() - started:.1f} s\n", colour))
    return status
