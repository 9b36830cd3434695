"""Turn the submissions of one `lab grade` into facts, and tell staff what each of them does."""

from collections.abc import Iterator, Sequence
from functools import reduce
from pathlib import Path

from msgspec.structs import replace

from labs.course import Course
from labs.grade import clues
from labs.grade.intake import roster
from labs.grade.ledger import deadlines, hand_ins, rules
from labs.grade.ledger.facts import Dropped, Fact, HandedIn, SetAside, Withdrawn, Work
from labs.grade.ledger.journal import now
from labs.grade.ledger.rules import Ledger
from labs.grade.running import submissions
from labs.grade.running.submissions import Submission, Works
from labs.support.text import visible
from labs.support.usage import BadUsage


def facts(
    course: Course,
    ledger: Ledger,
    there: list[Submission],
    sources: Sequence[Path],
    has_labels: bool,
    earlier_list: Path | None,
    handed_in: str,
) -> list[Fact]:
    """Return the new facts. If this call has a class list, `earlier_list` is the folder's copy of the last one."""
    graded = graded_packages(course, ledger)
    attempts = {}
    for each in there:
        history = ledger.history(each.entry.id)
        attempts[each.entry.id] = [hand_ins.as_known(one.work(graded), history) for one in (*each.others, each)]
    found = submissions.with_platform_teams({name: _newest(works) for name, works in attempts.items()}, ledger)
    found |= {
        name: replace(work, dated=handed_in)
        for name, work in found.items()
        if _needs_time(work) and not ledger.number_of(work)
    }
    gone = {name for name, student in ledger.students.items() if student.dropped}
    dropped = _dropped(there, ledger, gone, earlier_list) if earlier_list else gone
    found = _without_dropped(found, dropped, ledger)
    works, known, time = submissions.current(found, ledger, sources, has_labels), ledger.works, now()
    _announce(found, works, ledger, sources)
    new: list[Fact] = [Dropped(sorted(dropped), time)] if dropped != gone else []
    for old in submissions.withdrawn(works, known, sources) if has_labels else ():
        print(visible(f"{old.id} matched no student and is no longer there, so its grade is dropped"))
        new.append(Withdrawn(old.id, time))
    several = (work for name in found for work in attempts.get(name, ()) if not hand_ins.are_same(work, found[name]))
    if others := [work for work in several if not ledger.number_of(work)]:
        new.append(SetAside(others, time))
    if changed := [work for name, work in works.items() if work != known.get(name)]:
        new.append(HandedIn(changed, time))
    aside = _set_aside(submissions.set_aside(found, works, ledger, has_labels), ledger.after(*new))
    if aside.works:
        new.append(aside)
    after = ledger.after(*new)
    collected = clues.collected(ledger, after, there, earlier_list is not None, time)
    if new or collected.clues or collected.extensions or _awaited(after) != _awaited(after.after(collected)):
        new.append(collected)
    return new


def _without_dropped(found: Works, dropped: set[str], ledger: Ledger) -> dict[str, Work]:
    """Leave out the work of students who have left the class. New work under such a name may be that of their team."""
    labels = {_file(work) for name in dropped for work in ledger.students[name].history}
    works = {}
    for name, work in found.items():
        if work.unmatched and _file(work) in labels:
            continue
        if name not in dropped:
            works[name] = work
        elif work.unmatched and ledger.members(ledger.students[name].work.team):
            stray = replace(work, id=f"{name} (dropped)", folder=f"{work.folder}~dropped")
            works[stray.id] = stray
    return works


def _awaited(ledger: Ledger) -> list[str]:
    return [name for name, student in ledger.students.items() if rules.is_awaited(ledger, student)]


def graded_packages(course: Course, ledger: Ledger) -> set[str]:
    """Return the packages whose tests a folder has."""
    assert ledger.header
    return {suite.package for test in ledger.header.catalogue if (suite := course.suite_named(test.suite))}


