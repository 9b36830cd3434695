"""The pages that may be sent: in an archive for the platform from which the work came, or else in a folder.

A page goes in only if its grade is final and exported, and if it reaches nobody whom it is not about.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from labs.archives import reproducible, unpacking
from labs.grade.intake import platforms
from labs.grade.intake.gradebook_export import ExportPlan
from labs.grade.intake.platforms.feedback_format import Address, FeedbackFormat, Recipient, Unreachable
from labs.grade.intake.platforms.record import Platform
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.student import Student
from labs.grade.output import result_files
from labs.grade.output.team_grade import common_grade, team_grade
from labs.support.files import remove_if_empty

MAX_NAME_BYTES: Final = 200
"""File systems allow 255, and a page needs some for its ending."""
_NOT_EXPORTED: Final = "the page would state a grade that is not exported"
_PARTNER_PENDING: Final = "a partner's grade is pending, and the team gets one page"
_UNMATCHED: Final = "it is unclear whose work is whose"
_SAME_ADDRESS: Final = "the platform cannot tell them apart"


class FeedbackPlan(NamedTuple):
    """Which pages may be sent, and who is left out."""

    platform: str
    format: FeedbackFormat | None
    """None if the platform takes no archive, or if there is no platform. Then the pages go into a folder."""
    pages: dict[Address, list[str]]
    """For each file, the students whom its page is about."""
    left_out: dict[str, str]
    """The reason for each student who gets no page although the grade is final, by id."""
    with_own_points: list[str]
    """The students who get a team's page, although they have other points."""

    @property
    def name(self) -> str:
        """The archive or the folder, in the output folder."""
        return result_files.FEEDBACK_FILE if self.format else result_files.FEEDBACK_FOLDER

    @property
    def use(self) -> str:
        """What staff do with the archive or the folder."""
        return f"{self.platform}: {self.format.menu}" if self.format else "the pages to send"


def plan(ledger: Ledger, grades: Mapping[str, Grade], export: ExportPlan | None) -> FeedbackPlan:
    """Return the plan for these grades."""
    platform = _main_platform(ledger)
    present = [grade for grade in grades.values() if grade.is_student and not grade.unmatched]
    left_out = {grade.id: _UNMATCHED for grade in grades.values() if grade.is_student and grade.unmatched}
    if platform.feedback:
        recipients = [_recipient(ledger.students[grade.id], platform, export) for grade in present]
        addresses = platform.feedback.addresses(recipients, export.table if export else None)
    else:
        addresses = _addresses_in_folder(present, has_own_names=not platform.name)
    readers = defaultdict(list)
    for grade, address in zip(present, addresses, strict=True):
        if isinstance(address, Unreachable):
            left_out.setdefault(grade.id, address.reason)
        else:
            readers[address].append(grade.id)
    pages = {}
    for address, names in readers.items():
        members = _with_partners(ledger, names) if address.is_shared else names
        if why := _objection(address, [grades[name] for name in members], export):
            left_out = dict.fromkeys(names, why) | left_out
        else:
            pages[address] = members
    left_out = {name: why for name, why in left_out.items() if grades[name].points is not None}
    with_own_points = []
    for address, members in pages.items():
        if address.is_shared:
            shown = common_grade(ledger, members).total
            with_own_points += [name for name in readers[address] if grades[name].points != shown]
    return FeedbackPlan(platform.name, platform.feedback, pages, left_out, sorted(with_own_points))


def write(out: Path, feedback: FeedbackPlan, ledger: Ledger, export: ExportPlan | None, lab: str) -> None:
    """Write the pages of teams, and the archive or the folder. The pages of the students must be up to date."""
    pages: dict[Address, Path] = {}
    for address, members in feedback.pages.items():
        pages[address] = result_files.student_page_file(out, ledger.students[members[0]].work.folder)
        if address.is_shared:
            pages[address] = out / result_files.TEAMS_FOLDER / pages[address].name
            grade = team_grade(ledger, members, _labels(members, export))
            result_files.write_page(pages[address], grade, lab, is_for_team=True)
    _remove_other_pages(out / result_files.TEAMS_FOLDER, pages.values())
    if feedback.format and pages:
        _write_archive(out, feedback.format, {address.path: page for address, page in pages.items()})
    else:
        (out / result_files.FEEDBACK_FILE).unlink(missing_ok=True)
    _write_folder(out, {} if feedback.format else pages, feedback, ledger)


def _write_archive(out: Path, format_: FeedbackFormat, pages: Mapping[str, Path]) -> None:
    """Write the archive, unless a stamp shows that it has these pages. Compressing them takes long."""
    file, stamp_file = out / result_files.FEEDBACK_FILE, out / ".feedback-stamp"
    content = unpacking.checksum({Path(name): page for name, page in pages.items()})

    def stamp() -> bytes:
        return (content + unpacking.checksum({Path(): file})).encode()

    if not (file.is_file() and stamp_file.is_file() and stamp_file.read_bytes() == stamp()):
        files = {name: format_.pack(name, page.read_bytes()) for name, page in pages.items()}
        result_files.write_file(file, reproducible.archive(".zip", files))
        result_files.write_file(stamp_file, stamp())


