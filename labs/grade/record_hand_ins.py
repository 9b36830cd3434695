"""Turn the submissions of one `lab grade` into facts, and tell staff what each of them does."""

import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.archives.unpacking import abbreviated_list
from labs.grade import current_work, time_hints
from labs.grade.current_work import WorkByStudent
from labs.grade.intake import kept_columns
from labs.grade.intake.find_submissions import lines_by_team
from labs.grade.ledger import compute_grades, counted_hand_in, deadlines
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import DatesChanged, Dropped, HandedIn, SetAside, Withdrawn, Work
from labs.grade.ledger.journal import now
from labs.grade.ledger.student import Student
from labs.grade.plan import Plan
from labs.grade.running.copy_submissions import Submission
from labs.support.exit_status import BadUsage

_REFUSED_FOR_OTHER_FILES: Final = re.compile("it has labs in several folders|it has more than|both .* have this lab's")


def record(
    plan: Plan, received: list[Submission], graded: set[str], sources: Sequence[Path], has_labels: bool, handed_in: str
) -> None:
    """Add the `received` submissions to a plan. Raises `BadUsage`.

    `has_labels` is false if they lack the students' names and teams, because the roster could not be used. `handed_in`
    is the time of `--handed-in`, or "".
    """
    before, note = plan.ledger.after(), plan.journal.note
    if received:
        attempts = _attempts(received, graded, before)
        found = _newest(attempts, received, before, handed_in)
        dropped, listed_sources = _compare_rosters(plan, received)
        found = _without_dropped(found, dropped, before)
        searched = [*sources, *current_work.replaced_downloads(found, before)]
        works = current_work.current_works(found, before, searched, set() if sources else listed_sources, has_labels)
        plan.lines += [*_lines(_replaced_work(found, works, before, sources)), *_about_repositories(received, found)]
        known, time = before.works, now()
        for old in current_work.withdrawn(works, known, searched) if has_labels else ():
            plan.lines.append(f"{old.id} matched no student and is no longer there, so its grade is dropped")
            note(Withdrawn(old.id, time))
        if others := _other_new_attempts(found, attempts, before):
            note(SetAside(others, time))
        if changed := [work for name, work in works.items() if work != known.get(name)]:
            note(HandedIn(changed, time))
        _set_aside(plan, current_work.set_aside(found, works, before, has_labels))
        collected = time_hints.collect_time_hints(before, plan.ledger, received, plan.roster is not None, time)
        if collected.hints or collected.extensions:
            note(collected)
    if handed_in and (students := _students_to_redate(plan, before, received, handed_in)):
        note(DatesChanged([], dict.fromkeys(students, handed_in), now()))


def _newest(attempts: dict[str, list[Work]], received: list[Submission], ledger: Ledger, time: str) -> dict[str, Work]:
    """Return each student's newest attempt. If it is new and has no time, it gets the `time` of `--handed-in`."""
    newest = {name: counted_hand_in.newest(works) for name, works in attempts.items()}
    found = current_work.with_platform_teams(newest, ledger)
    undatable = {each.entry.id for each in received if _was_refused(each, ledger)}
    for name, work in found.items():
        if _needs_time(work) and not ledger.number_of(work) and name not in undatable:
            found[name] = replace(work, dated=time)
    return found


def _about_repositories(received: list[Submission], found: WorkByStudent) -> Iterator[str]:
    if moved_on := [each.entry.id for each in received if each.has_moved_on]:
        yield f"Changes that the graded tests do not use are ignored for {abbreviated_list(moved_on)}"
    yield from _lines(
        (found[each.entry.id], f"the new attempt changes {abbreviated_list(list(each.changed))}")
        for each in received
        if each.changed and found[each.entry.id].is_usable
    )


def _attempts(received: list[Submission], graded: set[str], ledger: Ledger) -> dict[str, list[Work]]:
    """Return all attempts of each student in the submissions of this command."""
    attempts = {}
    for submission in received:
        history = ledger.history(submission.entry.id)
        works = [attempt.work(graded) for attempt in (*submission.others, submission)]
        attempts[submission.entry.id] = [counted_hand_in.as_known(work, history) for work in works]
    return attempts


def _other_new_attempts(found: WorkByStudent, attempts: dict[str, list[Work]], ledger: Ledger) -> list[Work]:
    """Return the attempts that are neither in the ledger nor the student's work in `found`."""
    others = []
    for name, newest in found.items():
        others += [work for work in attempts.get(name, ()) if not counted_hand_in.are_same(work, newest)]
    return [work for work in others if not ledger.number_of(work)]


