"""`lab regrade`: plan one of the `regrade_tasks` for an output folder."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from labs.course import Course
from labs.grade import choose_hand_in, compare_choices, corrections, deadline_options, run_again
from labs.grade import regrade_tasks as tasks
from labs.grade.deadline_options import DeadlineOptions
from labs.grade.intake import adjustment_table
from labs.grade.ledger import compute_grades, decisions, finality
from labs.grade.ledger.decisions import with_teammates
from labs.grade.ledger.export_history import CellComparison
from labs.grade.ledger.facts import Accepted, Adjustment, DatesChanged
from labs.grade.ledger.grades import Grade, points
from labs.grade.ledger.grading_paths import hidden_folder
from labs.grade.ledger.journal import JOURNAL_FILE, now
from labs.grade.output.answer_tables import attempt_cell
from labs.grade.output.publishing import prepare
from labs.grade.output.summary import show_decisions, times_of
from labs.grade.plan import Plan, carry_out
from labs.grade.running import missing_labs
from labs.grade.running.grader import GradingResources, make_console
from labs.grade.student_lookup import NameResolver
from labs.grade.upgrade import open_journal
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage
from labs.support.text import printable_line

Grades = Mapping[str, Grade]


@dataclass(frozen=True, slots=True)
class RegradeOptions:
    """The task of a `lab regrade`, and the options that all tasks have."""

    course: Course
    out: Path
    resources: GradingResources
    task: tasks.Task
    dry_run: bool = False
    tests: Path | None = None
    """The new place of the folder's hidden tests. A regrade of the whole class can also add some."""
    names_course: bool = False
    """Whether the command has `--course` or `--edition`. Otherwise the folder's course counts."""


def regrade(request: RegradeOptions) -> int:
    """Carry out a task, and show the old and new points. Return the exit status. Raises `BadUsage`."""
    if not (request.out / JOURNAL_FILE).is_file():
        raise BadUsage(f"expected the output folder of a lab grade, but {request.out} is none")
    journal = open_journal(request.course, request.out, request.tests, resumes_course=not request.names_course)
    if journal.header is None:
        raise BadUsage(f"nothing has been graded in {request.out} yet: use lab grade")
    task = request.task
    is_for_class = isinstance(task, tasks.Reweight) or (isinstance(task, tasks.RunAgain) and task.is_full)
    if request.tests and not hidden_folder(journal.header) and not is_for_class:
        raise BadUsage("hidden tests are added for the whole class. Use --tests in a lab regrade of its own")
    plan = Plan(journal, request.resources, request.dry_run, is_routine=True)
    old = finality.grades(journal.ledger, now())
    names = NameResolver(old, request.out)
    match task:
        case tasks.ListHandIns():
            return _list_hand_ins(plan, names.ids(task.students, task.teams))
        case tasks.RunAgain():
            if not run_again.run(plan, task, names.ids(task.students, task.teams), request.tests, old):
                return EXIT_INTERRUPTED
        case tasks.Reweight():
            run_again.reweight(plan, request.tests)
        case tasks.Correct():
            _correct(plan, _adjustments(task, old, names), old, confirms=True)
        case tasks.CorrectFromTable():
            table = _read_table(plan, task.corrections, ("add",), "reason")
            _correct(
                plan, corrections.from_table(task.corrections, table, task.reason, old, names), old, confirms=False
            )
        case tasks.ChangeTimes():
            _change_times(plan, task, old, names)
        case tasks.Choose():
            _choose(plan, task, old, names)
        case tasks.DecideTyped():
            _decide_typed(plan, task.gradebook == "keep", names.ids(task.students, task.teams))
        case tasks.Accept():
            _accept(plan, task, old, names)
        case tasks.AddReference():  # only the work that needs it runs again
            journal.note(*compare_choices.with_reference(journal, missing_labs.of_class(journal), task.reference))
            plan.run_missing_tests()
    if request.dry_run:
        plan.last_lines.insert(0, "This is a dry run, so no grade changes.")
    return carry_out(plan)


