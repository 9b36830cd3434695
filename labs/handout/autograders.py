"""Make an autograder for Gradescope, and a workflow for GitHub Actions. Both run `lab grade`."""

import math
import os
import stat
import sys
import zipfile
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from labs.catalogue.selection import select
from labs.course import Course
from labs.grade.ledger.points_scale import hidden_files
from labs.handout import gradescope_settings
from labs.handout.given_solutions import labs_among, missing_for
from labs.handout.student_repository import build
from labs.handout.templates import HERE, fill_template
from labs.starter import Language
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.files import all_files, glob_files

GRACE_PERIOD: Final = 40.0
"""If `lab grade` is still running this many seconds after its time limit, the script `run_autograder` stops it."""
GITHUB_TIMEOUT: Final = 3000.0
SETUP_GO_STEP: Final = """\
      - uses: actions/setup-go@v7
        with:
          go-version: stable # it builds each module in the version that its go.mod names
          cache: false
      - name: Compile Go's library
        run: ./lab --version && .venv/bin/python -m labs.sandbox.toolchains
"""
AUTOGRADER_ZIP: Final = "autograder.zip"


def gradescope(
    course: Course,
    folder: Path,
    labs: Sequence[str],
    seconds: float | None,
    references: Sequence[str] = (),
    language: Language = "python",
    hidden: Path | None = None,
) -> Path:
    """Make `autograder.zip` in `folder`: Gradescope's two scripts, and the project as students have it.

    Submissions run next to these files. So the files contain no solutions, except for the labs in `references`, on
    which the graded labs build. `seconds` is the time for all tests. `hidden` is a folder of further tests. Print
    the settings that Gradescope needs. Raises `BadUsage`.
    """
    _check(course, labs)
    tests = select(course, [*labs, *(hidden_files(course, hidden) if hidden else ())], strict=True)
    # `lab grade --reference` lends a whole package, and both must give the same points.
    for part in missing_for(course, {course.known[test.suite.lab] for test in tests}, references):
        raise BadUsage(f"these tests also need the solution of {part.name}. Add --reference {part.name}")
    settings = gradescope_settings.choose(len(tests), seconds)
    file = folder / AUTOGRADER_ZIP
    if file.exists():
        raise BadUsage(f"there is already an {AUTOGRADER_ZIP} in {folder}. Remove it, or choose another folder")
    with TemporaryDirectory() as scratch:
        project = Path(scratch, "project")
        build(course, project, references, language=language)
        options = _options(course, labs, references)
        if hidden:
            options += ' --tests "$root/source/hidden"'
        blanks = {
            "@OPTIONS@": options,
            "@SECONDS@": f"{settings.seconds:g}",
            "@LANGUAGE@": language,
            "@DEADLINE@": str(math.ceil(settings.seconds + GRACE_PERIOD)),
        }
        folder.mkdir(parents=True, exist_ok=True)
        with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
            for script in all_files(HERE / "gradescope"):
                _add(archive, script.name, fill_template(script, blanks).encode(), executable=True)
            if hidden:
                for name, each in glob_files(hidden).items():
                    _add(archive, f"hidden/{name}", each.read_bytes(), executable=False)
            for each in all_files(project):
                executable = os.access(each, os.X_OK)
                _add(archive, str(each.relative_to(scratch)), each.read_bytes(), executable)
    print(settings.advice())
    return file


def github(
    course: Course,
    labs: Sequence[str],
    seconds: float | None,
    references: Sequence[str] = (),
    language: Language = "python",
) -> str:
    """Return the workflow for a repository for students. Raises `BadUsage`."""
    _check(course, labs)
    seconds = seconds or GITHUB_TIMEOUT
    blanks = {
        "@OPTIONS@": _options(course, labs, references),
        "@SECONDS@": f"{seconds:g}",
        "@MINUTES@": f"{min(seconds / 60 + 10, 360):.0f}",  # GitHub allows six hours
        "# @GO@\n": SETUP_GO_STEP if language == "go" else "",
        "@PYTHON@": f"{sys.version_info.major}.{sys.version_info.minor}",  # a compiled reference needs this version
    }
    return fill_template(HERE / "github" / "classroom.yml", blanks)


def _options(course: Course, labs: Sequence[str], references: Sequence[str]) -> str:
    options = [f"--lab {shell_words.quote(lab)}" for lab in labs]
    options += [f"--reference {lab.name}" for lab in labs_among(course, references)]
    return " ".join(options)


def _check(course: Course, labs: Sequence[str]) -> None:
    if not labs:
        raise BadUsage(f"choose at least one lab or suite to grade, for example with --lab {course.labs[0].name}")
    for lab in labs:
        if not lab.isprintable() or "${{" in lab:  # GitHub would evaluate that, even in quotes
            raise BadUsage(f"an autograder cannot use the name {lab!r}. Choose another one in course.toml")
        if lab.partition("::")[0].endswith(".py"):
            raise BadUsage(f"the autograder will not have the file in {lab}. Name tests by their lab or suite")
        suites = {item.suite for item in select(course, [lab], strict=True)}
        if not suites.issubset(course.for_students().suites):
            raise BadUsage(f"{lab} is only handed out if a course.toml names it in `labs`. Write one, and add --course")


def _add(archive: zipfile.ZipFile, name: str, content: bytes, executable: bool) -> None:
    info = zipfile.ZipInfo(name)
    info.external_attr = (stat.S_IFREG | (0o755 if executable else 0o644)) << 16
    info.compress_type = zipfile.ZIP_DEFLATED
    archive.writestr(info, content)
