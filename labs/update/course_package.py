"""The build backend of a handout (PEP 517): `pip wheel HANDOUT` makes one package of the harness and the course.

It has the layout of the project's own package, in which the labs lie inside of `labs`.
"""

from pathlib import Path
from typing import Final

from labs.support import wheels
from labs.support.paths import HANDOUT_WHEEL
from labs.update.release import Release, version_of

PLACES: Final = {
    "tests/graded/": "labs/graded/",
    "tests/given/": "labs/tests/given/",
    "examples/counter/": "labs/tutorial/",
    "course.toml": "labs/course.toml",
}
"""How the paths of the course's files begin in a handout, and in the package."""


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Build the package of the handout in the current folder, and return the name of its file."""
    harness_version, files, metadata = wheels.read(Path(HANDOUT_WHEEL))
    release = Release.read(Path())
    for name in release.digests:
        if place := _place_of(name, release):
            files[place] = Path(name).read_bytes()
    version = version_of(Path())
    metadata["METADATA"] = metadata["METADATA"].replace(harness_version.encode(), version.encode())
    wheels.write(Path(wheel_directory, wheels.file_name(version)), version, files, metadata)
    return wheels.file_name(version)


def _place_of(name: str, release: Release) -> str:
    """Return the path of a handout's file in the package, or "" if it has none."""
    for start, place in PLACES.items():
        if name.startswith(start):
            return place + name.removeprefix(start)
    return name if release.is_in_package(name) else ""
