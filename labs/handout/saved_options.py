"""The options of `lab handout`. A handout keeps them until staff change them."""

import os
import re
import shlex
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from labs.course import (
    COURSE_FILE,
    ENVIRONMENT_VARIABLE,
    Course,
    CourseSettings,
    activate_course,
    editions,
    read_course,
)
from labs.course.manifest import MANIFEST_FILE, read_lab, read_toml
from labs.handout.student_repository import WORKFLOW_FILE
from labs.starter import Language
from labs.support import paths, shell_words
from labs.support.exit_status import BadUsage
from labs.update.release import Release, content_of

NO_REFERENCE: Final = "none"


class HandoutOptions(msgspec.Struct, frozen=True, omit_defaults=True):
    """The options that staff have given for a handout so far."""

    course: str = ""
    """The file of `--course`, relative to the handout."""
    edition: str = ""
    language: Language | None = None
    reference: tuple[str, ...] = ()
    compiled: bool = False
    github: bool = False
    lab: tuple[str, ...] = ()
    seconds: float | None = None

    def changed_by(self, typed: dict[str, Any]) -> HandoutOptions:
        """Return these options with those of a new command, in which None and () mean that an option is left out."""
        changes = {name: value for name, value in typed.items() if value not in (None, ())}
        if changes.get("reference") == (NO_REFERENCE,):
            changes = {"compiled": False} | changes | {"reference": ()}
        if changes.get("github") is False:
            changes = {"lab": (), "seconds": None} | changes
        return replace(self, **changes)

    def as_typed(self, folder: Path) -> str:
        """Return the options as they would be typed for the handout in `folder`."""
        words = []
        for name, value in msgspec.to_builtins(self).items():
            if name == "course":
                value = paths.display_path((folder / value).resolve())
            values = value if isinstance(value, tuple) else [value]
            for each in values:
                words += [f"--{name}"] if each is True else [f"--{name}", str(each)]
        return shell_words.join(words)


def read(folder: Path) -> HandoutOptions:
    """Return the options of the handout in a folder, or the defaults if there is none."""
    release = Release.read(folder)
    return msgspec.convert(release.options, HandoutOptions) if release.number else _from_files(folder, release)


def _from_files(folder: Path, release: Release) -> HandoutOptions:
    """Return the options of a handout from before 0.8.0, as far as its files show them."""
    labs = [read_lab(file) for file in sorted(folder.glob(f"tests/graded/*/{MANIFEST_FILE}"))]
    grading = re.search(r"\./lab grade .*", (content_of(folder / WORKFLOW_FILE) or b"").decode())
    pairs = list(pairwise(shlex.split(grading[0]))) if grading else []
    return HandoutOptions(
        edition=_plain_edition(folder),
        reference=tuple(lab.name for lab in labs if release.is_official(lab.package) and not lab.optional),
        compiled="labs/python-version" in release.digests,
        github=WORKFLOW_FILE in release.digests,
        lab=tuple(value for flag, value in pairs if flag == "--lab"),
        seconds=next((float(value) for flag, value in pairs if flag == "--seconds"), None),
    )


def _plain_edition(folder: Path) -> str:
    """Return the edition of a handout that has no other settings, or else ""."""
    if not (folder / COURSE_FILE).is_file():
        return ""
    settings = read_toml(folder / COURSE_FILE, CourseSettings)
    if not settings.edition:
        return ""
    labs = tuple(lab.name for lab in read_course(str(editions.file_of(settings.edition))).labs)
    return settings.edition if settings == CourseSettings(labs=labs, edition=settings.edition) else ""


def choose_course(
    course: Course, saved: HandoutOptions, folder: Path, has_option: bool
) -> tuple[Course, HandoutOptions]:
    """Return the course for a handout, and the options that record it. Raises `BadUsage` rather than guess.

    `course` is the one that the command names, or else that of the checkout. `has_option` says whether the command has
    `--course` or `--edition`.
    """
    is_named = bool(os.environ.get(ENVIRONMENT_VARIABLE))
    if has_option and not is_named and not saved.course:  # --edition none
        return course, replace(saved, edition="")
    if saved.course and not is_named:
        file = (folder / saved.course).resolve()
        if not file.is_file():
            raise BadUsage(f"{folder} was made with {file}, which is gone. Name its new place with --course")
        return activate_course(file), saved
    if course.file is None:
        if saved.edition:
            return activate_course(editions.file_of(saved.edition)), saved
        if COURSE_FILE in Release.read(folder).digests:
            raise BadUsage(
                f"{folder} was made with a {COURSE_FILE}. Name yours with --course, or add --edition none to drop it"
            )
        return course, saved
    if edition := paths.editions().get(course.file):
        if saved.course:
            file = (folder / saved.course).resolve()
            raise BadUsage(f'{folder} was made with {file}. Write edition = "{edition}" there, and leave out --edition')
        return course, replace(saved, edition=edition)
    if saved.edition and not re.search(rb"(?m)^\W*edition\s*=", course.file.read_bytes()):
        raise BadUsage(
            f"{folder} has the edition {saved.edition}, but {course.file} names none. "
            f'Begin that file with edition = "{saved.edition}" to keep it, or with edition = "" for the usual rules'
        )
    path = os.path.relpath(course.file, folder.resolve()) if is_named else ""
    return course, replace(saved, course=path, edition="")
