"""A lab, as its `manifest.toml` describes it. docs/authors/own-lab.md explains how to write one."""

import os
import re
import tomllib
import traceback
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Annotated, Any, Final

import msgspec
from msgspec.structs import asdict

from labs.course.file_imports import load_module
from labs.course.helper_imports import suite_files
from labs.course.stages import LabStage, repeated_names
from labs.support import input_size_limit, shell_words
from labs.support.exit_status import BadUsage
from labs.support.paths import HARNESS_FOLDER, lab_folders, packages_folder

MANIFEST_FILE: Final = "manifest.toml"
_MAX_CHOICES: Final = 20
"""How many names a suggestion lists."""


@dataclass(frozen=True, slots=True)
class Suite:
    """The graded tests of one service."""

    name: str
    lab: str
    package: str
    """The package whose servers are tested."""
    title: str
    folder: Path
    edition: Path | None = None
    safety: tuple[str, ...] = ()
    """The rules that every wrong answer of this service may break, in whichever test."""
    liveness: tuple[str, ...] = ()
    """The rules that demand an answer."""
    uses: tuple[str, ...] = ()
    """The names of the suites whose services this one is built on."""
    at_most_once: tuple[str, ...] = ()
    """The rules that an Append breaks if it is executed twice."""

    @property
    def files(self) -> tuple[Path, ...]:
        """The files with its tests: `test_SUITE.py`, and every `test_SUITE_TOPIC.py` beside it or in the edition."""
        first, *added = suite_files(self.folder, self.name)
        return (first, *self.files_of_edition, *added)

    @property
    def files_of_edition(self) -> tuple[Path, ...]:
        """The files with the tests that the course's edition adds or replaces."""
        return suite_files(self.edition, self.name)[1:] if self.edition else ()


class _SuiteTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    name: str
    title: str
    safety: tuple[str, ...] = ()
    liveness: tuple[str, ...] = ()
    uses: tuple[str, ...] = ()
    at_most_once: tuple[str, ...] = ()


ParameterValue = bool | int | float | str


class Parameter(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A value that tests read from `cluster.parameters`, and that a course can set."""

    name: str
    default: ParameterValue
    meaning: str
    """One sentence for staff."""
    rules: tuple[str, ...] = ()
    """For a default of true or false: the rules that it depends on. A course that drops one gets the other value."""
    fixed: bool = False
    """Whether another value needs another skeleton and reference solution, which an edition provides."""


class ParameterValues(dict[str, Any]):
    """The values of a course's parameters, by name."""

    def __init__(self, defaults: Mapping[str, Any], chosen: Mapping[str, Any]) -> None:
        super().__init__({**defaults, **chosen})
        self.chosen = frozenset(chosen)
        """The names that the course or the submission has set, even if to the default."""


class Lab(msgspec.Struct, frozen=True, kw_only=True):
    """The content of a manifest.

    In the file, paths start at the manifest's folder, or at `{project}`, the folder that contains `common`.
    """

    folder: Path
    """The folder of the manifest."""
    edition: Path | None = None
    """The folder of the edition that has adapted this lab. The manifest contains neither `folder` nor `edition`."""
    name: str
    title: str
    package: str
    """The package that students write."""
    suite_tables: Annotated[tuple[_SuiteTable, ...], msgspec.Meta(min_length=1)] = msgspec.field(name="suites")
    builds_on: tuple[str, ...] = ()
    """The names of the labs whose packages this one imports: the submission's own, or else the reference solutions."""
    optional: bool = False
    """Whether the tests only run if the user names them. An optional part of a lab has that lab's package."""
    extra: bool = False
    """Whether this lab of ours must be named in a `course.toml` to be handed out, or to be part of such a course."""
    tutorial: bool = False
    """Whether this is an example. Every course has it, and students get its solution."""
    solution: Path
    """The folder that contains the package of the reference solution. Students do not have that package."""
    skeleton: Path
    """The folder that contains the package from which students start."""
    given: tuple[str, ...] = ()
    """Patterns for the files of the solution's package that students get, too."""
    solution_files: tuple[str, ...] = ()
    """For an optional part: patterns for the files of the solution's package that only this part needs."""
    assignment: tuple[str, ...] = ("README.md", "pictures/*.svg")
    """Patterns for the files beside the manifest that `lab new` puts into the student's package."""
    tests: Path
    """The folder of the graded tests."""
    messages: str = "common.protocol"
    """The module or file with the official messages. Tests and servers import the file `x.py` as `x`."""
    layout: str = ""
    """The module or file that describes the lab's servers for `lab up`."""
    table: str = ""
    """The module or file whose `TABLE` shows the state of the servers. By default, that of a lab that it builds on."""
    history: str = ""
    """The module or file whose `check(history)` raises `AssertionError`. By default, histories must be linearizable."""
    mistakes: Path
    """The folder with the tables for `lab mistakes` and `lab freedoms`. Students do not get it."""
    parameters: tuple[Parameter, ...] = ()
    stages: tuple[LabStage, ...] = ()

    @property
    def suites(self) -> tuple[Suite, ...]:
        """The lab's suites, in the order in which students solve them."""
        return tuple(
            Suite(lab=self.name, package=self.package, folder=self.tests, edition=self.edition, **asdict(each))
            for each in self.suite_tables
        )

    @property
    def names(self) -> set[str]:
        """The names of the lab and its suites."""
        return {self.name, *(table.name for table in self.suite_tables)}

    def file(self, module: str) -> Path | None:
        """Return the file that `messages`, `layout`, `table` or `history` names, or None if it names no file."""
        return self.folder / module if module.endswith(".py") else None

    def load(self, module: str) -> ModuleType:
        """Import the module that `messages`, `layout`, `table` or `history` names. Raises `BadUsage`.

        The messages are always imported first, so that the other three modules can import them.
        """
        if module != self.messages:
            self.load(self.messages)
        file = self.file(module)
        try:
            return load_module(file or module, importable=module == self.messages)
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)
            numbers = [frame.lineno for frame in frames if frame.filename == str(file)]
            line = f", line {numbers[-1]}" if numbers else ""
            raise BadUsage(f"cannot import {file or module}{line}: {type(error).__name__}: {error}") from error


