"""The lines that `lab grade` and `lab regrade` print at the end."""

import statistics
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.course.version_hash import suite_version, test_versions
from labs.grade.intake.gradebook_export import ExportPlan
from labs.grade.ledger import (
    compute_grades,
    deadlines,
    finality,
    grade_changes,
    sanity_checks,
    shared_questions,
    work_questions,
)
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import Answer, ClassResult, Grade, GradingStats, Question, points_text
from labs.grade.ledger.journal import now
from labs.grade.ledger.student import Student
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.ledger.undo import undo
from labs.grade.output import result_files
from labs.grade.output.already_shown import AlreadyShown
from labs.grade.output.feedback import FeedbackPlan
from labs.sandbox import layers
from labs.scoring.points import percent
from labs.scoring.results import Points
from labs.support.paths import display_path
from labs.support.text import pluralize, printable_line, truncate_middle

MAX_NAMES_SHOWN: Final = 10
AnswerCommand = Callable[[Answer], str]
"""Returns the command for an answer, or "" if there is none."""


def overview(result: ClassResult, grading_stats: Sequence[GradingStats]) -> Iterator[Text]:
    """Yield the statistics of the class. `grading_stats` is empty if this command has run no tests."""
    if all_points := sorted(result.handed_in_points):
        yield from map(Text, _about_points(result, all_points))
    for stats in grading_stats:
        yield Text(f"took {stats.seconds:.0f} s. {stats.bottleneck}")


def notes(course: Course, result: ClassResult, commands: CommandBuilder, export: ExportPlan | None) -> Iterator[Text]:
    """Yield what staff should know about the grades and their export, line by line. Warnings have a colour."""
    missing = sorted({layer for grade in result.submissions for layer in grade.missing_layers})
    if missing:
        named = ", ".join(f"{layer} ({layers.LAYER_DESCRIPTIONS[layer]})" for layer in missing)
        explanation = layers.explain_missing_layers(missing)
        yield Text(f"the sandbox of this machine lacks {named}: {explanation}. See docs/staff/sandbox.md", "yellow")
    first_tests = result.submissions[0].tests if result.submissions else []  # all grades have the same tests
    hidden_versions = test_versions(course, (test.id for test in first_tests if test.hidden))
    if older := sum(_is_from_older_tests(course, grade, hidden_versions) for grade in result.submissions):
        verb = "is" if older == 1 else "are"
        yield Text(
            f"{older} of {pluralize(len(result.submissions), 'grade')} {verb} from an older version of the tests or "
            f"the harness, at least in part. To see whose would change: {commands.regrade('--dry-run')}"
        )
    if failed := [grade.id for grade in result.submissions if grade.not_loaded]:
        advice = "If it works on the student's machine, see docs/staff/regrading.md"
        yield Text(printable_line(f"Did not build or import: {truncate_middle(', '.join(failed))}. {advice}"), "yellow")
    if export:
        yield from (Text(printable_line(line)) for line in export.lines)
        yield from (Text(printable_line(f"Please check: {line}"), "yellow") for line in export.warnings)


def _is_from_older_tests(course: Course, grade: Grade, hidden_versions: Mapping[str, str]) -> bool:
    """Whether a test or the harness has changed since it gave this grade. An unknown version counts as older."""
    tested = [test for test in grade.tests if test.ran or test.suite_version]
    suites = {(test.suite, test.suite_version) for test in tested}
    has_older_suite = any(version != suite_version(course, suite) for suite, version in suites)
    hidden = (test for test in tested if hidden_versions.get(test.id))
    has_older_hidden_test = bool(hidden_versions) and any(hidden_versions[test.id] != test.version for test in hidden)
    return grade.outcome != "held" and (has_older_suite or has_older_hidden_test)


def files(out: Path, feedback: FeedbackPlan) -> Iterator[Text]:
    """Yield the paths of the main files."""
    names = {
        "grades": result_files.GRADES_FILE,
        "import": result_files.IMPORT_FILE,
        "page": result_files.CLASS_PAGE,
        "Excel": result_files.IMPORT_WORKBOOK,
        "feedback": feedback.name,
    }
    paths = {label: display_path(out / name) for label, name in names.items() if (out / name).exists()}
    width = max(map(len, paths), default=0) + 2
    for label, path in paths.items():
        yield Text(f"{label:<{width}}{path}" + (f"  ({feedback.use})" if label == "feedback" else ""))


def _about_points(result: ClassResult, sorted_points: list[Points]) -> Iterator[str]:
    lowest, highest = sorted_points[0], sorted_points[-1]
    median = statistics.median(sorted_points)
    size = f"{pluralize(result.students, 'student')}, {pluralize(result.tests, 'test')}"
    without = f" (without {result.pending} pending)" if result.pending else ""
    yield f"{size}: {lowest:g} to {highest:g} of {points_text(result.max_points)}, median {median:g}{without}"
    if result.original:
        low, middle, high = (percent(each, result.max_points) for each in (lowest, median, highest))
        yield f"out of 100: {low:g} to {high:g}, median {middle:g}. See the column percent of the grades"


def times_of(ledger: Ledger, student: Student) -> str:
    """Return a student's extension, the time of the hand-in and the days late, or "" if there is no due date."""
    if not ledger.deadline.due:
        return ""
    timing = compute_grades.timing(ledger, student)
    parts = []
    if timing.extension:
        has_effect = timing.own_due != ledger.deadline.due
        warning = "" if has_effect else ", which is not after the due date"
        parts.append(f"extension {timing.extension_text}{warning}")
    if student.work.digest:
        days = compute_grades.arrival(ledger, student, student.number).days_late
        parts.append(f"handed in {timing.handed_in_text}")
        if timing.handed_in:
            parts.append(f"{pluralize(days, 'day')} late" if days else "on time")
    return "; ".join(parts)


