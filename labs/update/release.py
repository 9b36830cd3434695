"""A release of a handout: its files with their hashes, and the kind of each file."""

import hashlib
import os
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path, PurePath
from typing import Any, Final
lazy import zipfile

from labs.support import paths
from labs.support.exit_status import BadUsage
from labs.support.files import all_files
lazy from labs.support import wheels

CHECKSUM_FILE: Final = paths.HANDOUT_CHECKSUMS
"""The list of a handout's files, in the format of `sha256sum`."""
RELEASE_FILE: Final = "labs/release.toml"
"""The other fields of `Release`. Handouts before 0.8.0 lack this file."""
HARNESS_PATHS: Final = (
    "common", "labs", "tests", "lab", "requirements.txt", "setup.cfg", "setup.py", "pyproject.toml", "course.toml",
)  # fmt: skip
"""Files and folders that are always replaced. All other files are replaced only if the student has not changed them."""
TEXT_SUFFIXES: Final = (".md", ".pdf", ".svg", ".png", ".jpg")
"""The endings of assignments and their pictures."""
SWITCHED_OFF_FILE: Final = "__init__.off"
"""The name of a package's `__init__.py` while the student uses the given solution (`labs.course.lab_switch`)."""
_STARTING_FILE: Final = re.compile(r"tests/graded/[^/]+/start/(.+)")
"""A file from which `lab new` starts a lab. A handout has these files even if it gives out the lab's solution."""
_LIST_ENTRY: Final = re.compile(r"^([0-9a-f]{64})  (?!/|\.\./|.*/\.\./)([^\r\n]+)", re.MULTILINE)
"""A hash, and a path that stays inside the handout."""


@dataclass(frozen=True)
class Release:
    """What one run of `lab handout` has written."""

    digests: dict[str, str]
    """The hash of each file, by its name."""
    number: int
    """Grows with each release, so that a merge of two releases can be repaired with the newer one."""
    given: list[str]
    """The code in `mine/` that students need not write, such as `roles.py`. They may change it."""
    read_only: list[str]
    """The code in `mine/` of which the tests use their own copy, such as the kit for Go."""
    options: dict[str, Any]
    """The options of `lab handout`."""

    @classmethod
    def read(cls, folder: Path) -> Release:
        """Return the release in a folder. If this is no handout, the release has no files."""
        return cls.parse(content_of(folder / CHECKSUM_FILE), content_of(folder / RELEASE_FILE))

    @classmethod
    def parse(cls, checksums: bytes | None, settings: bytes | None) -> Release:
        """Return the release with this `CHECKSUM_FILE` and `RELEASE_FILE`. A merge may have damaged both."""
        try:
            fields = tomllib.loads((settings or b"").decode("utf-8-sig"))
        except ValueError:
            fields = {}
        return cls(
            digests=dict(list_entries(checksums or b"")),
            number=fields.get("number", 0),
            given=fields.get("given", []),
            read_only=fields.get("read_only", []),
            options=fields.get("options", {}),
        )

    def is_official(self, name: str) -> bool:
        """Whether a file is in `HARNESS_PATHS`, or in a solution that the course provides."""
        return name.partition("/")[0] in HARNESS_PATHS or self.is_in_package(name)

    def is_in_package(self, name: str) -> bool:
        """Whether a file belongs to a package at the top of the handout: to `common`, or to a given solution."""
        top = name.partition("/")[0]
        return top != "mine" and f"{top}/__init__.py" in self.digests

    def is_student_code(self, name: str) -> bool:
        """Whether a file is a part of the student's solution, in any language."""
        return name.startswith("mine/") and not name.endswith(TEXT_SUFFIXES) and name not in self.read_only

    @property
    def pages(self) -> dict[str, str]:
        """The course's copy of each assignment and picture, by the name that the file has in `mine/`."""
        matches = (_STARTING_FILE.fullmatch(name) for name in self.digests if name.endswith(TEXT_SUFFIXES))
        pages = {f"mine/{match[1]}": match[0] for match in matches if match}
        return {name: copy for name, copy in pages.items() if name not in self.read_only}

    def lists(self, name: str, content: bytes | None) -> bool:
        """Whether a file has this content in the release."""
        return self.digests.get(name) in digests_of(content)


def package_of(name: str) -> str:
    """Return "mine/PACKAGE" for "mine/PACKAGE/a/b.py". The code of a package is updated as a whole, or not at all."""
    depth = 3 if name.startswith("mine/src/") else 2  # the original course keeps its packages in src/
    return "/".join(PurePath(name).parts[:depth])


def list_entries(checksums: bytes) -> list[tuple[str, str]]:
    """Return the names and hashes in a `CHECKSUM_FILE`, without the lines that a merge has added."""
    return [(name, digest) for digest, name in _LIST_ENTRY.findall(os.fsdecode(checksums))]


def is_intact(checksums: bytes) -> bool:
    """Whether a `CHECKSUM_FILE` has one line for each file, and nothing else."""
    return 0 < len(dict(list_entries(checksums))) == len(checksums.splitlines())


def read_checksums(folder: Path) -> dict[str, str]:
    """Return the hash of each file in a handout's list, by its name. If there is no list, return {}."""
    return dict(list_entries(content_of(folder / CHECKSUM_FILE) or b""))


def write_checksums(folder: Path) -> None:
    """Write the list of all files in a new handout."""
    files = [file for file in all_files(folder) if file != folder / CHECKSUM_FILE]
    lines = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.relative_to(folder)}\n" for file in files]
    (folder / CHECKSUM_FILE).write_bytes(os.fsencode("".join(lines)))


def files_in(folder: Path) -> dict[str, str]:
    """Return the files that were handed out and still exist, with their hashes. If this is no handout, return {}."""
    return {name: digest for name, digest in read_checksums(folder).items() if (folder / name).is_file()}


def version_of(handout: Path) -> str:
    """Return the version of a handout, even if its `setup.cfg` is damaged."""
    line = re.search(rb"^version = (\S+)", content_of(handout / "setup.cfg") or b"", re.MULTILINE)
    return line[1].decode() if line else "unknown"


def check_harness_is_current() -> None:
    """Raise `BadUsage` if a handout has got another wheel, and its tests are started without `./lab`."""
    wheel = paths.root() / paths.HANDOUT_WHEEL
    if zipfile.is_zipfile(wheel) and not wheels.is_installed(wheel, paths.HARNESS_FOLDER.parent):
        raise BadUsage(f"this handout has a harness that is not installed yet. Run: {paths.command()} doctor")


def content_of(file: Path) -> bytes | None:
    """Return the content of a file, or None if it is missing."""
    return file.read_bytes() if file.is_file() else None


def digests_of(content: bytes | None) -> set[str]:
    """Return the hashes that this content may have in a list. Git and editors change line endings."""
    if content is None:
        return set()
    unix = content.replace(b"\r\n", b"\n")
    return {hashlib.sha256(each).hexdigest() for each in {content, unix, unix.replace(b"\n", b"\r\n")}}
