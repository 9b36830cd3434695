"""`lab check`: everything that must pass before a change is finished. CI runs it, too."""

import subprocess
import sys
import time

from rich.console import Console
from rich.text import Text

from labs.course import built_in
from labs.support.paths import is_checkout, root
from labs.support.usage import FAILED, PASSED, BadUsage


def steps(workers: int, seeds: int, quick: bool) -> dict[str, list[str]]:
    """Return the commands in order. The tests come last, because their last line is the most interesting one."""
    tests = f"pytest -q -rfEs -n {workers} --dist worksteal --world both --seeds {seeds} tests"
    examples = [lab.tests for lab in built_in() if lab.optional and lab.tests.is_relative_to(root() / "examples")]
    mutants = ["tests.mutants", "--exit-zero", "--results", time.strftime("runs/mutants-%Y%m%d-%H%M%S.jsonl")]
    return {
        "lint": ["ruff", "check", "."],
        "format": ["ruff", "format", "--check", "."],
        "types": ["mypy"],
        # An example with the same package name as a reference solution needs a run of its own.
        **{
            f"types of {file.parent.name}": ["mypy", "--config-file", str(file.relative_to(root()))]
            for file in sorted(root().glob("examples/*/mypy.ini"))
        },
        **({} if quick else {"mutants": mutants}),
        "tests": [*tests.split(), *map(str, examples)] + (["--quick"] if quick else []),
    }


def run(workers: int, seeds: int, quick: bool) -> int:
    """Run all steps, even after one has failed. Return the exit status. Raises `BadUsage` outside of a checkout."""
    if not is_checkout():
        raise BadUsage("lab check needs a checkout of the project. Run ./lab check there.")
    console = Console(highlight=False)
    failed: list[str] = []
    for name, (tool, *arguments) in steps(workers, seeds, quick).items():
        console.print(Text(f"{name}: {tool} {' '.join(arguments)}", "bold"))
        started = time.monotonic()
        status = subprocess.run([sys.executable, "-m", tool, *arguments], cwd=root(), check=False).returncode
        if status != 0:
            failed.append(name)
        said, colour = ("passed", "green") if status == 0 else ("failed", "red")
        console.print(Text(f"{name} {said} after {time.monotonic() - started:.1f} s\n", colour))
    console.print(
        Text(f"lab check: {', '.join(failed)} failed", "red") if failed else Text("lab check: all passed", "green")
    )
    return FAILED if failed else PASSED
