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
from typing import Annotated, Any, Final, TypeVar

import msgspec

from labs.course.helpers import suite_files
from labs.course.loading import load_module
from labs.support.paths import LABS, lab_folders, packages_folder
from labs.support.usage import BadUsage

MANIFEST: Final = "manifest.toml"
S = TypeVar("S", bound=msgspec.Struct)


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

    @property
    def files(self) -> tuple[Path, ...]:
        """The files with its tests: `test_SUITE.py`, and every `test_SUITE_TOPIC.py` beside it or in the edition."""
        first, *added = suite_files(self.folder, self.name)
        return (first, *self.files_of_edition, *added)

    @property
    def files_of_edition(self) -> tuple[Path, ...]:
        """The files with the tests that the course's edition adds or replaces."""
        return suite_files(self.edition, self.name)[1:] if self.edition else ()


class _SuiteTable(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    name: str
    title: str


Setting = bool | int | float | str


class Parameter(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A value that tests read from `cluster.parameters`, and that a course can set."""

    name: str
    default: Setting
    meaning: str
    """One sentence for staff."""
    rules: tuple[str, ...] = ()
    """The rules on which a default of true or false rests. A course that drops one of them gets the other value."""
    fixed: bool = False
    """Whether another value needs another skeleton and reference, as an edition has them."""


class ParameterValues(dict[str, Any]):
    """The values of a course's parameters, by name."""

    def __init__(self, defaults: Mapping[str, Any], chosen: Mapping[str, Any]) -> None:
        super().__init__({**defaults, **chosen})
        self.chosen = frozenset(chosen)
        """The names that the course or the submission has set, even if to the default."""


class Lab(msgspec.Struct, frozen=True, kw_only=True):
    """The content of a manifest.

    In the file, paths start at the manifest's folder, or at `{project}`, the folder that contains the harness.
    """

    folder: Path
    """The folder of the manifest."""
    edition: Path | None = None
    """The folder of the edition that has adapted this lab. Neither of these two fields is in the file."""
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
    """Whether this lab of ours is only in a handout, and in a course with a `course.toml`, if that file names it."""
    tutorial: bool = False
    """Whether this is an example. Every course has it, and students get its solution."""
    solution: Path
    """The folder that contains the package of the reference solution. Students do not have that package."""
    skeleton: Path
    """The folder that contains the package from which students start."""
    given: tuple[str, ...] = ()
    """Patterns for the files of the solution's package that students get, too."""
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

    @property
    def suites(self) -> tuple[Suite, ...]:
        """The lab's suites, in the order in which students solve them."""
        return tuple(
            Suite(table.name, self.name, self.package, table.title, self.tests, self.edition)
            for table in self.suite_tables
        )

    @property
    def names(self) -> set[str]:
        """The names of the lab and its suites."""
        return {self.name, *(table.name for table in self.suite_tables)}

    def file(self, module: str) -> Path | None:
        """Return the file that `messages`, `layout`, `table` or `history` names, or None if it names no file."""
        return self.folder / module if module.endswith(".py") else None

    def load(self, module: str) -> ModuleType:
        """Import the value of `messages`, `layout`, `table` or `history`. The others can import the messages.

        Raises `BadUsage`.
        """
        if module != self.messages:
            self.load(self.messages)
        file = self.file(module)
        try:
            return load_module(file or module, importable=module == self.messages)
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)
            line = "".join([f", line {frame.lineno}" for frame in frames if frame.filename == str(file)][-1:])
            raise BadUsage(f"cannot import {file or module}{line}: {type(error).__name__}: {error}") from error


def read_lab(file: Path) -> Lab:
    """Read a manifest. Raises `BadUsage`."""
    lab = read_toml(file, Lab, folder=".", solution="solution", skeleton="start", tests=".", mistakes="mistakes")
    if lab.skeleton == LABS.resolve() / "starter/skeleton":  # earlier releases had the skeletons of all our labs there
        moved = (each / "start" for each in lab_folders() if (each / "start" / lab.package).is_dir())
        if not (lab.skeleton / lab.package).is_dir():
            lab = msgspec.structs.replace(lab, skeleton=next(moved, lab.skeleton))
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
    for code in filter(None, map(lab.file, (lab.messages, lab.layout, lab.table, lab.history))):
        if not code.is_file():
            raise BadUsage(f"{file} names {code}, but there is no such file.")
    if (messages := lab.file(lab.messages)) and messages.stem == lab.package:
        raise BadUsage(f"{file}: {messages.name} would hide the package. Rename it to {lab.package}_messages.py.")
    return lab


def manifest_path(folder: Path, text: str) -> Path:
    """Return a path that starts at the folder of a manifest, or at `{project}`."""
    return (folder / text.replace("{project}", str(packages_folder()))).resolve()


def read_toml(file: Path, kind: type[S], **defaults: Any) -> S:
    """Read a file whose keys are the fields of `kind`. Raises `BadUsage`."""

    def path(_: type, value: object) -> Path:
        if not isinstance(value, str):
            raise TypeError("Expected a path in quotes")
        return manifest_path(file.parent, value)

    content: dict[str, Any] = {}
    try:
        content = tomllib.loads(file.read_text(encoding="utf-8-sig"))
        keys = [key for key in kind.__struct_encode_fields__ if kind is not Lab or key not in ("folder", "edition")]
        for key in content.keys() - keys:
            raise ValueError(f"there is no setting {key!r}. {suggestion(key, keys)}")
        return msgspec.convert(defaults | content, kind, dec_hook=path)
    except (OSError, ValueError, msgspec.ValidationError) as error:
        misplaced = re.search(r"unknown field .*\$\.(suites|parameters)", str(error))
        hint = f". The settings of the lab must stand above the first [[{misplaced[1]}]]." if misplaced else ""
        message = _with_key(str(error), defaults | content, partial(msgspec.convert, type=kind, dec_hook=path))
        raise BadUsage(f"cannot read {file}: {message}{hint}") from None


def _with_key(message: str, content: dict[str, Any], convert: Callable[[dict[str, Any]], object]) -> str:
    """For a wrong entry in a table, msgspec writes `$.points[...]`. Find its key by trying each entry alone."""
    table = re.search(r"`\$\.(\w+)\[\.\.\.]", message)
    if not table:
        return message
    advice = ". Write numbers without quotes." if re.search(r"`(int|float).*got `str`", message) else ""
    for key, value in content[table[1]].items():
        try:
            convert(content | {table[1]: {key: value}})
        except msgspec.ValidationError as error:
            if str(error) == message:
                return f"{key!r} in [{table[1]}]: {message.replace('[...]', f'.{key}', 1)}{advice}"
    return message


def course_hint(folder: Path) -> str:
    """Return a sentence about `--course` if the folder has a manifest, or else ""."""
    return f" For the lab that is described in {folder}, add --course {folder}." * os.path.isfile(folder / MANIFEST)


def suggestion(wrong: str, names: Iterable[str]) -> str:
    """Return a sentence with the name that the user may have meant, or else with some choices."""
    from difflib import get_close_matches

    choices = list(dict.fromkeys(names))
    if close := get_close_matches(wrong, choices, n=1):
        return f"Did you mean {close[0]!r}?"
    return f"Choose one of {', '.join(choices[:20])}{', …' if len(choices) > 20 else '.'}"
