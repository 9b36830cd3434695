"""Read a journal of any format as today's events. Named fields tell other modules what was never recorded.

* Format 1, up to 0.9.0, has no line with its number. The older a release, the less it recorded, and the first
  ones stored whole grades. What they have exported stays final.
* Format 2 has today's events, but may repeat a `Work` of format 1.

Old lines stay in the file, and are converted whenever it is read. The first command that writes adds the number of
today's format, together with what can only be known at the time of the upgrade.
"""

from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from labs.course import Course
from labs.course.version_hash import test_versions
from labs.grade.intake.points_column import is_blank
from labs.grade.ledger import compute_grades, counted_hand_in, deadlines, facts, finality, points_scale
from labs.grade.ledger.compute_grades import Ledger, grade_so_far
from labs.grade.ledger.export_history import CellHistory, ExportedGrade
from labs.grade.ledger.facts import Adjustment, Fact, JournalHeader, Regraded, TakenOver, Tested, Work
from labs.grade.ledger.grades import Grade, catalogue_points, is_hidden, rescale
from labs.grade.ledger.grading_paths import MovedTests, hidden_folder, resume_course
from labs.grade.ledger.journal import (
    FORMAT,
    JOURNAL_FILE,
    Batch,
    ChangesListed,
    GradesShown,
    GradingStarted,
    Journal,
    JournalEvent,
    JournalFormat,
    RosterUsed,
    exports,
    last_places,
    results_in,
)
from labs.grade.ledger.result_questions import without_verdict
from labs.grade.output.publishing import prepare
from labs.grade.output.result_files import ROSTER_FILE
from labs.support.exit_status import BadUsage
from labs.support.gc_tuning import gc_disabled

_RELEASED_SIZES: Final = {
    "viewservice": {21: 30, 24: 30},
    "pbservice": {43: 70, 56: 70},
    "paxos": {42: 45, 49: 49},
    "paxosrsm": {17: 17, 18: 18},
    "kvpaxos": {31: 38, 33: 33},
    "shardmaster": {37: 40, 39: 41},
    "shardkv": {36: 60, 44: 59},
    "durability": {26: 50},
    "sharddurability": {12: 24},
    "counter": {7: 100},
}
"""For each suite, `{number of tests: their points}` in the two releases that did not record the selection of tests."""
_NEVER_EXPORTED: Final = ("choices", "owner", "not tested")
"""Earlier releases held a grade back for these kinds of question, too."""
_NEVER_ASKED: Final = ("no work", "not run", "other tests", "team 0", "newer upload", "no points", "zero")
"""The beginnings of the keys of the questions that an earlier release did not ask about a grade that it exported."""


class _Kind(msgspec.Struct):
    event: str


class _Graded(msgspec.Struct):
    """A whole grade, as the first releases stored it."""

    grade: Grade


class _Rescaled(msgspec.Struct):
    header: JournalHeader
    grades: list[Grade]


class _Collected(facts.Collected, tag="collected"):
    is_whole_class: bool = False
    """Whether the command found the work of most students."""


class _CorrectedWithoutTeams(facts.Corrected, tag="corrected"):
    """These corrections do not say for which team staff made them."""


_Stored = JournalEvent | _Graded
_LINE: Final = msgspec.json.Decoder(JournalEvent | Batch)


@gc_disabled()  # a large class has millions of objects, and none of them is garbage
def open_journal(course: Course, out: Path, hidden: Path | None = None, resumes_course: bool = False) -> Journal:
    """Read the journal of a folder, if it has one, and write nothing. Raises `BadUsage`.

    `hidden` is the new place of the folder's hidden tests. With `resumes_course`, the folder's own course is used.
    """
    file = out / JOURNAL_FILE
    size = file.stat().st_size if file.is_file() else 0
    stored = list(_read(file)) if size else []
    recorded = last_places(stored)
    places = recorded.seen_from(out)
    if resumes_course:
        course = resume_course(out, places.course) or course
    hidden_today = str(hidden.resolve()) if hidden else places.hidden
    moved = MovedTests(course, hidden_today)
    _update_ids(stored, moved)
    old = list(takewhile(lambda event: not isinstance(event, JournalFormat), stored))
    formats = [event for event in stored if isinstance(event, JournalFormat)]
    first_format = formats[0] if formats else _first_format(course, old, moved, hidden_today, recorded.hidden)
    _add_versions(old, first_format)
    try:
        rest = [event for event in stored[len(old) :] if not isinstance(event, _Graded)]
        journal = Journal(course, out, [*_converted(old), *rest])
    except KeyError as error:
        raise _damaged(file, f"it names {error}, whose work it lacks") from None
    journal.size, journal.removed = size, moved.removed
    if not formats:
        journal.assume([*(_what_was_exported(journal, old) if journal.header else ()), first_format])
    elif formats[-1].number < FORMAT:
        journal.assume([JournalFormat(FORMAT)])
    return journal


