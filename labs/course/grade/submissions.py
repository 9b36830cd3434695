"""The submissions in an output folder: their copies, their teams, and whether their grades still hold."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from labs.course.grade import result_files
from labs.course.grade.grades import Grade, Outcome, corrected
from labs.course.grade.intake import StudentEntry
from labs.starter import unpacking
from labs.starter.apart import SubmissionRefused, apart
from labs.support.submission import packages
from labs.support.text import printable, readable, shortened, shown_part
from labs.support.usage import BadUsage


@dataclass(slots=True)
class Submission:
    """A submission that has no files, or whose files are in the output folder."""

    entry: StudentEntry
    digest: str = ""
    """The hash of its files, or "" if there are none."""
    refused: str = ""
    """Why it cannot be graded, or "" if it can."""
    remark: str = ""
    """The files that were left out of it, in words."""
    packages: tuple[str, ...] = ()
    """The packages of its labs."""

    @property
    def remarks(self) -> str:
        """All remarks about what was handed in, as one text."""
        return joined(self.entry.remark, self.remark)

    def without_files(self) -> tuple[Outcome, str]:
        """Return the outcome and the note of a submission that has no files."""
        return ("refused", self.refused) if self.refused else ("missing", "nothing was handed in")

    def is_graded_by(self, grade: Grade | None) -> bool:
        """Whether this grade holds: the submission has not changed, and the harness did not fail."""
        if grade is None or grade.digest != self.digest or grade.outcome == "broken":
            return False
        outcome, note = self.without_files()
        return bool(self.digest) or (grade.outcome, grade.note) == (outcome, joined(note, self.remarks))

    def labelled(self, results: Grade, old: Grade | None) -> Grade:
        """Return this student's grade, with the results of a team's run and the corrections of the `old` grade."""
        entry, note = self.entry, results.note
        if results.remark != self.remarks:  # a release's grade has its remark only in the note
            note = joined(note.removesuffix(results.remark or self.remark).removesuffix("; "), self.remarks)
        grade = replace(
            results,
            id=entry.id,
            name=entry.name,
            folder=entry.folder,
            source=readable(str(entry.source or "")),
            note=note,
            remark=self.remarks,
            late=entry.late,
            team=entry.team,
            unmatched=entry.unmatched,
        )
        return corrected(grade, old.corrections if old else [])


def joined(*notes: str) -> str:
    """Join the parts of a grade's note."""
    return "; ".join(printable(shortened(note)) for note in notes if note)


def teams(submissions: Iterable[Submission]) -> list[list[Submission]]:
    """Group the submissions that share one run. A student without a team or without files is alone in a group."""
    found: dict[str | tuple[str, str], list[Submission]] = {}
    for each in submissions:
        key = (each.entry.team, each.digest) if each.entry.team and each.digest else each.entry.id
        found.setdefault(key, []).append(each)
    return list(found.values())


def still_valid(submissions: Iterable[Submission], grades: Mapping[str, Grade]) -> dict[str, Grade]:
    """Return the grades that need no run, with today's names, teams and remarks. A new member gets the team's."""
    valid = {}
    for team in teams(submissions):
        graded = [grades[each.entry.id] for each in team if each.is_graded_by(grades.get(each.entry.id))]
        for each in team if graded else ():
            old = grades.get(each.entry.id)
            grade = replace(each.labelled(graded[0], old), before=old.before if old else None)
            valid[grade.id] = replace(grade, source=old.source) if old and each.is_graded_by(old) else grade
    return valid


def files_of(submission: StudentEntry | Grade, out: Path) -> Path:
    """Return the folder of a submission's files in an output folder."""
    return out.absolute() / result_files.SUBMISSIONS / submission.folder


def take_in(entry: StudentEntry, out: Path) -> Submission:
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
    submission = Submission(entry, digest, remark=remark)
    with suppress(BadUsage):  # its grade will show this error
        submission.packages = tuple(packages(kept))
    return submission