def _list_hand_ins(plan: Plan, students: Sequence[str]) -> int:
    """Print the hand-ins and the open questions. Return the exit status."""
    ledger, grades = plan.ledger, prepare(plan.journal, plan.ledger).grades
    choose_hand_in.show(ledger, (grades[name] for name in students or grades))
    return EXIT_INCONCLUSIVE if show_decisions(make_console(), plan.commands, ledger, ledger, grades) else EXIT_PASSED


def _choose(plan: Plan, task: tasks.Choose, old: Grades, names: NameResolver) -> None:
    """Let another hand-in count. Its tests run, unless it still has its results."""
    ledger, out = plan.ledger, plan.journal.folder
    if owner := _named_member(ledger, task, names):
        fact = choose_hand_in.choice_for_team(ledger, owner, task.choose, out)
    else:
        students = names.ids(task.students, task.teams)
        fact = choose_hand_in.choice(ledger, students, with_teammates(students, old), task.choose, out)
    verb = "would count" if plan.is_dry_run else "counts"
    plan.lines.append(f"{fact.works[0].label} {verb} for {', '.join(work.id for work in fact.works)}")
    plan.journal.note(fact)
    plan.run_missing_tests()


def _named_member(ledger: compute_grades.Ledger, task: tasks.Choose, names: NameResolver) -> str:
    """Return the student, if the command names one team and one of its members. Otherwise return ""."""
    if len(task.teams) != 1 or len(task.students) != 1:
        return ""
    (student,) = names.ids(task.students)
    work = ledger.students[student].work
    is_member = work.split_team == task.teams[0] or student in names.ids((), task.teams)
    return student if is_member and (work.split_team or work.team) else ""


def _accept(plan: Plan, task: tasks.Accept, grades: Grades, names: NameResolver) -> None:
    """Answer the open questions of one kind for the chosen students, or else for all."""
    what = task.accept
    if what == "times" and task.names_anybody:
        raise BadUsage("--accept times is for the whole class. For one student, use --handed-in")
    if what in ("grade", "match", "results") and not task.names_anybody:
        raise BadUsage(f"--accept {what} makes grades final despite a doubt. Name them with --student or --team")
    # Work without a row may have the name of a student, whom `names` would prefer.
    are_exact_ids = what == "match" and not task.teams and grades.keys() >= set(task.students)
    students = task.students if are_exact_ids else names.ids(task.students, task.teams)
    fact = _acceptance(plan.ledger, what, students, grades)
    if fact == Accepted():
        plan.lines.append(f"No open question is answered by --accept {what}")
    else:
        plan.journal.note(fact)
    plan.run_missing_tests()


def _acceptance(ledger: compute_grades.Ledger, what: str, named: Sequence[str], grades: Grades) -> Accepted:
    """Return the fact of `--accept WHAT` for the `named` students, or for all if there are none."""
    if what in finality.ACCEPTED_KINDS:
        if not named:  # points for a copy of the given solution need the student's name
            named = [name for name, grade in grades.items() if not points(grade.tests)]
        elif what == "zero":
            named = with_teammates(named, grades)
        return finality.acceptance((grades[name] for name in named), finality.ACCEPTED_KINDS[what])
    students = [ledger.students[name] for name in with_teammates(named or grades, grades)]
    if what == "times":
        arrivals = (compute_grades.arrival(ledger, each, each.number) for each in students)
        return Accepted(times=any(each.is_contradicted for each in arrivals))
    if what == "choices":
        return Accepted(differences=sorted({text for each in students for text in ledger.other_settings(each.work)}))
    return Accepted(missing_labs=sorted({lab for each in students for lab in ledger.missing_labs(each.work)}))


