"""The folders of the project, in a checkout and in an installation by pip."""

import fcntl
import os
import sys
from pathlib import Path
from typing import Final

from labs.support import shell_words

HARNESS_FOLDER: Final = Path(__file__).parents[1]
"""The package `labs`, which is the harness."""
COURSE_VARIABLE: Final = "LAB_COURSE"
HANDOUT_CHECKSUMS: Final = "labs/handout.sha256"
_MAXPATHLEN: Final = 1024
"""The size of the buffer for `F_GETPATH` on macOS."""


def root() -> Path:
    """Return the folder to which the ids of graded tests are relative: the checkout, or the installed package."""
    return HARNESS_FOLDER if (HARNESS_FOLDER / "graded").is_dir() else HARNESS_FOLDER.parent


def is_checkout() -> bool:
    """Whether this is a checkout of the project."""
    return (root() / "pyproject.toml").is_file()


def is_handout() -> bool:
    """Whether this is a repository for students, which `lab handout` has made."""
    return (root() / HANDOUT_CHECKSUMS).is_file()


def packages_folder() -> Path:
    """Return the folder that contains `labs` and the lab packages."""
    return HARNESS_FOLDER.parent


def python_path() -> str:
    """Return a PYTHONPATH with which a new Python process finds our packages where this process has found them.

    The checkout is only included if it is in this process's `sys.path`. Including it without need is a risk: staff may
    have put submissions there, and Python tries to import some modules just to see whether they exist.
    """
    entries = []
    if packages_folder().resolve() in (Path(folder).resolve() for folder in sys.path):
        entries.append(str(packages_folder()))
    if inherited := os.environ.get("PYTHONPATH"):
        entries.append(inherited)
    return os.pathsep.join(entries)


def lab_folders() -> list[Path]:
    """Return the folders of the labs that come with the harness. In a handout, some may have only helper modules."""
    if is_checkout():
        return sorted([*root().glob("tests/graded/*/"), *root().glob("examples/*/")])
    return sorted([*root().glob("graded/*/"), *(file.parent for file in root().glob("*/manifest.toml"))])


def editions() -> dict[Path, str]:
    """Return the name of each edition, by the path of its `course.toml`."""
    names = {}
    for folder in lab_folders():
        for file in folder.glob("course.toml"):
            # Staff may keep a course of their own among our labs. Only an edition names its own folder as the edition.
            if f'edition = "{folder.name}"'.encode() in file.read_bytes():
                names[file.resolve()] = folder.name
    return names


def runs_folder() -> Path:
    """Return the default folder for the files of runs. It is in the checkout, unless the user cannot write there."""
    runs = root() / "runs"
    is_writable = os.access(runs if os.path.exists(runs) else root(), os.W_OK)
    return runs if is_checkout() and is_writable else Path("runs").absolute()


def how_to_install(extra: str) -> str:
    """Return a sentence that says how to get the libraries of one of the extras in setup.cfg."""
    return f"Use ./lab in a clone of the project, or install that clone again as '.[{extra}]' (see its README)"


def command() -> str:
    """Return the `lab` command as the user has to type it in the current folder, with the chosen course."""
    script = os.path.relpath(root() / "lab")
    if not is_checkout():
        words = ["lab"]
    elif os.sep in script:
        words = [script]
    else:
        words = [f"./{script}"]
    if course := os.environ.get(COURSE_VARIABLE):
        edition = editions().get(Path(course))
        words += ["--edition", edition] if edition else ["--course", display_path(Path(course))]
    return shell_words.join(words)


def true_spelling(path: Path) -> Path:
    """Return a path unchanged, unless the system spells one of its folders differently. Then return the system's path.

    On macOS, desktop is the same folder as Desktop, and `Path.resolve` keeps either spelling. We compare paths, so
    those that the user has typed go through this function.
    """
    try:
        folder = next(each for each in (path, *path.parents) if os.path.isdir(each))
        true = _path_from_system(folder)
        return path if true == folder.resolve() else true / path.relative_to(folder)
    except OSError, StopIteration:
        return path


def _path_from_system(folder: Path) -> Path:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        if get_path := getattr(fcntl, "F_GETPATH", None):
            return Path(os.fsdecode(fcntl.fcntl(descriptor, get_path, bytes(_MAXPATHLEN)).rstrip(b"\0")))
        return Path(os.readlink(f"/proc/self/fd/{descriptor}"))
    finally:
        os.close(descriptor)


def display_path(path: Path) -> str:
    """Return a path relative to the current folder, or unchanged if it is outside of it."""
    shorter = os.path.relpath(path)
    if shorter.startswith("-"):  # in a command, it would be taken for an option
        return f"./{shorter}"
    return str(path) if shorter.startswith("..") else shorter
