"""Read a course from its files, check it, and pass it on to child processes."""

import os
from functools import cache
from pathlib import Path
from typing import Final

from labs.course import editions
from labs.course.built_in import built_in_labs, is_built_in
from labs.course.course_model import Course
from labs.course.course_settings import COURSE_FILE, CourseSettings
from labs.course.manifest import MANIFEST_FILE, Lab, read_lab, read_toml, suggestion
from labs.support import paths
from labs.support.exit_status import BadUsage

ENVIRONMENT_VARIABLE: Final = paths.COURSE_VARIABLE


def inherited_course() -> Course:
    """Return the course of a process that has just started. Raises `BadUsage` if one of its files is invalid."""
    return read_course(os.environ.get(ENVIRONMENT_VARIABLE, ""))


def activate_course(path: Path) -> Course:
    """Read a course, and let all child processes inherit it. Raises `BadUsage`."""
    os.environ[ENVIRONMENT_VARIABLE] = str(read_course(str(path.absolute())).file)
    return inherited_course()


@cache
def read_course(path: str) -> Course:
    """Read a course's file, a lab's manifest, or a folder with one of them. "" means the default. Raises `BadUsage`."""
    file = _find(Path(path)) if path else next(paths.root().glob(COURSE_FILE), None)
    settings = CourseSettings() if file is None else _settings(file)
    edition_file = editions.file_of(settings.edition) if settings.edition else None
    edition = read_toml(edition_file, CourseSettings) if edition_file else CourseSettings()
    names = settings.labs or edition.labs
    chosen = [_lab(name, file) for name in names] if file else []
    for number, lab in enumerate(chosen):
        if edition_file and lab.name in edition.labs and lab in built_in_labs():
            chosen[number] = editions.adapt(lab, edition_file.parent)
    known = {lab.name: lab for lab in (*built_in_labs(), *chosen)}
    labs = list(chosen)
    for lab in built_in_labs():
        is_default = file is None or not lab.extra  # a course with a file must name an extra lab
        if lab.tutorial or (is_default and not chosen):
            labs.append(known[lab.name])
    course = Course(file, settings, tuple(dict.fromkeys(labs)), known, edition)
    _check_names(course)
    _check_given(course)
    return course


def _settings(file: Path) -> CourseSettings:
    if edition := paths.editions().get(file):
        return CourseSettings(edition=edition)
    return CourseSettings(labs=(".",)) if file.name == MANIFEST_FILE else read_toml(file, CourseSettings)


def _find(path: Path) -> Path:
    for file in (path, path / COURSE_FILE, path / MANIFEST_FILE):
        if file.is_file():
            return paths.true_spelling(file).resolve()
    raise BadUsage(
        f"there is no course at {path}. Name a {COURSE_FILE}, or the folder of a lab with a {MANIFEST_FILE}."
    )


def _lab(name: str, file: Path) -> Lab:
    ours = {lab.name: lab for lab in built_in_labs()}
    manifest = file.parent / name / MANIFEST_FILE
    if manifest.is_file():  # a lab of the staff wins over one of ours with the same name
        return read_lab(manifest)
    if name in ours:
        return ours[name]
    beside = [each.parent.name for each in file.parent.glob(f"*/{MANIFEST_FILE}")]
    raise BadUsage(
        f"{file}: {name!r} is neither a lab nor a folder with a {MANIFEST_FILE}. {suggestion(name, [*ours, *beside])}"
    )


def _check_given(course: Course) -> None:
    """Raise `BadUsage` unless each skeleton belongs to a lab, and has something for students to write."""
    names = [lab.name for lab in course.labs]
    for name, given in course.settings.given.items():
        where = f"{course.file}, [given.{name}]"
        if name not in names:
            raise BadUsage(f"{where}: this is not a lab of the course. {suggestion(name, names)}")
        if not given.skeleton.is_dir() or (course.file and course.file.is_relative_to(given.skeleton)):
            raise BadUsage(f"{where}: {given.skeleton} must be a folder that has only the files for students.")
        try:
            stubs = given.stubs
        except ValueError as error:
            raise BadUsage(f"{where}: {error}") from None
        if not stubs:
            raise BadUsage(f"{where}: no file of the skeleton matches `editable`. Correct it, or add empty files.")


def _check_names(course: Course) -> None:
    """Raise `BadUsage` if two labs, suites, checkpoints or files of messages share a name, or a lab is missing."""
    owners: dict[str, Path | None] = dict.fromkeys(course.settings.checkpoints, course.file)
    for lab in course.labs:
        file = lab.folder / MANIFEST_FILE
        for name in sorted(lab.names):
            if owners.setdefault(name, file) != file:
                raise BadUsage(f"both {owners[name]} and {file} use the name {name!r}. Change one of them.")
        code = lab.file(lab.messages)
        if code and owners.setdefault(code.name, code.resolve()) != code.resolve():
            raise BadUsage(f"Python cannot import both {owners[code.name]} and {code}. Rename one of them.")
        if unknown := set(lab.builds_on) - course.known.keys():
            name = next(iter(unknown))
            raise BadUsage(f"{file} builds on {name!r}, which is not in the course. {suggestion(name, course.known)}")
        if not is_built_in(lab):  # one of ours may use a suite of a lab that the course has replaced
            _check_uses(course, lab)


def _check_uses(course: Course, lab: Lab) -> None:
    """Raise `BadUsage` if a suite `uses` one that does not exist."""
    names = [suite.name for known in course.known.values() for suite in known.suites]
    for suite in lab.suites:
        for name in suite.uses:
            if name not in names:
                file = lab.folder / MANIFEST_FILE
                raise BadUsage(f"{file}: {suite.name} uses {name!r}, which is no suite. {suggestion(name, names)}")
