"""`lab pack`: make the archive that a student hands in, read it back with the grader's code, and check it."""

import os
import shutil
import stat
import time
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from labs.archives import build_artifacts, unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.building import BuildFailed, NotBuilt, build_submission, diagnosis, source_copy
from labs.course import Course, choices, lab_files, lab_switch
from labs.course.submission import SubmissionCommand, check_runnable, code_folder, commands, packages, unused_changes
from labs.go import go_submission
from labs.presubmit import checks
from labs.starter import official_files
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED, BadUsage
from labs.support.paths import root
from labs.support.text import printable_filename

GUIDE: Final = "docs/students/hand-in.md"


class _Contents(NamedTuple):
    """What goes into an archive."""

    parts: set[str]
    """Files and folders, at any depth."""
    warnings: list[str]
    can_run: bool = True
    """False if the code cannot be built or started on this machine."""


def pack(course: Course, lab: str, submission: Path | None, out: Path | None) -> int:
    """Pack a lab, and return an exit status. If this raises `BadUsage`, an earlier archive stays as it is."""
    suites = course.find_suites(lab)
    package = suites[0].package
    if submission is None:
        raise BadUsage("name the folder with your code, for example with --submission mine")
    out = out or Path(f"{suites[0].lab}.zip")
    if out.suffix.lower() != ".zip":
        raise BadUsage(f"the name of the archive must end in .zip, and {out} does not")
    _check_has_lab(course, submission, package)
    changes = (official_files.describe_changes(root()), unused_changes(course, submission, package))
    warnings = [text for text in changes if text]
    with TemporaryDirectory() as scratch:
        unpacked = Path(scratch, "unpacked")
        contents = _make_archive(course, package, submission, out, unpacked)
        print(f"Wrote {out} ({out.stat().st_size:,} bytes, files {unpacking.fingerprint(unpacked)})")
        warnings += contents.warnings
        if contents.can_run:
            warnings += map(str, checks.check(course, suites, submission, unpacked))
    for warning in warnings:
        print(f"Warning: {warning}")
    if warnings:
        print(f"Check the warnings before you hand in {out}. {GUIDE} explains them.")
    else:
        print(f"Only lab test shows your points. Hand in this file: {out}")
    return EXIT_FAILED if warnings else EXIT_PASSED


def _check_has_lab(course: Course, folder: Path, package: str) -> None:
    """Like `check_runnable`, but a missing compiler is no reason to pack nothing."""
    if package not in packages(course, folder):
        check_runnable(course, folder, package, "process")


def _make_archive(course: Course, package: str, original: Path, out: Path, unpacked: Path) -> _Contents:
    """Write the archive `out`, unpack it into the new folder `unpacked`, and print what it has. Raises `BadUsage`."""
    code = code_folder(course, original, package) or original
    top_names = {name for name in lab_files.top_names(code) if (code / name).resolve() != out.resolve()}
    command = commands(course, original).get(package)
    if command:
        contents = _contents_for_command(course, command, package)
    else:
        contents = _Contents(lab_files.parts(course, code, package, None), [])
    parts = {part for part in contents.parts - {choices.CHOICES_FILE} if (code / part).resolve() != out.resolve()}
    warnings = contents.warnings
    has_own_build = bool(command and command.build and not command.kit)  # from lab.toml, and not from our kit for Go
    if has_own_build:
        items: Iterable[unpacking.FileEntry] = (item for item in unpacking.entries(code) if item.name in parts)
    else:
        items = _files(code, parts)
    archive = unpacked.with_name(out.name)
    items = (item for item in items if (code / item.name).resolve() != out.resolve())
    warnings += _write(items, choices.record(course), archive)
    try:
        warnings += _unpack(course, archive, unpacked, package)
    except (SubmissionRefused, BadUsage) as error:
        raise BadUsage(" ".join([*warnings, f"Nothing was packed. The grader would say: {error}"])) from None
    out.parent.mkdir(parents=True, exist_ok=True)
    unfinished = out.with_name(f".{out.name}.new")
    shutil.copyfile(archive, unfinished)
    unfinished.replace(out)
    packed_tops = {part.partition("/")[0] for part in parts}
    shown = packed_tops if has_own_build else {os.path.dirname(part) or part for part in parts}
    print(f"Packed from {original}: {', '.join(sorted(shown))}")
    unused = top_names - packed_tops
    if switched := sorted(name for name in unused & set(course.borrows(package)) if lab_switch.is_off(code / name)):
        print(f"Not packed, because you have switched to the given solution: {', '.join(switched)}")
        unused.difference_update(switched)
    if go_submission.is_root(code):  # the grader has its own kit, and the package's folder has only the assignment
        unused -= {"kit", *course.packages}
    if others := sorted(name for name in unused if not name.startswith(".")):
        why = "they are build artifacts or links" if has_own_build else f"{package} does not import them"
        print(f"Not packed, because {why}: {', '.join(others)}")
    return contents


def _contents_for_command(course: Course, command: SubmissionCommand, package: str) -> _Contents:
    """Build a submission, and choose its files."""
    code = None
    try:
        if missing := command.missing_program(is_trusted=True):
            raise NotBuilt(f"it needs {missing}, which this machine lacks")
        program = build_submission(command, announce=print)
        code = program.folder
        warning = "" if command.kit else diagnosis.warning(program)
    except BuildFailed as error:
        warning = f"{package} would get no points, because {error}"
    except NotBuilt as error:
        warning = f"{package} was not checked, because {error}"
    if command.build and not command.kit:
        copy = build_artifacts.without_artifacts(command, code) if code else source_copy.read(command)
        parts = {printable_filename(str(name)) for name in (*copy.files, *copy.empty_folders)}
    else:
        parts = lab_files.parts(course, command.folder, package, command)
    return _Contents(parts, [warning] if warning else [], can_run=not warning)


def _files(submission: Path, parts: Iterable[str]) -> Iterator[unpacking.FileEntry]:
    """Return the files in these parts. A part is a file or a folder, at any depth."""
    wanted = tuple(f"{part}/" for part in parts)
    tops = {part.partition("/")[0] + "/" for part in wanted}
    return (item for item in unpacking.file_entries(submission, tuple(tops)) if f"{item.name}/".startswith(wanted))


def _write(files: Iterable[unpacking.FileEntry], record: str, archive: Path) -> list[str]:
    """Write a zip archive with the `record` of the choices, if any. Return a warning for each file that is left out."""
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
            changed_at = min(max(item.time, source_copy.BASE_MTIME), time.time())  # neither very old nor in the future
            info = zipfile.ZipInfo(item.name, time.localtime(changed_at)[:6])
            info.external_attr = item.mode << unpacking.ZIP_MODE_SHIFT
            with content:  # a huge file is cut off just above the limit, so `_unpack` still refuses the archive
                zipped.writestr(info, content.read(unpacking.MAX_UNPACKED_BYTES + 1), zipfile.ZIP_DEFLATED)
        if record:
            zipped.writestr(choices.CHOICES_FILE, record)
    return warnings


def _unpack(course: Course, archive: Path, folder: Path, package: str) -> list[str]:
    """Read an archive as `lab grade` does, and return its remarks. Raises `SubmissionRefused` or `BadUsage`."""
    remark = run_with_limits(unpacking.unpack_submission, course, archive, folder)
    try:
        _check_has_lab(course, folder, package)
    except BadUsage as error:
        raise SubmissionRefused(str(error).replace(str(folder), archive.name)) from None
    return [remark] if remark else []
