"""Check that the handout contains everything that students need. `test_no_solution_leaves.py` checks the rest."""

import ast
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click
import msgspec
import pytest

from labs import cli, starter
from labs.cli.root_command import HELP_SECTIONS
from labs.course import inherited_course
from labs.course.version_hash import version
from labs.handout import handout
from labs.handout.guides import for_handout
from labs.support.exit_status import BadUsage
from tests.commands import ROOT, lab_of

PACKAGES: Final = {lab.name: lab.package for lab in inherited_course().main_labs}
COMMANDS: Final = {
    name: cli.lab.commands[name] for name in (*HELP_SECTIONS["Every day"], *HELP_SECTIONS["To find a mistake"])
}
"""The commands that students can use."""
LINK: Final = re.compile(r"\]\(([^)]+)\)")
FILE_NAME: Final = re.compile(r"(?<![\w/.-])(?:common|docs|examples|labs|lab\d_\w+|mine|tests)/[\w./-]*")
COMMAND_LINE: Final = re.compile(r"(?:\./lab|^ *lab|`lab) ([a-z]+)([^`#\n]*)", re.MULTILINE)
OPTION: Final = re.compile(r"(?<!\S)--?[a-z][a-z-]*")
Function = ast.FunctionDef | ast.AsyncFunctionDef

SKELETONS: Final = sorted(ROOT.glob("tests/graded/*/start/**/*.py"))
TUTORIAL: Final = ROOT / "examples/counter"


def reference_of(skeleton):
    parts = skeleton.relative_to(ROOT).parts
    of_edition = ROOT.joinpath(*parts[:3], "solution", *parts[4:])
    return of_edition if of_edition.exists() else ROOT.joinpath(*parts[4:])


PAIRS: Final = {
    **{skeleton: reference_of(skeleton) for skeleton in SKELETONS},
    **{file: TUTORIAL / "solution" / file.relative_to(TUTORIAL / "start") for file in TUTORIAL.glob("start/*/*.py")},
}
"""Each file of the skeletons, with the same file of the reference solution."""


def functions(file: Path) -> Iterator[tuple[str, Function]]:
    """Yield the public functions and methods of a file with their names, such as `Clerk.get`."""
    for node in ast.parse(file.read_text()).body:
        if isinstance(node, Function):
            yield node.name, node
        elif isinstance(node, ast.ClassDef):
            for inner in node.body:
                if isinstance(inner, Function) and (inner.name == "__init__" or not inner.name.startswith("_")):
                    yield f"{node.name}.{inner.name}", inner


def signature(function: Function) -> str:
    """Return the arguments, the result type and the first sentence of the docstring, as text."""
    result = ast.unparse(function.returns) if function.returns else ""
    meaning = re.split(r"\.\s", ast.get_docstring(function) or "")[0].removesuffix(".")
    return f"{type(function).__name__}({ast.unparse(function.args)}) -> {result}: {meaning}"


def name_of(file: Path) -> str:
    """Return the relative path of a file, for use in the id of a test."""
    return str(file.relative_to(ROOT))


@pytest.mark.parametrize("skeleton", PAIRS, ids=name_of)
def test_a_skeleton_has_the_signatures_of_the_reference(skeleton: Path) -> None:
    reference = dict(functions(PAIRS[skeleton]))
    for name, function in functions(skeleton):
        assert name in reference
        assert signature(function) == signature(reference[name]), name


@pytest.mark.parametrize("skeleton", [file for file in PAIRS if file.name != "roles.py"], ids=name_of)
def test_nothing_of_the_solution_is_in_a_skeleton(skeleton: Path) -> None:
    for name, function in functions(skeleton):
        body = [statement for statement in function.body if not _is_text(statement)]
        simple = all(isinstance(statement, ast.Assign | ast.AnnAssign | ast.Raise) for statement in body)
        assert simple, f"{name} has a body: {ast.unparse(function)}"


def _is_text(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)


