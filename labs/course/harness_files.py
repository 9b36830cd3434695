"""The files of the harness that students get. Whatever else lies in the package `labs` stays with the staff."""

from pathlib import Path
from typing import Final

from labs.course.course_model import Course
from labs.course.manifest import MANIFEST_FILE
from labs.support.files import all_files
from labs.support.paths import HARNESS_FOLDER

MODULES: Final = (
    *("__init__.py", "__main__.py", "child_command.py", "doctor.py", "layout.py", "legacy_imports.py"),
    *("make_venv.py", "py.typed", "store.py", "testing.py"),
)
PACKAGES: Final = (
    *("archives", "building", "catalogue", "cli", "cluster", "course", "debugger", "go", "grade", "inside"),
    *("linearizability", "live", "machine", "presubmit", "processes", "repl", "report", "runner", "sandbox"),
    *("scoring", "screen", "simulation", "starter", "story", "support", "traces", "update", "watch"),
)
SUFFIXES: Final = (".py", ".go", ".mod", ".html", ".css", ".js")


def harness_files(course: Course) -> dict[str, Path]:
    """Return each of these files by its name in a wheel, such as `labs/testing.py`."""
    found = [file for package in PACKAGES for file in all_files(HARNESS_FOLDER / package)]
    # Staff may keep their labs in one of these folders, also labs that are not in this course.
    labs = [file.parent for file in found if file.name == MANIFEST_FILE]
    labs += [lab.solution / lab.package for lab in course.known.values()]
    left_out = tuple(f"{folder}/" for folder in (*labs, HARNESS_FOLDER / "runner/pytest_entry"))
    files = [HARNESS_FOLDER / name for name in MODULES]
    files += [file for file in found if file.suffix in SUFFIXES and not str(file).startswith(left_out)]
    return {str(file).removeprefix(f"{HARNESS_FOLDER.parent}/"): file for file in files}
