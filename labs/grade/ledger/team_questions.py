"""The questions about a team's work, with answers that settle them for all members.

This module has no clock and no IO.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.counted_hand_in import upload_order
from labs.grade.ledger.decisions import option
from labs.grade.ledger.grades import Answer, Question
from labs.grade.ledger.student import Student


def for_whole_team(ledger: Ledger, student: Student, question: Question) -> Question:
    """Return a question about a member's hand-in as one about the team's. Its answers hold for all members anyway.

    The members may number their hand-ins differently, as after a change of teams. Then the answers name this member.
    """
    work = student.work
    members = ledger.members(work.team)
    histories = {tuple(each.content for each in ledger.history(name)) for name in members}
    has_numbers = any("--choose" in answer.options for answer in question.answers)
    share_work = all(ledger.students[name].work.content == work.content for name in members)
    if len(members) < 2 or not share_work or (has_numbers and len(histories) > 1):
        return question
    whom = options_for(ledger, work.team, members)
    return replace(question, answers=[addressed(answer, work.id, whom) for answer in question.answers])


def about_different_work(ledger: Ledger, student: Student) -> Iterator[Question]:
    """Ask which work counts for a team whose members have handed in different files."""
    team = student.work.split_team
    if not team:
        return
    members = [each for each in ledger.students.values() if each.work.split_team == team and not each.dropped]
    owners: dict[str, Student] = {}
    for member in sorted(members, key=lambda each: (upload_order(each.work), each.work.id)):
        if member.work.digest:
            owners.setdefault(member.work.digest, member)
    answers = [
        Answer(
            f"to let the work of {owner.work.id} ({owner.work.label}) count for all",
            f"{option('team', team)} {option('student', owner.work.id)} --choose {owner.number}",
        )
        for owner in owners.values()
    ]
    if answers and len({member.work.content for member in members}) > 1:
        text = (
            f"the members of team {team} have handed in different work. "
            "If they are no team, empty their cells in the roster"
        )
        yield Question("attempt", text, answers, "different work")


def options_for(ledger: Ledger, team: str, names: Sequence[str]) -> str:
    """Return the options that name exactly these students. `--team` also names the members who have left the class."""
    everybody = {name for name, student in ledger.students.items() if student.work.team == team}
    if set(names) == everybody and team.isprintable():
        return option("team", team)
    return " ".join(option("student", name) for name in sorted(names))


def addressed(answer: Answer, name: str, whom: str) -> Answer:
    """Return an answer with the options `whom` in place of the student `name`. An answer for the class stays."""
    own = f"{option('student', name)} "
    if not answer.options.startswith(own):
        return answer
    return replace(answer, options=f"{whom} {answer.options.removeprefix(own)}")
