"""Add a lab's skeleton to a submission, or renew it, without touching code that the student has changed."""

import shutil
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from labs.course import Course, lab_switch
from labs.course.given_files import submission_files
from labs.course.manifest import Lab
from labs.course.submission import SwitchedOff, commands
from labs.go import go_submission
from labs.starter import adapt_assignments
from labs.starter.languages import default_language, has_go
from labs.starter.skeleton_files import files_for, given, given_code, place_of_given, starting_files
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files, remove_if_empty
from labs.support.page_languages import Language
from labs.support.paths import command
from labs.update.assignments import words_of
from labs.update.originals import HandedOut
from labs.update.release import CHECKSUM_FILE, content_of

_OTHER_LANGUAGE: Final[dict[Language, Language]] = {"python": "go", "go": "python"}


def new(course: Course, lab: str, folder: Path, language: Language | None = None) -> Path:
    """Create the package of a lab in `folder`, as a starting point. Return the folder with the assignment.

    If `folder` has the lab's unchanged skeleton in an older version or in the other language, this is replaced. No
    other file is overwritten or removed. Raises `BadUsage`.
    """
    chosen = _lab_named(course, lab)
    if outdated := outdated_skeleton(course, chosen, folder):
        present = _language_in(folder, chosen)
        current = files_for(course, chosen, present)
        _remove(outdated, folder)
        _add_missing(course, current, folder, present)
        print(f"Replaced the unchanged skeleton of {chosen.name} by the newer one.")
    if chosen.package in course.given:
        return _new_given(course, chosen, folder)
    if not language:
        language = default_language(course, folder) if has_go(chosen) else "python"
    old_language = _OTHER_LANGUAGE[language]
    files = files_for(course, chosen, language)
    _check_not_begun(course, chosen, folder, language)
    replaced = _replaced_with(course, chosen, folder, old_language)
    for each in replaced:
        if not _is_begun(course, each, folder, language):
            files |= files_for(course, each, language)
            _remove(_unchanged_pages(course, each, folder, old_language), folder)
    _add_missing(course, files, folder, language)
    for each in replaced:
        _remove(_code(each, folder, old_language), folder)
        print(f"Replaced the unchanged {old_language.title()} skeleton of {each.name}.")
    if replaced and language == "python":
        _remove_unused_kit(folder)
    return folder / chosen.package


def _lab_named(course: Course, name: str) -> Lab:
    packages = {each.name: each.package for each in course.labs}
    lab = course.lab_of(packages.get(name, name))
    if lab is None:
        raise BadUsage(f"there is no lab {name!r}. Choose one of {', '.join(packages)}")
    return lab


def restore_given(course: Course, name: str, folder: Path, language: Language | None = None) -> list[Path]:
    """Add the given files that a begun lab has lost, and return them. Raises `BadUsage`."""
    lab = _lab_named(course, name)
    if lab_switch.is_off(folder / lab.package):
        raise SwitchedOff(lab.name, folder / lab.package)
    present = _language_in(folder, lab)
    if lab.package in course.given or language not in (None, present) or not _is_begun(course, lab, folder, present):
        return []
    with suppress(BadUsage):  # it may complain about the missing file
        if present == "python" and lab.package in commands(course, folder):
            return []
    files = given_code(course, lab) if present == "python" else go_submission.skeleton([])
    missing = [folder / each for each in files if not (folder / each).exists()]
    _add_missing(course, files, folder, present)
    return missing


def outdated_skeleton(course: Course, lab: Lab, folder: Path) -> list[Path]:
    """Return a lab's code if `folder` is the `mine` of a handout, and this code is an unchanged older skeleton."""
    if is_skeleton(course, lab.package, folder):
        return []
    files = _student_code(course, lab, folder).values()
    repository = folder.absolute().parent
    if not files or not (repository / CHECKSUM_FILE).is_file():
        return []
    handed_out = HandedOut(repository)
    names = [file.relative_to(folder) for file in files]
    return names if all(handed_out.has(f"mine/{name}", (folder / name).read_bytes()) for name in names) else []


def _add_missing(course: Course, files: dict[Path, Path], folder: Path, language: Language) -> None:
    present = {name for name in files if (folder / name).exists()}
    adapt_assignments.copy_for(course, files, folder, command(), skip=present)
    adapt_assignments.keep_language(folder, files.keys() - present, language)


def _unchanged_pages(course: Course, lab: Lab, folder: Path, language: Language) -> list[Path]:
    """Return a lab's assignments in a submission that are as `lab new` writes them for this language."""
    pages = {lab.package / name: file for name, file in starting_files(course, lab).items() if name.suffix == ".md"}
    with TemporaryDirectory() as scratch:
        _add_missing(course, pages, Path(scratch), language)
        fresh = {name: words_of(file.read_bytes()) for name, file in glob_files(Path(scratch)).items()}
    return [name for name, words in fresh.items() if words_of(content_of(folder / name)) == words]


