"""Find the labs among the unpacked files of a submission. Students nest, rename and copy their folders."""

import os
from pathlib import Path
from typing import Final

from labs.archives import whole_handout
from labs.archives.limited_process import SubmissionRefused
from labs.course import Course, given_files
from labs.course.submission import CONFIG_FILE
from labs.go import go_submission
from labs.support.exit_status import BadUsage
from labs.support.text import shown_part
from labs.update.release import CHECKSUM_FILE

MAX_NAMES_SHOWN: Final = 3
"""A message contains at most this many names of files or folders."""


def handout_in(tree: Path) -> Path | None:
    """Return the top of the handout in a submission, or None unless it has exactly one."""
    lists = (file for file in tree.rglob(str(CHECKSUM_FILE)) if file.is_file())
    top = whole_handout.top_of(str(file.relative_to(tree)) for file in lists)
    return None if top is None else tree / top


def work_folder(course: Course, tree: Path) -> Path:
    """Return the folder in which to look for labs: the `mine` of a handout, as for `lab test`, or else `tree`.

    `mine` gets no preference if it has no code, or if the student has also handed in a lab outside the handout.
    """
    if (handout := handout_in(tree)) is None:
        return tree
    mine = handout / whole_handout.WORK_FOLDER
    stubs = {stub.name for given in course.given.values() for stub in given.stubs}
    places = [*_candidates(course, tree), *(file for file in tree.rglob("*") if file.name in stubs)]
    # Code that has lost its go.mod is no lab. It must still be refused, and not be replaced by an old backup.
    has_work = whole_handout.has_code(mine) or any(place.is_relative_to(mine) for place in places)
    return mine if has_work and all(place.is_relative_to(handout) for place in places) else tree


def labs_in(course: Course, tree: Path) -> list[tuple[Path, str]]:
    """Find the folders that belong to the submission. Return each with its new name in the submission.

    Usually this is one folder that contains the labs. Its content is moved to the top of the submission, so the folder
    gets the empty name. But some students hand in the content of a lab's folder, or rename that folder. Then this
    folder gets the name of the lab's package. Raises `SubmissionRefused` if it is not clear which folders are meant.
    """
    candidates = _candidates(course, tree)

    def rank(folder: Path) -> tuple[int, bool]:
        """Prefer the folders nearest to the top, and among these the ones that need no new name."""
        return len(folder.parts), candidates[folder] != ""

    best = min(map(rank, candidates), default=None)
    nearest = sorted((folder, name) for folder, name in candidates.items() if rank(folder) == best)
    folders = [folder for folder, _ in nearest]
    new_names = {name for _, name in nearest}
    needs_renaming = any(new_names)
    if not needs_renaming and (tops := _with_given_labs(course, tree)):
        return [(Path(os.path.commonpath([*tops, *folders])), "")]
    if len(new_names) < len(nearest):  # two folders would get the same name
        raise SubmissionRefused(f"it has labs in several folders ({listed(folders, tree)})", "hand in one of them")
    return nearest


def _candidates(course: Course, tree: Path) -> dict[Path, str]:
    """Return each folder that is a lab or contains labs, with its new name as in `labs_in`."""
    roles = [file for file in tree.rglob("roles.py") if file.is_file()]
    candidates = {}
    for file in roles:
        if package := whole_handout.own_package(course, file):
            candidates[file.parent] = package
    candidates |= {file.parent.parent: "" for file in roles if file.parent.name in course.packages}
    candidates |= {file.parent: "" for file in tree.rglob(CONFIG_FILE) if file.is_file()}
    above_go_files: set[Path] = set()
    for file in tree.rglob("*.go"):
        above_go_files.update(folder for folder in file.parents if folder.is_relative_to(tree))
    candidates |= {folder: "" for folder in above_go_files if go_submission.is_root(folder)}
    # The top of a handout does not count. The labs there are official solutions.
    return {folder: name for folder, name in candidates.items() if not (folder / CHECKSUM_FILE).is_file()}


def listed(folders: list[Path], tree: Path) -> str:
    """Return the first few of these folders for a message, with their paths in the submission."""
    return ", ".join(shown_part(str(folder.relative_to(tree))) for folder in folders[:MAX_NAMES_SHOWN])


def _with_given_labs(course: Course, tree: Path) -> set[Path]:
    """Return the top folder of each lab for which the staff give their own skeleton (see `labs.course.given_files`).

    The labs are found in the same way as by `lab test`. Raises `SubmissionRefused`.
    """
    try:
        files_by_package = given_files.submission_files(course.given, tree)
    except BadUsage as error:
        raise SubmissionRefused(str(error)) from None
    tops = set()
    for files in files_by_package.values():
        for name, file in files.items():
            top = file.parents[len(name.parts) - 1]  # `file` is `top / name`, unless it came without its folders
            tops.add(top if top.is_relative_to(tree) else tree)
    return tops


def other_copies(course: Course, tree: Path, labs: list[tuple[Path, str]]) -> list[Path]:
    """Return the folders that have a lab but are not graded. The student may have meant one of them."""
    used = {folder for folder, _ in labs}
    with_roles = sorted(file.parent for file in tree.rglob("roles.py") if file.is_file())
    graded = [
        folder for folder in with_roles if folder in used or (folder.parent in used and folder.name in course.packages)
    ]
    packages = {folder.name for folder in graded} | {name for _, name in labs if name}
    official = _official_folders(course, tree)
    copies = []
    for folder in with_roles:
        if folder in graded:
            continue
        is_same_lab = folder.name in packages or whole_handout.own_package(course, folder / "roles.py") in packages
        if is_same_lab and not any(folder.is_relative_to(top) for top in official):
            copies.append(folder)
    return copies


def _official_folders(course: Course, tree: Path) -> list[Path]:
    """Return the parts of each handout in a submission that do not contain the student's work."""
    handouts: list[Path] = []
    for file in tree.rglob(str(CHECKSUM_FILE)):
        handouts += [folder for folder in file.parents if folder / CHECKSUM_FILE == file]
    names = (*whole_handout.OFFICIAL_PATHS, *course.packages)
    return [handout / name for handout in handouts for name in names]
