"""Pack the harness into the wheel that a handout's `./lab` installs.

The wheel has nothing of the course, so it stays the same when staff correct a test or release another lab.
"""

import configparser
import hashlib
from pathlib import Path
from typing import Final

from labs.course import Course
from labs.course.harness_files import harness_files
from labs.support import paths, wheels

PYTEST_PACKAGE: Final = "distributed_systems_labs_pytest"
"""The name under which `labs/runner/pytest_entry` is installed."""


def write_wheel(course: Course, project: Path, file: Path) -> str:
    """Write the wheel, and return the version of the project. `project` is the folder with our setup.cfg."""
    setup = configparser.ConfigParser(interpolation=None)
    setup.read(project / "setup.cfg", encoding="utf-8")
    sources = harness_files(course) | {f"{PYTEST_PACKAGE}/__init__.py": _pytest_entry()}
    files = {name: source.read_bytes() for name, source in sorted(sources.items())}
    # Pip would not replace an installed harness by another one of the same version.
    version = f"{setup['metadata']['version']}+harness{hashlib.sha256(repr(files).encode()).hexdigest()[:8]}"
    metadata = {
        "METADATA": _core_metadata(setup, version).encode(),
        "entry_points.txt": _entry_points(setup).encode(),
        "licenses/LICENSE": (project / "LICENSE").read_bytes(),
    }
    file.parent.mkdir(parents=True, exist_ok=True)
    wheels.write(file, version, files, metadata)
    return setup["metadata"]["version"]


def _pytest_entry() -> Path:
    folder = paths.HARNESS_FOLDER
    return (folder / "runner/pytest_entry" if paths.is_checkout() else folder.parent / PYTEST_PACKAGE) / "__init__.py"


def _core_metadata(setup: configparser.ConfigParser, version: str) -> str:
    fields = [
        ("Metadata-Version", "2.4"),
        ("Name", setup["metadata"]["name"]),
        ("Version", version),
        ("License-Expression", setup["metadata"]["license"]),
        ("License-File", "LICENSE"),
        ("Requires-Python", setup["options"]["python_requires"]),
        *(("Requires-Dist", line) for line in setup["options"]["install_requires"].strip().splitlines()),
    ]
    return "".join(f"{name}: {value}\n" for name, value in fields)


def _entry_points(setup: configparser.ConfigParser) -> str:
    return "".join(f"[{group}]\n{lines.strip()}\n" for group, lines in setup["options.entry_points"].items())
