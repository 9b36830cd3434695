"""Notice submissions and columns that are meant for another lab than that of the output folder.

For the next lab, staff may reuse their last command, and forget to change `--out`, `--lab` or `--column`. A single
submission of another lab is weak evidence, because a late student may have begun the next lab. So it is refused only
if the command also moves the due date, or if the submission has nothing of this lab and would become
the work that counts.
"""

from collections import Counter
from contextlib import suppress
from pathlib import Path

from labs.course import Course
from labs.grade.intake import points_column
from labs.grade.intake.roster import Roster
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import Deadline, JournalHeader, Work, by_team
from labs.support.exit_status import BadUsage


def check(ledger: Ledger, deadline: Deadline, found: list[Work], out: Path, has_lab_option: bool) -> None:
    """Raise `BadUsage` if the work that a `lab grade` has found is for another lab.

    `deadline` is the one that the command would set. `has_lab_option` says whether the command has `--lab`.
    """
    works = _with_files(found)
    moves_due_date = bool(ledger.deadline.due) and deadline.due != ledger.deadline.due
    new = [work for work in works if _is_evidence(work, ledger, moves_due_date)]
    other_labs = _common_other_labs(new)
    earlier = _with_files(list(ledger.works.values()))
    would_count = any(work.id not in ledger.students or not ledger.students[work.id].work.is_usable for work in new)
    if len(new) > 1:
        is_wrong = bool(other_labs or earlier)  # the course may not know the other lab
    elif other_labs:
        is_wrong = moves_due_date or (bool(earlier) and would_count)
    else:
        is_wrong = False
    if is_wrong and not any(work.labs for work in works):
        found_labs = f"have {' and '.join(other_labs)}, and" if other_labs else "have"
        raise BadUsage(
            f"these submissions {found_labs} nothing of the lab that is graded in {out}. "
            "No grade has changed. For another lab, use a new --out, and check --lab"
        )
    # Work that has this lab may still be meant for a later one: students may hand in all their labs together, and
    # lab 3 contains lab 2.
    new_packages = [package for package in other_labs if _most_lack(earlier, package)]
    with_this_lab = sum(bool(work.labs) for work in new)
    is_whole_class = with_this_lab > 1 and with_this_lab > len(earlier) / 2
    if new_packages and (moves_due_date or is_whole_class) and not has_lab_option:
        raise BadUsage(
            f"these submissions have {new_packages[0]}, which most work in {out} lacks. No grade has changed. "
            "For another lab, use a new --out. If they are meant for this folder, name its lab with --lab"
        )


def _is_evidence(work: Work, ledger: Ledger, moves_due_date: bool) -> bool:
    """Whether this work is evidence. A known hand-in is, if it has a further lab and a new due date or source."""
    if not (number := ledger.number_of(work)):
        return True
    known = ledger.history(work.id)[number - 1]
    has_further_lab = not all(_may_have(known, package) for package in work.other_labs or ())
    return has_further_lab and (moves_due_date or work.source != known.source)


def of_column(course: Course, header: JournalHeader, table: Roster, wanted: str) -> str:
    """Return the lab that column `wanted` belongs to by default, if this folder does not grade it. Otherwise ""."""
    graded = {test.lab for test in header.catalogue}
    for lab in course.labs:
        with suppress(BadUsage):
            default = points_column.column(table, lab.name)
            is_wanted = default.position is not None and default == points_column.column(table, lab.name, wanted)
            if lab.name not in graded and is_wanted and lab.name in default.name.casefold().replace(" ", ""):
                return lab.name
    return ""


def _with_files(works: list[Work]) -> list[Work]:
    """Return one work of each team that has files."""
    return [team[0] for team in by_team(works, lambda work: work) if team[0].digest]


def _common_other_labs(works: list[Work]) -> list[str]:
    """Return the packages that are not graded here, and that most of these works have."""
    counts: Counter[str] = Counter()
    for work in works:
        counts.update(work.other_labs or ())
    return [package for package, count in counts.items() if count > len(works) / 2]


def _most_lack(works: list[Work], package: str) -> bool:
    return sum(_may_have(work, package) for work in works) < len(works) / 2


def _may_have(work: Work, package: str) -> bool:
    return work.has_other_lab if work.other_labs is None else package in work.other_labs
