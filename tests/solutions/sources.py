"""The solutions in `tests/solutions/lab*` leave out the files that students are given.

`python -m tests.solutions.sources DIR` writes complete copies into DIR, for `lab grade`.
"""

import shutil
import sys
from pathlib import Path

from labs.course import inherited_course
from labs.starter import given


def assemble(source: Path, folder: Path) -> Path:
    """Copy a solution into `folder`, add the given files that it lacks from the reference, and return `folder`."""
    shutil.copytree(source, folder, ignore=shutil.ignore_patterns("__pycache__"), dirs_exist_ok=True)
    for lab in filter(None, (inherited_course().lab_of(package.name) for package in source.iterdir())):
        for name, file in given(lab).items():
            copy = folder / lab.package / name
            if not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(file, copy)
    return folder


if __name__ == "__main__":
    for source in Path(__file__).parent.glob("lab*"):
        assemble(source, Path(sys.argv[1], source.name))