def _without_dropped(found: WorkByStudent, dropped: set[str], ledger: Ledger) -> dict[str, Work]:
    """Return `found` without the work of the students who have left the class.

    New, unmatched work under the name of such a student may belong to the former team. So it stays, with another id.
    """
    their_files: set[str] = set()
    for name in dropped:
        their_files.update(_file(work) for work in ledger.students[name].history)
    works = {}
    for name, work in found.items():
        if work.unmatched and _file(work) in their_files:
            continue
        if name not in dropped:
            works[name] = work
        elif work.unmatched and ledger.members(ledger.students[name].work.team):
            stray = replace(work, id=f"{name} (dropped)", folder=f"{work.folder}~dropped")
            works[stray.id] = stray
    return works


def _students_to_redate(plan: Plan, before: Ledger, received: list[Submission], time: str) -> list[str]:
    """Return the students whose already recorded work gets the `time` of `--handed-in`. Raises `BadUsage`.

    New work has got this time already. Recorded work gets it only if the command has found no new work, because a
    folder of mailed work may also hold the hand-ins of other days. It also does not get a time that was used for it
    before. If all the work has a time already, `time` corrects the one that staff have named before, unless the work
    is in repositories.
    """
    after = plan.ledger
    works = [submission.work() for submission in received if not _was_refused(submission, before)]
    works = [work for work in works if _needs_time(work) and work.id in after.students]
    is_repeated = any(time in before.students[work.id].used_times for work in works if work.id in before.students)
    if not all(before.number_of(work) for work in works):
        return []
    if is_repeated:
        plan.lines.append(f"No work is new, and --handed-in {time} was used before. So no time changes")
        return []
    if not works and any(each.refused for each in received):  # the command reports the refusal instead
        return []
    counting = [work for work in works if counted_hand_in.are_same(work, after.students[work.id].work)]
    if without_time := [work.id for work in counting if _lacks_time(after, after.students[work.id])]:
        return without_time
    if any(each.has_moved_on or each.is_repository for each in received):
        # Staff collect repositories again and again, each time with the time of that day.
        plan.lines.append(
            "No work is new, so no time changes. To correct a time, use lab regrade with --student and --handed-in"
        )
        return []
    if counting and all(_is_copy_of_partner(before, work) for work in counting):
        return _with_earlier_time(plan, counting, time)
    return _to_correct(plan, counting, time)


def _is_copy_of_partner(ledger: Ledger, work: Work) -> bool:
    """Whether a team has these files from another place, and staff have named no time for them."""
    student = ledger.students[work.id]
    is_from_other_place = _first_source(work, student) != work.source
    return bool(work.team) and is_from_other_place and not student.times.get(student.number)


def _with_earlier_time(plan: Plan, works: list[Work], time: str) -> list[str]:
    """Return the students whose files have a later time so far. The others keep theirs."""
    ledger = plan.ledger
    students, lines = [], []
    for work in works:
        student = ledger.students[work.id]
        known = compute_grades.arrival(ledger, student, student.number).time
        if known and deadlines.local_time(time, ledger.deadline) < deadlines.local_time(known, ledger.deadline):
            students.append(work.id)
        else:
            lines.append((work, "these files arrived before, so they keep their time"))
    plan.lines += _lines(lines)
    return students


def _was_refused(submission: Submission, ledger: Ledger) -> bool:
    """Whether this may be a handout that was refused before, because of the files beside its `mine/`.

    The journal has no digest of refused work, so only staff can know whether it has changed since.
    """
    if not submission.is_handout:
        return False
    work, history = submission.work(), ledger.history(submission.entry.id)
    number = ledger.number_of(work) or len(history) + 1
    return number > 1 and _REFUSED_FOR_OTHER_FILES.match(history[number - 2].refused) is not None


def _lacks_time(ledger: Ledger, student: Student) -> bool:
    return compute_grades.arrival(ledger, student, student.number).days_late is None


def _to_correct(plan: Plan, works: list[Work], time: str) -> list[str]:
    """Return the students for whom `time` replaces the one that staff have named. Raises `BadUsage` if it is unclear.

    A student who first handed in the same files through another source keeps the old time, if that is earlier.
    """
    ledger, dated = plan.ledger, {}
    for work in works:
        student = ledger.students[work.id]
        if named_time := student.times.get(student.number):
            dated[work.id] = named_time
    if len(set(dated.values())) != 1:
        problem = "the work here has different times already" if dated else "no work here needs --handed-in"
        raise BadUsage(f"{problem}. Nothing has changed. Leave this option out, or use lab regrade with --student")
    students, lines = [], []
    for work in works:
        if work.id not in dated:
            continue
        is_later = deadlines.local_time(time, ledger.deadline) > deadlines.local_time(dated[work.id], ledger.deadline)
        if is_later and _first_source(work, ledger.students[work.id]) != work.source:
            lines.append((work, f"these files arrived before, so they keep their time, {dated[work.id]}"))
        else:
            students.append(work.id)
    plan.lines += _lines(lines)
    return students


