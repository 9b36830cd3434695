"""The rules for imports that the contracts of import-linter in `pyproject.toml` cannot express."""

import ast
import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

import labs
from labs import layout, testing
from tests.commands import ROOT

BESIDE_MANIFESTS: Final = ("tests/graded/*/*.py", "tests/graded/*/mistakes/*.py", "examples/*/*.py")
DATA_TOOLS: Final = (
    *("__future__", "bisect", "collections", "copy", "dataclasses", "enum", "functools", "hashlib", "heapq"),
    *("itertools", "math", "operator", "types", "typing", "zlib", "msgspec", "common.wire", "common.protocol"),
)
"""The modules that a core may use besides its own messages. None of them waits, or uses randomness or the time."""


def imported(file: Path) -> Iterator[tuple[int, str]]:
    """Yield each import of a file: its line, and the full name of the imported object."""
    package = file.relative_to(ROOT).parent.parts
    for node in ast.walk(ast.parse(file.read_text(), str(file))):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            above = package[: len(package) - node.level + 1] if node.level else ()
            module = ".".join((*above, *(node.module or "").split(".")))
            yield from ((node.lineno, f"{module}.{alias.name}") for alias in node.names)


def within(name: str, *packages: str) -> bool:
    """Return whether a name belongs to one of these packages."""
    return any(name == package or name.startswith(f"{package}.") for package in packages)


def files(*patterns: str) -> list[Path]:
    """Return the files of the project that match these patterns. Each pattern must match a file."""
    for pattern in patterns:
        assert any(ROOT.glob(pattern)), f"no file matches {pattern}"
    return sorted(file for pattern in patterns for file in ROOT.glob(pattern))


def forbidden_imports(file: Path, allowed: list[str]) -> list[str]:
    """Return the imports of a file that are not in `allowed`, each with its line."""
    path = file.relative_to(ROOT)
    return [f"{path}:{line} imports {name}" for line, name in imported(file) if not within(name, *allowed)]


def test_a_core_imports_only_data_tools_and_messages() -> None:
    for file in files("lab?_*/**/core.py"):
        package = ".".join(file.relative_to(ROOT).parent.parts)
        assert not forbidden_imports(file, allowed=[*DATA_TOOLS, f"{package}.messages"])


def test_the_packages_are_listed_in_the_order_of_their_layers() -> None:
    contracts = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]
    (layers,) = (each["layers"] for each in contracts if each.get("containers") == ["labs"])
    packages = [file.parent.name for file in files("labs/*/__init__.py")]
    listed = re.findall(r"^\* `([a-z_]+)`: ", labs.__doc__ or "", re.MULTILINE)
    top_down = [name for layer in layers for name in layer.split(" | ")]
    assert listed == sorted(packages, key=top_down.index, reverse=True)


def test_only_one_module_decides_whether_a_failure_counts() -> None:
    asks_the_machine = re.compile(
        r"overload_reason|has_run_out_of_memory|has_slept|was_paused|limits\.(reached|explain)"
    )
    running_tests = [
        ROOT / "labs" / each for each in ("cluster", "processes", "simulation", "runner", "screen", "grade")
    ]
    assert asks_the_machine.search((ROOT / "labs/machine/blame.py").read_text())
    assert not [
        file for each in running_tests for file in each.rglob("*.py") if asks_the_machine.search(file.read_text())
    ]


def test_each_folder_of_modules_is_a_package() -> None:
    """import-linter may overlook a folder without an `__init__.py`."""
    folders = {file.parent for file in files("common/**/*.py", "labs/**/*.py", "lab?_*/**/*.py")}
    assert not [folder for folder in folders if not (folder / "__init__.py").is_file()]


def test_a_lab_imports_only_the_public_names_and_no_solution() -> None:
    public = [f"{module.__name__}.{name}" for module in (testing, layout) for name in module.__all__]
    helpers = [each.stem for each in files(*BESIDE_MANIFESTS)]
    official = ["common.protocol", "common.wire", "common.host.CallFailed", "common.host.CallRefused"]
    for file in files(*BESIDE_MANIFESTS):
        assert not forbidden_imports(file, allowed=[*public, *helpers, *official, *sys.stdlib_module_names])


@pytest.mark.parametrize("module", [testing, layout])
def test_a_public_module_has_exactly_the_names_that_it_lists(module) -> None:
    names = {name for name in vars(module) if not name.startswith("_")}
    listed = [getattr(module, name) for name in module.__all__]
    earlier_names = {name for name in names - set(module.__all__) if getattr(module, name) in listed}
    assert sorted(names - earlier_names) == sorted(module.__all__)


def test_only_the_start_of_a_process_reads_the_course_from_the_environment() -> None:
    users = [file for file in files("labs/**/*.py") if "inherited_course()" in file.read_text()]
    assert {file.relative_to(ROOT).as_posix() for file in users} == {
        "labs/cli/subcommands.py",
        "labs/course/course_loading.py",
        "labs/grade/running/dask_cluster.py",
        "labs/mistakes/demo.py",
        "labs/mistakes/detection_rates.py",
        "labs/mistakes/freedoms_command.py",
        "labs/mistakes/mutant_trials.py",
        "labs/mistakes/mutation_testing.py",
        "labs/presubmit/worker.py",
        "labs/processes/forkserver.py",
        "labs/runner/options.py",
        "labs/runner/pytest_options.py",
        "labs/simulation/worker.py",
    }


def test_a_package_that_lists_its_modules_lists_all() -> None:
    for file in files("labs/*/**/__init__.py"):
        text = ast.get_docstring(ast.parse(file.read_text())) or ""
        parts = [*file.parent.glob("[!_]*.py"), *(each.parent for each in file.parent.glob("*/__init__.py"))]
        if "\n* `" in text:
            assert not [part for part in parts if not re.search(rf"`{part.stem}(\.py)?`", text)]