def _damaged(file: Path, why: str) -> BadUsage:
    return BadUsage(f"{file} has lost lines: {why}. Restore it from a backup, or grade the class into another --out")


# --- single lines ----------------------------------------------------------------------------------------------------


def _read(file: Path) -> Iterator[_Stored]:
    """Yield the events in the complete lines of a journal. Raises `BadUsage`."""
    number, has_header = 1, False
    with file.open("rb", buffering=2**20) as lines:
        for line in takewhile(lambda line: line.endswith(b"\n"), lines):
            try:
                events = _decode(line) if number == FORMAT else _decode_old(line)
            except msgspec.MsgspecError as error:
                raise BadUsage(f"{file} is not a journal that this version can read: {error}") from None
            for event in events:
                if isinstance(event, JournalFormat) and (number := event.number) > FORMAT:
                    raise BadUsage(f"{file} is from a newer release. Update this installation")
                has_header = has_header or isinstance(event, JournalHeader)
                if not has_header and isinstance(event, Fact | _Graded):
                    raise _damaged(file, "it does not begin with its tests")
                yield event


def _decode(line: bytes) -> list[_Stored]:
    event = _LINE.decode(line)
    return [*event.events] if isinstance(event, Batch) else [event]


def _decode_old(line: bytes) -> list[_Stored]:
    kind = msgspec.json.decode(line, type=_Kind).event
    if kind == "graded":
        return [msgspec.json.decode(line, type=_Graded)]
    if kind == "rescaled":
        rescaled = msgspec.json.decode(line, type=_Rescaled)
        return [rescaled.header, *map(_Graded, rescaled.grades)]
    if kind == "collected":
        return [msgspec.json.decode(line, type=_Collected)]
    if kind not in ("handed in", "set aside", "corrected", "accepted"):
        return _decode(line)
    fields = msgspec.json.decode(line)
    if "works" in fields:
        fields["works"] = [_work(each) for each in fields["works"]]
    for name in fields.get("zeros", ()):
        fields.setdefault("questions", {})[name] = ["zero"]
    if any(each.get("team") is None for each in fields.get("adjustments", ())):
        fields["adjustments"] = [each | {"team": each.get("team") or ""} for each in fields["adjustments"]]
        return [msgspec.convert(fields, _CorrectedWithoutTeams)]
    return _decode(msgspec.json.encode(fields))


def _work(stored: dict[str, Any]) -> Work:
    """Return a work with a name for each thing that was not recorded."""
    work = msgspec.convert({name: value for name, value in stored.items() if value is not None}, Work)
    if stored.get("platform") is None:
        work = replace(work, unknown_origin="is from an earlier release", has_stored_files=False, has_other_lab=True)
    if stored.get("platform_marks_late") is None:
        work = replace(work, platform_marks_late=work.platform == "Canvas")
    if work.unmatched and ("has no row for" in work.refused or "fit this submission" in work.refused):
        work = replace(work, is_stray=True)
    return replace(work, awaits_time_hints=work.other_labs is None)


# --- tests -----------------------------------------------------------------------------------------------------------


def _update_ids(events: list[_Stored], moved: MovedTests) -> None:
    for event in events:
        header = event.header if isinstance(event, Regraded) else event
        if isinstance(header, JournalHeader):
            moved.update_header(header)
            if not header.selection.labs:
                header.selection = _inferred_selection(header)
        for tests in [event.grade.tests] if isinstance(event, _Graded) else results_in(event).values():
            moved.update_results(tests)


def _inferred_selection(header: JournalHeader) -> facts.Selection:
    """A suite that has the size of a released one was selected as a whole. Of any other suite, only its tests were."""
    tests = header.catalogue
    whole_suites = []
    for suite, points_by_size in _RELEASED_SIZES.items():
        public = [test for test in tests if test.suite == suite and not is_hidden(test.test)]
        if len(public) >= max(points_by_size) or points_by_size.get(len(public)) == catalogue_points(public):
            whole_suites.append(suite)
    only = (*whole_suites, *(points_scale.short_name(test) for test in tests if test.suite not in whole_suites))
    suites = tuple(dict.fromkeys(test.suite for test in tests))
    return facts.Selection(suites, hidden=hidden_folder(header) or None, only=only, is_inferred=True)


