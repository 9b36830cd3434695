"""Choose the tests that `lab check PATH...` runs. All results are relative to the project's folder.

* `labs/story`, or a file in it: `tests/story`.
* `lab2_kvpaxos`: `tests/lab2_kvpaxos`, and the graded tests of that package.
* A folder or a file of tests in `tests`: itself.
* A helper of tests: the tests in its folder.

`TESTED_IN` adds further folders. If nothing fits, the tests are those in `tests/project`. Some of the result
is always in `tests`, because only then pytest loads `tests/conftest.py`, which defines our options and marks.
"""

import shlex
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from labs.course import built_in_labs
from labs.course.manifest import Lab
from labs.support.exit_status import BadUsage
from labs.support.paths import root

TESTS: Final = Path("tests")
TESTED_IN: Final = {
    "*.md": "docs",
    "lab?_*/README.md": "editions stages",
    "labs/layout.py": "docs live releases",
    "labs/legacy_imports.py": "releases",
    "labs/store.py": "docs live releases",
    "labs/testing.py": "docs releases",
    "examples/*": "examples",
    "examples/*/mistakes": "solutions",
    "tests/graded": "editions lab_helpers",
    "tests/graded/*/go": "go",
    "tests/graded/*/mistakes": "solutions",
    "tests/graded/*/start": "stages starter",
    "tests/schedules": "simulation",
}
"""Patterns of files and folders, each with the folders in `tests` that test them although they have other names."""


def folders_of_tests() -> list[Path]:
    """Return all folders whose tests the check runs."""
    folders = {file.parent for file in root().glob("tests/*/test_*.py")} | {lab.tests for lab in _checked_labs()}
    return sorted(folder.relative_to(root()) for folder in folders)


def tests_for(paths: Iterable[Path]) -> list[Path]:
    """Return the folders and files with the tests of these paths, none of them inside another. Raises `BadUsage`."""
    folders = folders_of_tests()
    tests: set[Path] = set()
    for path in paths:
        tests.update(_tests_of(_in_project(path), folders))
    return sorted(each for each in tests if not is_inside(each, tests - {each}))


def is_inside(path: Path, folders: Collection[Path]) -> bool:
    """Whether a path is one of these folders, or lies below one."""
    return any(path.is_relative_to(folder) for folder in folders)


def _checked_labs() -> list[Lab]:
    """Return the labs whose graded tests the check runs. Those of the tutorial are run by `tests/examples`."""
    return [lab for lab in built_in_labs() if lab.optional or lab.tests.is_relative_to(root() / TESTS)]


def _in_project(path: Path) -> Path:
    """Return a path from the command line as seen from the project's folder. Raises `BadUsage`."""
    if "::" in path.name:
        raise BadUsage(
            f"lab check takes files and folders. To run one test, use: .venv/bin/pytest {shlex.quote(str(path))}"
        )
    if not path.exists():
        raise BadUsage(f"there is no file or folder {path}. Name a path in the checkout, such as labs/story")
    if not path.resolve().is_relative_to(root().resolve()):
        raise BadUsage(f"{path} is not in the checkout {root()}. To test a solution, use lab test")
    return path.resolve().relative_to(root().resolve())


def _tests_of(path: Path, folders: Collection[Path]) -> list[Path]:
    is_shared_helper = path.parent == TESTS and path.suffix == ".py"
    if is_shared_helper or path in (Path(), TESTS, Path("labs")):
        return [TESTS, *folders]
    if path.match("test_*.py") and path.parent in folders and path.is_relative_to(TESTS):
        return [path]
    tests = [folder for folder in folders if path.is_relative_to(folder) or folder.is_relative_to(path)]
    tests += _tests_of_package(path, folders)
    for pattern, names in TESTED_IN.items():
        if _matches(path, pattern):
            tests += [TESTS / name for name in names.split()]
    return tests or [TESTS / "project"]


def _matches(path: Path, pattern: str) -> bool:
    """Whether a path, or a folder above it, fits the pattern."""
    return any(each.match(pattern) for each in (path, *path.parents))


def _tests_of_package(path: Path, folders: Collection[Path]) -> list[Path]:
    """Return the folder that has the name of a path's package. For a reference solution, add its graded tests."""
    package = path.parts[1] if path.parts[0] == "labs" else path.parts[0]
    tests = [lab.tests.relative_to(root()) for lab in _checked_labs() if lab.package == package]
    if TESTS / package in folders:
        tests.append(TESTS / package)
    return tests
