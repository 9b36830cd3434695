"""The grade on a page that a whole team sees. It is computed only from the facts that hold for all members.

So the page does not even show whether a member has an extension or a correction of their own.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace as replace_fields
from typing import Final

from msgspec.structs import replace

from labs.grade.intake.name_comparison import letters_of, words_of
from labs.grade.ledger import compute_grades
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Adjustment, Extension, Work
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.student import Student

_MIN_WORD_LENGTH: Final = 3
"""A shorter name, such as Bo, counts only as a whole word."""


def team_grade(ledger: Ledger, members: Sequence[str], labels: Iterable[str]) -> Grade:
    """Return what all these students may see of the grade for their common work. Their grades must be final.

    `labels` are their names and ids in the roster. The grade has none of them, and is named after the team.
    """
    first = ledger.students[members[0]].work
    words = _personal_words([*labels, *members, *(ledger.students[name].work.name for name in members)])
    work = replace(first, remark=_hide(first.remark, words), refused=_hide(first.refused, words))
    grade = common_grade(ledger, members, work)
    team = work.team if _hide(work.team, words) == work.team else ""
    tests = grade.tests
    if any(test.before is not None for test in tests):
        tests = [replace(test, before=None) for test in tests]
    return replace(
        grade, id="", name="", folder="", source="", team=team, tests=tests, points=grade.total
    ).for_student()


def common_grade(ledger: Ledger, members: Sequence[str], work: Work | None = None) -> Grade:
    """Return the first member's grade without what is personal. `work` replaces this member's."""
    students = [ledger.students[name] for name in members]
    first, results = students[0], students[0].results
    if results and first.work.remark:  # its note may end with the remark
        results = replace(results, note=results.note.removesuffix(first.work.remark).removesuffix("; "))
    common = ledger.of([])
    common.students[first.work.id] = replace_fields(
        first,
        work=work or first.work,
        results=results,
        adjustments=_common_corrections(students),
        extension=_common_extension(students),
        before=None,
        stated=None,
    )
    return compute_grades.grade_so_far(common, first.work.id)


def _common_corrections(students: list[Student]) -> dict[str, Adjustment]:
    """Return the corrections that staff have made for the team, and that all members have."""
    common = {}
    for reason, first in students[0].adjustments.items():
        same = [each.adjustments[reason] for each in students if reason in each.adjustments]
        is_common = len(same) == len(students) and all(each.amount == first.amount for each in same)
        if is_common and any(each.team for each in same):
            common[reason] = first
    return common


def _common_extension(students: list[Student]) -> Extension | None:
    """Return the extension that all members have. A platform may grant it only to each of them in turn.

    The extension of a single student is personal, as there may be partners whom the roster does not show.
    """
    first, *others = (each.extension for each in students)
    if first is None or not (first.team or others):
        return None
    is_common = all(other and (other.days, other.until) == (first.days, first.until) for other in others)
    return first if is_common else None


def _personal_words(labels: Iterable[str]) -> set[str]:
    """Return the words in these names and ids. Of an email address, only the part before the @ is personal."""
    return {word for label in labels for word in words_of(label.partition("@")[0])}


def _hide(text: str, personal: set[str]) -> str:
    """Replace each name of a member by "…", and each file name that contains a name or an id."""
    return re.sub(r"[^\s,;:()]+", lambda word: "…" if _is_personal(word[0], personal) else word[0], text)


def _is_personal(word: str, personal: set[str]) -> bool:
    letters = letters_of(word)
    if not re.search(r"[-._/+&]\w", word):
        return letters in personal and not letters.isdigit()  # "2 attempts" is not about the student with the id 2
    pieces = words_of(re.sub(r"[./+&]", " ", word))
    return any(each in pieces or (len(each) >= _MIN_WORD_LENGTH and each in letters) for each in personal)
