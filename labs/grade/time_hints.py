"""Collect what rosters, commits and platforms say about the time of each hand-in.

`ledger.arrival_times` weighs these hints.
"""

from contextlib import suppress

from msgspec.structs import replace

from labs.grade.intake import dates, platforms
from labs.grade.intake.platforms.download_format import LatenessSource
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import counted_hand_in
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Collected, ListedExtension, TimeHints, Work
from labs.grade.ledger.student import Student
from labs.grade.running.copy_submissions import Submission
from labs.support.text import shown_part


def collect_time_hints(
    before: Ledger, after: Ledger, submissions: list[Submission], has_roster_option: bool, time: float
) -> Collected:
    """Return the new hints and extensions in the submissions that one `lab grade` has found.

    The ledger `after` has the hand-ins of these submissions, and `before` is the ledger from before this command.

    `has_roster_option` says whether the command was given a roster. If not, it uses the folder's copy of an earlier
    list, whose times say nothing about work that came later.
    """
    fact = Collected(time)
    for submission in submissions:
        entry = submission.entry
        if (student := after.students.get(entry.id)) is None:
            continue
        extension = _extension(entry.listed_extension)
        if entry.has_row and extension != student.listed_extension:
            fact.extensions[entry.id] = extension
        work = counted_hand_in.as_known(submission.work(), student.history)
        number = counted_hand_in.number_of(work, student.history)
        if not (number and submission.digest):
            continue
        old_hints = student.hints.get(number, TimeHints())
        hints = _with_submission(old_hints, submission, student, number)
        was_graded_without = any(each.awaits_time_hints for each in before.history(entry.id)[number - 1 : number])
        if not entry.upload.time and (has_roster_option or was_graded_without):
            hints = _without_later_copy(hints, entry.later_times)
            hints = _with_list(hints, entry, student, number, may_count=not was_graded_without)
        if hints != old_hints:
            fact.hints[entry.id] = {number: hints}
    return fact


def _extension(text: str) -> ListedExtension:
    try:
        days, until = dates.parse_extension(text) if text else (0.0, "")
    except dates.TimeParseError:
        return ListedExtension(shown_part(text))
    return ListedExtension(text, days, until) if days or until else ListedExtension()


def _with_submission(hints: TimeHints, submission: Submission, student: Student, number: int) -> TimeHints:
    """Return `hints` with what the download and the student's Git repository say about hand-in `number`.

    If `hints` already has the time of a commit, that time stays: the hand-in had the same files then.
    """
    upload = submission.entry.upload
    unreadable = f"its last commit ({submission.commit_error})" if submission.commit_error else ""
    if upload.unread_time:
        unreadable = f"the time {shown_part(upload.unread_time)!r} in the download"
    time_in_download = "" if student.history[number - 1].time else upload.time
    return replace(
        hints,
        commit=hints.commit or submission.commit,
        in_download=hints.in_download or time_in_download,
        unreadable=unreadable,
        other_uploads=tuple(sorted({*hints.other_uploads, *upload.other_times})),
    )


def _with_list(hints: TimeHints, entry: StudentEntry, student: Student, number: int, may_count: bool) -> TimeHints:
    """Return `hints` with the time in the student's row of the roster.

    The list shows the time of the student's newest upload, which need not be hand-in `number`. If `may_count` is false,
    the time can raise a question, but does not become the time of the hand-in.
    """
    is_timed_by_list = _is_timed_by_list(student.history[number - 1])
    if not entry.listed_time:
        return replace(hints, is_listed_as_missing=is_timed_by_list and entry.is_listed_as_missing and not hints.listed)
    try:
        time = dates.parse_time(entry.listed_time).iso
    except dates.TimeParseError:
        return replace(hints, unreadable_in_list=shown_part(entry.listed_time))
    hints = replace(hints, unreadable_in_list="", is_listed_as_missing=False)
    others = [work for other_number, work in enumerate(student.history, 1) if other_number != number]
    if time == hints.listed:  # staff may have corrected the due date on the platform
        return replace(hints, late_mark=entry.late_mark)
    if any(time == student.hints_of(work).listed for work in others):
        return hints  # we have seen this list before
    if hints.listed:
        return replace(hints, relisted=time)
    may_be_of_other_hand_in = any(_may_have_time(work, student.hints_of(work), time) for work in others)
    is_time_of_this_hand_in = may_count and is_timed_by_list and not may_be_of_other_hand_in
    return replace(hints, listed=time, listed_counts=is_time_of_this_hand_in, late_mark=entry.late_mark)


def _without_later_copy(hints: TimeHints, later_times: tuple[str, ...]) -> TimeHints:
    """Forget the time from an earlier roster, if it has turned out to be that of a partner's later upload."""
    for written in later_times:
        with suppress(dates.TimeParseError):
            if dates.parse_time(written).iso == hints.listed:
                return replace(hints, listed="", listed_counts=False, relisted="")
    return hints


def _may_have_time(work: Work, hints: TimeHints, time: str) -> bool:
    """Whether a time in the roster may be that of this hand-in."""
    return time == hints.relisted or (_is_timed_by_list(work) and not hints.listed)


def _is_timed_by_list(work: Work) -> bool:
    """Whether this hand-in is from a platform that has its times only in the roster."""
    return platforms.named(work.platform).download.lateness is LatenessSource.TIME_IN_CLASS_LIST
