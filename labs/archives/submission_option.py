"""Unpack an archive that `--submission` names, as the grader does.

The files stay in `runs/archives`, because the commands that a run prints refer to them.
"""

from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.archives import unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.course import Course
from labs.course.submission import packages
from labs.support.exit_status import BadUsage
from labs.support.paths import display_path, runs_folder
from labs.support.text import printable_line


def unpack(course: Course, archive: Path) -> Path:
    """Print the fingerprint of an archive's files, and return their folder. Raises `BadUsage`."""
    parent = runs_folder() / "archives"
    try:
        parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(prefix=".", dir=parent) as scratch:
            files = Path(scratch, "files")
            remark = _take(course, archive, files)
            fingerprint = unpacking.fingerprint(files)
            folder = display_path(_keep(files, parent / fingerprint))
    except OSError as error:
        raise BadUsage(f"cannot unpack {archive} into {display_path(parent)}: {error.strerror}") from None
    line = f"{archive}: files {fingerprint}, unpacked into {folder}"
    print(printable_line(f"{line}; {remark}" if remark else line), flush=True)
    return Path(folder)


def _take(course: Course, archive: Path, files: Path) -> str:
    """Unpack an archive into the new folder `files`, and return the grader's remark."""
    try:
        remark = run_with_limits(unpacking.unpack_submission, course, archive, files)
        packages(course, files)
    except (SubmissionRefused, BadUsage) as error:
        raise BadUsage(f"cannot use {archive}: {str(error).replace(str(files), archive.name)}") from None
    return remark


def _keep(files: Path, wanted: Path) -> Path:
    """Move files to the `wanted` folder, unless it has them already. If it has been edited, use a numbered one."""
    digest = unpacking.digest(files)
    folder, numbers = wanted, count(2)
    while folder.exists() and unpacking.digest(folder) != digest:
        folder = wanted.with_name(f"{wanted.name}-{next(numbers)}")
    try:
        files.rename(folder)
    except OSError:
        if not folder.is_dir():
            raise
    return folder