def _new_given(course: Course, lab: Lab, folder: Path) -> Path:
    """Add the files of the staff's skeleton that the folder lacks."""
    _add_missing(course, files_for(course, lab, "python"), folder, default_language(course, folder))
    top = folder / place_of_given(course, lab)
    return top / lab.package if (top / lab.package).is_dir() else top


def _check_not_begun(course: Course, lab: Lab, folder: Path, language: Language) -> None:
    """Raise `BadUsage` if the folder has the student's own code for this lab."""
    # The Go skeleton of lab 3 includes the packages of lab 2, but not the folder with the assignment of lab 2. Until
    # this folder exists, `lab new` may add it, even if the student has changed the code.
    is_complete = (folder / lab.package).exists() and _is_begun(course, lab, folder, language)
    is_elsewhere = lab.package in commands(course, folder) and not _code(lab, folder, "go")  # in lab.toml or src/
    if is_complete or is_elsewhere or _is_begun(course, lab, folder, _OTHER_LANGUAGE[language]):
        raise BadUsage(
            f"there is already a {lab.package} in {folder}, and its code differs from the skeleton. "
            "It stays as it is. To get a new skeleton, name another folder"
        )


def _replaced_with(course: Course, lab: Lab, folder: Path, old: Language) -> list[Lab]:
    """Return the labs whose unchanged skeletons in the language `old` are replaced along with `lab`. Raises `BadUsage`.

    Lab 3 imports lab 2, so they change their language together. A skeleton stays if the student's code builds on it,
    or if it builds on such code.
    """
    labs = [course.lab_of(package) for package in course.packages]
    present = [each for each in labs if each and _code(each, folder, old)]
    begun = [each for each in present if _is_begun(course, each, folder, old)]
    needed_by = {used: begun_lab for begun_lab in begun for used in course.used_labs(begun_lab.package)}
    if lab in needed_by:
        raise BadUsage(
            f"your {needed_by[lab].name} in {folder} needs {lab.name} in {old.title()}, so nothing was written. "
            "Choose another folder"
        )
    replaced = []
    for other in present:
        if not has_go(other) or other in needed_by:
            continue
        used_by_other = course.used_labs(other.package)
        if other != lab and any(used in begun for used in used_by_other):
            continue
        if other in course.used_labs(lab.package) or lab in used_by_other:
            replaced.append(other)
    return replaced


def _code(lab: Lab, folder: Path, language: Language) -> dict[Path, Path]:
    """Return a lab's source files in a submission, by their paths in it."""
    if language == "python":
        return glob_files(folder, [f"{lab.package}/**/*.py"])
    return glob_files(folder, [f"{name}/**/*.go" for name in go_submission.package_names(lab)])


def _is_begun(course: Course, lab: Lab, folder: Path, language: Language) -> bool:
    """Whether the student has changed or added any of a lab's code in this language."""
    code = _code(lab, folder, language)
    return bool(code) and not _are_copies(code, files_for(course, lab, language))


def is_skeleton(course: Course, package: str, folder: Path) -> bool:
    """Whether a submission has a lab exactly as it was handed out."""
    if (lab := course.lab_of(package)) is None:
        return False
    code = _student_code(course, lab, folder)
    if staff_skeleton := course.given.get(package):
        return _are_copies(code, staff_skeleton.files)
    if _language_in(folder, lab) == "python":
        in_package = given(lab) | glob_files(lab.skeleton / package)
        start = {package / name: file for name, file in in_package.items()}
    else:
        start = go_submission.skeleton([lab])
    return bool(code) and _are_copies(code, start)


def _student_code(course: Course, lab: Lab, folder: Path) -> dict[Path, Path]:
    """Return the files of a lab that the student may write, by their paths in the skeleton."""
    if staff_skeleton := course.given.get(lab.package):
        own = submission_files(course.given, folder).get(lab.package, {})
        return {name: file for name, file in own.items() if staff_skeleton.is_editable(name)}
    return _code(lab, folder, _language_in(folder, lab))


def _language_in(folder: Path, lab: Lab) -> Language:
    """Return the language in which a submission has a lab, even if it has lost `roles.py`."""
    return "go" if _code(lab, folder, "go") and not (folder / lab.package / "roles.py").is_file() else "python"


def _are_copies(files: dict[Path, Path], sources: dict[Path, Path]) -> bool:
    """Whether all files equal their sources, apart from line endings."""
    return all(
        name in sources and file.read_bytes().splitlines() == sources[name].read_bytes().splitlines()
        for name, file in files.items()
    )


def _remove_unused_kit(folder: Path) -> None:
    """Remove the kit and its `go.mod` if no other Go is left. Otherwise the next skeleton would be in Go, too."""
    left = glob_files(folder, ["go.mod", "**/*.go"])
    if _are_copies(left, go_submission.skeleton([])):
        _remove(left, folder)


def _remove(names: Iterable[Path], folder: Path) -> None:
    """Remove files from a folder, and the folders inside it that become empty."""
    for name in names:
        (folder / name).unlink()
        for parent in name.parents[:-1]:
            shutil.rmtree(folder / parent / "__pycache__", ignore_errors=True)
            remove_if_empty(folder / parent)
