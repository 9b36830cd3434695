"""Check which packages import which others. `ARCHITECTURE.md` explains the rules."""

import ast
import re
import sys
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Final

import pytest

import labs
from labs import layout, testing
from tests.commands import ROOT

LABS: Final = ("lab1_pbservice", "lab2_kvpaxos", "lab3_shardkv")

BORROWS: Final = {"lab3_shardkv": ("lab2_kvpaxos.durable", "lab2_kvpaxos.paxos", "lab2_kvpaxos.paxosrsm")}
"""The labs that may import another lab, and the packages that they may import."""
PACKAGES: Final = (
    *("support", "go", "course", "building", "traces"),
    *("linearizability", "cluster", "processes", "sandbox", "simulation", "scoring"),
    *("story", "report", "runner", "prompt", "debugger", "live", "starter", "rehearsal", "archives"),
    *("grade", "handout", "mistakes", "benchmark"),
)
"""The packages of the harness. Each one imports only itself and the packages before it."""
BESIDE_MANIFESTS: Final = ("tests/graded/*/*.py", "tests/graded/*/mistakes/*.py", "examples/*/*.py")
DATA_TOOLS: Final = (
    *("__future__", "bisect", "collections", "copy", "dataclasses", "enum", "functools", "hashlib", "heapq"),
    *("itertools", "math", "operator", "types", "typing", "zlib", "msgspec", "common.wire", "common.protocol"),
)
"""The modules that a core may use besides its own messages. None of them waits, or uses randomness or the time."""


@cache
def import_statements(file: Path) -> list[ast.Import | ast.ImportFrom]:
    """Return the import statements of a file. Several tests look at each file."""
    nodes = ast.walk(ast.parse(file.read_text(), str(file)))
    return [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]


def imported(file: Path) -> Iterator[tuple[int, str]]:
    """Yield each import of a file: its line, and the full name of the imported object."""
    package = file.relative_to(ROOT).parent.parts
    for node in import_statements(file):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        else:
            above = package[: len(package) - node.level + 1] if node.level else ()
            module = ".".join((*above, *(node.module or "").split(".")))
            yield from ((node.lineno, f"{module}.{alias.name}") for alias in node.names)


def within(name: str, *packages: str) -> bool:
    """Return whether a name belongs to one of these packages."""
    return any(name == package or name.startswith(f"{package}.") for package in packages)


def files(*patterns: str) -> list[Path]:
    """Return the files of the project that match one of these patterns."""
    return sorted(file for pattern in patterns for file in ROOT.glob(pattern))


def name_of(file: Path) -> str:
    """Return the relative path of a file, for use in the id of a test."""
    return str(file.relative_to(ROOT))


def forbidden_imports(
    file: Path, allowed: "list[str] | None" = None, forbidden: "list[str] | None" = None
) -> list[str]:
    """Return the imports of a file that are in `forbidden` or not in `allowed`, each with its line."""
    return [
        f"{name_of(file)}:{line} imports {name}"
        for line, name in imported(file)
        if (forbidden and within(name, *forbidden)) or (allowed is not None and not within(name, *allowed))
    ]


@pytest.mark.parametrize("file", files("lab?_*/**/core.py"), ids=name_of)
def test_a_core_imports_only_data_tools_and_messages(file: Path) -> None:
    own = file.relative_to(ROOT).parent.parts
    assert not forbidden_imports(file, allowed=[*DATA_TOOLS, ".".join((*own, "messages"))])


@pytest.mark.parametrize("file", files("lab?_*/**/*.py"), ids=name_of)
def test_a_lab_imports_neither_the_harness_nor_other_labs(file: Path) -> None:
    own = file.relative_to(ROOT).parts[0]
    worlds = ["common.tcp", "common.main", "labs", "tests"]
    borrowed = BORROWS.get(own, ())
    others = [name for name in LABS if name != own]
    assert not [
        offence
        for offence in forbidden_imports(file, forbidden=[*worlds, *others])
        if not within(offence.rpartition(" ")[2], *borrowed)
    ]


@pytest.mark.parametrize("file", files("common/**/*.py"), ids=name_of)
def test_common_imports_neither_labs_nor_the_harness(file: Path) -> None:
    assert not forbidden_imports(file, forbidden=["labs", "tests", *LABS])


