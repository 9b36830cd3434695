"""Find the work that builds on a lab which it does not contain, and add `--reference` to a grading folder."""

from collections.abc import Iterable, Mapping
from pathlib import Path

from labs.course import Course
from labs.course.submission import code_folder, reference_labs
from labs.grade.ledger import points_scale
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Fact, ReferenceAdded
from labs.grade.ledger.journal import Journal
from labs.grade.running.submission_store import active_folder, inactive_folder
from labs.runner.options import lab_names
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files

LabsByPackage = dict[str, list[str]]


def of_submission(course: Course, packages: Iterable[str], folder: Path) -> LabsByPackage:
    """Return the labs that each of these packages needs, that the submission lacks, and that `--reference` can give."""
    return {package: _needed(course, package, folder) for package in packages}


def _needed(course: Course, package: str, folder: Path) -> list[str]:
    try:
        code = code_folder(course, folder, package) if course.borrows(package) else None
    except BadUsage:  # its grade will show this error
        return []
    if code is None or not (code / package / "roles.py").is_file():  # only Python can import a reference solution
        return []
    missing = reference_labs(course, package, [code], course.known)
    sources = (file.read_bytes() for file in glob_files(code, ["**/*.py"]).values())
    is_used = missing and any(lab.package.encode() in source for source in sources for lab in missing)
    return [lab.name for lab in missing] if is_used else []


def of_class(journal: Journal, examined: Mapping[str, LabsByPackage] = {}) -> dict[str, list[str]]:
    """Return the missing labs of the hand-ins in a grading folder, by digest. Complete hand-ins are left out.

    For files that the folder does not have yet, `examined` says what `of_submission` has found.
    """
    assert journal.header
    course, out, saved = journal.course, journal.folder, journal.at_start
    packages = [package for package in points_scale.packages(course, journal.header) if course.borrows(package)]
    if not packages:
        return {}
    places = [(work, inactive_folder(work, out)) for each in saved.students.values() for work in each.history]
    places += [(work, active_folder(work, out)) for work in saved.works.values()]
    folders = {work.digest: folder for work, folder in places if folder.is_dir()}
    digests = [work.digest for each in journal.ledger.students.values() for work in (*each.history, each.work)]
    missing = {}
    for digest in dict.fromkeys(filter(None, digests)):
        needed = of_submission(course, packages, folders[digest]) if digest in folders else examined.get(digest, {})
        if labs := {lab for package in packages for lab in needed.get(package, ())}:
            missing[digest] = sorted(labs)
    return missing


def add_reference(ledger: Ledger, missing: dict[str, list[str]], reference: str | None) -> list[Fact]:
    """Return the fact that adds the labs of `--reference` to a folder, unless it has them all."""
    new = set(lab_names(reference)) - ledger.references
    affected = [digest for digest, labs in missing.items() if new.intersection(labs)]
    return [ReferenceAdded(sorted(new), affected)] if new else []
