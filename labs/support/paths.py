"""The folders of the project, in a checkout, in a handout and in an installation by pip."""

import fcntl
import os
import sys
from functools import cache
from pathlib import Path
from typing import Final

from labs.support import shell_words

HARNESS_FOLDER: Final = Path(__file__).parents[1]
"""The package `labs`, which is the harness."""
COURSE_VARIABLE: Final = "LAB_COURSE"
HANDOUT_CHECKSUMS: Final = "labs/handout.sha256"
HANDOUT_WHEEL: Final = "labs/harness.whl"
"""The harness in a handout. `./lab` installs it into `.venv`."""
HANDOUT_SETTING: Final = "handout"
"""The file in a handout's `.venv` into which `./lab` has written the handout's path."""
HANDOUT_VARIABLE: Final = "LAB_HANDOUT"
"""The environment variable that names another handout, such as the untouched copy on which `lab pack` rehearses."""
_MAXPATHLEN: Final = 1024
"""The size of the buffer for `F_GETPATH` on macOS."""


@cache
def handout_folder() -> Path | None:
    """Return the handout or autograder for which this harness runs. It is None if the harness has its own labs."""
    if folder := os.environ.get(HANDOUT_VARIABLE):
        return Path(folder)
    setting = Path(sys.prefix, HANDOUT_SETTING)
    return Path(os.fsdecode(setting.read_bytes())) if setting.is_file() else None


def root() -> Path:
    """Return the folder to which the ids of graded tests are relative: the handout, checkout or installed package."""
    return handout_folder() or (HARNESS_FOLDER if (HARNESS_FOLDER / "graded").is_dir() else HARNESS_FOLDER.parent)


def is_checkout() -> bool:
    """Whether `root` is a folder with the script `lab`: a checkout of the project, or a handout."""
    return (root() / "pyproject.toml").is_file()


def is_handout() -> bool:
    """Whether this is a repository for students, which `lab handout` has made."""
    return (root() / HANDOUT_CHECKSUMS).is_file()


def packages_folder() -> Path:
    """Return the folder that contains `common` and the lab packages."""
    return handout_folder() or HARNESS_FOLDER.parent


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


def variables_for(packages: Path) -> dict[str, str]:
    """Return the variables with which a new Python process uses this harness, and `packages` as `packages_folder`."""
    variables = {"PYTHONPATH": os.pathsep.join(dict.fromkeys([str(packages), str(HARNESS_FOLDER.parent)]))}
    return variables | {HANDOUT_VARIABLE: str(packages)} if handout_folder() else variables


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
