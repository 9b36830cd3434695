"""What `lab test` tells a student about the state of the repository."""

import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from labs.course import Course, lab_switch
from labs.course.manifest import Lab
from labs.course.submission import has_python
from labs.starter.official_files import describe_changes
from labs.starter.submission_skeleton import outdated_skeleton
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.files import all_files
from labs.support.paths import command, root
from labs.support.text import printable
from labs.update import git
from labs.update.assignments import own_pages
from labs.update.conflicts import conflicted_files
from labs.update.release import SWITCHED_OFF_FILE, check_harness_is_current
from labs.update.update_command import warn_of_outdated_assignments


def show(course: Course, targets: Sequence[str], submission: Path | None) -> None:
    """Print the notices for a run of these tests in a handout. Raises `BadUsage`."""
    check_harness_is_current()
    warn_of_outdated_assignments(root())
    for notice in _notices(course, targets, submission):
        print(notice, file=sys.stderr)


def _notices(course: Course, targets: Sequence[str], mine: Path | None) -> Iterator[str]:
    if changes := describe_changes(root()):
        yield f"Warning: {changes}"
    if mine is None or mine.resolve() != (root() / "mine").resolve():
        return
    labs = _labs(course, targets)
    try:
        yield from _from_git(course, labs, mine)
    except git.GitFailed as error:  # the tests do not need git
        yield f"Warning: {printable(str(error))}"
    for lab, lower in _with_given_lab(course, labs, mine):
        yield from _choice_of_solution(lab, lower, mine)


def _from_git(course: Course, labs: list[Lab], mine: Path) -> Iterator[str]:
    """Yield the notices that depend on the index or the history. Raises `GitFailed`."""
    if conflicted := conflicted_files(root()):
        yield f"Warning: git has left a conflict in {min(conflicted)}. Run: {command()} update"
    if pages := own_pages(root(), root()).changes:
        yield f"{min(pages)} is outdated, or for another language. Run: {command()} update"
    for lab in labs:
        if not lab_switch.is_off(mine / lab.package) and outdated_skeleton(course, lab, mine):
            renew = f"{command()} new {lab.name} {shell_words.quote(str(mine))}"
            yield f"{lab.name} has a newer skeleton. Unless your partner has begun it, run: {renew}"
    for _, lower in _with_given_lab(course, labs, mine):
        own = mine / lower.package
        tracked = git.tracked(own) if lab_switch.is_off(own) else set()
        if tracked and SWITCHED_OFF_FILE not in tracked:
            yield f"Warning: git does not know of the switch yet. Run: git add {shell_words.quote(str(own))}"


def _with_given_lab(course: Course, labs: list[Lab], mine: Path) -> Iterator[tuple[Lab, Lab]]:
    """Yield each of the student's labs with each lower lab that it uses, and whose solution the course gives."""
    for lab in labs:
        for lower in course.used_labs(lab.package)[1:]:
            if has_python(root() / lower.package) and has_python(mine / lab.package):
                yield lab, lower


def _labs(course: Course, targets: Sequence[str]) -> list[Lab]:
    """Return the labs that the arguments of `lab test` name. The runner reports wrong names."""
    suites = [] if targets else list(course.main_suites)
    for target in targets:
        with suppress(BadUsage):
            suites += course.find_suites(target.partition("::")[0])
    return [lab for lab in dict.fromkeys(course.lab_of(suite.package) for suite in suites) if lab]


def _choice_of_solution(lab: Lab, lower: Lab, mine: Path) -> Iterator[str]:
    """Say whether a lab runs on the student's `lower` lab or on the course's, and how to switch."""
    own = mine / lower.package
    if lab_switch.is_off(own):
        yield f"{lab.name} uses the given {lower.name}. To use yours: {lab_switch.command_on(own)}"
    elif has_python(own):
        if (own / lab_switch.INIT_FILE).is_file():  # otherwise the runner says how to restore it
            yield f"{lab.name} uses your {lower.name}. To use the given one: {lab_switch.command_off(own)}"
    # Python would import a folder without code as an empty package. If a partner has moved the code away, git leaves
    # one with only `__pycache__` behind.
    elif all_files(own):
        switch = shell_words.join(["touch", str(own / SWITCHED_OFF_FILE)])
        raise BadUsage(f"{own} has no code, but hides the given {lower.name}. To use that, run: {switch}")
    else:
        shutil.rmtree(own, ignore_errors=True)
