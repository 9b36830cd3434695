"""A lab's tables of freedoms: small changes of a correct solution that its assignment allows."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from labs.course.course_model import Course
from labs.course.manifest import Lab, manifest_path
from labs.course.mistakes import Edit, read_table, tables
from labs.support.exit_status import BadUsage
from labs.support.files import copy_all, glob_files


@dataclass(frozen=True, slots=True)
class Freedom:
    """A change that a student may make without losing a point."""

    name: str
    why: str
    """The rule that allows the change, or the reason why no rule forbids it."""
    edits: tuple[Edit, ...]
    """The changes of the code. A file such as `../lab2_kvpaxos/roles.py` belongs to a lab that this one builds on."""
    when: str = ""
    """The courses that allow the change, as a condition such as `not B12` or `shards == 16`. "" means all."""
    suites: tuple[str, ...] = ()
    """The suites whose servers the change affects. By default, all suites of the lab."""
    spends: tuple[str, ...] = ()
    """Names for the limits that the change uses up. Two freedoms that spend the same one never run together."""
    solutions: tuple[str, ...] = ()
    """Folders with the packages of other correct solutions, to change these instead of the reference.

    As in the manifest, a path starts at the lab's folder, or at `{project}`.
    """


def load_all(course: Course, folder: Path | None = None) -> dict[str, list[Freedom]]:
    """Return the freedoms of each lab, from the files that `mistakes.tables` finds. Raises `BadUsage`."""
    course.load_modules()
    by_lab = {}
    for lab, files in tables(course, folder).items():
        freedoms = [freedom for file in files for freedom in _load(file)]
        if freedoms:
            by_lab[lab] = freedoms
    return by_lab


def _load(table: Path) -> list[Freedom]:
    freedoms = read_table(table).get("FREEDOMS", [])
    if not isinstance(freedoms, list | tuple) or not all(isinstance(each, Freedom) for each in freedoms):
        raise BadUsage(f"FREEDOMS in {table} must be a list of Freedom")
    for each in freedoms:
        for field in ("edits", "suites", "spends", "solutions"):
            if isinstance(getattr(each, field), str | Edit | Path):
                raise BadUsage(f"{table}, {each.name!r}: `{field}` must be a tuple. Add a comma, as in (x,)")
    return list(freedoms)


def solution_folders(freedom: Freedom, lab: Lab) -> list[Path]:
    """Return the folders of a freedom's `solutions`."""
    return [manifest_path(lab.folder, str(each)) for each in freedom.solutions]


def write_solution(freedom: Freedom, course: Course, lab: Lab, folder: Path) -> None:
    """Write a submission with this freedom into `folder`. Raises `ValueError` if an edit does not fit."""
    files = _sources(freedom, course, lab)
    texts = _changed(freedom.edits, files, lab)
    copy_all(files, folder)
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")


def _sources(freedom: Freedom, course: Course, lab: Lab) -> dict[Path, Path]:
    """Return the files of the unchanged solution, by their paths in a submission."""
    files: dict[Path, Path] = {}
    for used in course.used_labs(lab.package):
        reference = used.solution / used.package
        candidates = [folder / used.package for folder in solution_folders(freedom, lab)]
        others = [folder for folder in candidates if folder.is_dir()]
        # Another solution needs the files that students are given from the reference.
        own = (glob_files(reference, used.given) | glob_files(others[0])) if others else glob_files(reference)
        files |= {used.package / name: file for name, file in own.items()}
    return files


def _changed(edits: Sequence[Edit], files: dict[Path, Path], lab: Lab) -> dict[Path, str]:
    """Return the new text of each file that the edits change. Raises `ValueError` if one does not fit."""
    texts: dict[Path, str] = {}
    for edit in edits:
        name = Path(edit.file.removeprefix("../")) if edit.file.startswith("../") else Path(lab.package, edit.file)
        if name not in texts:
            texts[name] = files[name].read_text(encoding="utf-8") if name in files else ""
        texts[name] = edit.apply(texts[name])
    return texts


def combine(freedoms: Sequence[Freedom], course: Course, lab: Lab) -> list[list[Freedom]]:
    """Divide freedoms into groups that can run as one solution. Each joins the first group that it fits."""
    groups: list[list[Freedom]] = []
    for freedom in freedoms:
        for group in groups:
            if _fits(freedom, group, course, lab):
                group.append(freedom)
                break
        else:
            groups.append([freedom])
    return groups


def _fits(freedom: Freedom, group: Sequence[Freedom], course: Course, lab: Lab) -> bool:
    if any(each.solutions != freedom.solutions or set(each.spends) & set(freedom.spends) for each in group):
        return False
    try:
        _changed(merged([*group, freedom]).edits, _sources(freedom, course, lab), lab)
    except ValueError:
        return False
    return True


def merged(group: Sequence[Freedom]) -> Freedom:
    """Return the freedoms of a group as one. An edit that several of them share is made once."""
    name = "; ".join(freedom.name for freedom in group)
    edits = dict.fromkeys(edit for freedom in group for edit in freedom.edits)
    suites = dict.fromkeys(suite for freedom in group for suite in freedom.suites)
    if not all(freedom.suites for freedom in group):  # a freedom that names no suites affects all of them
        suites = {}
    return replace(group[0], name=name, edits=tuple(edits), suites=tuple(suites))
