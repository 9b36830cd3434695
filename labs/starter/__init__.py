"""Make the starting point of a lab: `lab new`.

The lab's manifest names its parts: the skeleton, the assignment, and the given files of the solution.
`adapt_assignments.py` adapts the assignment to the course.
In a student's repository, `official_files.py` finds changed files, and `handout_notices.py` says what needs attention.
"""

import ast
import shutil
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

from labs.course import Course, editions, lab_switch
from labs.course.given_files import submission_files
from labs.course.manifest import MANIFEST_FILE, Lab
from labs.course.submission import SwitchedOff, commands
from labs.go import go_submission
from labs.starter import adapt_assignments
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files, remove_if_empty
from labs.support.paths import command
from labs.update.originals import HandedOut
from labs.update.release import TEXT_SUFFIXES

Language = Literal["python", "go"]
_OTHER_LANGUAGE: Final[dict[Language, Language]] = {"python": "go", "go": "python"}


def new(course: Course, lab: str, folder: Path, language: Language | None = None) -> Path:
    """Create the package of a lab in `folder`, as a starting point. Return the folder with the assignment.

    If `folder` has the lab's unchanged skeleton in an older version or in the other language, this is replaced. No
    other file is overwritten or removed. Raises `BadUsage`.
    """
    chosen = _lab_named(course, lab)
    if outdated := outdated_skeleton(course, chosen, folder):
        current = files_for(course, chosen, _language_in(folder, chosen))
        _remove(outdated, folder)
        _add_missing(course, current, folder)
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
    _add_missing(course, files, folder)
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
    _add_missing(course, files, folder)
    return missing


