"""`lab regrade --hand-ins` lists the hand-ins of students, and `--choose` lets one of them count."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from labs.grade.ledger import deadlines, decisions
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.counted_hand_in import upload_order
from labs.grade.ledger.facts import HandedIn, Work
from labs.grade.ledger.grades import ALONE_REMARK, Grade
from labs.grade.ledger.journal import now
from labs.grade.running.submission_store import inactive_folder
from labs.support.exit_status import BadUsage
from labs.support.text import printable_line


def show(ledger: Ledger, grades: Iterable[Grade]) -> None:
    """Print the hand-ins of the students with these grades, and their extensions."""
    for grade in grades:
        student = ledger.students[grade.id]
        details = []
        if not grade.hand_ins:
            details.append("nothing was handed in")
        if grade.timing.extension:
            details.append(f"extension {grade.timing.extension_text}")
        print(printable_line(f"{grade.label}: {'; '.join(details)}" if details else grade.label))
        for hand_in in grade.hand_ins:
            print(printable_line(f"  {hand_in.number}. {hand_in}"))
        for time in student.uploads_without_files:
            if not time:  # it could not be read
                continue
            when = deadlines.format_time(time, ledger.deadline) if ledger.deadline.due else time
            print(f"  also uploaded at {when}, but the download lacks these files")


def choice(ledger: Ledger, students: Sequence[str], team: Sequence[str], number: int, out: Path) -> HandedIn:
    """Return the fact that lets hand-in `number` count for a whole team. Raises `BadUsage`.

    `students` are the students whom staff have named. `team` has these students and their partners.
    """
    teams = {ledger.students[name].work.team for name in students}
    is_one_team = len(teams) == 1 and "" not in teams
    if len(set(students)) != 1 and not is_one_team:
        raise BadUsage("--choose needs one --student or one --team")
    histories = [ledger.students[name].history for name in students]
    contents = {history[number - 1].content if number <= len(history) else None for history in histories}
    if len(contents) > 1:
        raise BadUsage("the members of this team have different lists of attempts. Name one of them with --student")
    if None in contents:
        raise BadUsage(printable_line(f"{students[0]} has no attempt {number}. To see them, use --hand-ins"))
    chosen = histories[0][number - 1]
    fact = decisions.choice(ledger, chosen, team, now())
    is_in_place = chosen.digest in ("", ledger.students[team[0]].work.digest)
    if not is_in_place and not any(inactive_folder(work, out).is_dir() for work in fact.works):
        raise BadUsage(
            f"{out} no longer has these files. Name {chosen.source} in lab grade once more, and choose again"
        )
    return fact


def choice_for_team(ledger: Ledger, owner: str, number: int, out: Path) -> HandedIn:
    """Return the fact that lets a member's hand-in count for the team, even if its members are graded alone."""
    work = ledger.students[owner].work
    team = work.split_team or work.team
    present = (each.work for each in ledger.students.values() if not each.dropped)
    partners = [each.id for each in present if team in (each.split_team, each.team) and each.id != owner]
    members = [owner, *partners]
    owner, number = _earliest_copy(ledger, members, choice(ledger, [owner], members, number, out).works[0])
    fact = choice(ledger, [owner], members, number, out)
    chosen = fact.works[0]
    remark = chosen.remark.partition(ALONE_REMARK)[0].removesuffix("; ")
    by = chosen.by or owner
    fact.works = [replace(each, team=team, split_team="", by=by, remark=remark) for each in fact.works]
    return fact


def _earliest_copy(ledger: Ledger, members: Sequence[str], chosen: Work) -> tuple[str, int]:
    """Return the member and the number of the first hand-in with the files that one of these members has `chosen`."""
    copies = {(chosen.id, ledger.number_of(chosen)): chosen}
    for name in members:
        for number, work in enumerate(ledger.history(name), 1):
            if (work.content, work.platform) == (chosen.content, chosen.platform):
                copies.setdefault((name, number), work)
    return min(copies, key=lambda place: upload_order(copies[place]))
