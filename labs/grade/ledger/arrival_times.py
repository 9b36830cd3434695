"""When a hand-in arrived, and how we know. This module has no clock and no IO.

Invariant: a hand-in counts as punctual only if a time shows that, or if nothing at all points to lateness. In the
second case, it is marked as assumed. Students set the dates of their commits, so a commit can only raise a doubt.
"""

from collections.abc import Iterator
from typing import NamedTuple

from labs.grade.ledger import deadlines, late_marks
from labs.grade.ledger.facts import Deadline, Extension, TimeHints, Work


class ArrivalEvidence(NamedTuple):
    """All that a folder knows about the time of one hand-in."""

    work: Work
    named: str
    """The time that staff have named, or ""."""
    hints: TimeHints
    found_at: float
    """When a command first saw the hand-in, in seconds since 1970. 0 if that is unknown."""
    came_first: bool
    """Whether it came with the folder's first `lab grade`."""
    trusts_list: bool
    """Whether staff have said that the roster's times are right, whatever its late marks say."""


class Arrival(NamedTuple):
    """When a hand-in arrived and how late it is, as far as its `ArrivalEvidence` shows."""

    time: str = ""
    """When it was handed in, or "". If there is a due date, the time is in the zone of the due date."""
    source: str = ""
    """Where `time` comes from, in words. If `time` is "", this may say why the work still counts as punctual."""
    days_late: int | None = None
    """None if there is no due date, or if we cannot know."""
    is_assumed: bool = False
    doubt: str = ""
    """Why staff have to name the time, or ""."""
    likely: str = ""
    """If there is a `doubt`: the time at which the work was probably handed in, or ""."""
    is_contradicted: bool = False
    """Whether the `doubt` is that the roster's time does not fit its own late mark."""


def arrival(evidence: ArrivalEvidence, deadline: Deadline, extension: Extension | None) -> Arrival:
    """Return when a hand-in arrived, and how late that is for a student with this extension."""
    work, hints = evidence.work, late_marks.with_corrected_zone(evidence.hints, evidence.found_at, deadline, extension)
    evidence = evidence._replace(hints=hints)
    time, source = _time(evidence, deadline)
    if not deadline.due:
        return Arrival(time, source)
    if time:
        arrived = Arrival(deadlines.format_time(time, deadline), source, deadlines.days_late(time, deadline, extension))
        if evidence.named or work.time:
            return arrived
        return _from_list(arrived, evidence, deadline, extension)
    if _was_here(evidence, deadline, extension) and not _is_marked(work, deadline, extension):
        return Arrival(source="it was here before the due date", days_late=0)
    if doubt := next(_doubts(work, hints, deadline, extension), None):
        return doubt
    if work.unknown_origin:
        return Arrival(doubt=f"{work.unknown_origin}, and has no time. Grading its download again may be enough")
    if work.platform_marks_late:
        source = f"assumed to be on time, because {work.platform} has not marked it"
        return Arrival(source=source, days_late=0, is_assumed=True)
    if evidence.came_first:
        return Arrival(source="assumed to be on time", days_late=0, is_assumed=True)
    return Arrival(doubt="was first seen after the due date, but has no time", likely=_listed_time(hints, deadline))


def _listed_time(hints: TimeHints, deadline: Deadline) -> str:
    return deadlines.format_time(hints.listed, deadline) if hints.listed else ""


def _time(evidence: ArrivalEvidence, deadline: Deadline) -> tuple[str, str]:
    """Return the time of the hand-in from the most reliable source, and that source in words. Both may be ""."""
    work, hints = evidence.work, evidence.hints
    if evidence.named:
        return evidence.named, "named by staff"
    if work.time:
        return work.time, f"from {work.platform}"
    if not hints.listed_counts:
        return "", ""
    if deadline.due and deadlines.is_after(hints.listed, evidence.found_at, deadline):
        # We saw these files before the time in the roster. So that time must belong to a later upload.
        return "", ""
    return hints.listed, "from the roster"


def _from_list(arrived: Arrival, evidence: ArrivalEvidence, deadline: Deadline, extension: Extension | None) -> Arrival:
    """Check an arrival whose time comes from the roster against other evidence."""
    if not evidence.trusts_list and (doubtful := _contradiction(arrived, evidence, deadline, extension)):
        return doubtful._replace(is_contradicted=True)
    if relisted := evidence.hints.relisted:
        # The same files may have been uploaded again, or the first list may have been that of another lab.
        changes_days_late = deadlines.days_late(relisted, deadline, extension) != arrived.days_late
        if changes_days_late and not _was_here(evidence, deadline, extension):
            other = deadlines.format_time(relisted, deadline)
            doubt = f"has the time {arrived.time} in one roster, and {other} in a later one"
            return arrived._replace(doubt=doubt, likely=other)
    return arrived


def _contradiction(
    arrived: Arrival, evidence: ArrivalEvidence, deadline: Deadline, extension: Extension | None
) -> Arrival | None:
    """Return a doubt if the list's time does not fit its late mark. A penalty stays only if both call the work late."""
    rest = f"although the roster has the time {arrived.time}"
    marked = late_marks.marked_time(evidence.hints.late_mark, deadline, extension)
    if marked is None:
        is_marked = _is_marked(evidence.work, deadline, extension) and not evidence.hints.relisted
        if is_marked and not arrived.days_late:
            return Arrival(doubt=f"is marked as late, {rest}", likely=arrived.time)
        return None
    if late_marks.fits(arrived.time, marked, deadline, extension):
        return None
    if not deadlines.days_late(marked.likely, deadline, extension):
        return Arrival(doubt=f"is marked as on time, {rest}", likely=arrived.time)
    if not arrived.days_late:
        return Arrival(doubt=f"is marked as late, {rest}. The mark gives about {marked.likely}", likely=marked.likely)
    doubt = f"has the time {arrived.time} in the roster, but its late mark gives about {marked.likely}"
    return arrived._replace(doubt=doubt, likely=marked.likely)


def _was_here(evidence: ArrivalEvidence, deadline: Deadline, extension: Extension | None) -> bool:
    """Whether we had the files by the student's due date."""
    return bool(evidence.found_at) and not deadlines.days_late(
        deadlines.from_timestamp(evidence.found_at), deadline, extension
    )


def _is_marked(work: Work, deadline: Deadline, extension: Extension | None) -> bool:
    """Whether the work is marked as late, and the student has no extension that could explain the mark."""
    return work.late and deadlines.extended_due_date(deadline, extension) == deadlines.extended_due_date(deadline, None)


def _doubts(work: Work, hints: TimeHints, deadline: Deadline, extension: Extension | None) -> Iterator[Arrival]:
    """Yield the signs that work without a time is late, the strongest first."""
    signs = (
        (hints.relisted or hints.listed, "the roster shows"),
        (hints.in_download, "its name in the download shows"),
        (hints.commit, "its last commit is from"),
    )
    for time, words in signs:
        if time and deadlines.days_late(time, deadline, extension):
            likely = deadlines.format_time(time, deadline)
            yield Arrival(doubt=f"has no time, but {words} {likely}, after the due date", likely=likely)
    if hints.unreadable:
        yield Arrival(doubt=f"has no time, because we cannot read {hints.unreadable}")
    if written := hints.unreadable_in_list:
        yield Arrival(doubt=f"has no time, because we cannot read the time {written!r} in the roster")
    if hints.is_listed_as_missing:
        yield Arrival(doubt="has no time, because the roster shows no submission. A fresh one may have it")
    if work.late:
        yield Arrival(doubt="is marked as late, but has no time", likely=_listed_time(hints, deadline))
