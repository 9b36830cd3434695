"""Make a repository for students: each lab's starting point, the harness, the graded tests, guides and the tutorial.

It has neither the solution nor anything that only staff need. The students' code is in the folder `mine`.
`autograders.py` makes the files with which Gradescope and GitHub Actions run `lab grade`.
"""

import py_compile
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from labs import starter
from labs.course.version import version
from labs.starter.update import LIST, Changes, apply, write_list
from labs.support import paths
from labs.support.suites import BORROWS
from labs.support.usage import BadUsage

WORKFLOW: Final = ".github/workflows/classroom.yml"
GUIDES: Final = (
    "asyncio",
    "debugging",
    "failing-test",
    "live",
    "python-tools",
    "report",
    "testing",
    "traces",
    "writing-tests",
)
"""The guides in `docs` that students need."""
REPOSITORY: Final = (
    *("lab", "requirements.txt", "setup.cfg", "setup.py", "LICENSE", ".gitignore", ".gitattributes"),
    *("common", "labs", "tests/graded", "examples/counter", "docs/pictures"),
    *(f"docs/{guide}.md" for guide in GUIDES),
)
"""The files and folders of this repository that students get."""
SETTINGS: Final = {
    "student.toml": "pyproject.toml",
    "settings.json": ".vscode/settings.json",
    "launch.json": ".vscode/launch.json",
}
"""The settings of students' tools: each file in `labs/starter/skeleton/settings`, and its name in a handout."""
STAFF: Final = ("labs/benchmark", "labs/checking.py", "labs/course/handout", "labs/course/mistakes")
"""Parts of `REPOSITORY` that only staff need. Students get neither these parts nor the commands that use them."""


_ONLY_FOR: Final = """
import sys

if sys.version_info[:2] != ({0}, {1}):
    raise ImportError("This code is compiled for Python {0}.{1}. Install it, and run: LAB_PYTHON=python{0}.{1} ./lab")
"""


def handout(folder: Path, references: Sequence[str] = (), compiled: bool = False, workflow: str = "") -> Changes:
    """Make a repository for students in `folder`, or update the one that is already there.

    The repository contains the solutions of the labs in `references`. If `compiled` is true, it does not contain their
    source code. `workflow` is the text of a workflow for GitHub that grades each push. Raises `BadUsage` if the folder
    contains anything else.
    """
    there = [file.name for file in folder.iterdir()] if folder.is_dir() else []
    if set(there) - {".git"} and not (folder / LIST).is_file():
        raise BadUsage(f"{folder} contains other files. Choose an empty folder or an earlier handout")
    with TemporaryDirectory() as scratch:
        fresh = Path(scratch)
        build(fresh, references, compiled, grading=bool(workflow))
        if workflow:
            (fresh / WORKFLOW).parent.mkdir(parents=True)
            (fresh / WORKFLOW).write_text(workflow)
        write_list(fresh)
        return apply(fresh, folder)


def build(folder: Path, references: Sequence[str] = (), compiled: bool = False, grading: bool = False) -> None:
    """Write all files for students into `folder`. If `grading` is true, add `lab grade`, for an autograder."""
    if not paths.is_checkout():
        raise BadUsage("run this in a checkout of the project: an installed package lacks files that students need")
    useful = [lab for lab, package in starter.PACKAGES.items() if any(package in each for each in BORROWS.values())]
    unknown = [lab for lab in references if lab not in useful]
    if unknown:
        raise BadUsage(f"no other lab builds on {unknown[0]!r}. For --reference, choose from {', '.join(useful)}")
    root = paths.root()
    skeleton = str(starter.SKELETON.relative_to(root))
    left_out = STAFF if grading else (*STAFF, "labs/course")
    for name in REPOSITORY:
        for source in [root / name] if (root / name).is_file() else starter.all_files(root / name):
            inside = source.relative_to(root)
            if not str(inside).startswith((*left_out, skeleton)):
                starter.copy(source, folder / inside)
    for template, name in SETTINGS.items():
        starter.copy(starter.SKELETON / "settings" / template, folder / name)
    readme = (Path(__file__).parent / "student.md").read_text()
    missing = [name.replace("/", ".") for name in left_out]
    for lab, package in starter.PACKAGES.items():
        given = starter.new(lab, folder / skeleton)  # for `lab new`, because a handout has no reference solution
        if lab in references:
            _add_solution(root / package, given, folder / package, compiled)
            readme = readme.replace(f"mine/{package}/", f"{package}/")
        else:
            starter.new(lab, folder / "mine")
            missing.append(package)
    if compiled:
        (folder / "labs" / "python-version").write_text("{}.{}\n".format(*sys.version_info))  # ./lab reads this
    _adapt(folder / "setup.cfg", missing)
    (folder / "README.md").write_text(readme)


def _adapt(setup: Path, missing: list[str]) -> None:
    """Write the version into setup.cfg, and delete the names of packages that are not in the handout.

    Otherwise pip would look for these packages.
    """
    lines = setup.read_text().splitlines(keepends=True)
    text = "".join(line for line in lines if not line.strip().startswith(tuple(missing)))
    setup.write_text(re.sub(r"(?m)^version = .*", rf"\g<0>+{version()}", text))


def _add_solution(reference: Path, skeleton: Path, package: Path, compiled: bool) -> None:
    """Add the solution of a lab.

    If `compiled` is true, leave out the source code of all files that students would have to write.
    """
    for source in starter.all_files(reference):
        inside = source.relative_to(reference)
        given = skeleton / inside
        if not compiled or (given.is_file() and given.read_bytes() == source.read_bytes()):
            starter.copy(source, package / inside)
        else:
            file = str((package / inside).with_suffix(".pyc"))
            py_compile.compile(str(source), file, dfile=source.name, doraise=True, optimize=2)
    if compiled:
        with (package / "__init__.py").open("a") as init:
            init.write(_ONLY_FOR.format(*sys.version_info))
        (package / ".gitignore").write_text("!*.pyc\n")  # these files may be in the user's global .gitignore