def given_code(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the source of each file of a lab in Python that students need not write, by its path in the submission."""
    names = {*given(lab), Path("__init__.py"), Path("roles.py")}
    files = starting_files(course, lab)
    return {lab.package / name: files[name] for name in sorted(names) if name.suffix not in TEXT_SUFFIXES}


def outdated_skeleton(course: Course, lab: Lab, folder: Path) -> list[Path]:
    """Return a lab's code if `folder` is the `mine` of a handout, and this code is an unchanged older skeleton."""
    if is_skeleton(course, lab.package, folder):
        return []
    files = _student_code(course, lab, folder).values()
    handed_out = HandedOut(folder.absolute().parent)
    names = [file.relative_to(folder) for file in files]
    return names if all(handed_out.has(f"mine/{name}", (folder / name).read_bytes()) for name in names) else []


def _add_missing(course: Course, files: dict[Path, Path], folder: Path) -> None:
    present = {name for name in files if (folder / name).exists()}
    adapt_assignments.copy_for(course, files, folder, command(), skip=present)


def _new_given(course: Course, lab: Lab, folder: Path) -> Path:
    """Add the files of the staff's skeleton that the folder lacks."""
    _add_missing(course, files_for(course, lab, "python"), folder)
    top = folder / place_of_given(course, lab)
    return top / lab.package if (top / lab.package).is_dir() else top


def place_of_given(course: Course, lab: Lab) -> Path:
    """Return the folder of a staff's skeleton in a submission.

    If there are several skeletons, each gets its own folder, because each could have a `go.mod` or a `Makefile`.
    """
    skeletons = {each.skeleton for each in course.given.values()}
    return Path(lab.name) if len(skeletons) > 1 else Path()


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


def files_for(course: Course, lab: Lab, language: Language) -> dict[Path, Path]:
    """Return the source of each file from which a student starts, by its path in the submission. Raises `BadUsage`."""
    if staff_skeleton := course.given.get(lab.package):
        if not lab.tutorial:
            _check_no_solution(lab, (staff_skeleton.skeleton / name for name in staff_skeleton.stubs))
        files = {place_of_given(course, lab) / name: file for name, file in staff_skeleton.files.items()}
        if lab.edition:  # an edition's tests refer to the rules in our assignment, so students need that, too
            return _texts(course, lab) | files
        return files
    if language == "python":
        return {lab.package / name: file for name, file in starting_files(course, lab).items()}
    if not has_go(lab):
        raise BadUsage(
            f"{lab.name} has no skeleton in Go. Leave out --language, or see docs/students/process-contract.md"
        )
    if editions.has_own_skeleton(lab):
        raise BadUsage(
            f"our {lab.name} in Go does not fit this edition. "
            f"Name your own skeleton under [given.{lab.name}] in course.toml"
        )
    return _texts(course, lab) | go_submission.skeleton(course.used_labs(lab.package))


def _texts(course: Course, lab: Lab) -> dict[Path, Path]:
    return {lab.package / name: file for name, file in starting_files(course, lab).items() if name.suffix != ".py"}


def default_language(course: Course, folder: Path) -> Language:
    """Return the language for a new skeleton in a submission, which need not exist yet."""
    skeletons = [each.skeleton for each in course.given.values()]
    if go_submission.is_root(folder) or any(go_submission.is_root(skeleton) for skeleton in skeletons):
        return "go"
    return course.settings.language


def language_of(lab: Lab, preferred: Language) -> Language | None:
    """Return the language of a lab in a course whose language is `preferred`, or None if the lab is not offered.

    In a course in Go, a lab without a Go skeleton stays in Python. But an optional part without one is not offered.
    """
    if preferred == "python" or has_go(lab):
        return preferred
    return None if lab.optional and not lab.tutorial else "python"


def has_go(lab: Lab) -> bool:
    """Whether students can write a lab with the Go kit."""
    return (lab.folder / "go/start").is_dir()


def starting_files(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the source of each file of a student's new package. Raises `BadUsage` rather than reveal a solution."""
    start = lab.skeleton / lab.package
    manifest = lab.folder / MANIFEST_FILE
    skeleton = glob_files(start)
    is_solution = start.resolve() == (lab.solution / lab.package).resolve()
    if is_solution or not any(has_code(file) for file in skeleton.values()):
        raise BadUsage(
            f"{lab.name} has no skeleton, so nothing was written. Put the code from which students start into "
            f"{start}, or correct `skeleton` in {manifest}. It must not be the folder of the solution"
        )
    files = given(lab) | assignment(course, lab) | skeleton
    for name in ("__init__.py", "roles.py"):
        if Path(name) not in files:
            raise BadUsage(f"students would get no {name}. Add one to {start}, or name it under `given` in {manifest}")
    if not lab.tutorial:
        _check_no_solution(lab, files.values())
    for file in files.values():
        if file.suffix != ".py":
            continue
        try:
            ast.parse(file.read_bytes(), file)
        except (SyntaxError, ValueError) as error:
            raise BadUsage(f"students could not import {file}, so nothing was written. Correct it: {error}") from None
    return files


def given(lab: Lab) -> dict[Path, Path]:
    """Return the files of the solution that students get, too."""
    return glob_files(lab.solution / lab.package, lab.given)


def assignment(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the texts of a lab and its optional parts. The README.md of a part `extra` becomes EXTRA.md."""
    texts = {}
    parts = [part for part in course.labs if part.package == lab.package and part != lab]
    for part in parts:
        for name, file in glob_files(part.folder, part.assignment).items():
            target = Path(f"{part.name.upper()}.md") if name == Path("README.md") else name
            texts[target] = file
    return editions.texts(lab) | texts | glob_files(lab.folder, lab.assignment)


def _check_no_solution(lab: Lab, files: Iterable[Path]) -> None:
    """Raise `BadUsage` if one of these files is a secret file of the solution, or a copy of such a file's code."""
    solution = lab.solution / lab.package
    not_given = set(glob_files(solution).values()) - set(given(lab).values())
    secret = {file.resolve() for file in not_given}
    by_content = {file.read_bytes(): file for file in secret if file.suffix == ".py"}
    for file in files:
        original = by_content.get(file.read_bytes())
        if file.resolve() in secret or (original and has_code(original)):
            raise BadUsage(
                f"{file} is the same as in the solution, so nothing was written. Remove the solution from it. If "
                f"students should get it, name it under `given` in {lab.folder / MANIFEST_FILE}"
            )


def has_code(file: Path) -> bool:
    """Whether this is a Python file with more than docstrings and comments."""
    if file.suffix != ".py":
        return False
    try:
        statements = ast.parse(file.read_bytes()).body
    except (SyntaxError, ValueError):
        return True
    return any(not isinstance(statement, ast.Expr) for statement in statements)