def _first_format(course: Course, old: list[_Stored], moved: MovedTests, hidden: str, recorded: str) -> JournalFormat:
    """Return the line that ends format 1, whose hidden tests were in the folder `recorded` and are in `hidden` now.

    That format has no version for each test, and only one digest for all hidden tests of a run. The line has today's,
    so that a later change of a test is noticed.
    """
    runs = (tests for event in old if isinstance(event, Tested | Regraded) for tests in results_in(event).values())
    tests = {test.id: test for run in runs for test in run}.values()
    ids = {test.lasting_name: found for test in tests if (found := moved.current_id(test.id, test.suite))}
    versions = test_versions(course, ids.values())
    digest = points_scale.hidden_digest([Path(hidden)], recorded) if hidden else ""
    return JournalFormat(FORMAT, digest, {name: versions[test] for name, test in ids.items()})


def _add_versions(old: list[_Stored], upgrade: JournalFormat) -> None:
    """Give each result the version that its test had at the `upgrade`, unless it is known to have had another."""
    digest = ""
    for event in old:
        if isinstance(event, GradingStarted):
            digest = event.hidden
        elif isinstance(event, Tested | Regraded):
            event.replaces_verdicts = True
            has_changed = digest not in ("", upgrade.hidden_digest)
            for tests in results_in(event).values():
                for test in tests:
                    test.version = (
                        digest if has_changed and test.hidden else upgrade.versions.get(test.lasting_name, "")
                    )


# --- facts that depend on those before them --------------------------------------------------------------------------


def _converted(old: list[_Stored]) -> Iterator[JournalEvent]:
    """Yield today's events for those of format 1."""
    ledger, has_marks = Ledger(), False
    for stored in old:
        event = _taken_over(ledger, stored.grade) if isinstance(stored, _Graded) else stored
        has_marks = has_marks or isinstance(event, ChangesListed)
        if isinstance(event, _CorrectedWithoutTeams):
            event.adjustments = [_with_team(ledger, each, event.adjustments) for each in event.adjustments]
        yield event
        if not isinstance(event, Fact):
            continue
        questions = dict(_about_going_back(ledger, event))
        ledger.note(event)
        tested = results_in(event) if isinstance(event, Tested | TakenOver) else {}
        questions |= _about_lost_points(ledger.of(tested), "work without this lab")
        if questions:
            yield facts.SetAside([], 0.0, questions)
        affected = ledger.of(tested) if tested else ledger
        # The releases that did not mark the end of a command may have shown the grades after any fact.
        if not has_marks and any(each.work.awaits_time_hints for each in affected.students.values()):
            if isinstance(stored, _Graded):
                yield GradesShown(exports([stored.grade]))
            yield GradesShown(exports(compute_grades.grades(affected).values()))
    untested = ledger.of(name for name, student in ledger.students.items() if not student.results)
    if questions := _about_lost_points(untested, "untested work"):
        yield facts.SetAside([], 0.0, questions)


def _taken_over(ledger: Ledger, old: Grade) -> TakenOver:
    """Split a whole grade into work, results and corrections."""
    assert ledger.header, "a journal begins with its scale"
    note = old.note.removesuffix(old.remark).removesuffix("; ")
    known, digest = ledger.students.get(old.id), old.digest
    is_regraded = any(test.before is not None for test in old.tests)
    if known and is_regraded and known.work.digest and known.work.source == old.source:
        digest = known.work.digest  # a regrade stored the hash of the copy, which staff may have corrected
    refused = note if old.outcome == "refused" and not digest else ""
    copied = {name: getattr(old, name) for name in ("id", "name", "folder", "source", "remark", "late", "team")}
    unmatched = old.unmatched or "has no row for" in refused
    work = _work(copied | {"digest": digest, "refused": refused, "unmatched": unmatched})
    tests = rescale(old.tests, ledger.header.catalogue, ledger.header.settings.policy)
    results = facts.WorkResults(
        old.outcome, note, tests, old.seconds, old.began, old.slot, old.version, old.missing_layers, repeated=True
    )
    adjustments = [Adjustment(old.id, each.reason, each.points, ledger.maximum) for each in old.corrections]
    return TakenOver(work, results, adjustments, old.before, ExportedGrade(old.points or 0, old.max_points))


