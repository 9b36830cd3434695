"""The pages of a lab's assignment, and the passages in them that depend on the course (docs/authors/assignment.md)."""

from contextlib import suppress
from pathlib import Path
from string import Template
from typing import Any, Final

import msgspec

from labs.course import assignment_passages, editions
from labs.course.conditions import holds
from labs.course.course_model import Course
from labs.course.manifest import Lab, read_toml
from labs.support.files import glob_files
from labs.support.markdown import Replacement, apply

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

    def filled(self, parameters: dict[str, Any]) -> str:
        """Return the new text, with each `$name` replaced by its value. Raises `ValueError`."""
        try:
            return Template(self.new).substitute(parameters)
        except KeyError, ValueError:
            advice = "Correct it, or write $$ for a dollar sign."
            raise ValueError(f"a $ in {self.new!r} names no parameter. {advice}") from None

    def change_of(self, text: str, new: str) -> Replacement | None:
        """Return the change that puts `new` into the text, or None if `old` or `after` names no place in it."""
        place = None if self.rule else assignment_passages.find(text, self.old or self.after)
        if place is None:
            return None
        return Replacement(place.start if self.old else place.end, place.end, new)


class PassagesFile(msgspec.Struct, frozen=True):
    """The content of `PASSAGES_FILE`."""

    passages: tuple[Passage, ...] = ()
    files: dict[str, str] = {}
    """Pages and pictures that only some courses get, each with its condition."""


def has_passages(lab: Lab) -> bool:
    """Whether the lab's author has said which passages of the assignment depend on the course."""
    return (lab.folder / PASSAGES_FILE).is_file()


def read_passages(lab: Lab) -> PassagesFile:
    """Read a lab's `PASSAGES_FILE`, if it has one. Raises `BadUsage`."""
    return read_toml(lab.folder / PASSAGES_FILE, PassagesFile) if has_passages(lab) else PassagesFile()


def pages_of(lab: Lab) -> dict[Path, Path]:
    """Return the official pages and pictures of a lab, by their names in its package."""
    files = glob_files(lab.solution / lab.package, lab.given) | editions.texts(lab)
    files |= glob_files(lab.folder, lab.assignment) | glob_files(lab.skeleton / lab.package)
    return {name: file for name, file in files.items() if name.suffix != ".py"}


def own_page(course: Course, lab: Lab) -> Path:
    """Return the name of a lab's main page in its package. That of an optional part `extra` is EXTRA.md."""
    return README if course.lab_of(lab.package) in (lab, None) else Path(f"{lab.name.upper()}.md")


def official_texts(course: Course, lab: Lab, facts: dict[str, Any] | None = None) -> dict[Path, str]:
    """Return the text of each page in a lab's package, with the passages of the course. The `own_page` comes last.

    The pages are never a student's copies. A handout has the official ones in the lab's skeleton. `facts` are the names
    that conditions on the choice of tests need. Without them, passages with such a condition are skipped.
    """
    main, own = course.lab_of(lab.package) or lab, own_page(course, lab)
    pages = pages_of(main)
    if lab != main:
        for name, file in glob_files(lab.folder, lab.assignment).items():
            pages[own if name == README else name] = file
    texts = {}
    for name in sorted(pages, key=lambda name: name == own):
        if name.suffix == ".md":
            text = pages[name].read_text(encoding="utf-8-sig", errors="replace")
            texts[name] = _with_passages(text, course, main, facts or {}) if name == README else text
    return texts


def _with_passages(text: str, course: Course, lab: Lab, facts: dict[str, Any]) -> str:
    if not course.file:
        return text
    changes = []
    with suppress(ValueError):  # `lab new` and `lab handout` report a broken passage, which must not stop a test
        for passage in read_passages(lab).passages:
            with suppress(ValueError):
                if holds(passage.when, course, lab, facts):
                    changes.append(passage.change_of(text, passage.filled(course.parameters(lab.package))))
    return apply(text, filter(None, changes))
