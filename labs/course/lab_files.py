"""Which files of a submission belong to a lab. `lab pack`, `lab grade` and `lab test --watch` all ask this module.

`parts` chooses the files and folders of a lab. `sources` lists the files among them that can change a test's result.
No code of the submission runs here.
"""

import ast
import re
import warnings
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from labs.course import given_files
from labs.course.choices import CHOICES_FILE
from labs.course.course_model import Course
from labs.course.given_files import FileMap, files_in
from labs.course.submission import CONFIG_FILE, SubmissionCommand, code_folder, commands, has_python, packages
from labs.go import go_submission
from labs.support.exit_status import BadUsage
from labs.support.files import EXCLUDED_PATHS, IGNORED_SUFFIXES
from labs.update.release import TEXT_SUFFIXES

CODE_SUFFIX: Final = re.compile(r"\.(py|go|[mc]?js|ts|rs|java|kt|[ch](pp)?|cc|sh|toml)")
"""Matches the endings of files in the usual programming languages."""
_NO_SOURCE_SUFFIXES: Final = (*TEXT_SUFFIXES, ".jpeg", ".gif", ".zip", ".log", *IGNORED_SUFFIXES)
_OFFICIAL_PACKAGES: Final = frozenset({"common", "labs"})
_PATH_EXPRESSION: Final = re.compile(r"""__file__|__import__|import_module|\bpath\.|(Path|open)\(|joinpath|/ *["']""")
"""Matches a line in which a word in quotes may name a file. In other lines, "backup" is just a word."""
_FILE_ACCESS: Final = re.compile(r"__file__|__import__|importlib|pkgutil|pathlib|\bglob\b|\bos\.|(?<![\w.])open\(")
_LISTING_FUNCTIONS: Final = ("glob", "iterdir", "listdir", "scandir", "os.walk", "iter_modules", "walk_packages")
_NAMING_FUNCTIONS: Final = ("import_module", "__import__", "joinpath", "with_name", "path.join")


def top_names(code: Path) -> set[str]:
    """Return the files and folders at the top of a submission that may be a student's work."""
    return {path.name for path in code.iterdir() if not EXCLUDED_PATHS.search(path.name)} - {CHOICES_FILE}


def parts(course: Course, code: Path, package: str, command: SubmissionCommand | None) -> set[str]:
    """Return the files and folders of a lab, as paths in its `code_folder`. Raises `BadUsage`."""
    return _usage(course, code, package, command).parts


def sources(course: Course, submission: Path, package: str) -> FileMap:
    """Return the student's files that can change the results of a lab, by the paths under which the tests see them.

    Assignments, logs, backups and the files that students may not change are no sources. In doubt, a file is a source:
    if the lab is missing or cannot be read, all files are.
    """
    with suppress(BadUsage, OSError), given_files.temporary_copies():
        if package in packages(course, submission):
            return _sources(course, submission, package)
    return {name: file for name, file in files_in(submission).items() if may_be_source(name)}


def may_be_source(name: Path) -> bool:
    """Whether this is no text, picture, archive, log, backup or hidden file."""
    return not name.name.lower().endswith(_NO_SOURCE_SUFFIXES) and not any(part.startswith(".") for part in name.parts)


def _sources(course: Course, submission: Path, package: str) -> FileMap:
    code = code_folder(course, submission, package) or submission
    usage = _usage(course, code, package, commands(course, submission).get(package))
    if usage.computes_names:
        usage.parts |= top_names(code) - _lab_folders(course, code) - _OFFICIAL_PACKAGES - {"runs"}
    fixed = given_files.fixed_files(course.given, (package, *course.borrows(package)))
    files = {name: given_files.origin(file) for name, file in _files(code, usage.parts).items() if name not in fixed}
    own = {name: file for name, file in files.items() if file.is_relative_to(submission)}  # a stub may be missing
    return {name: file for name, file in own.items() if may_be_source(name) or usage.names_file(name)}


@dataclass
class _Usage:
    """What the code of a lab uses."""

    parts: set[str] = field(default_factory=set)
    names: set[str] = field(default_factory=set)
    """The modules, files and folders that the code names, in lower case."""
    computes_names: bool = False
    """Whether the code may also use files whose names it finds out only when it runs."""

    def names_file(self, name: Path) -> bool:
        return name.name.lower() in self.names and name.suffix != ".log"


def _usage(course: Course, code: Path, package: str, command: SubmissionCommand | None) -> _Usage:
    if command is None:
        return _python_usage(course, code, package)
    if command.kit:
        files = go_submission.submission_files(command.kit, command.folder)
        return _Usage({str(file) for file in files}, {file.name.lower() for file in files})
    return _program_usage(course, code, package, command)


def _files(code: Path, chosen: Iterable[str]) -> FileMap:
    """Return the files in the `chosen` files and folders."""
    files = {}
    for part in chosen:
        if (code / part).is_file():
            files[Path(part)] = code / part
        files |= {part / name: file for name, file in files_in(code / part, follow_links=True).items()}
    return files


