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
    original = submission
    unused_work = unused_changes(course, original, suite.package)
    submission = code_of(course, original, suite.package) or original
    top_names = {
        path.name for path in submission.iterdir() if not LEFT_OUT.search(path.name) and path.resolve() != out.resolve()
    }
    command = commands(course, submission).get(suite.package)
    if command:
        parts, warnings = _parts_for_command(command, suite.package, top_names)
    else:
        parts, warnings = _parts_for_python(course, submission, suite.package)
    if unused_work:
        warnings.append(unused_work)
    # "Own" means that the command comes from the student's lab.toml, and not from our kit for Go.
    has_own_command = command is not None and not command.kit
    has_own_build = bool(command and command.build and not command.kit)
    with TemporaryDirectory() as scratch:
        archive = Path(scratch, out.name)
        if has_own_build:
            items: Iterable[unpacking.Item] = (item for item in unpacking.entries(submission) if item.name in parts)
        else:
            items = _files(submission, parts)
        files = (item for item in items if (submission / item.name).resolve() != out.resolve())
        warnings += _write(files, archive)
        try:
            warnings += _check(course, archive, suite.package)
        except (SubmissionRefused, BadUsage) as error:
            raise BadUsage(" ".join([*warnings, f"Nothing was packed. The grader would say: {error}"])) from None
        if has_own_command and not warnings:
            warnings += rehearsal.in_sandbox(course, suite, archive.with_name("unpacked"), original)
        out.parent.mkdir(parents=True, exist_ok=True)
        unfinished = out.with_name(f".{out.name}.new")
        shutil.copyfile(archive, unfinished)
        unfinished.replace(out)
    packed_tops = {part.partition("/")[0] for part in parts}
    shown = packed_tops if has_own_build else {os.path.dirname(part) or part for part in parts}
    print(f"Packed from {original}: {', '.join(sorted(shown))}")
    unused = top_names - packed_tops
    if go.is_root(submission):  # the grader has its own kit, and the package's folder has only the assignment
        unused -= {"kit", *course.packages}
    if others := sorted(name for name in unused if not name.startswith(".")):
        why = "they are build products or links" if has_own_build else f"{suite.package} does not import them"
        print(f"Not packed, because {why}: {', '.join(others)}")
    for warning in warnings:
        print(f"Warning: {warning}")
    tested = "Only lab test shows your points." if has_own_command else "No tests were run."
    advice = "Check the warnings before you hand it in." if warnings else "Hand in this file."
    print(f"The grader can read {out} ({out.stat().st_size:,} bytes). {tested} {advice}")
    return FAILED if warnings else PASSED


def _parts_for_command(command: SubmissionCommand, package: str, top_names: set[str]) -> tuple[set[str], list[str]]:
    """Return the files and folders to pack, and warnings. `top_names` are the entries of the submission's folder."""
    try:
        program = built(command, announce=print)
        code = program.folder
        warning = "" if command.kit else diagnosis.warning(program)
    except BuildFailed as error:
        code = None
        warning = f"{package} would get no points, because {error}"
    if command.kit:
        parts = {str(file) for file in go.own_files(command.kit, command.folder)}
    elif command.build:
        copy = rehearsal.without_products(command, code) if code else sources.read(command)
        parts = {readable(str(name)) for name in (*copy.files, *copy.empty_folders)}
    else:  # we cannot know which files a program in another language needs
        parts = top_names
    warnings = [warning] if warning else []
    return parts, warnings


def _files(submission: Path, parts: Iterable[str]) -> Iterator[unpacking.Item]:
    """Return the files in these parts. A part is a file or a folder, at any depth."""
    wanted = tuple(f"{part}/" for part in parts)
    tops = {part.partition("/")[0] + "/" for part in wanted}
    return (item for item in unpacking.items(submission, tuple(tops)) if f"{item.name}/".startswith(wanted))


def _parts_for_python(course: Course, submission: Path, package: str) -> tuple[set[str], list[str]]:
    """Return the files and folders to pack for a Python package, and a warning for each file with a syntax error.

    Beginning with the package, follow the imports to other files and folders at the top of the submission.
    """
    parts: set[str] = set()
    errors: list[str] = []
    modules = {package, *course.borrows(package)}
    available = {path.name for path in submission.iterdir()} - {"common", "labs"}  # the grader has its own
    while True:
        new_parts = {name for name in available - parts if name.removesuffix(".py") in modules}
        if not new_parts:
            return parts, errors
        parts |= new_parts
        for item in _files(submission, new_parts):
            file = submission / item.name
            if file.suffix == ".py" and file.is_file():
                try:
                    modules.update(name.partition(".")[0] for name in _imports(file))
                except (SyntaxError, ValueError) as error:
                    errors.append(f"Python cannot read {short(file)}: {error}. Files that it imports may be missing.")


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
            changed_at = min(max(item.time, sources.EPOCH), time.time())  # neither very old nor in the future
            info = zipfile.ZipInfo(item.name, time.localtime(changed_at)[:6])
            info.external_attr = item.mode << unpacking.ZIP_MODE_SHIFT
            with content:  # a huge file is cut off just above the limit, so `_check` still refuses the archive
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
