"""Notice submissions and columns that are meant for another lab than that of the output folder.

Staff recall the last command for the next lab, and forget to change `--out`, `--lab` or `--column`. One student who
is late and has begun the next lab is no such sign, and neither is one whose wrong lab replaces nothing.
"""

from collections import Counter
from contextlib import suppress
from pathlib import Path

from labs.course import Course
from labs.grade.intake import columns
from labs.grade.intake.roster import Roster
from labs.grade.ledger.facts import Deadline, JournalHeader, Work, by_team
from labs.grade.ledger.rules import Ledger
from labs.support.usage import BadUsage


def check(ledger: Ledger, deadline: Deadline, found: list[Work], out: Path, names_lab: bool) -> None:
    """Raise `BadUsage` if the work of a call is for another lab. `deadline` is the one that the call would set."""
    works = _with_files(found)
    new = [work for work in works if not ledger.number_of(work)]
    moves_due_date = bool(ledger.deadline.due) and deadline.due != ledger.deadline.due
    counts = Counter(package for work in new for package in work.other_labs or ())
    others = [package for package, count in counts.items() if 2 * count > len(new)]
    earlier = _with_files(list(ledger.works.values()))
    would_count = any(work.id not in ledger.students or not ledger.students[work.id].work.is_usable for work in new)
    if len(new) > 1:
        is_wrong = bool(others or earlier)  # the course may not know the other lab
    else:
        is_wrong = bool(others) and (moves_due_date or (bool(earlier) and would_count))
    if is_wrong and not any(work.labs for work in works):
        found_labs = f"have {' and '.join(others)}, and" if others else "have"
        raise BadUsage(
            f"these submissions {found_labs} nothing of the lab that is graded in {out}. "
            "No grade has changed. For another lab, use a new --out, and check --lab"
        )
    # Students may hand in all their labs together, and lab 3 contains lab 2.
    further = [package for package in others if 2 * sum(_may_have(work, package) for work in earlier) < len(earlier)]
    is_whole_class = len(new) > 1 and 2 * len(new) > len(earlier)
    if further and (moves_due_date or is_whole_class) and not names_lab:
        raise BadUsage(
            f"these submissions have {further[0]}, which most work in {out} lacks. No grade has changed. "
            "For another lab, use a new --out. If they are meant for this folder, name its lab with --lab"
        )


def of_column(course: Course, header: JournalHeader, table: Roster, wanted: str) -> str:
    """Return the other lab of the course that has this column by default, or ""."""
    graded = {test.lab for test in header.catalogue}
    for lab in course.labs:
        with suppress(BadUsage):
            theirs = columns.column(table, lab.name)
            is_wanted = theirs.position is not None and theirs == columns.column(table, lab.name, wanted)
            if lab.name not in graded and is_wanted and lab.name in theirs.name.casefold().replace(" ", ""):
                return lab.name
    return ""


def _with_files(works: list[Work]) -> list[Work]:
    """Return one work of each team that has files."""
    return [team[0] for team in by_team(works, lambda work: work) if team[0].digest]


def _may_have(work: Work, package: str) -> bool:
    if work.other_labs is None:  # an earlier release has recorded less
        return work.has_other_lab or work.platform is None
    return package in work.other_labs
