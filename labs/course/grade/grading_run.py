"""`lab grade`: grade submissions, and write all results to an output folder."""

import os
import re
import sys
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labs.course.grade import classroom, intake, result_files, unpacking
from labs.course.grade.apart import SubmissionRefused, apart
from labs.course.grade.grader import Grader, GradingResources, Submission, files_of
from labs.course.grade.intake import StudentEntry
from labs.course.grade.journal import FILE, Journal, JournalHeader, Settings, locked, now
from labs.runner.suites_run import catalogue
from labs.scoring.confidence import Policy
from labs.support.paths import root
from labs.support.submission import packages
from labs.support.suites import SUITES
from labs.support.text import readable, shown_part, visible
from labs.support.usage import BadUsage


@dataclass(frozen=True, slots=True)
class GradeOptions:
    """The options of `lab grade`."""

    sources: tuple[Path, ...]
    out: Path
    plan: GradingResources
    roster: Path | None = None
    lab: tuple[str, ...] = ()
    """The labs or suites to test. If there are none, the labs that most submissions have are tested."""
    tests: Path | None = None
    """A folder with more tests, which students do not have."""
    keyword: str | None = None
    repeat: int | None = None
    until_confident: bool = False
    policy: Policy = "all"
    patience: float = 1.0
    reference: str | None = None
    gradescope: Path | None = None
    """The file in which Gradescope expects the results of a single submission."""
    github: bool = False
    """Whether to grade a single submission for GitHub Actions, as a step of a workflow."""


def grade(request: GradeOptions) -> int:
    """Grade all submissions that have no grade yet or have changed. Return the exit status. Raises `BadUsage`."""
    for word in sys.argv[1:]:  # `lab grade *` would take a submission with the name --no-sandbox for that option
        if word.startswith("-") and os.path.lexists(word) and request.sources != (Path(),):
            raise BadUsage(f"{word} is both an option and a file. Name the folder of the submissions, not each of them")
    if request.github:
        classroom.check()
    single = request.gradescope is not None or request.github
    earlier = list(Journal(request.out).grades) if request.roster and (request.out / FILE).is_file() else []
    entries = intake.find(request.sources, request.roster, single, earlier)
    handed_in = list(intake.real_paths(request.sources, entries))
    _make_folder(request.out, handed_in)
    with locked(request.out):
        journal = Journal(request.out)
        entries = [entry for entry in entries if not _was_handed_in_elsewhere(entry, journal, request.sources)]
        there = [_take_in(entry, request.out) for entry in entries]
        opened = open_folder(journal, request, there)
        journal.add_sources([*handed_in, *intake.repositories(entries)])
        if request.roster is not None:
            journal.add_sources([request.roster.resolve()])  # it may contain other grades
            result_files.write_roster(request.out, request.roster)
        grader = Grader(request.out, journal, opened, request.plan, request.gradescope)
        todo = [each for each in there if grader.wants(each)]
        if journal.removed and any(each.digest for each in todo):
            raise BadUsage(
                f"{request.out} was graded with tests that no longer exist, such as {min(journal.removed)}. "
                "Grade the whole class into another --out, or use the release that made this folder"
            )
        _report_replaced(todo, journal)
        status = grader.run(todo, len(there) - len(todo))
    if request.github and entries[0].id in journal.grades:
        classroom.write(journal.grades[entries[0].id].for_student())
    return status


# --- preparation -----------------------------------------------------------------------------------------------------


def _make_folder(out: Path, handed_in: list[Path]) -> None:
    if out.exists() and (not out.is_dir() or (any(out.iterdir()) and not (out / FILE).is_file())):
        raise BadUsage(
            f"expected a new or empty folder for --out, or one of an earlier lab grade, but {out} is neither"
        )
    places = (Path(os.path.realpath(out)), Path(os.path.realpath(out.parent), out.name))  # it may be a student's link
    if any(place.is_relative_to(path) for place in places for path in handed_in):
        raise BadUsage(
            f"--out {out} is among the submissions, so a student could have put grades into it. Choose another folder"
        )
    try:
        out.mkdir(parents=True, exist_ok=True)
        (out / FILE).open("ab").close()  # the next call accepts a folder with this file
        if not (out / ".gitignore").exists():
            (out / ".gitignore").write_text("*\n")  # grades must not get into a repository by mistake
    except OSError as error:
        raise BadUsage(f"cannot make the output folder: {error}") from None


def _was_handed_in_elsewhere(entry: StudentEntry, journal: Journal, sources: tuple[Path, ...]) -> bool:
    """Whether a student has no submission in `sources`, but a grade for one in another place. This grade stays.

    This happens if staff grade a folder of late work with the roster of the whole class.
    """
    grade = journal.grades.get(entry.id)
    if entry.source is not None or entry.refused or grade is None or not grade.digest or not sources:
        return False
    return not any(Path(grade.source).is_relative_to(readable(str(each.absolute()))) for each in sources)


