"""Copy files for students, and adapt each assignment: it has only the rules, tests, hints and pages of the course."""

import os
import re
from collections.abc import Collection
from pathlib import Path
from urllib.parse import unquote

from labs.catalogue.course_overrides import condition_facts, course_tests, left_out_titles
from labs.catalogue.discovery import warn_once
from labs.course import Course, assignment_passages
from labs.course.assignment_hints import UnclosedHint, may_have_hint, without_empty_hints, without_hints
from labs.course.assignment_pages import PASSAGES_FILE, README, Passage, pages_of, read_passages
from labs.course.conditions import holds
from labs.course.manifest import Lab
from labs.support.exit_status import BadUsage
from labs.support.files import copy
from labs.support.markdown import Replacement, apply
from labs.support.page_languages import Language, in_language
from labs.support.paths import display_path
from labs.update.release import TEXT_SUFFIXES


def copy_for(
    course: Course, files: dict[Path, Path], folder: Path, command: str = "./lab", skip: Collection[Path] = ()
) -> None:
    """Copy files into a folder, and adapt the assignments among them to the course. Raises `BadUsage`.

    `files` maps each path in the folder to its source. `command` is what the student has to type for `./lab`. The paths
    in `skip` are not written.
    """
    owners = {source: (lab, name) for lab in _adapted_labs(course) for name, source in pages_of(lab).items()}
    chosen, pages = {}, {}
    for target, source in files.items():
        if source not in owners:
            chosen[target] = source
            continue
        lab, name = owners[source]
        try:
            if _holds(read_passages(lab).files.get(name.as_posix(), ""), course, lab):
                chosen[target] = source
                if name.suffix == ".md" and (text := _adapted(course, lab, name, source, command)) is not None:
                    pages[target] = text
        except BadUsage:
            raise
        except ValueError as error:  # from a condition or a new text
            raise BadUsage(f"{display_path(lab.folder / PASSAGES_FILE)}: {error}") from None
    _write(course, chosen, pages, folder, skip)


def copy_unadapted(course: Course, files: dict[Path, Path], folder: Path) -> None:
    """Copy files into a folder as they are, except that the course may leave out hints. Raises `BadUsage`."""
    _write(course, files, {}, folder)


def keep_language(folder: Path, files: Collection[Path], language: Language) -> None:
    """Remove all that is for the other language from these copied files: phrases, whole pages, and their pictures."""
    both = {name: _read(folder / name) for name in files if name.suffix == ".md" and (folder / name).is_file()}
    pages = {name: in_language(text, language) for name, text in both.items()}
    for name, text in pages.items():
        if text:
            (folder / name).write_bytes(text.encode(errors="surrogateescape"))
        elif both[name]:
            (folder / name).unlink()
    for picture in _pictures_in(both, files) - _pictures_in(pages, files):
        (folder / picture).unlink(missing_ok=True)


def _write(
    course: Course, files: dict[Path, Path], pages: dict[Path, str], folder: Path, skip: Collection[Path] = ()
) -> None:
    """Copy files, and leave out hints if the course does. `pages` has the new text of some of these files."""
    if not course.settings.hints:
        with_hints = {name: _read(source) for name, source in files.items() if name.suffix.lower() == ".md"} | pages
        pages = {name: _without_hints(text, files[name]) for name, text in with_hints.items()}
        skip = {*skip, *(_pictures_in(with_hints, files) - _pictures_in(pages, files))}
    for name, source in files.items():
        if name not in skip:
            copy(source, folder / name)
            if name in pages:
                (folder / name).write_bytes(pages[name].encode(errors="surrogateescape"))


def _read(page: Path) -> str:
    return page.read_bytes().decode(errors="surrogateescape")  # staff may have saved it in any encoding


def _without_hints(text: str, source: Path) -> str:
    """Remove the hints from the text that was made from the page `source`. Raises `BadUsage`."""
    try:
        without_hints(_read(source))  # for an error with the line that staff see in their editor
    except UnclosedHint as error:
        raise BadUsage(f"{display_path(source)}, {error}") from None
    try:
        text = without_hints(text)
    except UnclosedHint:
        raise BadUsage(
            f"{display_path(source)}: a passage leaves a hint without its </details>. Correct {PASSAGES_FILE}"
        ) from None
    if may_have_hint(text):
        warn_once(
            f"{display_path(source)} may still show a hint to students. Save it as UTF-8, close each code block, and"
            " begin each hint with <details><summary>Hint"
        )
    return text


def _pictures_in(pages: dict[Path, str], files: Collection[Path]) -> set[Path]:
    """Return those of the files that are pictures, and whose path is in one of the pages."""
    pictures = [name for name in files if name.suffix in TEXT_SUFFIXES and name not in pages]
    found = set()
    for page, text in pages.items():
        for picture in pictures:
            path = os.path.relpath(picture, page.parent)
            if re.search(rf"(?<![\w-]){re.escape(path)}", unquote(text)):
                found.add(picture)
    return found


def _adapted_labs(course: Course) -> list[Lab]:
    """Return the labs whose texts may need changes. An optional part is not listed: it shares its lab's texts."""
    if not course.file:
        return []
    return [lab for lab in course.labs if lab == course.lab_of(lab.package)]


def _holds(condition: str, course: Course, lab: Lab) -> bool:
    return not condition or holds(condition, course, lab, condition_facts(course, lab))


def _adapted(course: Course, lab: Lab, name: Path, source: Path, command: str) -> str | None:
    """Return a page as the course has it, or None if it stays the same.

    README.md belongs to the lab itself, and all other pages to its optional parts.
    """
    optional_parts = [part for part in course.labs if part.package == lab.package and part != lab]
    parts = [lab] if name == README else optional_parts
    dropped = sorted({rule for part in parts for rule in course.dropped_rules(part)})
    chosen = [
        passage for passage in read_passages(lab).passages if name == README and _holds(passage.when, course, lab)
    ]
    before = source.read_text(encoding="utf-8-sig", errors="surrogateescape")
    changes = _changes(before, chosen, dropped, course, lab)
    if course_tests(course).leaves_out_tests:  # otherwise `lab new` need not import the tests
        changes += assignment_passages.without_tests(before, left_out_titles(course, parts))
    text = without_empty_hints(apply(before, changes)).replace("./lab ", f"{command} ")
    for_students = text if course.settings.hints else _without_hints(text, source)
    for rule in dropped:
        if re.search(rf"\b{rule}\b", for_students):
            warn_once(f"The assignment of {lab.name} still mentions rule {rule}, which your course does not have.")
    return None if text == before else text


def _changes(text: str, chosen: list[Passage], dropped: list[str], course: Course, lab: Lab) -> list[Replacement]:
    """Return the changes for the chosen passages and the dropped rules."""
    changes: list[Replacement] = []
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
