"""Copy files for students, and adapt each assignment so that it has only the rules, tests and pages of the course."""

import re
from pathlib import Path
from typing import Any

from labs.course import Course, assignment_passages
from labs.course.assignment_pages import PASSAGES_FILE, README, Passage, pages_of, read_passages
from labs.course.conditions import holds
from labs.course.manifest import Lab
from labs.runner.course_overrides import course_tests
from labs.runner.discovery import graded_items, warn_once
from labs.support.exit_status import BadUsage
from labs.support.files import copy
from labs.support.paths import display_path


def copy_for(course: Course, files: dict[Path, Path], folder: Path, command: str = "./lab") -> None:
    """Copy files into a folder, and adapt the assignments among them to the course. Raises `BadUsage`.

    `files` maps each path in the folder to its source. `command` is what the student has to type for `./lab`.
    """
    owners = {source: (lab, name) for lab in _adapted_labs(course) for name, source in pages_of(lab).items()}
    for target, source in files.items():
        if source not in owners:
            copy(source, folder / target)
            continue
        lab, name = owners[source]
        try:
            condition = read_passages(lab).files.get(name.as_posix(), "")
            if not _holds(condition, course, lab):
                continue
            copy(source, folder / target)
            if name.suffix == ".md":
                _adapt(course, lab, name, folder / target, command)
        except BadUsage:
            raise
        except ValueError as error:  # from a condition or a new text
            raise BadUsage(f"{display_path(lab.folder / PASSAGES_FILE)}: {error}") from None


def _adapted_labs(course: Course) -> list[Lab]:
    """Return the labs whose texts may need changes. An optional part is not listed: it shares its lab's texts."""
    if not course.file:
        return []
    return [lab for lab in course.labs if lab == course.lab_of(lab.package)]


def _holds(condition: str, course: Course, lab: Lab) -> bool:
    return not condition or holds(condition, course, lab, _facts(course, lab))


def _facts(course: Course, lab: Lab) -> dict[str, Any]:
    """Return the names that a condition can use in an assignment, besides those that every condition can use."""
    tests = course_tests(course)
    items = [item for suite in lab.suites for item in graded_items(course, suite).values()]
    kept = [item for item in items if not tests.is_left_out(item)]
    facts = {}
    for known_lab in course.known.values():
        for suite in known_lab.suites:
            facts[suite.name] = suite in course.suites
    for suite in lab.suites:
        facts[suite.name] = any(item.suite == suite for item in kept)
    facts["essential"] = any(tests.grade(item).essential for item in kept)
    facts["usual_points"] = all(tests.grade(item).points == item.grade.points for item in kept)
    return facts


def _adapt(course: Course, lab: Lab, name: Path, page: Path, command: str) -> None:
    """Rewrite the copy of a page. README.md belongs to the lab itself, and all other pages to its optional parts."""
    optional_parts = [part for part in course.labs if part.package == lab.package and part != lab]
    parts = [lab] if name == README else optional_parts
    dropped = sorted({rule for part in parts for rule in course.dropped_rules(part)})
    chosen = [
        passage for passage in read_passages(lab).passages if name == README and _holds(passage.when, course, lab)
    ]
    before = page.read_text(encoding="utf-8-sig", errors="surrogateescape")
    changes = _changes(before, chosen, dropped, course, lab)
    if course_tests(course).leaves_out_tests:  # otherwise `lab new` need not import the tests
        changes += assignment_passages.without_tests(before, _left_out_titles(course, parts))
    text = assignment_passages.apply(before, changes).replace("./lab ", f"{command} ")
    if text != before:
        page.write_text(text, encoding="utf-8", errors="surrogateescape")
    for rule in dropped:
        if re.search(rf"\b{rule}\b", text):
            warn_once(f"The assignment of {lab.name} still mentions rule {rule}, which your course does not have.")


def _changes(
    text: str, chosen: list[Passage], dropped: list[str], course: Course, lab: Lab
) -> list[assignment_passages.Replacement]:
    """Return the changes for the chosen passages and the dropped rules."""
    changes: list[assignment_passages.Replacement] = []
    instead: dict[str, str] = {}
    for passage in chosen:
        new = passage.filled(course.parameters(lab.package))
        words = passage.old or passage.after or f"**{passage.rule}.**"  # a passage has exactly one of the three
        if passage.rule and words in text:
            instead.setdefault(passage.rule, new.strip())
        elif change := passage.change_of(text, new):
            changes.append(change)
        else:  # staff may have edited the assignment, and must still be able to hand it out
            warn_once(
                f"The assignment of {lab.name} may not fit your course: {display_path(lab.folder / PASSAGES_FILE)}"
                f" expects these words exactly once: {words!r}"
            )
    for rule in dropped:
        changes += assignment_passages.without_rule(text, rule, instead.get(rule, ""))
    return changes


def _left_out_titles(course: Course, labs: list[Lab]) -> set[str]:
    """Return the titles of the tests that the course leaves out, unless a remaining test has the same title."""
    tests = course_tests(course)
    suites = [suite for lab in labs for suite in lab.suites]
    items = [item for suite in suites for item in graded_items(course, suite).values()]
    all_titles = {item.grade.title for item in items}
    kept_titles = {item.grade.title for item in items if not tests.is_left_out(item)}
    return all_titles - kept_titles
