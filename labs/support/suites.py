"""Find the course's graded suites by the name of a lab, a package or a suite."""

from pathlib import Path
from typing import Final

from labs.support.course import built_in, course
from labs.support.manifest import Suite as Suite

SUITES: Final = tuple(suite for lab in built_in() if not lab.optional and not lab.tutorial for suite in lab.suites)
"""The main suites that come with the harness, whatever the course is. Commands for any lab use `course()`."""
OPTIONAL: Final = tuple(suite for lab in built_in() if lab.optional for suite in lab.suites)
EVERY_SUITE: Final = tuple(suite for lab in built_in() for suite in lab.suites)
TUTORIAL: Final = EVERY_SUITE[-1]
BORROWS: Final = {"lab3_shardkv": ("lab2_kvpaxos",)}


def find_suites(name: str) -> tuple[Suite, ...]:
    """Return the suites of a lab or a package, or the one suite with this name.

    Raises `ValueError`, with a text for the user, if there is none.
    """
    every = course().suites
    found = tuple(suite for suite in every if name in (suite.name, suite.lab))
    if not found and (lab := course().lab_of(name)) and lab in course().labs:
        return lab.suites
    if not found:
        names = dict.fromkeys([*(suite.lab for suite in every), *(suite.name for suite in every)])
        raise ValueError(f"there is no lab or suite named {name!r}. Choose one of {', '.join(names)}.")
    return found


def tests_of(suite: Suite) -> tuple[Path, ...]:
    """Return the files with a suite's graded tests."""
    lab = course().known.get(suite.lab)
    return lab.test_files(suite) if lab else ()
