"""Make the starting point of a lab: `lab new`.

It consists of what the lab's manifest names: the skeleton, the assignment, and the given files of the solution.
`update.py` brings a newer handout into a student's repository.
"""

import ast
from collections.abc import Iterable
from pathlib import Path
from typing import Literal

from labs.course import Course, go
from labs.course.manifest import MANIFEST, Lab
from labs.support.files import copy_all, matching
from labs.support.usage import BadUsage

Language = Literal["python", "go"]


def new(course: Course, lab: str, folder: Path, language: Language = "python") -> Path:
    """Create the package of a lab in `folder`, as a starting point. Return its folder, with the assignment.

    Raises `BadUsage`.
    """
    packages = {each.name: each.package for each in course.labs}
    found = course.lab_of(packages.get(lab, lab))
    if found is None:
        raise BadUsage(f"there is no lab {lab!r}. Choose one of {', '.join(packages)}")
    target = folder / found.package
    if target.exists():
        raise BadUsage(f"there is already a {found.package} in {folder}. Remove it, or choose another folder")
    files = files_for(course, found, language)
    copy_all({name: file for name, file in files.items() if not (folder / name).exists()}, folder)
    return target


def files_for(course: Course, lab: Lab, language: Language) -> dict[Path, Path]:
    """Return the source of each file from which a student starts, by its path in the submission. Raises `BadUsage`."""
    if language == "python":
        return {lab.package / name: file for name, file in starting_files(course, lab).items()}
    if not has_go(lab):
        raise BadUsage(
            f"{lab.name} has no skeleton in Go. Leave out --language, or see docs/students/process-contract.md"
        )
    texts = {name: file for name, file in starting_files(course, lab).items() if name.suffix != ".py"}
    return {lab.package / name: file for name, file in texts.items()} | go.skeleton(course.used_labs(lab.package))


def usual_language(course: Course, folder: Path) -> Language:
    """Return the language for a new skeleton in a submission, which need not exist yet."""
    return "go" if go.is_root(folder) else course.settings.language


def language_of(lab: Lab, wish: Language) -> Language | None:
    """Return the language of a lab in a course. Without Go, it stays in Python, or is not offered if it is optional."""
    if wish == "python" or has_go(lab):
        return wish
    return None if lab.optional and not lab.tutorial else "python"


def has_go(lab: Lab) -> bool:
    """Whether students can write a lab with the Go kit."""
    return (lab.folder / "go").is_dir()


def starting_files(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the source of each file of a student's new package. Raises `BadUsage` rather than reveal a solution."""
    start, manifest = lab.skeleton / lab.package, lab.folder / MANIFEST
    skeleton = matching(start)
    if start.resolve() == (lab.solution / lab.package).resolve() or not any(map(has_code, skeleton.values())):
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
    for file in (file for file in files.values() if file.suffix == ".py"):
        try:
            ast.parse(file.read_bytes(), file)
        except (SyntaxError, ValueError) as error:
            raise BadUsage(f"students could not import {file}, so nothing was written. Correct it: {error}") from None
    return files


def given(lab: Lab) -> dict[Path, Path]:
    """Return the files of the solution that students get, too."""
    return matching(lab.solution / lab.package, lab.given)


def assignment(course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the texts of a lab and its optional parts. The README.md of a part `extra` becomes EXTRA.md."""
    texts = {
        Path(f"{part.name.upper()}.md") if name == Path("README.md") else name: file
        for part in course.labs
        if part.package == lab.package and part != lab
        for name, file in matching(part.folder, part.assignment).items()
    }
    return texts | matching(lab.folder, lab.assignment)


def _check_no_solution(lab: Lab, files: Iterable[Path]) -> None:
    """Raise `BadUsage` if one of the files is a part of the solution that is not given, or a copy of such code."""
    solution = lab.solution / lab.package
    secret = {file.resolve() for file in {*matching(solution).values()} - {*given(lab).values()}}
    code = {file.read_bytes() for file in secret if has_code(file)}
    for file in files:
        if file.resolve() in secret or file.read_bytes() in code:
            raise BadUsage(
                f"{file} is the same as in the solution, so nothing was written. Remove the solution from it. If "
                f"students should get it, name it under `given` in {lab.folder / MANIFEST}"
            )


def has_code(file: Path) -> bool:
    """Whether this is a Python file with more than docstrings and comments."""
    try:
        return file.suffix == ".py" and any(type(node) is not ast.Expr for node in ast.parse(file.read_bytes()).body)
    except (SyntaxError, ValueError):
        return True