def test_a_handout_is_not_written_into_a_folder_with_files(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").write_text("mine")
    with pytest.raises(BadUsage, match="contains other files"):
        handout(inherited_course(), tmp_path)
    assert [file.name for file in tmp_path.iterdir()] == ["thesis.txt"]


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A student's repository."""
    folder = tmp_path_factory.mktemp("handout") / "course"
    handout(inherited_course(), folder)
    return folder


def test_a_repository_contains_no_folder_for_staff(repository: Path) -> None:
    for name in (
        "tests/graded/lab1/mistakes",
        "tests/lab1_pbservice",
        "tests/lab2_kvpaxos",
        "tests/lab3_shardkv",
        "ARCHITECTURE.md",
        ".git",
    ):
        assert not (repository / name).exists()


@pytest.mark.slow
def test_a_package_for_pip_can_be_built_from_a_repository(repository: Path, tmp_path: Path) -> None:
    """Students can install the package, and then begin with `lab new`."""
    source = shutil.copytree(repository, tmp_path / "course", ignore=shutil.ignore_patterns("__pycache__", "runs"))
    before = sorted(os.listdir(source))
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "-q"]
    subprocess.run([*pip, "wheel", "--no-deps", source, "-w", tmp_path], check=True)
    assert sorted(os.listdir(source)) == before, "an old build would get into the next package"
    (wheel,) = tmp_path.glob(f"*+{version(inherited_course())}-*.whl")
    installed = tmp_path / "installed"
    shutil.unpack_archive(wheel, installed, "zip")
    assert "lab test lab1" in lab_of(installed, "new", "lab1", "mine").stdout
    for name in ("README.md", "pictures/views.svg", "roles.py"):
        assert (installed / "mine/lab1_pbservice" / name).is_file()
    ran = lab_of(installed, "test", "viewservice", "--world", "sim", "--seeds", "1", "-n", "0")
    assert "not implemented" in ran.stdout, ran.stdout + ran.stderr


@pytest.mark.slow
def test_lab_3_can_use_a_lab_2_without_source_code(tmp_path: Path) -> None:
    handout(inherited_course(), tmp_path / "course", ["lab2"], compiled=True)
    assert not (tmp_path / "course/lab2_kvpaxos/paxos/core.py").exists()
    assert (tmp_path / "course/labs/python-version").read_text() == "{}.{}\n".format(*sys.version_info)
    shutil.copytree(ROOT / "lab3_shardkv", tmp_path / "mine/lab3_shardkv")
    words = ("test", "shardkv", "-k", "test_basic", "--submission", str(tmp_path / "mine"))
    ran = lab_of(tmp_path / "course", *words, "--world", "sim", "--seeds", "1", "-n", "0")
    assert ran.returncode == 0, ran.stdout + ran.stderr


@pytest.mark.slow
def test_a_repository_contains_no_commands_for_staff(repository: Path) -> None:
    shown = lab_of(repository, "--help")
    assert re.findall(r"^  ([a-z]+)  ", shown.stdout, re.MULTILINE) == [
        *("test", "show", "new", "pack", "update"),
        *("debug", "trace", "shrink", "replay", "up", "linearizable", "doctor"),
    ]
    assert "No such command 'handout'" in lab_of(repository, "handout").stderr


def test_a_repository_has_the_guides_for_students_with_their_commands(repository: Path) -> None:
    pages = {page.relative_to(repository / "docs") for page in repository.glob("docs/*/*.md")}
    assert {page.parent.name for page in pages} == {"students", "reference", "languages"}
    assert pages > {page.relative_to(ROOT / "docs") for page in ROOT.glob("docs/students/*.md")}
    for page in pages:
        assert not re.findall(
            r"--submission mine|<!-- (?:scene|not in|end)", (repository / "docs" / page).read_text()
        ), page
    index = (repository / "docs/README.md").read_text()
    assert set(map(Path, LINK.findall(index))) == pages
    assert re.findall(r"## (.+)", index) == ["For students", "More for students", "Reference", "Go and other languages"]
    assert "(docs/README.md)" in (repository / "README.md").read_text()