@pytest.mark.parametrize("file", files("labs/**/*.py"), ids=name_of)
def test_the_harness_imports_no_lab(file: Path) -> None:
    assert not forbidden_imports(file, forbidden=["tests", *LABS])


@pytest.mark.parametrize("package", PACKAGES)
def test_a_package_of_the_harness_imports_only_those_before_it(package: str) -> None:
    allowed = [f"labs.{each}" for each in ("old_names", *PACKAGES[: PACKAGES.index(package) + 1])]
    if PACKAGES.index(package) > PACKAGES.index("cluster"):
        allowed.append("labs.testing")
    later = files(f"labs/{package}/**/*.py")
    assert later
    assert not [
        offence
        for file in later
        for offence in forbidden_imports(file, forbidden=["labs"])
        if not within(offence.rpartition(" ")[2], *allowed)
    ]


def test_the_packages_are_listed_in_their_order() -> None:
    listed = re.findall(r"^\* `([a-z_]+)`: ", labs.__doc__ or "", re.MULTILINE)
    assert tuple(listed) == PACKAGES
    assert {file.parent.name for file in files("labs/*/__init__.py")} == set(PACKAGES)


@pytest.mark.parametrize("file", files(*BESIDE_MANIFESTS), ids=name_of)
def test_a_lab_imports_only_the_public_names_and_no_solution(file: Path) -> None:
    public = [f"{module.__name__}.{name}" for module in (testing, layout) for name in module.__all__]
    helpers = [each.stem for each in files(*BESIDE_MANIFESTS)]
    official = ["common.protocol", "common.wire", "common.host.CallFailed", "common.host.CallRefused"]
    assert not forbidden_imports(file, allowed=[*public, *helpers, *official, *sys.stdlib_module_names])


@pytest.mark.parametrize("module", [testing, layout])
def test_a_public_module_has_exactly_the_names_that_it_lists(module) -> None:
    names = {name for name in vars(module) if not name.startswith("_")}
    listed = [getattr(module, name) for name in module.__all__]
    earlier_names = {name for name in names - set(module.__all__) if getattr(module, name) in listed}
    assert sorted(names - earlier_names) == sorted(module.__all__)


def test_only_the_start_of_a_process_reads_the_course_from_the_environment() -> None:
    users = {file.stem for file in files("labs/**/*.py") if "inherited_course()" in file.read_text()}
    assert users == {
        "__init__",
        "subcommands",
        "demo",
        "options",
        "pytest_options",
        "forkserver",
        "worker",
        "dask_cluster",
        "measuring",
        "fairness",
    }


def test_no_modules_import_each_other_in_a_circle() -> None:
    modules = {name_of(file)[:-3].replace("/", "."): file for file in files("labs/**/[!_]*.py")}
    graph = {
        module: {other for _, name in imported(file) for other in (name, name.rpartition(".")[0]) if other in modules}
        for module, file in modules.items()
    }
    assert len([*TopologicalSorter(graph).static_order()]) == len(modules)


def test_a_folder_of_the_grader_imports_only_those_before_it() -> None:
    folders = ["ledger", "intake", "output", "running"]
    for place, folder in enumerate(folders, 1):
        later = [f"labs.grade.{each}" for each in folders[place:]]
        assert not [
            each for file in files(f"labs/grade/{folder}/**/*.py") for each in forbidden_imports(file, None, later)
        ]


@pytest.mark.parametrize("file", files("labs/*/**/__init__.py"), ids=name_of)
def test_a_package_that_lists_its_modules_lists_all(file: Path) -> None:
    text = ast.get_docstring(ast.parse(file.read_text())) or ""
    parts = [*file.parent.glob("[!_]*.py"), *(each.parent for each in file.parent.glob("*/__init__.py"))]
    if "\n* `" in text:
        assert not [part.stem for part in parts if not re.search(rf"`{part.stem}(\.py)?`", text)]


def test_nothing_imports_the_private_parts_of_pytest() -> None:
    assert not [each for file in files("labs/**/*.py") for each in forbidden_imports(file, forbidden=["_pytest"])]


def test_the_patterns_match_files() -> None:
    for pattern in ("lab?_*/**/core.py", "common/*.py", "labs/**/*.py", "tests/graded/**/*.py"):
        assert files(pattern), f"no file matches {pattern}"
