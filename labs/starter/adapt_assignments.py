"""Copy files for students, and adapt each assignment so that it has only the rules, tests and pages of the course."""

import re
from pathlib import Path
from string import Template
from typing import Any, Final

import msgspec

from labs.course import Course, editions
from labs.course.conditions import holds
from labs.course.manifest import Lab, read_toml
from labs.runner.course_overrides import course_tests
from labs.runner.discovery import graded_items, warn_once
from labs.starter import assignment_passages
from labs.support.exit_status import BadUsage
from labs.support.files import copy, glob_files
from labs.support.paths import display_path

PASSAGES_FILE: Final = "passages.toml"
README: Final = Path("README.md")


class Passage(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A passage of a README.md that depends on the course. It has one of `old`, `after` and `rule`."""

    when: str = ""
    """The courses that get the new text, as a condition. By default, all."""
    old: str = ""
    """The words to replace."""
    after: str = ""
    """The words after which the new text is added."""
    rule: str = ""
    """If the course drops this rule, the new text stands in its place."""
    new: str = ""
    """`$name` is the value of a parameter."""

    def __post_init__(self) -> None:
        anchors = [text for text in (self.old, self.after, self.rule) if text]
        if len(anchors) != 1:
            raise ValueError("A passage needs exactly one of `old`, `after` and `rule`")


class _PassagesFile(msgspec.Struct, frozen=True):
    passages: tuple[Passage, ...] = ()
    files: dict[str, str] = {}
    """Pages and pictures that only some courses get, each with its condition."""


def has_passages(lab: Lab) -> bool:
    """Whether the lab's author has said which passages of the assignment depend on the course."""
    return (lab.folder / PASSAGES_FILE).is_file()


def copy_for(course: Course, files: dict[Path, Path], folder: Path, command: str = "./lab") -> None:
    """Copy files into a folder, and adapt the assignments among them to the course. Raises `BadUsage`.

    `files` maps each path in the folder to its source. `command` is what the student has to type for `./lab`.
    """
    owners = {source: (lab, name) for lab in _adapted_labs(course) for name, source in _texts(lab).items()}
    for target, source in files.items():
        if source not in owners:
            copy(source, folder / target)
            continue
        lab, name = owners[source]
        try:
            condition = _read(lab).files.get(name.as_posix(), "")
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


def _texts(lab: Lab) -> dict[Path, Path]:
    """Return the pages and pictures of a lab, by their names in its package."""
    files = glob_files(lab.solution / lab.package, lab.given) | editions.texts(lab)
    files |= glob_files(lab.folder, lab.assignment) | glob_files(lab.skeleton / lab.package)
    return {name: file for name, file in files.items() if name.suffix != ".py"}


def _read(lab: Lab) -> _PassagesFile:
    return read_toml(lab.folder / PASSAGES_FILE, _PassagesFile) if has_passages(lab) else _PassagesFile()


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
    chosen = [passage for passage in _read(lab).passages if name == README and _holds(passage.when, course, lab)]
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
        new = _filled(passage.new, course.parameters(lab.package))
        words = passage.old or passage.after or f"**{passage.rule}.**"  # a passage has exactly one of the three
        place = None if passage.rule else assignment_passages.find(text, words)
        if passage.rule and words in text:
            instead.setdefault(passage.rule, new.strip())
        elif place and passage.old:
            changes.append(assignment_passages.Replacement(place.start, place.end, new))
        elif place:
            changes.append(assignment_passages.Replacement(place.end, place.end, new))
        else:  # staff may have edited the assignment, and must still be able to hand it out
            warn_once(
                f"The assignment of {lab.name} may not fit your course: {display_path(lab.folder / PASSAGES_FILE)}"
                f" expects these words exactly once: {words!r}"
            )
    for rule in dropped:
        changes += assignment_passages.without_rule(text, rule, instead.get(rule, ""))
    return changes


def _filled(text: str, parameters: dict[str, Any]) -> str:
    """Replace each `$name` by its value. Raises `ValueError`."""
    try:
        return Template(text).substitute(parameters)
    except (KeyError, ValueError):
        raise ValueError(f"a $ in {text!r} names no parameter. Correct it, or write $$ for a dollar sign.") from None


def _left_out_titles(course: Course, labs: list[Lab]) -> set[str]:
    """Return the titles of the tests that the course leaves out, unless a remaining test has the same title."""
    tests = course_tests(course)
    suites = [suite for lab in labs for suite in lab.suites]
    items = [item for suite in suites for item in graded_items(course, suite).values()]
    all_titles = {item.grade.title for item in items}
    kept_titles = {item.grade.title for item in items if not tests.is_left_out(item)}
    return all_titles - kept_titles