def read_lab(file: Path) -> Lab:
    """Read a manifest. Raises `BadUsage`."""
    lab = read_toml(file, Lab, folder=".", solution="solution", skeleton="start", tests=".", mistakes="mistakes")
    lab = _with_moved_skeleton(lab)
    if not lab.package.isidentifier() or lab.package in ("common", "labs"):
        raise BadUsage(f"{file}: Python cannot import a package {lab.package!r}. Choose a name such as lock_service.")
    if not lab.name.replace("-", "_").isidentifier():
        raise BadUsage(f"{file}: the name {lab.name!r} must be one word, such as lock.")
    for suite in lab.suites:
        if not suite.name.isalnum():  # an underscore ends the suite's name in test_SUITE_TOPIC.py
            raise BadUsage(f"{file}: the name of the suite {suite.name!r} may only have letters and digits.")
    for parameter in lab.parameters:
        if parameter.rules and not isinstance(parameter.default, bool):
            raise BadUsage(
                f"{file}: the parameter {parameter.name!r} has `rules`, so its default must be true or false."
            )
    if repeated := repeated_names(lab.stages):
        raise BadUsage(f"{file}: the stages list {repeated[0]!r} twice. Keep it in one place.")
    for module in (lab.messages, lab.layout, lab.table, lab.history):
        code = lab.file(module)
        if code and not code.is_file():
            raise BadUsage(f"{file} names {code}, but there is no such file.")
    if (messages := lab.file(lab.messages)) and messages.stem == lab.package:
        raise BadUsage(f"{file}: {messages.name} would hide the package. Rename it to {lab.package}_messages.py.")
    return lab


def _with_moved_skeleton(lab: Lab) -> Lab:
    """Correct the skeleton's path in an old manifest. Earlier releases had all skeletons in `labs/starter/skeleton`."""
    if lab.skeleton != HARNESS_FOLDER.resolve() / "starter/skeleton" or (lab.skeleton / lab.package).is_dir():
        return lab
    for folder in lab_folders():
        if (folder / "start" / lab.package).is_dir():
            return msgspec.structs.replace(lab, skeleton=folder / "start")
    return lab


def manifest_path(folder: Path, text: str) -> Path:
    """Return a path that starts at the folder of a manifest, or at `{project}`."""
    return (folder / text.replace("{project}", str(packages_folder()))).resolve()


def read_toml[S: msgspec.Struct](file: Path, kind: type[S], **defaults: Any) -> S:
    """Read a file whose keys are the fields of `kind`. Raises `BadUsage`."""

    def path(_: type, value: object) -> Path:
        if not isinstance(value, str):
            raise TypeError("Expected a path in quotes")
        return manifest_path(file.parent, value)

    content: dict[str, Any] = {}
    try:
        content = tomllib.loads(input_size_limit.read_text(file))
        not_in_file = ("folder", "edition") if kind is Lab else ()
        keys = [key for key in kind.__struct_encode_fields__ if key not in not_in_file]
        if unknown := content.keys() - keys:
            key = next(iter(unknown))
            raise ValueError(f"there is no setting {key!r}. {suggestion(key, keys)}")
        return msgspec.convert(defaults | content, kind, dec_hook=path)
    except (OSError, ValueError, msgspec.ValidationError) as error:
        misplaced = re.search(r"unknown field .*\$\.(suites|parameters|stages)", str(error))
        hint = f". The settings of the lab must come before the first [[{misplaced[1]}]]." if misplaced else ""
        message = _with_key(str(error), defaults | content, partial(msgspec.convert, type=kind, dec_hook=path))
        raise BadUsage(f"cannot read {file}: {message}{hint}") from None


def _with_key(message: str, content: dict[str, Any], convert: Callable[[dict[str, Any]], object]) -> str:
    """Add the key of a wrong entry to an error message from msgspec.

    For a wrong entry in a table, msgspec writes only `$.points[...]`. So we `convert` each entry alone, until we get
    the same message.
    """
    match = re.search(r"`\$\.(\w+)\[\.\.\.]", message)
    if not match:
        return message
    table = match[1]
    advice = ". Write numbers without quotes." if re.search(r"`(int|float).*got `str`", message) else ""
    for key, value in content[table].items():
        try:
            convert(content | {table: {key: value}})
        except msgspec.ValidationError as error:
            if str(error) == message:
                with_key = message.replace("[...]", f".{key}", 1)
                return f"{key!r} in [{table}]: {with_key}{advice}"
    return message


def course_hint(folder: Path) -> str:
    """Return a sentence about `--course` if the folder has a manifest, or else ""."""
    if not os.path.isfile(folder / MANIFEST_FILE):
        return ""
    return f" For the lab that is described in {folder}, add --course {shell_words.quote(str(folder))}."


def suggestion(wrong: str, names: Iterable[str]) -> str:
    """Return a sentence with the name that the user may have meant, or else with some choices."""
    from difflib import get_close_matches

    choices = list(dict.fromkeys(names))
    if close := get_close_matches(wrong, choices, n=1):
        return f"Did you mean {close[0]!r}?"
    ending = ", …" if len(choices) > _MAX_CHOICES else "."
    return f"Choose one of {', '.join(choices[:_MAX_CHOICES])}{ending}"
