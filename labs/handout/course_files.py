"""Write the course into a handout. Only files that a manifest names or a test imports are copied, never a whole folder.

Wherever staff keep a lab, it gets the same places as the labs that come with the harness. So students need no option.
"""

import py_compile
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import msgspec
import tomli_w

from labs import starter
from labs.catalogue.course_overrides import course_tests
from labs.catalogue.discovery import graded_items
from labs.course import COURSE_FILE, Course, built_in_labs, editions, helper_imports
from labs.course.assignment_pages import has_passages
from labs.course.manifest import MANIFEST_FILE, Lab
from labs.handout import given_solutions
from labs.handout.guides import for_handout
from labs.scoring.results import round_points
from labs.starter import Language
from labs.starter.adapt_assignments import copy_for, copy_unadapted, keep_language
from labs.support.exit_status import BadUsage
from labs.support.files import copy, copy_all, glob_files
from labs.support.page_languages import in_language

_PYTHON_VERSION_GUARD: Final = """
import sys

if sys.version_info[:2] != ({0}, {1}):
    raise ImportError("This code is compiled for Python {0}.{1}. Install it, and run: LAB_PYTHON=python{0}.{1} ./lab")
"""


def add_course(course: Course, folder: Path, references: Sequence[str], compiled: bool, language: Language) -> None:
    """Add the course's settings and labs, and the solutions of the labs in `references`. Raises `BadUsage`."""
    needed = dict.fromkeys(each for lab in course.labs for each in course.used_labs(lab.package))
    given_solutions.check(course, references)
    for lab in {*course.labs, *needed}:
        _add_tests(course, lab, folder, references)
    for lab in needed:
        start = starter.starting_files(course, lab)
        if lab.tutorial:
            _add_tutorial(course, lab, start, folder / lab_folder(lab))
            continue
        copy_for(course, start, folder / lab_folder(lab) / "start" / lab.package)  # for `lab new`
        parts = ["roles/*", "variants/*"] if editions.has_own_skeleton(lab) else ["**/*"]
        copy_unadapted(course, glob_files(lab.folder / "go", parts), folder / lab_folder(lab) / "go")
        if lab.name in references:
            _add_solution(course, lab, folder / lab.package, references, compiled)
        elif chosen := starter.language_of(lab, language):
            files = starter.files_for(course, lab, chosen)
            copy_for(course, files, folder / "mine")
            keep_language(folder / "mine", files, chosen)
        if language != "python":
            _remove_unsolvable(lab, folder / lab_folder(lab) / "start" / lab.package, language)
        _state_points(course, lab, [folder / home / lab.package for home in (f"{lab_folder(lab)}/start", "mine", ".")])
    for top in ("mine", "tests", "examples"):
        for page in folder.glob(f"{top}/**/*.md"):
            text = page.read_bytes().decode(errors="surrogateescape")  # staff may have saved it in any encoding
            page.write_bytes(for_handout(text).encode(errors="surrogateescape"))
    if edition := course.settings.edition:
        copy(editions.file_of(edition), folder / "tests/graded" / edition / COURSE_FILE)
    if course.file:
        _add_settings(course, folder, references, language)


def _remove_unsolvable(lab: Lab, start: Path, language: Language) -> None:
    """Remove the assignments that the course's language cannot solve from a lab's skeleton. The others keep both."""
    chosen = starter.language_of(lab, language)
    for page in start.glob("*.md"):
        if not chosen or not in_language(page.read_text(encoding="utf-8", errors="replace"), chosen):
            page.unlink()


def _add_settings(course: Course, folder: Path, references: Sequence[str], language: Language) -> None:
    """Add the course.toml, and the skeletons that it gives to students."""
    settings = msgspec.to_builtins(course.settings, enc_hook=str)
    settings["labs"] = [lab.name for lab in course.labs]
    places: dict[Path, str] = {}  # labs that share a skeleton share its copy, too
    for name, given in course.settings.given.items():
        settings["given"][name]["skeleton"] = places.setdefault(given.skeleton, f"tests/given/{name}")
        copy_unadapted(course, given.files, folder / places[given.skeleton])
        if name not in references:
            # `add_course` has adapted the pages in `mine`. The staff's files must stay unchanged, so copy them again.
            files = starter.files_for(course, course.known[name], language)
            from_staff = {path: file for path, file in files.items() if file.is_relative_to(given.skeleton)}
            copy_unadapted(course, from_staff, folder / "mine")
    _write_toml(folder / COURSE_FILE, settings)


