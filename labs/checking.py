"""`lab check`: lint, types and the quick tests. With `--full`, which CI runs, all tests. And `lab mutants`."""

import os
import subprocess
import sys
import time
from collections.abc import Sequence

from rich.console import Console
from rich.text import Text

from labs.course import built_in
from labs.support.paths import root
from labs.support.usage import FAILED, PASSED, BadUsage


def steps(workers: int, seeds: int, quick: bool) -> dict[str, list[str]]:
    """Return the commands in order. The tests come last, because their last line is the most interesting one."""
    tests = f"pytest -q -rfEs -n {workers} --dist worksteal --world both --seeds {seeds} tests"
    examples = [lab.tests for lab in built_in() if lab.optional and lab.tests.is_relative_to(root() / "examples")]
    return {
        "lint": ["ruff", "check", "."],
        "format": ["ruff", "format", "--check", "."],
        "types": ["mypy"],
        # An example with the same package name as a reference solution needs a run of its own.
        **{
            f"types of {file.parent.relative_to(root())}": ["mypy", "--config-file", str(file.relative_to(root()))]
            for file in sorted([*root().glob("examples/*/mypy.ini"), *root().glob("tests/graded/*/solution/mypy.ini")])
        },
        "tests": [*tests.split(), *map(str, examples)] + (["--quick"] if quick else []),
    }


def run(workers: int, seeds: int, quick: bool) -> int:
    """Run all steps, even after one has failed. Return the exit status. Raises `BadUsage` outside of a checkout."""
    _prepare("check")
    console = Console(highlight=False)
    _install_tools(console)
    failed: list[str] = []
    # Compile the tests while the types are checked. Otherwise, each of pytest's workers would compile all of them.
    with _start(["pytest", "--collect-only", "tests"], subprocess.DEVNULL):
        for name, words in steps(workers, seeds, quick).items():
            console.print(Text(f"{name}: {' '.join(words)}", "bold"))
            started = time.monotonic()
            with _start(words) as step:
                said, colour = ("failed", "red") if step.wait() else ("passed", "green")
            failed += [name] * (said == "failed")
            console.print(Text(f"{name} {said} after {time.monotonic() - started:.1f} s\n", colour))
    console.print(
        Text(f"lab check: {', '.join(failed)} failed", "red") if failed else Text("lab check: all passed", "green")
    )
    return FAILED if failed else PASSED


def mutants(words: Sequence[str]) -> int:
    """Run the tool in `tests/mutants`, and return its exit status. Raises `BadUsage` outside of a checkout."""
    _prepare("mutants")
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(root()), os.environ.get("PYTHONPATH")]))
    os.execv(sys.executable, [sys.executable, "-P", "-m", "tests.mutants", *words])


def _prepare(command: str) -> None:
    if not (root() / "requirements-dev.txt").is_file():
        raise BadUsage(f"lab {command} needs a checkout of the project. Run ./lab {command} there.")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # each of hundreds of commands would compile the project anew


def _install_tools(console: Console) -> None:
    """Install the tools into the .venv of ./lab. Any other environment belongs to the user. Raises `BadUsage`."""
    wanted, installed = root() / "requirements-dev.txt", root() / ".venv/tools"
    is_ours = (root() / ".venv/stamp").is_file() and (root() / ".venv").samefile(sys.prefix)
    if is_ours and not (installed.is_file() and installed.read_bytes() == wanted.read_bytes()):
        console.print(f"installing the tools in {wanted.name}")
        if _start(["pip", "-qq", "--disable-pip-version-check", "install", "--no-compile", "-r", wanted.name]).wait():
            raise BadUsage(f"cannot install the tools in {wanted.name} (see above)")
        installed.write_bytes(wanted.read_bytes())


def _start(words: Sequence[str], output: int | None = None) -> "subprocess.Popen[bytes]":
    return subprocess.Popen([sys.executable, "-m", *words], cwd=root(), stdout=output, stderr=output)
