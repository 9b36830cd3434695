"""Make the starting point of a lab: `lab new`.

It consists of what the lab's manifest names: the skeleton, the assignment, and the given files of the solution.
`skeleton/` has the skeletons of the labs that come with the harness: public names and docstrings, without the bodies.
"""

import ast
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.support.course import course
from labs.support.manifest import MANIFEST, Lab
from labs.support.usage import BadUsage

SKELETON: Final = Path(__file__).parent / "skeleton"
LEFTOVERS: Final = ("~", "#", ".bak", ".orig", ".pyc")
"""The ends of the names of backups and compiled files. These may contain a solution that was deleted from the file."""


def new(lab: str, folder: Path) -> Path:
    """Create the package of a lab in `folder`, as a starting point. Return its folder. Raises `BadUsage`."""
    packages = {each.name: each.package for each in course().labs}
    found = course().lab_of(packages.get(lab, lab))
    if found is None:
        raise BadUsage(f"there is no lab {lab!r}. Choose one of {', '.join(packages)}")
    target = folder / found.package
    if target.exists():
        raise BadUsage(f"there is already a {found.package} in {folder}. Remove it, or choose another folder")
    copy_all(starting_files(found), target)
    return target


def starting_files(lab: Lab) -> dict[Path, Path]:
    """Return the source of each file of a student's new package. Raises `BadUsage` rather than reveal a solution."""
    start, manifest = lab.skeleton / lab.package, lab.folder / MANIFEST
    skeleton = matching(start)
    if start.resolve() == (lab.solution / lab.package).resolve() or not any(map(has_code, skeleton.values())):
        raise BadUsage(
            f"{lab.name} has no skeleton, so nothing was written. Put the code from which students start into "
            f"{start}, or correct `skeleton` in {manifest}. It must not be the folder of the solution"
        )
    files = given(lab) | assignment(lab) | skeleton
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


def assignment(lab: Lab) -> dict[Path, Path]:
    """Return the texts of a lab and its optional parts. The README.md of a part `extra` becomes EXTRA.md."""
    texts = {
        Path(f"{part.name.upper()}.md") if name == Path("README.md") else name: file
        for part in course().labs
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


def matching(folder: Path, patterns: Iterable[str] = ("**/*",)) -> dict[Path, Path]:
    """Return the files that match a pattern, by their paths in the folder. Skip hidden files and `LEFTOVERS`."""
    found: dict[Path, Path] = {}
    for pattern in patterns:
        parts = Path(pattern).parts
        if not parts or any(part in ("/", "..") or ("**" in part and part != "**") for part in parts):
            raise BadUsage(f"{pattern!r} is no pattern for files inside {folder}. Write one such as 'pictures/*.svg'")
        found |= {file.relative_to(folder): file for file in sorted(folder.glob(pattern)) if file.is_file()}
    return {name: file for name, file in found.items() if "/." not in f"/{name}" and not file.name.endswith(LEFTOVERS)}


def copy_all(files: dict[Path, Path], folder: Path) -> None:
    """Copy files to their paths in a folder."""
    for name, source in files.items():
        copy(source, folder / name)


def all_files(folder: Path) -> list[Path]:
    """Return all files in a folder, except those that Python creates when it runs."""
    files = (file for file in folder.rglob("*") if file.is_file() and "__pycache__" not in file.parts)
    return sorted(files)


def copy(source: Path, target: Path) -> None:
    """Copy a file, and create its folder if necessary."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
