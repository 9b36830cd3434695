"""`lab pack`: make the archive that a student hands in, and read it back with the grader's code."""

import ast
import os
import shutil
import stat
import time
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.archives import rehearsal, unpacking
from labs.archives.apart import SubmissionRefused, apart
from labs.building import BuildFailed, built, diagnosis, sources
from labs.course import Course, go
from labs.course.submission import SubmissionCommand, check_offered, code_of, commands, packages, unused_changes
from labs.support.files import LEFT_OUT
from labs.support.paths import short
from labs.support.text import readable
from labs.support.usage import FAILED, PASSED, BadUsage


def pack(course: Course, lab: str, submission: Path | None, out: Path | None) -> int:
    """Pack a lab, and return an exit status. If this raises `BadUsage`, an earlier archive stays as it is."""
    suite = course.find_suites(lab)[0]
    if submission is None:
        raise BadUsage("name the folder with your code, for example with --submission mine")
    out = out or Path(f"{suite.lab}.zip")
    if out.suffix.lower() != ".zip":
        raise BadUsage(f"the name of the archive must end in .zip, and {out} does not")
    check_offered(course, submission, suite.package, "process")
    named, unused_work = submission, unused_changes(course, submission, suite.package)
    submission = code_of(course, submission, suite.package) or submission
    names = {
        path.name for path in submission.iterdir() if not LEFT_OUT.search(path.name) and path.resolve() != out.resolve()
    }
    command = commands(course, submission).get(suite.package)
    parts, warnings = _parts(command, suite.package, names) if command else _needed(course, submission, suite.package)
    warnings += [unused_work] * bool(unused_work)
    has_own_build = bool(command and command.build and not command.kit)
    with TemporaryDirectory() as scratch:
        archive = Path(scratch, out.name)
        found = (
            (item for item in unpacking.entries(submission) if item.name in parts)
            if has_own_build
            else _files(submission, parts)
        )
        files = (item for item in found if (submission / item.name).resolve() != out.resolve())
        warnings += _write(files, archive)
        try:
            warnings += _check(course, archive, suite.package)
        except (SubmissionRefused, BadUsage) as error:
            raise BadUsage(" ".join([*warnings, f"Nothing was packed. The grader would say: {error}"])) from None
        if command and not command.kit and not warnings:
            warnings += rehearsal.in_sandbox(course, suite, archive.with_name("unpacked"), named)
        out.parent.mkdir(parents=True, exist_ok=True)
        Path(shutil.copyfile(archive, out.with_name(f".{out.name}.new"))).replace(out)
    shown = {part.partition("/")[0] if has_own_build else os.path.dirname(part) or part for part in parts}
    print(f"Packed from {named}: {', '.join(sorted(shown))}")
    unused = names - {part.partition("/")[0] for part in parts}
    if go.is_root(submission):  # the grader has its own kit, and the package's folder has only the assignment
        unused -= {"kit", *course.packages}
    if others := sorted(name for name in unused if not name.startswith(".")):
        why = "they are build products or links" if has_own_build else f"{suite.package} does not import them"
        print(f"Not packed, because {why}: {', '.join(others)}")
    for warning in warnings:
        print(f"Warning: {warning}")
    tested = "Only lab test shows your points." if command and not command.kit else "No tests were run."
    advice = "Check the warnings before you hand it in." if warnings else "Hand in this file."
    print(f"The grader can read {out} ({out.stat().st_size:,} bytes). {tested} {advice}")
    return FAILED if warnings else PASSED


def _parts(command: SubmissionCommand, package: str, names: set[str]) -> tuple[set[str], list[str]]:
    """Return the files and folders to pack, and warnings. `names` is all that the submission has at its top."""
    try:
        program = built(command, announce=print)
        code, warning = program.folder, "" if command.kit else diagnosis.warning(program)
    except BuildFailed as error:
        code, warning = None, f"{package} would get no points, because {error}"
    if command.kit:
        names = {*map(str, go.own_files(command.kit, command.folder))}
    elif command.build:  # otherwise, we cannot know which files a program in another language needs
        copy = rehearsal.without_products(command, code) if code else sources.read(command)
        names = {readable(str(name)) for name in (*copy.files, *copy.empty_folders)}
    return names, [warning] * bool(warning)


def _files(submission: Path, parts: Iterable[str]) -> Iterator[unpacking.Item]:
    """Return the files in these parts. A part is a file or a folder, at any depth."""
    wanted = tuple(f"{part}/" for part in parts)
    tops = tuple({f"{part.partition('/')[0]}/" for part in wanted})
    return (item for item in unpacking.items(submission, tops) if f"{item.name}/".startswith(wanted))


def _needed(course: Course, submission: Path, package: str) -> tuple[set[str], list[str]]:
    """Return the files and folders at the top of a submission that a package needs, and their syntax errors."""
    parts: set[str] = set()
    errors = []
    modules = {package, *course.borrows(package)}
    there = {path.name for path in submission.iterdir()} - {"common", "labs"}  # the grader has its own
    while new := {name for name in there - parts if name.removesuffix(".py") in modules}:
        parts |= new
        for item in _files(submission, new):
            file = submission / item.name
            if file.suffix == ".py" and file.is_file():
                try:
                    modules.update(name.partition(".")[0] for name in _imports(file))
                except (SyntaxError, ValueError) as error:
                    errors.append(f"Python cannot read {short(file)}: {error}. Files that it imports may be missing.")
    return parts, errors


def _imports(file: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(file.read_bytes(), file)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.module


def _write(files: Iterable[unpacking.Item], archive: Path) -> list[str]:
    """Write a zip archive. Return a warning for each file that is left out."""
    warnings = []
    with zipfile.ZipFile(archive, "w") as zipped:
        for item in files:
            if stat.S_ISDIR(item.mode):
                zipped.mkdir(item.name)
                continue
            content = item.open() if stat.S_ISREG(item.mode) else None
            if content is None:
                warnings.append(f"{item.name} is left out, because it is a link or a device. Replace it by a copy.")
                continue
            info = zipfile.ZipInfo(item.name, time.localtime(min(max(item.time, sources.EPOCH), time.time()))[:6])
            info.external_attr = item.mode << 16
            with content:  # one byte too many is enough for `_check` to refuse the archive
                zipped.writestr(info, content.read(unpacking.MOST_BYTES + 1), zipfile.ZIP_DEFLATED)
    return warnings


def _check(course: Course, archive: Path, package: str) -> list[str]:
    """Read an archive as `lab grade` does, and return its remarks. Raises `SubmissionRefused` or `BadUsage`."""
    folder = archive.with_name("unpacked")
    remark = apart(unpacking.take, course, archive, folder)
    try:
        packages(course, folder)
        check_offered(course, folder, package, "process")
    except BadUsage as error:
        raise SubmissionRefused(str(error).replace(str(folder), archive.name)) from None
    return [remark] if remark else []
