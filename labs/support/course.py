"""The course: its labs, and the settings in its optional `course.toml` (docs/course.md).

`--course` puts its path into the environment, so child processes use the same course. Otherwise, the file beside the
harness counts. We never search the current folder, because it may be a submission.
"""

import os
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Annotated, Any, Final

import msgspec

from labs.support import paths
from labs.support.manifest import MANIFEST, Lab, Suite, read_lab, read_toml, suggestion
from labs.support.usage import BadUsage

COURSE: Final = "course.toml"
VARIABLE: Final = paths.COURSE_VARIABLE


class CourseSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of `course.toml`. `labs.runner.selection` applies the settings about tests."""

    labs: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)] = ()
    """Names of labs that come with the harness, and folders of others. By default, all that come with the harness."""
    leave_out: tuple[str, ...] = ()
    essential: bool = True
    points: dict[str, Annotated[float, msgspec.Meta(ge=0, le=1e6)]] = {}
    checkpoints: dict[str, Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]] = {}


@dataclass(frozen=True, eq=False)
class Course:
    """The labs that commands work with."""

    file: Path | None
    """The `course.toml`, or the manifest if the course is a single lab."""
    settings: CourseSettings
    labs: tuple[Lab, ...]
    """The course's labs, optional parts and tutorials."""
    known: dict[str, Lab]
    """These and the other labs that come with the harness, by name. A lab can build on any of them."""

    @property
    def main_labs(self) -> tuple[Lab, ...]:
        """The labs that are neither optional nor tutorials."""
        return tuple(lab for lab in self.labs if not lab.optional and not lab.tutorial)

    @property
    def suites(self) -> tuple[Suite, ...]:
        """The suites of all the course's labs."""
        return tuple(suite for lab in self.labs for suite in lab.suites)

    @property
    def main_suites(self) -> tuple[Suite, ...]:
        """The suites that run if the user names none."""
        return tuple(suite for lab in self.main_labs for suite in lab.suites)

    @property
    def packages(self) -> tuple[str, ...]:
        """The packages that a submission can have."""
        return tuple(dict.fromkeys(lab.package for lab in self.known.values()))

    def lab_of(self, package: str) -> Lab | None:
        """Return the lab with this package, rather than an optional part of it."""
        labs = (lab for lab in (*self.labs, *self.known.values()) if lab.package == package)
        return min(labs, key=lambda lab: lab.optional, default=None)

    def used_labs(self, package: str) -> list[Lab]:
        """Return the lab with this package, followed by all labs that it builds on, directly or not."""
        labs = [lab] if (lab := self.lab_of(package)) else []
        for each in labs:
            labs += [self.known[name] for name in each.builds_on if self.known[name] not in labs]
        return labs

    def borrows(self, package: str) -> tuple[str, ...]:
        """Return the packages of other labs that a package may import."""
        return tuple(lab.package for lab in self.used_labs(package)[1:])

    def load_messages(self) -> list[ModuleType]:
        """Import the messages of the labs, so that tests and servers can import them, too."""
        return [lab.load(lab.messages) for lab in self.labs]

    def history_check(self, package: str) -> Callable[[Any], None] | None:
        """Return the function with which a lab checks histories, or None if they must be linearizable."""
        lab = self.lab_of(package)
        if lab is None or not lab.history:
            return None
        check: Callable[[Any], None] | None = getattr(lab.load(lab.history), "check", None)
        if check is None:
            raise BadUsage(f"{lab.history} of the lab {lab.name} needs a function check(history).")
        return check


def course() -> Course:
    """Return the current course. Raises `BadUsage` if one of its files is invalid."""
    return read_course(os.environ.get(VARIABLE, ""))


def choose(path: Path) -> None:
    """Use this course from now on, also in child processes. Raises `BadUsage`."""
    os.environ[VARIABLE] = str(read_course(str(path.absolute())).file)


@cache
def built_in() -> tuple[Lab, ...]:
    """Return the labs that come with the harness: first the main ones, then optional parts, then tutorials."""
    examples = paths.root() / "examples" if paths.is_checkout() else paths.root()
    files = [file for folder in (paths.graded_folder(), examples) for file in folder.glob(f"*/{MANIFEST}")]
    return tuple(sorted(map(read_lab, files), key=lambda lab: (lab.tutorial, lab.optional, lab.name)))


@cache
def read_course(path: str) -> Course:
    """Read a course's file, a lab's manifest, or a folder with one of them. "" means the default. Raises `BadUsage`."""
    file = _find(Path(path)) if path else next(paths.root().glob(COURSE), None)
    if file is None:
        settings, chosen = CourseSettings(), []
    else:
        settings = CourseSettings(labs=(".",)) if file.name == MANIFEST else read_toml(file, CourseSettings)
        chosen = [_lab(name, file) for name in settings.labs]
    known = {lab.name: lab for lab in (*built_in(), *chosen)}
    others = [known[lab.name] for lab in built_in() if lab.tutorial or not chosen]
    found = Course(file, settings, tuple(dict.fromkeys([*chosen, *others])), known)
    _check_names(found)
    return found


def _find(path: Path) -> Path:
    for file in (path, path / COURSE, path / MANIFEST):
        if file.is_file():
            return file.resolve()
    raise BadUsage(f"there is no course at {path}. Name a {COURSE}, or the folder of a lab with a {MANIFEST}.")


def _lab(name: str, file: Path) -> Lab:
    ours = {lab.name: lab for lab in built_in()}
    if name in ours:
        return ours[name]
    if (manifest := file.parent / name / MANIFEST).is_file():
        return read_lab(manifest)
    beside = [each.parent.name for each in file.parent.glob(f"*/{MANIFEST}")]
    raise BadUsage(f"{file}: {name!r} is no lab, and no folder with a {MANIFEST}. {suggestion(name, [*ours, *beside])}")


def _check_names(found: Course) -> None:
    """Raise `BadUsage` unless each name means exactly one thing."""
    owners: dict[str, Path | None] = dict.fromkeys(found.settings.checkpoints, found.file)
    for lab in found.labs:
        file = lab.folder / MANIFEST
        for name in (lab.name, *(suite.name for suite in lab.suites)):
            if owners.setdefault(name, file) != file:
                raise BadUsage(f"both {owners[name]} and {file} use the name {name!r}. Change one of them.")
        if (code := lab.file(lab.messages)) and owners.setdefault(code.name, code.resolve()) != code.resolve():
            raise BadUsage(f"Python cannot import both {owners[code.name]} and {code}. Rename one of them.")
        for name in set(lab.builds_on) - found.known.keys():
            raise BadUsage(f"{file} builds on {name!r}, which is not in the course. {suggestion(name, found.known)}")