def _with_team(ledger: Ledger, adjustment: Adjustment, adjustments: list[Adjustment]) -> Adjustment:
    """A correction that all members of a team have got in one command was made for the team."""
    team = ledger.students[adjustment.student].work.team
    members = ledger.members(team)
    all_got_it = all(replace(adjustment, student=name) in adjustments for name in members)
    return replace(adjustment, team=team) if len(members) > 1 and all_got_it else adjustment


def _about_going_back(ledger: Ledger, fact: Fact) -> Iterator[tuple[str, str]]:
    """Ask if old files that were found again in another folder or archive are about to replace later work."""
    works = [fact.work] if isinstance(fact, TakenOver) else []
    if isinstance(fact, facts.HandedIn) and not fact.is_chosen:
        works = fact.works
    for work in works:
        if work.unknown_origin and (number := ledger.number_of(work)):
            student = ledger.students[work.id]
            replaces_work = student.work.digest and not counted_hand_in.are_same(work, student.work)
            if replaces_work and work.team == student.work.team and work.source not in student.last_work_by_source:
                yield work.id, f"an earlier release let attempt {number} replace later work"


def _about_lost_points(ledger: Ledger, what: str) -> dict[str, str]:
    """Ask about work on which no test has run, if it has replaced work with points."""
    questions = {}
    for name, student in ledger.students.items():
        was_unchecked = student.work.unknown_origin and student.work.digest and not student.is_chosen
        had_points = was_unchecked and student.last_grade and student.last_grade.total
        if had_points and not any(test.ran for test in student.tests):
            questions[name] = f"an earlier release let {what} replace work that had points"
    return questions


# --- what was exported -----------------------------------------------------------------------------------------------


def _what_was_exported(journal: Journal, old: list[_Stored]) -> list[JournalEvent]:
    """Return the events that keep the exported grades final. A question that staff had not answered is still asked."""
    accepted, exported = facts.Accepted(), facts.DeclaredFinal({})
    without_zero = _without_exported_zero(journal, old)
    ledger = journal.ledger.after(facts.Dropped([], 0.0))  # those who have left get their questions, too
    for name, grade in finality.grades(ledger, 0.0).items():
        if _was_held_back(journal, grade) or name in without_zero:
            continue
        if new := [each.key for each in grade.questions if each.key.startswith(_NEVER_ASKED)]:
            accepted.questions[name] = new
        # A 0 without work is pending again as soon as staff grant an extension.
        if grade.outcome != "missing" or len(new) < len(grade.questions):
            exported.points[name] = grade.total
    events: list[JournalEvent] = [accepted, exported]
    if (journal.folder / ROSTER_FILE).is_file():
        events.append(RosterUsed(0.0, outdated_until=(journal.folder / JOURNAL_FILE).stat().st_mtime))
    return events


def _was_held_back(journal: Journal, grade: Grade) -> bool:
    """Whether the rules of 0.9.0 kept a grade out of the export for the sake of its work or its results."""
    if grade.unmatched or grade.harness_failed or any(each.kind in _NEVER_EXPORTED for each in grade.questions):
        return True
    if journal.ledger.compared and any(each.key == "zero" for each in grade.questions):
        return True
    if grade.outcome == "timed out" and not grade.has_results:
        return True
    lacks_verdicts = grade.unclear or (grade.outcome == "graded" and without_verdict(grade))
    return bool(lacks_verdicts and not grade.total) or any(test.essential for test in grade.unclear)


def _without_exported_zero(journal: Journal, old: list[_Stored]) -> set[str]:
    """Return the students without work who got no 0, because there was a sign that their work exists or may arrive."""
    ledger = journal.ledger
    missing = {name: student for name, student in ledger.students.items() if student.work.is_missing}
    names = set()
    downloads = [each.time for each in old if isinstance(each, _Collected) and each.is_whole_class]
    if ledger.deadline.due and downloads:
        last = deadlines.from_timestamp(downloads[-1])
        names = {
            name for name, each in missing.items() if not deadlines.days_late(last, ledger.deadline, each.extension)
        }
    if missing and (export := prepare(journal, ledger).export):
        cells, position = journal.cells, export.column.position
        for name in missing.keys() & export.rows.keys():
            exports = cells.get(name, CellHistory()).exports
            has_own_entry = position is not None and not is_blank(export.rows[name].cells[position])
            is_settled = exports[-1].points == grade_so_far(ledger, name).total if exports else has_own_entry
            if not is_settled:
                names.add(name)
    return names
