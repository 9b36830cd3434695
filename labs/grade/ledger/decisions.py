"""The decisions of staff: the facts that record them, and the options of `lab regrade` that make them.

`lab regrade` makes its facts with these functions, and so does the code that suggests a `lab regrade` to staff. So a
suggested command can be tried on a ledger before it is printed.
This module has no clock and no IO.
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Adjustment, Corrected, Deadline, Extension, HandedIn, Work, reason_key
from labs.grade.ledger.grades import Answer, Grade
from labs.scoring.results import Points
from labs.support import shell_words


def correction(ledger: Ledger, new: list[Adjustment], time: float, confirms: bool = True) -> Corrected:
    """Return the fact that records the `new` corrections.

    The fact also sets an old correction to 0 points in two cases:

    - The same student gets a new correction for the same reason, but the reason is spelled differently.
    - The old correction was for a team, and this team gets a new correction for the same reason.
    """
    exact_reasons = {(each.student, each.reason) for each in new}
    student_reasons = {(each.student, reason_key(each.reason)) for each in new}
    team_reasons = {(each.team, reason_key(each.reason)) for each in new if each.team}
    removed = []
    for name, student in ledger.students.items():
        for reason, old in student.adjustments.items():
            key = reason_key(reason)
            is_outdated = (name, key) in student_reasons or (old.team, key) in team_reasons
            if old.points and is_outdated and (name, reason) not in exact_reasons:
                removed.append(replace(old, points=0))
    return Corrected([*removed, *new], time, confirms)


def choice(ledger: Ledger, chosen: Work, team: Iterable[str], time: float) -> HandedIn:
    """Return the fact that lets a hand-in count for these students."""
    members = [ledger.students[name].work for name in team]
    works = [
        replace(
            chosen, id=each.id, name=each.name, folder=each.folder, team=each.team, split_team=each.split_team, doubt=""
        )
        for each in members
    ]
    return HandedIn(works, time, is_chosen=True)


def with_teammates(students: Iterable[str], grades: Mapping[str, Grade]) -> tuple[str, ...]:
    """Return these students and the other members of their teams."""
    students = set(students)
    teams = {(grades[name].team, grades[name].digest) for name in students if grades[name].team}
    return tuple(name for name, grade in grades.items() if name in students or (grade.team, grade.digest) in teams)


# --- options ---------------------------------------------------------------------------------------------------------


def option(name: str, value: object) -> str:
    """Return an option as a shell needs it."""
    return f"--{name} {shell_words.quote(str(value))}"


def answer_for(student: str, label: str, options: str) -> Answer:
    """Return an answer that concerns only this student."""
    return Answer(label, f"{option('student', student)} {options}")


def correction_options(adjustment: Adjustment, maximum: Points) -> str:
    """Return the options that make this correction in a folder whose tests give `maximum` points in all."""
    in_points = adjustment.out_of == maximum or not adjustment.points
    reason = " ".join(adjustment.reason.split())  # a line break cannot be typed, and `reason_key` ignores it
    amount = f"{adjustment.points:.10g}" if in_points else adjustment.amount
    return f"{option('reason', reason)} --add {amount}"


def extension_option(extension: Extension | None) -> str:
    """Return the option that grants this extension."""
    if extension is None:
        return option("extension", 0)
    return option("extension", extension.until or f"{extension.days:.10g}")


def deadline_options(deadline: Deadline) -> str:
    """Return the options that set this deadline."""
    if not deadline.due:
        return "--due none"
    penalty = f"{deadline.points:.10g}" if deadline.points else f"{100 * deadline.penalty:.10g}%"
    if deadline.is_of_earned:
        penalty += "earned"
    days = "none" if deadline.max_late_days is None else deadline.max_late_days
    return f"{option('due', deadline.due_with_zone)} --late-penalty {penalty} --late-days {days}"
