"""Collect what class lists, commits and platforms say about the time of each hand-in. `ledger.arrivals` weighs it."""

from msgspec.structs import replace

from labs.grade.intake import dates
from labs.grade.ledger import hand_ins
from labs.grade.ledger.facts import Clues, Collected, ListedExtension
from labs.grade.ledger.rules import Ledger, Student
from labs.grade.running.submissions import Submission
from labs.support.text import shown_part


def collected(before: Ledger, after: Ledger, there: list[Submission], time: float) -> Collected:
    """Return what is new in the submissions of a call. `after` has their hand-ins, and `before` does not."""
    fact = Collected(time)
    for submission in there:
        name = submission.entry.id
        if (student := after.students.get(name)) is None:
            continue
        extension = _extension(submission.entry.listed_extension)
        if submission.entry.has_row and extension != student.listed_extension:
            fact.extensions[name] = extension
        found = _clues(submission, student, before.students.get(name))
        if new := {number: clues for number, clues in found.items() if clues != student.clues.get(number, Clues())}:
            fact.clues[name] = new
    return fact


def _extension(text: str) -> ListedExtension:
    try:
        days, until = dates.extension(text) if text else (0.0, "")
    except dates.UnclearTime:
        return ListedExtension(shown_part(text))
    return ListedExtension(text, days, until) if days or until else ListedExtension()


def _clues(submission: Submission, student: Student, earlier: Student | None) -> dict[int, Clues]:
    """Return the clues by the number of the hand-in. The first time of each kind stays, as the files are the same."""
    work, entry, now = submission.work(), submission.entry, student.work
    number = hand_ins.number_of(work, student.history)
    if not number or not work.digest:
        return {}
    known = student.clues.get(number, Clues())
    clues = replace(
        known,
        commit=known.commit or submission.commit,
        unreadable=_unreadable(submission),
        other_uploads=tuple(sorted({*known.other_uploads, *entry.upload.other_times})),
    )
    listed = _time(entry.listed_time)
    others = {other: student.clues.get(other, Clues()).listed for other in range(1, len(student.history) + 1)}
    if listed and not work.time and not known.listed and listed not in others.values():  # or the list is out of date
        had = earlier.history[number - 1 : number] if earlier else ()
        is_from_release = any(each.other_labs is None for each in had)  # its grade must not change without a question
        has_rival = any(
            other != number and student.history[other - 1].platform == "Moodle" and not time
            for other, time in others.items()
        )
        counts = work.platform == "Moodle" and not is_from_release and not has_rival
        clues = replace(clues, listed=listed, listed_counts=counts)
    found = {number: clues}
    if work.time and not now.time and (work.content, work.platform) == (now.content, now.platform):
        found[student.number] = replace(student.clues_of(now), same_files=work.time)
    return found


def _time(text: str) -> str:
    try:
        return dates.read(text).iso
    except dates.UnclearTime:
        return ""


def _unreadable(submission: Submission) -> str:
    entry = submission.entry
    if entry.upload.unread_time:
        return f"the time {shown_part(entry.upload.unread_time)!r} in the download"
    if entry.listed_time and not _time(entry.listed_time):
        return f"the time {shown_part(entry.listed_time)!r} in the class list"
    return f"its last commit ({submission.commit_error})" if submission.commit_error else ""
