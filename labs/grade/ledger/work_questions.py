"""The questions about whether we have a student's real work. This module has no clock and no IO.

"We found no work" is a fact about our search, and not about the student. So no 0 is final without work, and refused
work or an unchanged skeleton may not be the real work either.
"""

import textwrap
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from labs.course.choices import decode
from labs.grade.ledger import deadlines, team_questions
from labs.grade.ledger.compute_grades import Ledger, is_refused_or_unchanged
from labs.grade.ledger.decisions import answer_for, option
from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import Answer, Grade, Question, points, points_text
from labs.grade.ledger.student import Student
from labs.support.text import printable_line

MAX_DIFFERENCES_SHOWN: Final = 5
MAX_DIFFERENCE_LENGTH: Final = 200
_NO_WORK: Final = (
    "no work was found. It may be in a newer download, under another name, or with a partner. "
    "If a team is missing, repeat your lab grade with a table of the teams as a further --roster"
)


def about(ledger: Ledger, student: Student, grade: Grade, now: float) -> Iterator[Question]:
    """Yield the questions about the work of one student."""
    work = student.work
    yield from about_choices(ledger, work)
    yield from _about_team_name(work)
    different_work = list(team_questions.about_different_work(ledger, student))
    yield from different_work
    if work.doubt or (work.unmatched and not different_work):
        yield _about_owner(work)
    elif work.is_missing:
        yield _about_missing_work(ledger, student, now)
    elif not work.unmatched and is_refused_or_unchanged(student) and not _is_graded_by_hand(student, grade):
        yield _about_zero(grade)


def about_choices(ledger: Ledger, work: Work) -> Iterator[Question]:
    """Ask about held work: its handout has other settings, or it needs a reference solution that it is not given."""
    if ledger.compared and (differences := ledger.other_settings(work)):
        mismatch = ledger.compared.mismatches[work.choices]
        shown = [textwrap.shorten(each, MAX_DIFFERENCE_LENGTH) for each in differences[:MAX_DIFFERENCES_SHOWN]]
        if rest := len(differences) - len(shown):
            shown.append(f"and {rest} more")
        text = printable_line(f"the work is from a handout with other choices ({'; '.join(shown)})")
        answers = []
        if mismatch.remedy is not None:
            answers.append(Answer("to grade the whole class with the handout's choices", mismatch.remedy))
        if mismatch.advice:
            text += f". {mismatch.advice}"
        answers.append(Answer("if the choices of this grading are right", "--accept choices"))
        yield Question("choices", text, answers, "choices")
    if labs := ledger.missing_labs(work):
        references = " ".join(option("reference", lab) for lab in labs)
        text = f"the work builds on {' and '.join(labs)}, which it does not contain, so it needs {references}"
        if work.choices and set(labs) <= set(decode(work.choices).references):
            text += ", as in its handout"
        answers = [
            Answer("to let such work use the reference solution", references),
            Answer("to grade such work without it", "--accept missing-labs"),
        ]
        yield Question("choices", text, answers, "missing labs")


def _about_team_name(work: Work) -> Iterator[Question]:
    if (work.team or work.split_team) in ("0", "0.0"):
        text = (
            "the team is called 0, which a spreadsheet also writes for an empty cell. If these students are no team, "
            "empty their cells in the roster, and repeat your lab grade"
        )
        yield Question("team", text, [answer_for(work.id, "if they are a team", "--accept match")], "team 0")


def _about_owner(work: Work) -> Question:
    text = f"{(work.doubt or work.refused).rstrip('.')}. Then repeat your lab grade"
    if work.is_stray:
        label = "if it is from nobody in the class"
    elif work.digest:
        label = "if the work that was graded counts"
    else:
        label = "if none of it counts, to give 0"
    return Question("owner", text, [answer_for(work.id, label, "--accept match")], f"owner {work.doubt}".strip())


def _about_missing_work(ledger: Ledger, student: Student, now: float) -> Question:
    # A 0 that staff have confirmed says nothing about another due date, or about an extension that they grant later.
    own_due = deadlines.extended_due_date(ledger.deadline, student.extension) if ledger.deadline.due else None
    key = f"no work until {own_due}" if own_due else "no work"
    if due := _future_due_date(ledger, student, now):
        text = f"no work was found, but it is not due until {due}. Grade it when it has arrived"
        return Question("not due", text, [], key)
    answer = answer_for(student.work.id, "if they have handed in nothing, to give 0", "--accept zero")
    return Question("no work", _NO_WORK, [answer], key)


def _future_due_date(ledger: Ledger, student: Student, now: float) -> str:
    """Return the student's due date, by the folder or by an extension in the roster, if it is after `now`."""
    deadline = replace(ledger.deadline, zone=ledger.deadline.zone or "UTC")
    ends = [deadlines.extended_due_date(deadline, student.extension)] if deadline.due else []
    if student.listed_extension.until and not student.has_decided_extension:
        ends.append(deadlines.local_time(student.listed_extension.until, deadline))
    clock = deadlines.local_time(deadlines.from_timestamp(now), deadline)
    return max(ends).isoformat(" ", "minutes") if ends and max(ends) >= clock else ""


def _is_graded_by_hand(student: Student, grade: Grade) -> bool:
    """Whether corrections show that staff have decided about refused or unchanged work.

    They have if they took all its points away, or if they gave it points. But a bonus says nothing about the full
    points that a copy of the given solution gets from the tests.
    """
    earned = points(grade.tests)
    deductions = [each for each in grade.corrections if each.points < 0]
    if earned and deductions and not points(grade.tests, [*deductions, grade.penalty] if grade.penalty else deductions):
        return True
    return student.work.content in student.graded_by_hand.values() and not 0 < earned == grade.max_points


def _about_zero(grade: Grade) -> Question:
    """Ask about the grade for refused work or for an unchanged skeleton."""
    why = f"the work was refused: {grade.note}" if grade.outcome == "refused" else grade.note
    text = f"{why.rstrip('.')}. If the student has other files, as on another branch, grade those"
    if not grade.total:
        text += ". To grade by hand, use --add and --reason"
    answers = [answer_for(grade.id, f"to give {points_text(grade.total)}", "--accept zero")]
    if grade.total and (earned := points(grade.tests)):  # the course's own code has earned them
        amount = "-100%" if earned == grade.max_points else f"-{earned:g}"
        options = f"{option('add', amount)} {option('reason', 'handed out by the course')}"
        answers.append(answer_for(grade.id, "to take these points away", options))
    return Question("zero", text, answers, "zero")
