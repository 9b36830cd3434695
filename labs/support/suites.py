"""Find the course's graded suites by the name of a lab, a package or a suite."""

from pathlib import Path
from typing import Final

from labs.support.course import built_in, course
from labs.support.manifest import Suite as Suite
from labs.support.manifest import course_hint
from labs.support.paths import root

SUITES: Final = tuple(suite for lab in built_in() if not lab.optional and not lab.tutorial for suite in lab.suites)
"""The main suites that come with the harness, whatever the course is. Commands for any lab use `course()`."""
OPTIONAL: Final = tuple(suite for lab in built_in() if lab.optional for suite in lab.suites)
EVERY_SUITE: Final = tuple(suite for lab in built_in() for suite in lab.suites)


def find_suites(name: str) -> tuple[Suite, ...]:
    """Return the suites of a lab, a package or a checkpoint, or the one suite with this name.

    Raises `ValueError`, with a text for the user, if there is none.
    """
    every = course().suites
    checkpoints = course().settings.checkpoints
    meant = {each.partition("::")[0] for each in checkpoints[name]} if name in checkpoints else {name}
    found = tuple(suite for suite in every if meant & {suite.name, suite.lab})
    if not found and (lab := course().lab_of(name)) and lab in course().labs:
        return lab.suites
    if not found:
        names = dict.fromkeys([*(suite.lab for suite in every), *(suite.name for suite in every), *checkpoints])
        hint = course_hint(Path(name))
        raise ValueError(f"there is no lab or suite named {name!r}. Choose one of {', '.join(names)}.{hint}")
    return found


def suite_named(name: str) -> Suite | None:
    """Return the suite with this name, also if a lab has the same name."""
    labs = (*course().labs, *course().known.values())
    return next((suite for lab in labs for suite in lab.suites if suite.name == name), None)


def suite_files(suite: Suite) -> tuple[Path, ...]:
    """Return the files with a suite's graded tests."""
    lab = course().known.get(suite.lab)
    return lab.test_files(suite) if lab else ()


def id_of_file(file: Path) -> str | None:
    """Return the id of a file of tests of a course's own lab, or None for other files.

    The id is `course/LAB/FILE`, so stored grades stay valid if the lab's folder moves. The ids of the harness's tests
    are paths from `root()`, and those of hidden tests are absolute paths.
    """
    for lab in course().labs:
        if lab not in built_in() and any(file.resolve() in lab.test_files(suite) for suite in lab.suites):
            return f"course/{lab.name}/{file.name}"
    return None


def locate(test: str) -> Path:
    """Return the absolute path for the id of a file or a test. A `::name` at its end stays."""
    match test.split("/"):
        case ["course", lab, file] if lab in course().known:
            return course().known[lab].tests / file
    return root() / test