def _lab_folders(course: Course, code: Path) -> set[str]:
    """Return the names of the folders that hold a lab of their own, such as `lab2_kvpaxos` and a backup of it."""
    return {*course.packages, *(file.parent.name for file in code.glob("*/roles.py"))}


def _program_usage(course: Course, code: Path, package: str, command: SubmissionCommand) -> _Usage:
    """A program in another language may need any file, except in the folder of another lab that it never names."""
    available = top_names(code)
    words = " ".join([package, *course.borrows(package), *command.words, *command.build])
    usage = _Usage(names=_words(words))
    new_parts = {name for name in available if name not in course.packages or name in usage.names}
    while new_parts:
        usage.parts |= new_parts
        for name, file in _files(code, new_parts - {CONFIG_FILE}).items():
            if may_be_source(name):
                usage.names |= _words(file.read_text(errors="replace"))
        new_parts = (available & usage.names) - usage.parts
    usage.names = {name for name in usage.names if not name.endswith(".md")}  # comments refer to the assignment
    return usage


def _words(text: str) -> set[str]:
    """Return the words in a text, each both whole and split at its dots."""
    return {*re.findall(r"[\w.-]+", text.lower()), *re.findall(r"\w+", text.lower())}


# --- Python ----------------------------------------------------------------------------------------------------------


def parse(file: Path) -> ast.Module:
    """Parse a file without printing Python's warnings. Raises `SyntaxError` and `ValueError`."""
    with warnings.catch_warnings(action="ignore"):
        return ast.parse(file.read_bytes(), file)


def imported_names(node: ast.AST) -> list[str]:
    """Return the full names that a statement imports, such as `os.path`. A relative name begins with its dots."""
    if isinstance(node, ast.Import):
        return [alias.name for alias in node.names]
    if isinstance(node, ast.ImportFrom):
        prefix = "." * node.level + (f"{node.module}." if node.module else "")
        return [prefix + alias.name for alias in node.names]
    return []


def _python_usage(course: Course, code: Path, package: str) -> _Usage:
    """Begin with the package and those that it builds on. Add each top-level name that this code imports or names."""
    usage = _Usage(names={name.lower() for name in (package, *course.borrows(package))})
    without_code = {name for name in course.borrows(package) if not has_python(code / name)}
    available = top_names(code) - _OFFICIAL_PACKAGES - without_code
    while new_parts := {name for name in available - usage.parts if name.lower().removesuffix(".py") in usage.names}:
        usage.parts |= new_parts
        for file in _files(code, new_parts).values():
            if file.suffix == ".py":
                _add_module(usage, file)
    return usage


def _add_module(usage: _Usage, file: Path) -> None:
    text = file.read_text(errors="replace")
    try:
        nodes = list(ast.walk(parse(file)))
        if _FILE_ACCESS.search(text) and any(map(_computes_name, nodes)):
            usage.computes_names = True
    except SyntaxError, ValueError, RecursionError, MemoryError:
        names = re.findall(r"(?m)^[ \t]*(?:from|import) (\w+)", text)
    else:
        names = [name.partition(".")[0] for node in nodes for name in imported_names(node)]
        names += _quoted_names(nodes, text.split("\n"))
    usage.names.update(name.lower().removesuffix(".py") for name in names)


def _quoted_names(nodes: list[ast.AST], lines: list[str]) -> Iterator[str]:
    """Yield the names of files, folders and modules in the strings of a file. Docstrings do not count."""
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    path_lines = {number for number, line in enumerate(lines, 1) if _PATH_EXPRESSION.search(line)}
    for node in nodes:
        if not isinstance(node, ast.Constant) or not isinstance(node.value, str) or node in docstrings:
            continue
        text = node.value
        if not text.endswith(".log") and ("." in text or "/" in text or node.lineno in path_lines):
            yield from text.split("/")
            if node.lineno in path_lines and "import" in lines[node.lineno - 1]:
                yield text.partition(".")[0]


def _computes_name(node: ast.AST) -> bool:
    """Whether this code lists a folder, or uses a file or a module whose name is no plain string."""
    match node:
        case ast.Call(function) if ast.unparse(function).endswith(_LISTING_FUNCTIONS):
            return True
        case ast.Call(function, [*_, name]) if ast.unparse(function).endswith(_NAMING_FUNCTIONS):
            return _is_computed(name)
        case ast.Call(ast.Name("open" | "Path"), [ast.JoinedStr() | ast.BinOp(op=ast.Add() | ast.Mod()) as name, *_]):
            return _is_computed(name)
        case ast.BinOp(_, ast.Div(), name):
            return _is_computed(name)
    return False


def _is_computed(name: ast.expr) -> bool:
    return not isinstance(name, ast.Constant) and ".log'" not in ast.unparse(name)