def test_the_guides_of_a_repository_show_no_line_of_a_solution(repository: Path) -> None:
    """The tutorial and the skeletons share some lines with the solutions, and students have those anyway."""

    def lines(root: Path, pattern: str) -> set[str]:
        stripped = (line.strip() for file in root.glob(pattern) for line in file.read_text().splitlines())
        return {line for line in stripped if len(line) > 25 and not line.startswith(("from ", "import "))}

    secret = lines(ROOT, "lab?_*/**/*.py") - lines(repository, "**/*.py")
    assert len(secret) > 1000
    assert not secret & lines(repository, "docs/**/*.md")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("./lab test lab1 --submission mine -x\n", "./lab test lab1 -x\n"),
        ("| why | `./lab up --submission mine` |\n", "| why | `./lab up` |\n"),
        ("./lab test --submission mine/old\n", "./lab test --submission mine/old\n"),
        ("<!-- scene: students.counter -->\n```console\n", "```console\n"),
        ("a\n\n<!-- not in a handout -->\nb\n<!-- end -->\n\nc\n", "a\n\nc\n"),
    ],
)
def test_a_guide_is_adapted_to_a_handout(text: str, expected: str) -> None:
    assert for_handout(text) == expected


def texts_of(repository: Path) -> Iterator[tuple[Path, str]]:
    """Yield all texts for students: pages, and the help of commands. The links in a text are relative to its folder."""
    for page in repository.rglob("*.md"):
        if not page.match("tests/graded/*/start/*/*"):  # `lab new` copies these; the same pages are in `mine`
            yield page.parent, page.read_text()
    for name, command in COMMANDS.items():
        yield repository, command.get_help(click.Context(command, info_name=f"lab {name}"))


def test_texts_for_students_refer_only_to_files_that_exist(repository: Path) -> None:
    assert (repository / "docs/students/testing.md").is_file()
    starter.new(inherited_course(), "counter", repository / "mine")  # the first step of the tutorial
    missing = []
    for folder, text in texts_of(repository):
        links = [link.partition("#")[0] for link in LINK.findall(text) if "://" not in link]
        missing += [f"{folder}: {link}" for link in links if not (folder / link).exists()]
        made_by_students = ("mine/tests", "mine/viewservice", "mine/lab2_kvpaxos/__init__.off")
        named = [name.rstrip(".") for name in FILE_NAME.findall(text) if not name.startswith(made_by_students)]
        places = (repository, repository / "mine")
        missing += [f"{folder}: {name}" for name in named if not any((place / name).exists() for place in places)]
    shutil.rmtree(repository / "mine/counter")
    assert not missing


def test_texts_for_students_name_only_commands_and_options_that_exist(repository: Path) -> None:
    known = {name: {"--help", *options_of(command)} for name, command in COMMANDS.items()}
    wrong = []
    for folder, text in texts_of(repository):
        for name, words in COMMAND_LINE.findall(text):
            wrong += [f"{folder}: lab {name}"] if name not in known else []
            wrong += [f"{folder}: lab {name} {word}" for word in OPTION.findall(words) if word not in known[name]]
        every = set().union(*known.values(), {"--junit-xml", "--record"})  # these two are options of pytest
        wrong += [f"{folder}: {option}" for option in re.findall(r"`(--[a-z-]+)", text) if option not in every]
    assert not wrong


def options_of(command: click.Command) -> Iterator[str]:
    """Yield the names of a command's options."""
    for parameter in command.params:
        yield from (*parameter.opts, *parameter.secondary_opts)


@pytest.mark.parametrize(
    ("target", "world"), [*((lab, "sim") for lab in PACKAGES), ("viewservice", "process"), ("shardmaster", "process")]
)
@pytest.mark.slow
def test_with_an_unchanged_handout_every_test_says_what_is_still_to_be_written(
    repository: Path, target: str, world: str, tmp_path: Path
) -> None:
    results = tmp_path / "results.json"
    how = ["--world", "sim", "--seeds", "1", "-n", "0"] if world == "sim" else ["-n", "2"]
    ran = lab_of(repository, "test", target, *how, "--json", str(results))
    assert ran.returncode == 1, ran.stdout + ran.stderr
    found = msgspec.json.decode(results.read_bytes())
    assert found["points"] == 0
    assert found["tests"]
    for test in found["tests"]:
        assert test["status"] == "failed", test
        assert "still to be written" in test["message"], test