def _first_source(work: Work, student: Student) -> str:
    """Return the first of the student's sources whose last hand-in is this work, or ""."""
    for source, last_hand_in in student.last_work_by_source.items():
        if counted_hand_in.are_same(last_hand_in, work):
            return source
    return ""


def _needs_time(work: Work) -> bool:
    """Whether `--handed-in` applies to this work. If a platform marks late work, the rest is assumed to be on time."""
    return bool(work.digest) and not work.time and (work.late or not work.platform_marks_late)


def _file(work: Work) -> str:
    return Path(work.label).name


def _compare_rosters(plan: Plan, received: list[Submission]) -> tuple[set[str], set[str]]:
    """Note and return who has left the class. Also return the sources that the earlier roster named in its paths."""
    dropped_before = {name for name, student in plan.ledger.students.items() if student.dropped}
    if not plan.roster:
        return dropped_before, set()
    known, listed, with_path = plan.ledger.works, set(), set()
    if (plan.journal.folder / kept_columns.ROSTER_FILE).is_file():
        earlier = kept_columns.read_copy(plan.journal.folder)
        lines = {name: line for line, name in earlier.folder_ids(known).items() if name in known}
        listed = lines.keys() | dropped_before
        with_path = {name for name, line in lines.items() if earlier.cell(earlier.rows_by_line[line], "path")}
    rows = {each.entry.id: each.entry.name for each in received if each.entry.has_row}
    # If a new row has the name of a student without a row, only this student's id has changed.
    names_in_new_rows = {rows[name] for name in rows.keys() - known.keys()}
    dropped = {name for name in listed - rows.keys() if known[name].name not in names_in_new_rows}
    if dropped != dropped_before:
        plan.journal.note(Dropped(sorted(dropped), now()))
    if newly_dropped := sorted(dropped - dropped_before):
        plan.lines.append(f"No longer in the roster, and so not exported: {', '.join(newly_dropped)}")
    return dropped, {known[name].source for name in with_path}


def _set_aside(plan: Plan, objections: Iterator[tuple[Work, counted_hand_in.Objection]]) -> None:
    """Record these hand-ins, and say why each of them does not count."""
    ledger, fact = plan.ledger, SetAside([], now())
    lines = []
    line_of_team: dict[str, str] = {}
    for new, objection in objections:
        student = ledger.students[new.id]
        number = ledger.number_of(new) or len(student.history) + 1
        text = f"attempt {number} ({new.label}) {objection.reason}"
        line = f"{text}. Attempt {student.number} ({student.work.label}) still counts"
        # The members of a team may have different names and numbers for the same hand-in.
        lines.append((new, line_of_team.setdefault(new.team, line) if new.team else line))
        if new.remark and new.labs == ():  # it may say where the lab is now
            lines.append((new, new.remark))
        if new.source not in student.last_work_by_source or not counted_hand_in.are_same(
            student.last_work_by_source[new.source], new
        ):
            fact.works.append(new)
        if not objection.is_certain:
            fact.questions[new.id] = text
    plan.lines += _lines(lines)
    if fact.works:
        plan.journal.note(fact)


def _replaced_work(
    found: WorkByStudent, works: WorkByStudent, ledger: Ledger, sources: Sequence[Path]
) -> Iterator[tuple[Work, str]]:
    """Yield a line for each student whose graded work is replaced or gone.

    So staff can notice if a file has the name of the wrong student.
    """
    for name, old in sorted(ledger.works.items()):
        new = works.get(name)
        if new is None or not old.digest:
            continue
        if new.digest == old.digest:
            if found[name].is_missing and current_work.is_from(new, sources) and not new.team:
                yield new, f"{old.source} no longer has this work. It still counts"
        elif new.source not in ("", old.source) and not new.unmatched:
            yield new, f"{new.source} replaces {old.source}"
        else:
            yield new, "the files have changed" if new.digest else "there are no files to grade any more"


def _lines(lines: Iterable[tuple[Work, str]]) -> list[str]:
    return lines_by_team((work.id, work.team, text) for work, text in lines)