def _state_points(course: Course, lab: Lab, packages: list[Path]) -> None:
    """If the course changes a lab's points, say so below the heading of each of its assignments."""
    tests = course_tests(course)
    grades = {}
    is_changed = False
    for suite in course.suites:
        if suite.package == lab.package:
            items = graded_items(course, suite).values()
            grades[suite.name] = [tests.grade(item) for item in items if not tests.is_left_out(item)]
            is_changed |= grades[suite.name] != [item.grade for item in items]
    if not is_changed:
        return
    totals = {name: round_points(sum(grade.points for grade in each)) for name, each in grades.items() if each}
    correction = ["> **Your course has its own points.** They replace all that this page says about points.", ">"]
    for name, total in totals.items():
        essential = "; ".join(grade.title for grade in grades[name] if grade.essential) or "none"
        correction.append(f"> - `{name}`: {total} points. Essential tests: {essential}.")
    summary = ["> Points: " + ", ".join(f"{total} for `{name}`" for name, total in totals.items()) + "."]
    for package in packages:
        for page in package.glob("*.md"):
            is_right_already = page.name == "README.md" and has_passages(lab)
            _insert_below_heading(page, summary if is_right_already else correction)


def _insert_below_heading(page: Path, lines: list[str]) -> None:
    text = page.read_bytes()
    start = text.find(b"\n") + 1 if text.startswith(b"#") else 0
    paragraph = "\n".join(["", *lines, "", ""]).encode()
    page.write_bytes(text[:start] + paragraph + text[start:].lstrip(b"\r\n"))


def lab_folder(lab: Lab) -> str:
    """Return the folder of a lab's manifest and tests in a handout."""
    return f"examples/{lab.name}" if lab.tutorial and lab in built_in_labs() else f"tests/graded/{lab.name}"


def _add_tests(course: Course, lab: Lab, folder: Path, references: Sequence[str]) -> None:
    """Add a lab's manifest and the code that it names. A lab that the course only builds on gets no tests."""
    manifest = msgspec.to_builtins(lab, enc_hook=str)
    target = folder / lab_folder(lab)
    for key in ("folder", "edition", "tests", "solution", "skeleton", "mistakes"):
        del manifest[key]
    if not lab.tutorial:
        manifest |= {"solution": "{project}", "assignment": []}
    for part in given_solutions.withheld_parts(course, references):
        if part in given_solutions.parts_of(course, lab):  # the given package has the skeleton's files for this part
            manifest["given"] += part.solution_files
    files = [file for suite in lab.suites for file in suite.files if lab in course.labs]
    for file in files:
        if not file.is_file():
            raise BadUsage(f"{file} is missing. Write it, or correct the suites in {lab.folder / MANIFEST_FILE}")
    for key in ("messages", "layout", "table", "history"):
        if code := lab.file(manifest[key]):
            manifest[key] = code.name
            files.append(code)
    _write_toml(target / MANIFEST_FILE, manifest)
    copy_all(glob_files(lab.folder, ["order.toml"]), target)
    modules = (manifest[key] for key in ("messages", "layout", "table", "history"))
    named_helpers = list(helper_imports.files_of(modules, course.helper_folders))
    for file in helper_imports.needed_by([*files, *named_helpers], course.helper_folders):
        is_own = file in files and file.parent != lab.edition
        home = target if is_own else folder / _home(course, file)
        copied = home / file.name
        if copied.exists() and copied.read_bytes() != file.read_bytes():
            raise BadUsage(f"{lab.name} needs two files called {file.name}. Rename {file}")
        copy(file, copied)


def _home(course: Course, helper: Path) -> str:
    """Return the folder of a helper module in a handout: that of its own lab, even if the course lacks this lab."""
    for lab in (*course.labs, *built_in_labs()):
        if helper.parent.resolve() in (lab.tests, lab.folder):
            return lab_folder(lab)
    return f"tests/graded/{helper.parent.name}"


def _add_tutorial(course: Course, lab: Lab, start: dict[Path, Path], target: Path) -> None:
    texts = glob_files(lab.folder, lab.assignment)
    copy_unadapted(course, texts, target)
    copy_unadapted(course, {name: start[name] for name in start.keys() - texts}, target / "start" / lab.package)
    copy_unadapted(course, glob_files(lab.solution / lab.package), target / "solution" / lab.package)


def _add_solution(course: Course, lab: Lab, target: Path, references: Sequence[str], compiled: bool) -> None:
    """Add the solution of a lab. If `compiled` is true, leave out the source of all files that students write."""
    start = starter.starting_files(course, lab)
    files = starter.assignment(course, lab)
    for name, source in given_solutions.files_of(course, lab, references).items():
        is_given = name in start and start[name].read_bytes() == source.read_bytes()
        if is_given or not compiled:
            files[name] = source
        elif name.suffix == ".py":
            py_compile.compile(str(source), f"{target / name}c", dfile=source.name, doraise=True, optimize=2)
    copy_for(course, files, target)
    keep_language(target, files, "python")
    if compiled:
        if (init := target / "__init__.py").is_file():
            init.write_text(init.read_text() + _PYTHON_VERSION_GUARD.format(*sys.version_info))
        (target / ".gitignore").write_text("!*.pyc\n")  # the user's global .gitignore may exclude *.pyc


def _write_toml(file: Path, content: dict[str, Any]) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(tomli_w.dumps(content), encoding="utf-8")
