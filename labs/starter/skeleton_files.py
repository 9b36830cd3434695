"""The files from which a student starts a lab: its skeleton, its assignment and the given code."""

import ast
from collections.abc import Iterable
from pathlib import Path

from labs.course import Course, editions
from labs.course.manifest import MANIFEST_FILE, Lab
from labs.go import go_submission
from labs.starter.languages import has_go
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.page_languages import Language
from labs.update.release import TEXT_SUFFIXES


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
        raise BadUsage(f"{lab.name} has no skeleton in Go. Leave out --language, or see docs/languages/other.md")
    if editions.has_own_skeleton(lab):
        raise BadUsage(
            f"our {lab.name} in Go does not fit this edition. "
            f"Name your own skeleton under [given.{lab.name}] in course.toml"
        )
    return _texts(course, lab) | go_submission.skeleton(course.used_labs(lab.package))


def _texts(course: Course, lab: Lab) -> dict[Path, Path]:
    return {lab.package / name: file for name, file in starting_files(course, lab).items() if name.suffix != ".py"}


def place_of_given(course: Course, lab: Lab) -> Path:
    """Return the folder of a staff's skeleton in a submission.

    If there are several skeletons, each gets its own folder, because each could have a `go.mod` or a `Makefile`.
    """
    skeletons = {each.skeleton for each in course.given.values()}
    return Path(lab.name) if len(skeletons) > 1 else Path()


def given_code(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the source of each file of a lab in Python that students need not write, by its path in the submission."""
    names = {*given(lab), Path("__init__.py"), Path("roles.py")}
    files = starting_files(course, lab)
    return {lab.package / name: files[name] for name in sorted(names) if name.suffix not in TEXT_SUFFIXES}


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
    except SyntaxError, ValueError:
        return True
    return any(not isinstance(statement, ast.Expr) for statement in statements)
