"""The choices that staff have made for a handout: its edition, its other settings, and the solutions that it gives.

`lab pack` records them in the archive, and a whole handout shows them in its files. A student can write anything
there. So the grader only compares such a *claim* with its own choices, and never takes rules or points from it.
"""

import tomllib
from pathlib import Path
from typing import Final

import msgspec

from labs.course.course_model import Course
from labs.course.course_settings import COURSE_FILE
from labs.course.manifest import ParameterValue
from labs.course.submission import default_submission
from labs.support import paths

CHOICES_FILE: Final = "lab-choices.json"
"""The record at the top of an archive."""
MAX_CLAIM_SIZE: Final = 32 * 2**10
MAX_CHECKSUMS_SIZE: Final = 4 * 2**20
MAX_DOTS_IN_LINE: Final = 200
"""The time that `tomllib` takes for a key is quadratic in the number of its dots."""


class GivenChoice(msgspec.Struct, frozen=True):
    """A table `[given.LAB]` without the path of its skeleton, which differs between machines."""

    editable: tuple[str, ...]


class Choices(msgspec.Struct, frozen=True, omit_defaults=True):
    """The fields of `CourseSettings` that can change a grade, and the labs of `lab handout --reference`."""

    edition: str = ""
    labs: tuple[str, ...] = ()
    leave_out: tuple[str, ...] = ()
    essential: bool = True
    points: dict[str, float] = {}
    checkpoints: dict[str, tuple[str, ...]] = {}
    without_rules: tuple[str, ...] = ()
    parameters: dict[str, ParameterValue] = {}
    given: dict[str, GivenChoice] = {}
    references: tuple[str, ...] = ()


def of_course(course: Course) -> Choices:
    """Return the choices in a course's settings, as a handout of this course would show them."""
    choices = msgspec.convert(course.settings, Choices, from_attributes=True)
    return msgspec.structs.replace(choices, labs=tuple(lab.name for lab in course.labs) if course.file else ())


def record(course: Course) -> str:
    """Return the text of `CHOICES_FILE`. It is "" outside a handout, unless the user has named a course."""
    if not (course.file or paths.is_handout() or default_submission()):
        return ""
    references = _references(course, paths.packages_folder())
    return encode(msgspec.structs.replace(of_course(course), references=references))


def claimed_by(course: Course, folder: Path) -> str:
    """Return the claim of a whole handout or of an unpacked archive, or "" if it has none that can be read."""
    try:
        if (folder / paths.HANDOUT_CHECKSUMS).is_file():
            return encode(_of_handout(course, folder))
        return encode(decode(_read(folder, CHOICES_FILE, MAX_CLAIM_SIZE)))
    except OSError, ValueError, OverflowError, RecursionError, msgspec.MsgspecError:
        return ""


def encode(choices: Choices) -> str:
    """Return the choices as one line of JSON."""
    return msgspec.json.encode(choices).decode()


def decode(claim: str) -> Choices:
    """Return the choices in a text of `encode`. Raises `msgspec.MsgspecError`."""
    return msgspec.json.decode(claim, type=Choices)


def _of_handout(course: Course, folder: Path) -> Choices:
    text = _read(folder, COURSE_FILE, MAX_CLAIM_SIZE) if (folder / COURSE_FILE).exists() else ""
    if any(line.count(".") > MAX_DOTS_IN_LINE for line in text.split("\n")):
        raise ValueError("a key is too long")
    choices = msgspec.convert(tomllib.loads(text) | {"references": _references(course, folder)}, Choices)
    return decode(encode(choices))  # this refuses what JSON cannot hold, such as infinite points


def _references(course: Course, handout: Path) -> tuple[str, ...]:
    """Return the labs whose solutions staff have put into a handout."""
    try:
        checksums = _read(handout, paths.HANDOUT_CHECKSUMS, MAX_CHECKSUMS_SIZE)
    except OSError, ValueError:
        return ()
    bases = {name for lab in course.labs for name in lab.builds_on}
    return tuple(name for name in sorted(bases) if f"  {course.known[name].package}/" in checksums)


def _read(folder: Path, name: str, max_size: int) -> str:
    """Return the text of a small regular file. A link may lead to the staff's files, so it is not followed."""
    file = folder / name
    if not file.is_file() or file.resolve() != folder.resolve() / name or file.stat().st_size > max_size:
        raise ValueError(f"{file} cannot be used")
    return file.read_text(encoding="utf-8-sig")