def show_decisions(
    console: Console,
    commands: CommandBuilder | None,
    before: Ledger,
    after: Ledger,
    new: dict[str, Grade],
    dry_answer: AnswerCommand | None = None,
    shown: AlreadyShown | None = None,
) -> bool:
    """Print what staff have to decide, and then the grades that change. Return whether anything needs an answer.

    Every command ends with these lines. `before` and `after` are the ledgers before and after the command. `new` has
    the grades of `after`, with their questions. In a dry run, `commands` is None: its facts are not saved, so the
    suggested commands would not work. It may offer others, with `dry_answer`. What is in `shown` is left out.
    """

    def say(text: str, style: str = "") -> None:
        console.print(Text(printable_line(text), style), soft_wrap=True)

    if shown is None or before.deadline != after.deadline:
        for line in _about_deadline(before, after):
            say(line)
    old = _seen_grades(before)
    changed = grade_changes.changes(old, new)
    questions = {name: grade.questions for name, grade in new.items()}
    if commands is None:  # a real run would go on to test the new work
        changed = [change for change in changed if change.new.outcome != "not tested"]
        questions = {name: [each for each in own if each.key != "not tested"] for name, own in questions.items()}
    doubts = list(sanity_checks.sanity_warnings(before, after, changed))
    for doubt in doubts:
        say(f"Please check: {doubt}", "yellow")
    to_ask = shown.new_questions(questions) if shown else questions
    for line, style in _question_lines(after, to_ask, commands.answer if commands else dry_answer):
        say(line, style)
    if changed:
        verb = "has changed" if len(changed) == 1 else "have changed"
        if commands is None:
            verb = "would change"
        say(f"{pluralize(len(changed), 'grade')} {verb}:", "bold")
    elif old and commands and before is not after:
        say("No earlier grade has changed.")
    for change in changed:
        say(f"  {change.new.id}: {_from_to(change)}: {change.reason}", "red" if change.is_lower else "")
    if any(change.is_from_other_team for change in changed):
        say("If a team is wrong, correct the roster or the group on the platform, and grade again.")
    if commands and (changed or (before.deadline.due and before.deadline != after.deadline)):
        way_back = undo(before, after, old, new)
        has_fallen = any(change.is_lower for change in changed)
        if way_back.left and (way_back.commands or has_fallen):
            rest = " For the rest:" if way_back.commands else ""
            say(f"No command brings back the earlier grade of {truncate_middle(', '.join(way_back.left))}.{rest}")
        for options in way_back.commands:
            say(f"    to undo: {commands.regrade(options)}")
    return bool(doubts) or any(questions.values())


def _seen_grades(ledger: Ledger) -> dict[str, Grade]:
    """Return the grades that staff have seen. A student whose first work is still to be tested has none."""
    grades = finality.grades(ledger, now()).items()
    return {name: each for name, each in grades if each.outcome != "not tested" or ledger.students[name].last_grade}


def _about_deadline(before: Ledger, after: Ledger) -> Iterator[str]:
    has_changed = before.deadline.due and before.deadline != after.deadline
    if after.deadline.due or has_changed:
        yield deadlines.describe_deadline(after.deadline)
    if has_changed:
        yield f"Before this command: {deadlines.describe_deadline(before.deadline)}"
    present = (student for student in after.students.values() if not student.dropped)
    teams = by_team(present, lambda student: student.work)
    count = 0
    for members in teams:
        if any(compute_grades.timing(after, member).is_assumed for member in members):
            count += 1
    if count:
        verb, subject = ("has", "it is") if count == 1 else ("have", "they are")
        hand_ins = pluralize(count, "attempt")
        yield f"{hand_ins} {verb} no time. Nothing points to lateness, so {subject} assumed to be on time."


def about_held(ledger: Ledger, heading: str, command: AnswerCommand | None = None) -> list[str]:
    """Return the lines that name the held work before any test runs."""
    present = sorted(name for name, student in ledger.students.items() if not student.dropped)
    questions = {name: list(work_questions.about_choices(ledger, ledger.students[name].work)) for name in present}
    return [line for line, _ in _question_lines(ledger, questions, command, heading)]


def _question_lines(
    ledger: Ledger, questions: dict[str, list[Question]], command: AnswerCommand | None, heading: str = ""
) -> Iterator[tuple[str, str]]:
    """Yield each line with its colour."""
    for question in shared_questions.share(ledger, questions):
        names, rest = ", ".join(question.students[:MAX_NAMES_SHOWN]), question.students[MAX_NAMES_SHOWN:]
        if rest:
            names += f" and {len(rest)} more"
        yield f"{heading or question.heading}: {names}: {question.text}", "yellow"
        for detail in question.details:
            yield f"    - {detail}", ""
        for answer in question.answers:
            if command and (line := command(answer)):
                yield f"    {answer.label}: {line}", ""


def _from_to(change: grade_changes.GradeChange) -> str:
    old, new = change.old, change.new
    before = "no grade" if old.points is None else f"{old.points:g}"
    if old.max_points != new.max_points and old.points is not None:
        before += f" of {old.max_points}"
    after = "no grade" if new.points is None else f"{new.points:g} of {new.max_points}"
    return f"from {before} to {after}"