def _write_folder(out: Path, pages: Mapping[Address, Path], feedback: FeedbackPlan, ledger: Ledger) -> None:
    folder = out / result_files.FEEDBACK_FOLDER
    _remove_other_pages(folder, (folder / address.path for address in pages))
    rows = []
    for address, page in pages.items():
        result_files.write_file(folder / address.path, page.read_bytes())
        rows += [[name, ledger.students[name].work.name, address.path] for name in feedback.pages[address]]
    if rows:
        result_files.write_table(out / result_files.FEEDBACK_LIST, ["id", "name", "page"], sorted(rows))
    else:
        (out / result_files.FEEDBACK_LIST).unlink(missing_ok=True)


def _remove_other_pages(folder: Path, pages: Iterable[Path]) -> None:
    for stale in set(folder.glob("*.html")) - set(pages):
        stale.unlink()
    remove_if_empty(folder)


def _addresses_in_folder(grades: list[Grade], has_own_names: bool) -> list[Address | Unreachable]:
    """Give each student or team one page. It has the name of their folder or clone, so that a loop can push it there.

    If a platform has chosen that name, or it could also mean somebody else, the page has the first member's id instead.
    """
    first: dict[str, Grade] = {}
    firsts = [first.setdefault(grade.team, grade) if grade.team else grade for grade in grades]
    owners: dict[str, set[str]] = defaultdict(set)
    for grade, owner in zip(grades, firsts, strict=True):
        for name in (grade.folder, _name_of_work(grade)):
            owners[name.casefold()].add(owner.id)
    addresses: list[Address | Unreachable] = []
    for owner in firsts:
        name = _name_of_work(owner)
        is_clear = has_own_names and len(owners[name.casefold()]) == 1
        addresses.append(Address(f"{name if is_clear else owner.folder}.html", is_shared=bool(owner.team)))
    return addresses


def _name_of_work(grade: Grade) -> str:
    name = unpacking.stem(Path(grade.source)) if grade.source else ""
    return name if name.isprintable() and 0 < len(name.encode()) <= MAX_NAME_BYTES else grade.folder


def lines(feedback: FeedbackPlan, grades: Mapping[str, Grade]) -> Iterator[str]:
    """Yield a line for each reason why students get no page, and one for those who lack an explanation."""
    students = defaultdict(list)
    for name, reason in sorted(feedback.left_out.items()):
        students[reason].append(grades[name].name_and_id)
    for reason, names in students.items():
        yield f"Not in {feedback.name} ({reason}): {'; '.join(names)}"
    if names := [grades[name].name_and_id for name in feedback.with_own_points]:
        heading = (
            f"Other points than on their team's page (only their own page in {result_files.STUDENTS_FOLDER} says why)"
        )
        yield f"{heading}: {'; '.join(names)}"


def _main_platform(ledger: Ledger) -> Platform:
    """Return the platform from which most students have work."""
    students: Counter[str] = Counter()
    for student in ledger.students.values():
        students.update({work.platform for work in (*student.history, student.work) if work.platform})
    return platforms.named(max(sorted(students), key=students.__getitem__, default=""))


def _recipient(student: Student, platform: Platform, export: ExportPlan | None) -> Recipient:
    work = student.work
    # The history also has the work of former teams, and work that has turned out to be somebody else's.
    history = [] if work.is_missing else student.history
    hand_ins = [each for each in history if each.platform == platform.name and each.team in ("", work.team)]
    return Recipient(work.id, work.name, work.team, export.rows.get(work.id) if export else None, hand_ins)


def _with_partners(ledger: Ledger, names: list[str]) -> list[str]:
    teams = {ledger.students[name].work.team for name in names}
    return sorted({*names, *(partner for team in teams for partner in ledger.members(team))})


def _objection(address: Address, grades: list[Grade], export: ExportPlan | None) -> str:
    """Return why the file at this address gets no page, or "". `grades` are those of the students who may see it.

    A team's page does not state the grade of any member. So one member who is excused does not hold it back.
    """
    if len(grades) > 1 and not address.is_shared:
        return _SAME_ADDRESS
    if any(grade.points is None for grade in grades):
        return _PARTNER_PENDING
    if any(grade.questions for grade in grades):  # the grade is `DeclaredFinal`
        return "a question is open"
    if len({grade.digest for grade in grades}) > 1:
        return "the members were graded for different work, and the team gets one page"
    if export and not any(grade.id in export.exported for grade in grades):
        return _NOT_EXPORTED
    return ""


def _labels(members: list[str], export: ExportPlan | None) -> list[str]:
    """Return the names and ids that these students have in the roster."""
    if export is None:
        return []
    return [label for name in members if name in export.rows for label in export.table.labels(export.rows[name])]