def _change_times(plan: Plan, task: tasks.ChangeTimes, old: Grades, names: NameResolver) -> None:
    ledger = plan.ledger
    deadline = DeadlineOptions(task.due, task.late_penalty, task.late_days).applied_to(ledger)
    plan.journal.note(deadline)
    dated = DatesChanged(extensions=[], times={}, time=now(), due=deadline.due if task.due else "")
    if bool(task.extension or task.handed_in) != task.names_anybody:
        raise BadUsage("--extension and --handed-in need --student or --team. The other times are for the whole class")
    if task.names_anybody or task.extensions:
        deadline_options.require_due_date(deadline)
    for students, team in names.groups(task.students, task.teams):
        deadline_options.add(dated, ledger, students, team, task.extension, task.handed_in)
    if task.extensions:
        for entry in _read_table(plan, task.extensions, ("extension", "handed in"), "graded attempt").entries:
            with corrections.error_location(task.extensions, entry.line):
                students, team = names.of_entry(entry)
                _check_attempt(entry.values.get("graded attempt"), [old[name] for name in students])
                extension, handed_in = entry.values.get("extension"), entry.values.get("handed in")
                deadline_options.add(dated, ledger, students, team, extension, handed_in)
    plan.journal.note(dated)
    extended = [extension.student for extension in dated.extensions]
    shown = [*extended, *dated.times]
    if not shown and plan.is_dry_run and deadline.due:
        shown = list(ledger.students)
    for name in dict.fromkeys(shown):
        plan.lines.append(f"{name}: {times_of(ledger, ledger.students[name]) or 'no extension, and no work'}")
    _mention_teammates(plan, "No extension", extended, old)


def _check_attempt(written: str | None, grades: list[Grade]) -> None:
    """Raise `BadUsage` if a row of the folder's own table of times is about an attempt that no longer counts."""
    if written and written not in map(attempt_cell, grades):
        raise BadUsage(printable_line(f"this row is about {written!r}, but another attempt counts now. Remove the row"))


def _decide_typed(plan: Plan, keeps: bool, students: Sequence[str]) -> None:
    """Keep or replace the roster's numbers for these students, or else for all with an open question."""
    export = prepare(plan.journal, plan.ledger).export
    if export is None:
        out = plan.journal.folder
        raise BadUsage(f"--gradebook needs a roster, but {out} has none. Run lab grade with --roster FILE")
    typed = export.typed
    decided = {}
    for name in students or typed.questions:
        if cell := typed.comparisons.get(name):
            decided[name] = typed.histories[name].after_decision(cell, keeps)
            plan.lines.append(f"{name}: {_after_decision(cell, keeps, plan.is_dry_run)}")
        else:
            plan.lines.append(f"{name}: the roster has no number that the export could replace")
    plan.journal.note_cells(typed.histories | decided)


def _after_decision(cell: CellComparison, keeps: bool, is_dry_run: bool) -> str:
    if not keeps:
        return f"the export {'would get' if is_dry_run else 'gets'} {cell.computed:g}"
    number = "what it has" if cell.listed is None else f"{cell.listed:g}"
    return f"the gradebook {'would keep' if is_dry_run else 'keeps'} {number}"


def _adjustments(task: tasks.Correct, old: Grades, names: NameResolver) -> list[Adjustment]:
    if not (task.add and task.reason and task.names_anybody):
        raise BadUsage("a manual correction needs all of --student ID (or --team NAME), --add POINTS and --reason TEXT")
    adjustments = []
    for members, team in names.groups(task.students, task.teams):
        adjustments += [corrections.adjustment(old[name], task.add, task.reason, team) for name in members]
    return adjustments


def _correct(plan: Plan, adjustments: list[Adjustment], old: Grades, confirms: bool) -> None:
    _mention_teammates(plan, "Not corrected", [each.student for each in adjustments], old)
    plan.journal.note(decisions.correction(plan.ledger, adjustments, now(), confirms))


def _read_table(plan: Plan, file: Path, required: Sequence[str], optional: str) -> adjustment_table.StaffTable:
    """Read a table of staff, and add the notes about it to the plan. Raises `BadUsage`."""
    table = adjustment_table.read(file, required, (optional,))
    plan.last_lines += [*table.notes, *table.doubts]
    plan.has_doubts = bool(table.doubts)
    return table


def _mention_teammates(plan: Plan, heading: str, students: list[str], grades: Grades) -> None:
    """Name the partners of these students who are not among `students`, after `heading`."""
    if teammates := sorted({*with_teammates(students, grades)} - {*students}):
        plan.lines.append(f"{heading}, although in the same team: {', '.join(teammates)}. For whole teams, use --team")
