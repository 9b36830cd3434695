"""The version of the graded tests and the harness."""

import ast
import hashlib
import os
import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from labs.course import editions, helper_imports
from labs.course.course_model import Course
from labs.course.harness_files import harness_files
from labs.course.manifest import Lab, Suite
from labs.support.files import all_files, glob_files
from labs.support.paths import packages_folder
from labs.update.release import TEXT_SUFFIXES


@cache
def version(course: Course) -> str:
    """Return a hash of all code that decides about points. It is the same in a checkout, a wheel and their handouts."""
    files = _harness_files(course)
    for lab in course.for_students().labs:
        files |= _test_files(course, lab, lab.suites)
    return _hash(files | _given_files(course, course.labs))


@cache
def suite_version(course: Course, name: str) -> str:
    """Return a hash of one suite's tests and of what they run on, or "" if the course has no such suite.

    Unlike `version`, it stays the same if the course releases another lab, or changes the tests of another suite.
    """
    for lab in (*course.labs, *course.known.values()):
        if suites := [suite for suite in lab.suites if suite.name == name]:
            files = _harness_files(course) | _test_files(course, lab, suites)
            return _hash(files | _given_files(course, course.used_labs(lab.package)))
    return ""


def test_versions(course: Course, tests: Iterable[str]) -> dict[str, str]:
    """Return a hash for each of these ids of tests. It covers the test's own code and helpers, but not the harness.

    It stays the same if only another test in the same file is corrected, or if the files move.
    """
    by_file: dict[Path, list[str]] = {}
    for test in tests:
        by_file.setdefault(course.locate(test.partition("::")[0]), []).append(test)
    versions: dict[str, str] = {}
    for file, ids in by_file.items():
        try:
            shared, functions = _split_tests(file.read_bytes())
            helpers = _hash(_used_files(course, file))
        except OSError, SyntaxError:  # the tests are gone or damaged, which their run will report
            versions |= dict.fromkeys(ids, "")
            continue
        for test in ids:
            own = functions.get(test.rpartition("::")[2], b"")
            versions[test] = hashlib.sha256(helpers.encode() + shared + own).hexdigest()[:8]
    return versions


@cache
def _split_tests(source: bytes) -> tuple[bytes, dict[str, bytes]]:
    """Return the lines that the tests of a file share, and those of each test that nothing else there mentions."""
    lines = source.splitlines()
    functions = {}
    for node in reversed(ast.parse(source).body):
        if isinstance(node, ast.AsyncFunctionDef) and node.name.startswith("test_"):
            first = min([node.lineno, *(each.lineno for each in node.decorator_list)]) - 1
            if len(re.findall(rf"\b{node.name}\b".encode(), source)) == 1:
                functions[node.name] = b"\n".join(lines[first : node.end_lineno])
                del lines[first : node.end_lineno]
    return b"\n".join(line for line in lines if line.strip()), functions


def _used_files(course: Course, file: Path) -> dict[str, Path]:
    """Return the helpers of a file of tests. Outside of the labs, also the other files beside it that they name."""
    code = {*helper_imports.needed_by([file], course.helper_folders), *helper_imports.needed_by([file], [file.parent])}
    files = {each.name: each for each in sorted(code - {file})}
    for lab in course.known.values():
        if lab.tests == file.parent:
            return files | _test_files(course, lab, ())
    source = b"".join(each.read_bytes() for each in code)
    for name, other in glob_files(file.parent).items():
        if name.suffix != ".py" and os.fsencode(name.parts[0]) in source:
            files[str(name)] = other
    return files


def _harness_files(course: Course) -> dict[str, Path]:
    top = packages_folder()
    files = {str(file.relative_to(top)): file for file in all_files(top / "common")} | harness_files(course)
    is_code = re.compile(r"(?!labs/grade/).*\.(py|go)").fullmatch
    files = {name: file for name, file in files.items() if is_code(name)}
    if edition := course.settings.edition:
        files[edition] = editions.file_of(edition)
    return files


def _test_files(course: Course, lab: Lab, suites: Iterable[Suite]) -> dict[str, Path]:
    code = [file for suite in suites for file in suite.files]
    code += [file for file in (lab.file(lab.messages), lab.file(lab.history)) if file]
    files = {f"{lab.name}/{file.name}": file for file in helper_imports.needed_by(code, course.helper_folders)}
    files |= {f"{lab.name}/{file.name}": file for file in glob_files(lab.folder, ["go/roles/*.go"]).values()}
    for name, file in glob_files(lab.folder / "go", ["variants/*.go"]).items():
        files[f"{lab.name}/{name}"] = file
    return files


def _given_files(course: Course, labs: Iterable[Lab]) -> dict[str, Path]:
    """Return the code in the staff's own skeletons. A handout may lack the hints in a page, and their pictures."""
    files: dict[str, Path] = {}
    for lab in labs:
        if given := course.settings.given.get(lab.name):
            code = {name: file for name, file in given.files.items() if name.suffix not in TEXT_SUFFIXES}
            files |= {f"{lab.package}/{name}": file for name, file in code.items()}
    return files


def _hash(files: dict[str, Path]) -> str:
    checksum = hashlib.sha256()
    for name in sorted(files):
        checksum.update(f"{name}\0".encode() + files[name].read_bytes())
    return checksum.hexdigest()[:8]
