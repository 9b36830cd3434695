"""Find the work that builds on a lab which it does not contain, and add `--reference` to a grading folder."""

from collections.abc import Iterable, Mapping
from pathlib import Path

from labs.course import Course
from labs.course.submission import code_folder, reference_labs
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Fact, ReferenceAdded
from labs.grade.record_hand_ins import graded_packages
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


def of_class(
    course: Course, ledger: Ledger, out: Path, unsaved: Mapping[str, LabsByPackage] = {}
) -> dict[str, list[str]]:
    """Return the missing labs of the hand-ins in a grading folder, by digest. Complete hand-ins are left out.

    A dry run keeps no files, so it passes what `of_submission` has found in them as `unsaved`.
    """
    folders = {work.digest: inactive_folder(work, out) for name in ledger.students for work in ledger.history(name)}
    folders |= {work.digest: active_folder(work, out) for work in ledger.works.values()}
    packages = graded_packages(course, ledger)
    missing = {}
    for digest, folder in folders.items():
        needed = unsaved.get(digest) or of_submission(course, packages, folder)
        labs = {lab for package in packages for lab in needed.get(package, ())}
        if digest and labs:
            missing[digest] = sorted(labs)
    return missing


def add_reference(ledger: Ledger, missing: dict[str, list[str]], reference: str | None) -> list[Fact]:
    """Return the fact that adds the labs of `--reference` to a folder, unless it has them all."""
    new = set(lab_names(reference)) - ledger.references
    affected = [digest for digest, labs in missing.items() if new.intersection(labs)]
    return [ReferenceAdded(sorted(new), affected)] if new else []