def _report_replaced(todo: list[Submission], journal: Journal) -> None:
    """Name each submission that replaces an earlier one. Late work could have the name of another student."""
    for each in todo:
        grade, source = journal.grades.get(each.entry.id), readable(str(each.entry.source or ""))
        if grade is None or not grade.digest:
            continue
        if source not in ("", grade.source):
            print(visible(f"{each.entry.id}: {source} replaces {grade.source}, which got {grade.points:g} points"))
        elif each.digest != grade.digest:
            change = "the files have changed" if each.digest else "there are no files to grade any more"
            print(visible(f"{each.entry.id}: {change}. The earlier ones got {grade.points:g} points"))


def _take_in(entry: StudentEntry, out: Path) -> Submission:
    """Copy or unpack a submission into the output folder, unless the same files are there already."""
    if entry.source is None or entry.refused:
        return Submission(entry, refused=entry.refused)
    kept = files_of(entry, out)
    scratch = kept.with_name(f".{entry.folder}.new")
    unpacking.discard(scratch)
    fresh = scratch / "files"
    try:
        remark = apart(unpacking.take, entry.source, fresh, entry.only, entry.trusted)
        digest = unpacking.digest(fresh)
        if not kept.is_dir() or unpacking.digest(kept) != digest:
            unpacking.discard(kept)
            fresh.rename(kept)
    except SubmissionRefused as error:
        unpacking.discard(kept)
        files = ", ".join(shown_part(part.rstrip("/")) for part in entry.only[: unpacking.MOST_SHOWN])
        several = f" ({len(entry.only)} files have the name of this student: {files})" * (len(entry.only) > 1)
        return Submission(entry, refused=f"{error}{several}")
    finally:
        unpacking.discard(scratch)
    return Submission(entry, digest, remark=remark)


def open_folder(journal: Journal, request: GradeOptions, there: list[Submission]) -> JournalHeader:
    """Return the settings for grading this folder. Raises `BadUsage` if it was graded with other options before."""
    opened = journal.opened
    if opened and not request.lab and request.keyword is None and request.tests is None:
        asked = opened.catalogue
    else:
        labs = request.lab or _labs_found(request.out, there)
        asked = catalogue((*labs, *_hidden(request.tests)), request.keyword)
    settings = Settings(
        tuple(test.test for test in asked),
        request.repeat,
        request.until_confident,
        request.policy,
        request.patience,
        request.reference,
    )
    if opened is None:
        opened = JournalHeader(settings, asked, now())
        journal.add(opened)
    elif opened.settings != settings:
        raise BadUsage(
            f"the submissions in {request.out} are graded by other tests or options "
            f"({_differences(opened.settings, settings)}): use the same again, or another --out"
        )
    return opened


def _hidden(folder: Path | None) -> list[str]:
    """Return the files of tests in this folder. Raises `BadUsage` if they cannot be used as hidden tests."""
    files = sorted(folder.resolve().glob("test_*.py")) if folder else []
    if folder and not files:
        raise BadUsage(f"there are no tests in {folder}: their files are called test_*.py")
    if any(file.resolve().is_relative_to(root().resolve()) for file in files):  # see `grades.is_hidden`
        raise BadUsage(
            f"move {folder} out of {root()}: tests in there are public, and students would see their messages"
        )
    names = Counter(name for file in files for name in re.findall(r"def (test_\w+)", file.read_text()))
    if names and max(names.values()) > 1:
        raise BadUsage(f"two tests in {folder} are called {names.most_common(1)[0][0]}: rename one of them")
    return [str(file) for file in files]


def _differences(old: Settings, new: Settings) -> str:
    told = []
    for name in old.__struct_fields__:
        before, after = getattr(old, name), getattr(new, name)
        if before != after:
            said = (f"{len(before)} tests", f"{len(after)}") if name == "tests" else (f"--{name} {before}", f"{after}")
            told.append(f"{said[0]} there, {said[1]} here")
    return "; ".join(told)


def _labs_found(out: Path, there: list[Submission]) -> tuple[str, ...]:
    """Return the labs that most submissions have. Raises `BadUsage` if there are none.

    One submission is not enough, because a student who adds a lab would then lower the percentages of all others.
    """
    found = []
    for each in there:
        if each.digest:
            with suppress(BadUsage):  # its grade will show this error
                found.append(packages(files_of(each.entry, out)))
    common = [suite for suite in SUITES if 2 * sum(suite.package in each for each in found) > len(found)]
    labs = tuple(dict.fromkeys(suite.lab for suite in common))
    if not labs:
        why = "the submissions have different labs" if found else "none of the submissions has a lab"
        raise BadUsage(f"{why}: name what they are graded by with --lab")
    return labs
