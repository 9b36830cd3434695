"""An import does what `lab` says: it changes only grades, and what a platform would skip or contradict is named."""

import csv
import json
import random
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from labs.grade import record_hand_ins
from labs.support.exit_status import BadUsage
from tests.grade import laws
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, write

DUE_DATE = datetime(2026, 3, 2, 23, 59)
GRADE = f"grade class {OUT} --roster list.csv"
HEADINGS = (
    "Identifier,Full name,Status,Grade,Maximum grade,Grade can be changed,Last modified (submission),Online text,"
    "Last modified (grade),Feedback comments"
)
TIME = "%A, %d %B %Y, %I:%M %p"


def imported():
    return laws.table("import.csv")


# --- Moodle ----------------------------------------------------------------------------------------------------------


@dataclass
class Participant:
    """What Moodle knows about a student. `late` is the time from the due date to the attempt."""

    name: str
    code: object = GOOD
    late: timedelta = timedelta(hours=-4)
    state: str = "Submitted for grading"
    grade: float | None = None
    graded_at: datetime | None = None
    comment: str = ""
    is_locked: bool = False

    @property
    def status(self):
        if self.code is None and self.state != "Reopened":
            return "No submission - Assignment is overdue by: 3 days -  - "
        if self.late <= timedelta():
            return f"{self.state} -  - "
        hours, seconds = divmod(self.late.seconds, 3600)
        parts = [(self.late.days, "days"), (hours, "hours"), (seconds // 60, "mins"), (seconds % 60, "secs")]
        first = next(place for place, (number, _) in enumerate(parts) if number)
        span = " ".join(f"{number} {unit}" for number, unit in parts[first : first + 2] if number)
        return f"{self.state} - {span} late -  - "


class Moodle:
    """An assignment with a maximum of 100. Its import has the rules that were seen in Moodle 4.5."""

    def __init__(self, *students):
        self.students = dict(enumerate(students, 11))
        self.clock = datetime(2026, 3, 9)

    def download(self, hours_ahead=0):
        """Write the submissions and the worksheet, for a profile whose zone is ahead of the course's."""
        shutil.rmtree("class", ignore_errors=True)
        rows = [HEADINGS.split(",")]
        for number, each in self.students.items():
            if each.code:
                write(Path(f"class/{each.name}_{number}_assignsubmission_file"), each.code)
            time = f"{DUE_DATE + each.late + timedelta(hours=hours_ahead):{TIME}}"
            grade = "" if each.grade is None else f"{each.grade:.2f}"
            row = [f"Participant {number}", each.name, each.status, grade, "100.00", "No" if each.is_locked else "Yes"]
            row += [
                "-" if each.status.startswith("No") else time,
                "",
                f"{each.graded_at:{TIME}}" if each.graded_at else "-",
            ]
            rows.append([*row, each.comment.replace("<b>", "")])
        with open("list.csv", "w", newline="") as file:
            csv.writer(file).writerows(rows)

    def save(self, student, grade=None, comment=""):
        self.clock += timedelta(hours=1)
        student.grade, student.graded_at, student.comment = grade, self.clock, comment or student.comment

    def upload(self, allows_newer=False):
        for row in imported():
            student = self.students[int(row["Identifier"].split()[1])]
            student.comment = row.get("Feedback comments", student.comment)
            if not row["Grade"]:
                continue
            grade, time = float(row["Grade"].partition(",")[0]), row["Last modified (grade)"]
            is_same = student.graded_at and grade == (student.grade or 0)
            is_newer = student.graded_at and (time == "-" or student.graded_at > datetime.strptime(time, TIME))
            if not (is_same or student.is_locked or grade > 100 or (is_newer and not allows_newer)):
                self.save(student, round(grade, 5))
        return [student.grade for student in self.students.values()]


def test_an_import_changes_no_comment_and_no_grade_that_is_not_ours(office):
    ann, bo = Participant("Ann"), Participant("Bo", WEAK)
    moodle = Moodle(ann, bo)
    moodle.save(ann, comment="<b>Tidy")
    moodle.save(bo, 70)
    moodle.download()
    office.lab(GRADE, 3)
    moodle.save(bo, 75, "<b>See me")
    assert moodle.upload(allows_newer=True) == [100, 75]
    assert (ann.comment, bo.comment) == ("<b>Tidy", "<b>See me")


def test_a_0_reaches_a_student_who_has_a_comment(office):
    moodle = Moodle(Participant("Ann"), bo := Participant("Bo", None), Participant("Cy", None))
    moodle.save(bo, comment="Where is it?")
    moodle.download()
    office.confirmed(GRADE)
    office.fresh_import()
    assert moodle.upload() == [100, 0, 0]
    moodle.download()
    assert "0 grades go" in office.lab(GRADE)
    assert imported() == []


def test_a_bonus_gives_the_maximum_and_can_be_taken_back(office):
    moodle = Moodle(Participant("Ann", WEAK))
    moodle.download()
    office.lab(GRADE)
    office.lab("regrade out --student 11 --add 50% --reason bonus")
    moodle.download()
    assert "Exported as the maximum, because Moodle's worksheet takes no more: Ann (11)" in office.lab(GRADE)
    assert moodle.upload() == [100]
    office.lab("regrade out --student 11 --add 0 --reason bonus")
    moodle.download()
    office.lab(GRADE)
    assert moodle.upload() == [60]


def test_a_second_import_needs_a_fresh_worksheet(office):
    """Moodle would skip a row whose record is newer than the worksheet."""
    moodle = Moodle(Participant("Ann"), Participant("Bo"))
    moodle.download()
    assert "export the roster again" not in office.lab(GRADE)
    moodle.upload()
    for line in ("regrade out --student 12 --add -1 --reason style", GRADE):
        assert ("export the roster again" in office.lab(line), imported()) == (True, [])
    moodle.download()
    assert "export the roster again" not in office.lab(GRADE)
    assert (moodle.upload(), len(imported())) == ([100, 90], 1)


@pytest.mark.parametrize(("answer", "cells"), [("keep", ["100"]), ("replace", ["100"] * 3)])
def test_locked_grades_are_one_question(office, answer, cells):
    ann, bo = Participant("Ann", is_locked=True), Participant("Bo", is_locked=True)
    moodle = Moodle(ann, bo, Participant("Cy"), Participant("Di", grade=100, is_locked=True))
    moodle.download()
    said = office.lab(GRADE, 3)
    assert "1 grade goes" in said
    assert "Please decide: 11, 12: Moodle skips a grade that is overridden or locked" in said
    assert "--column" not in said
    office.lab(f"regrade out --gradebook {answer}")
    office.fresh_import()
    assert [row["Grade"] for row in imported()] == cells
    bo.is_locked = False
    moodle.download()
    office.lab(GRADE)
    assert moodle.upload() == [None, 100, 100, 100]


def test_the_answer_about_a_lock_is_none_about_a_typed_number(office):
    ann = Participant("Ann", grade=50)
    moodle = Moodle(ann, Participant("Bo", is_locked=True))
    moodle.download()
    office.lab(GRADE, 3)
    office.lab("regrade out --student 11 --gradebook replace", 3)
    ann.is_locked = True
    moodle.download()
    assert "Please decide: 11, 12: Moodle skips" in office.lab(GRADE, 3)


def test_a_draft_is_graded_with_a_remark(office):
    ann = Participant("Ann", state="Draft (not submitted)")
    moodle = Moodle(ann, Participant("Bo"))
    moodle.download()
    assert "Graded, although Moodle has only a draft: 11 (Ann)" in office.lab(GRADE)
    assert (column(), column("note")) == (["10", "10"], ["a draft, not submitted in Moodle", ""])
    ann.state = "Submitted for grading"
    moodle.download()
    office.lab(GRADE)
    assert column("note") == ["", ""]


def test_the_time_of_a_reopened_attempt_is_no_time_of_the_work(office):
    ann = Participant("Ann")
    moodle = Moodle(ann, Participant("Bo"))
    moodle.download()
    shutil.copytree("class", "first")
    office.lab(f"{GRADE} {DUE}")
    ann.state, ann.code, ann.late = "Reopened", None, timedelta(days=3)
    moodle.download()
    for source in ("class", "first"):
        office.lab(f"grade {source} {OUT} --roster list.csv")
        assert column() == ["10", "10"]


def test_work_that_the_worksheet_lacks_is_not_assumed_to_be_on_time(office):
    bo = Participant("Bo", None, timedelta(hours=9))
    moodle = Moodle(Participant("Ann"), bo)
    moodle.download()
    write(Path("class/Bo_12_assignsubmission_file"), GOOD)
    assert "12: the attempt has no time, because the roster shows no submission" in office.lab(f"{GRADE} {DUE}", 3)
    bo.code = GOOD
    moodle.download()
    office.lab(GRADE)
    assert column() == ["10", "9"]


@pytest.mark.parametrize("due", [DUE, ""])
def test_a_fresh_worksheet_shows_that_the_download_is_old(office, monkeypatch, due):
    monkeypatch.setattr(record_hand_ins, "now", lambda: datetime(2026, 3, 1, 12, tzinfo=UTC).timestamp())
    ann = Participant("Ann", WEAK, timedelta(days=-3))
    moodle = Moodle(ann, Participant("Bo", late=timedelta(days=-3)))
    moodle.download()
    office.lab(f"{GRADE} {due}")
    ann.late = timedelta(hours=-1)
    moodle.download()
    assert "11: the roster shows a newer upload, but the files are the same" in office.lab(GRADE, 3)
    timing = json.loads(Path("out/results.json").read_text())["submissions"][0]["timing"]
    assert timing["handed_in"] == "2026-02-27 23:59", "the old files keep their time"
    ann.code = GOOD
    moodle.download()
    office.lab(GRADE)
    assert column() == ["10", "10"]


def test_namesakes_are_told_apart_by_their_addresses(office):
    write(Path("class/11"), GOOD)
    Path("list.csv").write_text("id,name,email\n11,Sam Kim,sk1@example.edu\n12,Sam Kim,sk2@example.edu\n")
    office.lab(GRADE, 3)
    with pytest.raises(BadUsage, match=r"11 \(Sam Kim\) sk1@example.edu, 12 \(Sam Kim\) sk2@example.edu"):
        office.lab("regrade out --student 'Sam Kim' --add 1 --reason bonus")


def test_the_worksheet_of_another_assignment_is_refused(office):
    Moodle(Participant("Ann"), Participant("Bo")).download()
    Path("list.csv").write_text(Path("list.csv").read_text().replace("Participant 1", "Participant 4"))
    with pytest.raises(BadUsage, match="from different assignments"):
        office.lab(GRADE)


@pytest.mark.parametrize("seed", range(12))
def test_no_time_zone_changes_a_grade_without_a_question(office, seed):
    rng = random.Random(seed)
    minutes = [rng.choice([-1, 1]) * rng.choice([1, 45, 200, 500, 1300, 1445, 1700, 2800]) for _ in range(5)]
    students = [Participant(f"Student {'ABCDE'[n]}", late=timedelta(minutes=each)) for n, each in enumerate(minutes)]
    moodle = Moodle(Participant("Ann"), *students)
    right = ["0", *(str(max(0, -(-each // 1440))) for each in minutes)]
    moodle.download(hours_ahead=rng.choice([-6, -3, 1, 6, 13]))
    said = office.lab(f"{GRADE} {DUE}", None)
    for name, days, expected in zip(column("id"), column("days_late"), right, strict=True):
        assert days == expected or laws.seen()[name].points is None
    assert ("Please decide" in said) == ("zone of your profile" in said)
    moodle.download()
    office.lab(GRADE)
    assert column("days_late") == right
    shown = [each["timing"]["handed_in"] for each in json.loads(Path("out/results.json").read_text())["submissions"]]
    assert shown[1:] == [f"{DUE_DATE + each.late:%Y-%m-%d %H:%M}" for each in students]


def test_a_due_date_that_moodle_lacks_is_asked_about_until_it_has_it(office):
    Moodle(Participant("Ann"), Participant("Bo", late=timedelta(hours=2))).download()
    worksheet = Path("list.csv").read_text()
    Path("list.csv").write_text(worksheet.replace(" - 2 hours late", ""))
    said = office.lab(f"{GRADE} {DUE}", 3)
    assert "12: the attempt is marked as on time, although the roster has the time 2026-03-03 01:59" in said
    Path("list.csv").write_text(worksheet)
    office.lab(GRADE)
    assert column() == ["10", "9"]


def test_one_answer_accepts_the_times_if_the_due_date_differs_from_moodles(office):
    students = [Participant(name, late=timedelta(hours=hours)) for name, hours in (("Ann", -1), ("Bo", 5), ("Cy", 60))]
    Moodle(*students).download()
    office.lab(f"{GRADE} {DUE}")
    said = office.lab("regrade out --due '2026-03-03 23:59'", 3)
    assert ("--accept times" in said, column()) == (True, ["10", "", ""])
    office.lab("regrade out --accept times")
    office.lab(GRADE)
    assert (column(), column("days_late")) == (["10", "10", "8"], ["0", "0", "2"])


@pytest.mark.parametrize(("hours_ahead", "late"), [(-3, 26), (6, -4)])
def test_an_override_for_another_student_hides_no_wrong_zone(office, hours_ahead, late):
    Moodle(Participant("Ann", late=timedelta(hours=late)), Participant("Bo", late=timedelta(hours=-9))).download(
        hours_ahead
    )
    due = DUE_DATE + timedelta(hours=hours_ahead)
    cells = ["Due date", f'"{due:{TIME}}"', f'"{due + timedelta(days=2):{TIME}}"']
    lines = Path("list.csv").read_text().splitlines()
    Path("list.csv").write_text("\n".join(map(",".join, zip(lines, cells, strict=True))))
    said = office.lab(f"{GRADE} {DUE}", 3)
    assert ("Please decide: 11: the attempt" in said, "extension" in said.replace("--extensions", "")) == (True, False)


def test_the_mark_of_a_student_with_an_extension_counts_from_its_end(office):
    Moodle(Participant("Ann", late=timedelta(hours=45)), Participant("Bo", late=timedelta(hours=-9))).download(6)
    extension = "Extension granted until: 5 March 2026 5:59 AM"
    Path("list.csv").write_text(Path("list.csv").read_text().replace("1 days 21 hours late", extension))
    office.lab(f"{GRADE} {DUE}", 3)
    assert "11: the attempt is marked as on time" in office.lab("regrade out --student 11 --extension 2", 3)


def test_seconds_do_not_make_work_late(office):
    Moodle(Participant("Ann", late=timedelta(seconds=30))).download()
    office.lab(f"{GRADE} {DUE}")
    assert column() == ["10"]


def test_a_worksheet_that_a_spreadsheet_has_saved_gets_moodles_own_form(office):
    Moodle(Participant("Ann", WEAK)).download()
    rows = list(csv.reader(Path("list.csv").read_text().replace("100.00", '"12,50"').splitlines()))
    with open("list.csv", "w", newline="", encoding="cp1252") as file:
        csv.writer(file, delimiter=";").writerows(rows)
    office.lab(GRADE)
    assert imported()[0]["Grade"] == "7.5"


GERMAN = (
    "ID,Vollständiger Name,Status,Bewertung,Bestwertung,Änderbar,Zuletzt geändert (Abgabe),Zuletzt geändert,Kommentar\n"
    'Teilnehmer/in11,Ann,Zur Bewertung abgegeben,,"100,00",{},-,"{}",Gut\n'
)


@pytest.mark.parametrize(
    ("can_change", "time", "status", "cells"),
    [
        ("Ja", "Montag, 9. März 2026, 15:08", 0, ["100", "2026-03-09 15:08"]),
        ("Nein", "-", 3, []),
        ("Kyllä", "maanantai, 9. maaliskuuta 2026, 15:08", 3, []),
    ],
)
def test_a_translated_worksheet_has_the_same_rules(office, can_change, time, status, cells):
    write(Path("class/Ann_11_assignsubmission_file"), GOOD)
    Path("list.csv").write_text(GERMAN.format(can_change, time))
    office.lab(GRADE, status)
    assert [cell for row in imported() for cell in (row["Bewertung"], row["Zuletzt geändert"])] == cells
    assert not any("Kommentar" in row for row in imported())


def test_an_assignment_without_points_is_refused(office):
    Moodle(Participant("Ann")).download()
    Path("list.csv").write_text(Path("list.csv").read_text().replace("Maximum grade,", "").replace("100.00,", ""))
    with pytest.raises(BadUsage, match="no maximum grade"):
        office.lab(GRADE)


@pytest.mark.parametrize(("state", "is_hidden"), [("In marking", True), ("Released", False)])
def test_staff_learn_that_a_marking_workflow_hides_the_grades(office, state, is_hidden):
    Moodle(Participant("Ann")).download()
    text = Path("list.csv").read_text().replace("Grade can", "Marking workflow state,Grade can")
    Path("list.csv").write_text(text.replace(",Yes,", f",{state},Yes,"))
    assert ("set the marking state to Released" in office.lab(GRADE)) == is_hidden


def test_moodles_gradebook_gets_no_other_grades_and_no_empty_cells(office):
    write(Path("class/Ann Lee_11_assignsubmission_file"), GOOD)
    Path("list.csv").write_text(
        "First name,Last name,Assignment: Lab 1 (Real),Quiz (Real),Last downloaded from this course\n"
        "Ann,Lee,-,5.00,1799\nBo,Ray,7.00,4.00,1799\n"
    )
    assert "Prefer the assignment's grading worksheet" in office.lab(f"{GRADE} --column 'Lab 1'", 3)
    assert [list(row.values()) for row in imported()] == [["Ann", "Lee", "10", "1799"]]


# --- other platforms -------------------------------------------------------------------------------------------------


def canvas(*cells, title="Lab 1 (70)", team=""):
    rows = "".join(f"Student,{number},A,{cell},{team}\n" for number, cell in enumerate(cells, 101))
    Path("list.csv").write_text(f"Student,ID,Section,{title},team\n  Points Possible,,,10,\n{rows}")
    return f"{GRADE} --column '{title}'"


@pytest.mark.parametrize(
    ("cell", "title", "text"),
    [("N/A", "Lab 1 (70)", "a cell with N/A"), ("", "Lab 1 Final Score (70)", "'Final Score' in its title")],
)
def test_a_cell_that_canvas_ignores_is_asked_about(office, cell, title, text):
    write(Path("class/student_101_50001_lab"), GOOD)
    said = office.lab(canvas(cell, title=title), 3)
    assert (text in said, "Empty it" in said, len(imported())) == (True, False, 0)


@pytest.mark.parametrize(("name", "status"), [("red", 3), ("labgroup7", 3), ("student", 0)])
def test_canvas_cannot_give_two_grades_to_a_group(office, name, status):
    write(Path(f"class/{name}_101_50001_lab"), GOOD)
    office.lab(canvas("", "", team="Red"))
    said = office.lab("regrade out --student 102 --add -1 --reason absent", status)
    assert ("Assign Grades to Each Student Individually" in said) == bool(status)
    assert office.fresh_import(status)[1:] == ([] if status else ["10", "9"])


@pytest.mark.parametrize("cell", ["5", "EX"])
def test_an_import_does_not_reach_the_cell_of_a_partner_through_the_group(office, cell):
    write(Path("class/red_101_50001_lab"), GOOD)
    assert "Each Student Individually" in office.lab(canvas("", cell, team="Red"), 3)
    assert imported() == []
    office.lab("regrade out --student 102 --gradebook keep", 3)
    assert office.fresh_import(3) == []


def test_staff_learn_that_canvas_may_deduct_again(office):
    write(Path("class/student_LATE_101_50001_lab"), GOOD)
    assert "deducts again" in office.lab(f"{canvas('')} {DUE} --handed-in 2026-03-03")


@pytest.mark.parametrize(
    ("text", "cells"),
    [
        (
            "Username,Quiz [Total Pts: 5 Score] |8,Feedback to Learner,Lab 1 [Total Pts: 10 Score] |9,Grading Notes\n"
            "ann,4,Good,,Slow\nbo,4,,Needs Grading,\n",
            ["ann", "10"],
        ),
        ("Username,Lab 1 Points Grade <MaxPoints:10>,End-of-Line Indicator\n#ann,,#\n#bo,7,#\n", ["#ann", "10", "#"]),
    ],
    ids=["Blackboard", "Brightspace"],
)
def test_other_platforms_get_only_our_grades(office, text, cells):
    write(Path("class/ann"), GOOD)
    Path("list.csv").write_text(text)
    office.lab(f"{GRADE} --column 'Lab 1'", None)
    assert [list(row.values()) for row in imported()] == [cells]
