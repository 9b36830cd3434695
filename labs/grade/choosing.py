"""`lab regrade --hand-ins` lists the hand-ins of students, and `--choose` lets one of them count."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from labs.grade.corrections import named
from labs.grade.ledger.facts import HandedIn
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.journal import now
from labs.grade.ledger.rules import Ledger
from labs.grade.running.shelf import shelved
from labs.support.text import visible
from labs.support.usage import BadUsage


def show(grades: Iterable[Grade]) -> None:
    """Print each student with the hand-ins."""
    for grade in grades:
        print(visible(named(grade)) + ": nothing was handed in" * (not grade.hand_ins))
        for each in grade.hand_ins:
            print(visible(f"  {each.number}. {each}"))


def choice(ledger: Ledger, students: Sequence[str], team: Sequence[str], number: int, out: Path) -> HandedIn:
    """Return the fact that lets a hand-in count for `team`, which has `students` and their partners.

    Raises `BadUsage`.
    """
    if len({ledger.students[name].work.team or (name,) for name in students}) != 1:
        raise BadUsage("--choose needs one --student or one --team")
    histories = [ledger.students[name].history for name in students]
    meant = {history[number - 1].content if number <= len(history) else None for history in histories}
    if len(meant) > 1:
        raise BadUsage("the members of this team have different lists of hand-ins. Name one of them with --student")
    if None in meant:
        raise BadUsage(visible(f"{students[0]} has no hand-in {number}. To see them, use --hand-ins"))
    chosen, members = histories[0][number - 1], [ledger.students[name].work for name in team]
    works = [
        replace(chosen, id=each.id, name=each.name, folder=each.folder, team=each.team, doubt="") for each in members
    ]
    if chosen.digest not in ("", members[0].digest) and not any(shelved(work, out).is_dir() for work in works):
        raise BadUsage(
            f"{out} no longer has these files. Name {chosen.source} in lab grade once more, and choose again"
        )
    return HandedIn(works, now(), is_chosen=True)