def to_date(before: Ledger, after: Ledger, there: list[Submission], time: str) -> list[str]:
    """Return the students whose known work gets the `time` of `--handed-in`. Raises `BadUsage` if that is unclear.

    New work has this time already. The folder `mailed` may also have the work of other days, so known work gets it only
    from a call without new work that does not repeat an earlier one. If nothing lacks a time, it corrects one.
    """
    works = [work for each in there if _needs_time(work := each.work()) and work.id in after.students]
    is_repeated = any(time in before.students[work.id].used_times for work in works if work.id in before.students)
    if not all(before.number_of(work) for work in works):
        return []
    if is_repeated:
        print(f"No work is new, and --handed-in {time} was used before. So no time changes")
        return []
    if not works and any(each.refused for each in there):  # the call reports that instead
        return []
    counting = [(work, each) for work in works if hand_ins.are_same(work, (each := after.students[work.id]).work)]
    if unknown := [work.id for work, each in counting if rules.arrival(after, each, each.number).days_late is None]:
        return unknown
    dated = {work.id: earlier for work, each in counting if (earlier := each.times.get(each.number))}
    if len(set(dated.values())) != 1:
        problem = "the work here has different times already" if dated else "no work here needs --handed-in"
        raise BadUsage(f"{problem}. Nothing has changed. Leave this option out, or use lab regrade with --student")
    students = []
    for work, each in counting:
        if work.id not in dated:
            continue
        first_place = next((source for source, seen in each.places.items() if hand_ins.are_same(seen, work)), "")
        is_later = deadlines.local(time, after.deadline) > deadlines.local(dated[work.id], after.deadline)
        if is_later and first_place != work.source:
            print(visible(f"{work.id}: these files came before, so they keep their time, {dated[work.id]}"))
        else:
            students.append(work.id)
    return students


def _needs_time(work: Work) -> bool:
    return bool(work.digest) and not work.time and (work.late or work.platform != "Canvas")


def _newest(attempts: list[Work]) -> Work:
    """Return the attempt that would count if each had been graded in its turn."""
    return reduce(
        lambda old, new: old if hand_ins.objection(new, old, [old], {}) or (old.digest and not new.digest) else new,
        attempts,
    )


def _file(work: Work) -> str:
    return Path(work.label).name


def _dropped(there: list[Submission], ledger: Ledger, gone: set[str], earlier_list: Path) -> set[str]:
    """Return the students who had a row in an earlier class list, and have none in this one."""
    if not earlier_list.is_file():
        return set()
    known = ledger.works
    listed = {name for _, name in roster.read(earlier_list).students([name] for name in known)}
    rows = {each.entry.id: each.entry.name for each in there if each.entry.has_row}
    newcomers = {rows[name] for name in rows.keys() - known.keys()}  # with a known name, only the id has changed
    dropped = {name for name in ((listed | gone) & known.keys()) - rows.keys() if known[name].name not in newcomers}
    if dropped - gone:
        print(visible(f"No longer in the class list, and so not exported: {', '.join(sorted(dropped - gone))}"))
    return dropped


def _set_aside(objections: Iterator[tuple[Work, hand_ins.Objection]], ledger: Ledger) -> SetAside:
    fact = SetAside([], now())
    for new, objection in objections:
        student = ledger.students[new.id]
        text = f"hand-in {ledger.number_of(new) or len(student.history) + 1} ({new.label}) {objection.reason}"
        print(visible(f"{new.id}: {text}. Hand-in {student.number} ({student.work.label}) still counts"))
        if new.source not in student.places or not hand_ins.are_same(student.places[new.source], new):
            fact.works.append(new)
        if not objection.is_certain:
            fact.questions[new.id] = text
    return fact


def _announce(found: Works, works: Works, ledger: Ledger, sources: Sequence[Path]) -> None:
    """Name each work that replaces earlier work, or is no longer there. It could have the name of another student."""
    for name, old in rules.grades(ledger).items():
        new = works.get(name)
        if new is None or not old.digest:
            continue
        if new.digest == old.digest:
            if found[name].is_missing and submissions.is_from(new, sources) and not new.team:
                print(visible(f"{name}: {old.source} no longer has this work. It keeps its {old.points:g} points"))
        elif new.source not in ("", old.source) and not new.unmatched:
            print(visible(f"{name}: {new.source} replaces {old.source}, which got {old.points:g} points"))
        else:
            change = "the files have changed" if new.digest else "there are no files to grade any more"
            print(visible(f"{name}: {change}. The earlier ones got {old.points:g} points"))
