"""The solution that `lab mutants` changes: the reference, or a submission in Python."""

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple, Self

from labs.course import Course
from labs.course.manifest import Lab
from labs.course.submission import commands, packages
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.paths import root


def short_hash(value: object) -> str:
    """Return a hash of a value's `repr`, which is the same in every run."""
    return hashlib.sha256(repr(value).encode()).hexdigest()[:12]


class Solution(NamedTuple):
    """An unchanged solution. The names of its files are relative to `folder`, so they begin with a package."""

    labs: list[Lab]
    submission: Path | None = None
    """None for the reference."""
    digest: str = ""
    """A hash of the submission's code, or "" for the reference."""

    @classmethod
    def find(cls, course: Course, submission: Path | None) -> Self:
        """Return the solution in this folder, by default the reference. Raises `BadUsage`."""
        if submission is None:
            return cls(list(course.main_labs))
        in_python = set(packages(course, submission)) - commands(course, submission).keys()
        labs = [lab for lab in course.main_labs if lab.package in in_python]
        if not labs:
            raise BadUsage(f"lab mutants changes only Python, and {submission} has none of labs 1 to 3 in Python.")
        code = {str(name): file.read_bytes() for name, file in glob_files(submission, ["**/*.py"]).items()}
        return cls(labs, submission.resolve(), short_hash(code))

    @property
    def folder(self) -> Path:
        """The folder that contains the packages."""
        return self.submission or root()

    def files(self) -> list[str]:
        """Return the files to change. Those that students are given count as a part of the reference only."""
        names = []
        for lab in self.labs:
            package = self.folder / lab.package
            if self.submission:
                own = glob_files(package, ["**/*.py"]).keys() - glob_files(package, lab.given).keys()
            else:
                own = set(glob_files(package, ["*/*.py"]))
            names += [f"{lab.package}/{name}" for name in sorted(own)]
        return names

    def write(self, changed: Mapping[str, str], target: Path) -> None:
        """Write a submission into `target`, in which the `changed` files have these texts."""
        parts = {"."} if self.submission else {Path(name).parts[0] for name in changed}
        ignore = shutil.ignore_patterns("__pycache__", ".*")
        for part in parts:
            shutil.copytree(self.folder / part, target / part, ignore=ignore, dirs_exist_ok=True)
        for name, text in changed.items():
            (target / name).write_text(text)
