"""The grades that reach the gradebook: the column, the scale, and the cells that must stay as they are."""

import csv
import io
import random
import zipfile

import openpyxl
import pytest

from labs.grade.intake import gradebook_export, roster
from labs.grade.ledger import grades as shapes
from labs.grade.ledger.export_history import CellHistory, ExportedGrade
from labs.grade.ledger.grades import FORMAT_VERSION, ClassResult, Grade
from labs.grade.output import result_files
from labs.support.exit_status import BadUsage


@pytest.fixture
def read(tmp_path):
    def read(text):
        (tmp_path / "class.csv").write_text(text)
        return roster.read(tmp_path / "class.csv")

    return read


def grade(name, points=0, outcome="graded", **more):
    """Make a grade. It is pending if `points` is None."""
    more = {"source": "" if outcome == "missing" else "work.zip", "max_points": 8, "tests": []} | more
    if points and not more["tests"]:
        more["corrections"] = [shapes.Correction(points, "by hand")]
    return Grade(id=name, name=name, folder=name, outcome=outcome, points=points, **more)


def ran(status, title="a", suite="s", essential=False):
    """Make the result of a test that is worth two points. A skipped one did not run."""
    return shapes.TestGrade(
        *(title, title, suite, 2, status, 1, 0, None, None, "", 0, [], 1.0, "", "", essential),
        points=2 if status == "passed" else 0,
        part="A",
        ran=status != "skipped",
    )


def result(*grades):
    return ClassResult(FORMAT_VERSION, "lab1", 0, 8, "all", [], list(grades))


def exported(*numbers, student="11"):
    """Return the histories of a folder that has exported these numbers."""
    return {student: CellHistory(tuple(ExportedGrade(number, 20, number) for number in numbers))}


def canvas(cells="", heads="Lab 1 (70)"):
    maxima = ",20.00" * len(heads.split(","))
    return f"Student,ID,Section,{heads}\n  Points Possible,,{maxima}\nAnn Lee,11,A,{cells}\n"


def needs_attention(plan):
    return bool(plan.questions or plan.warnings)


def lines(plan):
    return plan.content.decode("utf-8-sig").splitlines()


@pytest.mark.parametrize(
    ("old", "given", "new", "attention"),
    [
        ("", grade("11", 8), "20", False),
        ("", grade("11", 1, max_points=3), "6.67", False),
        ("", grade("11", 0, "missing"), "0", False),
        ("", grade("11", 0, "refused"), "0", False),
        ("0", grade("11", 4, "missing"), "10", False),  # a correction by staff
        ("10", grade("11", 4, "missing"), None, False),
        ("9", grade("11", 0, "missing"), "0", False),
        ("17.50", grade("11", 1, "missing"), None, True),
        ("20.00", grade("11", 8), None, False),
        ("EX", grade("11", 0, "missing"), None, False),
        ("EX", grade("11", 8), None, False),
        ("17.00", grade("11", 0, "missing"), None, False),
        ("17.00", grade("11", 0, "refused"), None, False),
        ("B+", grade("11", 8), None, True),
        ("Needs Grading(20.00)", grade("11", 8), "20", False),
        ("In Progress(9.00)", grade("11", 8), "20", False),
        ("", grade("12", 0, "missing"), None, True),
        ("", grade("11", None, tests=[ran("passed")]), None, False),
        ("17", grade("11", None), None, False),
    ],
)
def test_a_cell_changes_only_for_a_final_grade(read, old, given, new, attention):
    plan = gradebook_export.plan(read(f"id,Grade,Max Points\n11,{old},20"), result(given), histories=exported(0, 9))
    assert (lines(plan)[1:], needs_attention(plan)) == ([f"11,{new},20"] if new else [], attention)


def test_a_grade_above_the_maximum_is_named(read):
    assert gradebook_export.plan(read(canvas()), result(grade("11", 9))).lines[-1] == "Above the maximum: 11"


def test_a_roster_that_is_not_fresh_gets_no_file_and_records_no_export(read):
    plan = gradebook_export.plan(read(canvas()), result(grade("11", 8)), is_fresh=False)
    assert (plan.content, plan.lines, plan.may_differ, plan.typed.histories["11"].exports) == (b"", [], True, ())


def test_the_column_the_scale_and_replaced_grades_are_announced(read):
    assert gradebook_export.plan(read(canvas("17.00")), result(grade("11", 6)), histories=exported(17)).lines == [
        "1 grade goes into the column 'Lab 1 (70)', scaled from 8 to 20 points.",
        "Replaced for 11: 17.00 -> 15",
    ]


@pytest.mark.parametrize(
    ("head", "row"),
    [
        ("Student,ID,Section,Lab 1 (70)\nPoints Possible,,,20", "Ann,11,A,{}"),
        ("Identifier,Full name,Status,Grade,Maximum Grade,Modified", "Participant 11,Ann,Submitted,{},20.00,-"),
        ("Username,Lab 1 [Total Pts: 20 Score] |9", "11,{}"),
        ("OrgDefinedId,Lab 1 Points Grade <Numeric MaxPoints:20>,End-of-Line Indicator", "#11,{},#"),
        ("SID,Total Score,Max Points", "11,{},20.0"),
        ("id,Lab 1", "11,{}"),
    ],
)
def test_only_a_number_that_the_folder_has_exported_is_replaced(read, head, row):
    own = ["6.67", "6.67000", '"6,67"', "6.6667", "6.7", "7", "Needs Grading(6.67)"]
    for cell in [*own, "0", "7.00", "6.5", "18", "Needs Grading(18.00)"]:
        plan = gradebook_export.plan(
            read(f"{head}\n{row.format(cell)}"), result(grade("11", 8)), histories=exported(6.67)
        )
        assert (bool(plan.changes), needs_attention(plan)) == (cell in own, cell not in own), cell


@pytest.mark.parametrize("cell", ["5", "25", "25.00 %"])
def test_an_export_is_recognised_after_the_column_has_got_another_maximum(read, cell):
    table = read(f"id,Lab 1 (Percentage)\n11,{cell}")
    plan = gradebook_export.plan(table, result(grade("11", 8)), "Lab 1 (Percentage)", exported(5))
    assert (lines(plan)[-1], needs_attention(plan)) == ("11,100", False)


def test_a_grade_that_somebody_has_rounded_stays_rounded(read):
    plan = gradebook_export.plan(read(canvas("13")), result(grade("11", 5)), histories=exported(12.5))
    assert (plan.changes, needs_attention(plan)) == ([], False)


def test_the_table_of_tests_has_a_column_for_each_test_and_no_formulas():
    tests = [ran("passed", "a.py::one", "=s"), ran("failed", "a.py::two"), ran("passed", "/hidden/a.py::two")]
    grades = result(grade("=1;@2", 4, tests=tests), grade("bo", None, "not built", tests=tests))
    assert list(csv.reader(result_files.points_by_test(grades).splitlines())) == [
        ["id", "name", "'=s::one (2)", "a.py::two (2)", "/hidden/a.py::two (2)"],
        ["'=1,@2", "'=1,@2", "2", "0", "2"],
        ["bo", "bo", "", "", ""],
    ]


@pytest.mark.parametrize(
    ("heads", "cells", "wanted"),
    [
        ("Lab 1 Checkpoint (70),Replication (71)", ",", None),
        ("Lab 1 warm-up (70),Replication (71)", "5,", None),
        ("Lab 1 (70),Lab 1 (71)", ",", None),
        ("Lab 1 (70),Lab 1 (71)", ",", "Lab 1"),
        ("Lab 1 (70)", "", "Lab 1 (71)"),
        ("Lab 1 (70)", "", "ID"),
    ],
)
def test_a_column_is_not_guessed(read, heads, cells, wanted):
    table = read(canvas(cells, heads))
    with pytest.raises(BadUsage, match=r"Choose one with --column: 'Lab 1"):
        gradebook_export.column(table, "lab1", wanted)
    plan = gradebook_export.plan(table, result(grade("11", 8)), wanted)
    assert (plan.column.position, needs_attention(plan)) == (None, True)


@pytest.mark.parametrize(
    ("heads", "wanted", "name"),
    [
        ("Lab 1 Checkpoint (70),Replication (71)", "replication", "Replication (71)"),
        ("Lab 1 Checkpoint (70),Replication (71)", "lab1", "lab1"),
        ("Matlab 1 (70),Lab 01: Replication (71)", None, "Lab 01: Replication (71)"),
        ("Lab (1),Grade (71)", None, "lab1"),
    ],
)
def test_the_name_of_a_chosen_column_finds_it_again(read, heads, wanted, name):
    table = read(canvas(",", heads))
    assert gradebook_export.column(table, "lab1", wanted) == gradebook_export.column(table, "lab1", name)
    assert gradebook_export.column(table, "lab1", wanted).name == name


PLATFORMS = {
    "canvas reordered": (
        "Lab 1 (70),Section,Quiz (71),ID,Student\n20,,5,,Points Possible\n,A,4,11,Ann\n",
        "Student,ID,Section,Lab 1 (70)\nPoints Possible,,,20\nAnn,11,A,12.5",
    ),
    "blackboard": (
        "Username,Quiz [Total Pts: 5 Score] |8,Lab 1 [Total Pts: 20 Score] |9\n11,4,Needs Grading\n",
        '"Username","Lab 1 [Total Pts: 20 Score] |9"\n"11","12.5"',
    ),
    "blackboard with tabs": (
        "Username\tLast Access\tAvailability\n11\t\tYes\n",
        '"Username","Last Access","Availability","lab1"\n"11","","Yes","5"',
    ),
    "brightspace": (
        "OrgDefinedId,Email,Lab 1 Points Grade <Numeric MaxPoints:20 Weight:5>,End-of-Line Indicator\n#011,a@x,,#\n",
        "OrgDefinedId,Lab 1 Points Grade <Numeric MaxPoints:20 Weight:5>,End-of-Line Indicator\n#011,12.5,#",
    ),
    "brightspace new": (
        "Username,End-of-Line Indicator\n#11,#\n",
        "Username,lab1 Points Grade,End-of-Line Indicator\n#11,5,#",
    ),
    "gradescope": ("SID,Total Score,Max Points\n11,,20.0\n", "SID,Total Score,Max Points\n11,12.5,20.0"),
    "gradescope course": ("SID,Lab 1,Lab 1 - Max Points\n11,,20\n", "SID,Lab 1\n11,12.5"),
    "exponent": ("id,Grade,Max Points\n11,,2.0E+01\n", "id,Grade,Max Points\n11,12.5,2.0E+01"),
    "formula": ("id,name\n11,=2*3\n", "id,name,lab1\n11,'=2*3,5"),
}


@pytest.mark.parametrize("platform", PLATFORMS)
def test_each_platform_gets_its_own_format(read, platform):
    before, after = PLATFORMS[platform]
    assert lines(gradebook_export.plan(read(before), result(grade("11", 5)))) == after.splitlines()


@pytest.mark.parametrize(
    ("head", "participant"),
    [
        ("Identifier,Full name,Status,Grade,Maximum Grade,Last modified (grade)", "Participant 11"),
        ("ID,Vollständiger Name,Status,Bewertung,Bestwertung,Zuletzt geändert", "Teilnehmer/in11"),
        ("Identifiant,Nom complet,Statut,Note,Note maximale,Dernière modification", "Participant11"),
        ("Tunniste,Koko nimi,Tila,Arviointi,Maksimi,Muokattu", "Osallistuja11"),
    ],
)
def test_moodles_worksheet_may_have_any_language(read, head, participant):
    table = read(f'{head}\n{participant},Ann Lee,x,"4,00","20,00",-\n')
    assert [(name, table.name(row)) for row, name in table.students([])] == [("11", "Ann Lee")]
    plan = gradebook_export.plan(table, result(grade("11", 5)), histories=exported(4))
    assert lines(plan)[1] == f'{participant},Ann Lee,x,12.5,"20,00",-'


def test_staff_learn_that_blackboard_does_not_count_a_new_column(read):
    assert (
        "counts in no total" in gradebook_export.plan(read("Username,Quiz |8\n11,4"), result(grade("11", 5))).lines[1]
    )


def test_canvas_finds_the_heading_of_the_last_names(read):
    table = read("\ufeffLastName,FirstName,ID,Section,Lab 1 (70)\nPoints Possible,,,,20\nLee,Ann,11,A,\n")
    assert gradebook_export.plan(table, result(grade("11", 5))).content.startswith(b"LastName,")


def test_ids_that_formulas_make_are_in_the_exported_workbook(tmp_path):
    book = openpyxl.Workbook()
    for row in (["id", "Lab 1", "Sum"], ["=5+6", None, "=B2"]):
        book.active.append(row)
    book.save(tmp_path / "new.xlsx")
    with zipfile.ZipFile(tmp_path / "new.xlsx") as new, zipfile.ZipFile(tmp_path / "class.xlsx", "w") as saved:
        for name in new.namelist():  # a spreadsheet program saves the result, too
            saved.writestr(name, new.read(name).replace(b"<f>5+6</f>", b"<f>5+6</f><v>11</v>"))
    content = io.BytesIO(gradebook_export.plan(roster.read(tmp_path / "class.xlsx"), result(grade("11", 5))).workbook)
    assert list(openpyxl.load_workbook(content).active.values)[1] == (11, 5, "=B2")


def test_a_workbook_keeps_its_title_formulas_and_texts(tmp_path):
    book = openpyxl.Workbook()
    sheet = book.create_sheet("Class")
    rows = [["Spring", None, None], ["id", "name", "Lab 1"], [11, "=2*3", None], [12, "Bo", "=3+4"]]
    for row in rows:
        sheet.append(row)
    sheet["A3"].number_format, sheet["B3"].data_type = "0000", "s"
    book.save(tmp_path / "class.xlsx")
    grades = result(grade("0011", 5.5), grade("12", 1))
    plan = gradebook_export.plan(roster.read(tmp_path / "class.xlsx"), grades)
    result_files.write_import(tmp_path, plan)
    written = openpyxl.load_workbook(tmp_path / "import.xlsx")["Class"]
    rows[2][2] = 5.5
    assert (list(map(list, written.values)), written["B3"].data_type) == (rows, "s")
    assert (lines(plan)[1], needs_attention(plan)) == ("0011,'=2*3,5.5", True)


@pytest.mark.parametrize("seed", range(100))
def test_an_export_changes_only_the_grades_that_it_announces(read, seed):
    rng = random.Random(seed)
    key, lab, other, maximum = rng.choice(
        [
            ("id", "Lab 1", "Lab 10", 8),
            ("ID", "Lab 1 (70)", "Lab 2 (71)", 20),
            ("Identifier", "Grade", "Feedback comments", 20),
            ("Username", "Lab 1 [Total Pts: 40 Score] |9", "Quiz [Total Pts: 5 Score] |8", 40),
            ("OrgDefinedId", "Lab 1 Points Grade <Numeric MaxPoints:4>", "End-of-Line Indicator", 4),
        ]
    )
    head = rng.sample([key, lab, other, "Student", "Section", "Maximum Grade"], 6)
    before = [dict.fromkeys(head, "") | {"Student": "Points Possible", lab: "20"}] if key == "ID" else []
    grades, histories = {}, {}
    for number in rng.sample(range(100, 999), 12):
        row = {name: rng.choice(["", "-", "EX", "3.50", "0", 'a "b";\nc,', "Zoé", "007"]) for name in head}
        before.append(row | {key: f"0{number}", "Student": rng.choice(["Lee, Ann", "Total"]), "Maximum Grade": "20"})
        outcome = rng.choice(["graded", "graded", "missing", "refused", "broken"])
        histories |= exported(3.5, 0, 7, student=f"0{number}")
        points = rng.randrange(17) / 2
        grades[f"0{number}"] = grade(f"0{number}", {"graded": points, "broken": None}.get(outcome, 0), outcome)
    text, separator = io.StringIO(), rng.choice(",;")
    csv.writer(text, delimiter=separator).writerows([head, *([row[name] for name in head] for row in before)])

    plan = gradebook_export.plan(read(text.getvalue()), result(*grades.values()), histories=histories)

    changes = {change.grade.id: change for change in plan.changes}
    separator = "," if key == "Username" else separator  # Blackboard
    after = csv.DictReader(io.StringIO(plan.content.decode("utf-8-sig"), newline=""), delimiter=separator)
    written = {row[key]: row for row in after}
    for old in before:
        given, change = grades.get(old[key]), changes.pop(old[key], None)
        new = written.get(old[key], old)
        assert (old[key] in written) == bool(change) or not given
        assert new.items() <= (old | ({lab: change.new} if change else {})).items()
        if given and given.outcome == "graded" and old[lab] in ("", "-", "3.50", "0", "007"):
            assert float(new[lab].replace(",", ".")) == given.points * maximum / 8
        elif change:
            assert (given.outcome in ("missing", "refused"), new[lab]) == (True, "0")
            assert old[lab] in ("", "-", "3.50", "007"), "a final 0 replaces only a number that we have exported"
        if change and old[lab].strip("-"):
            assert f"Replaced for {old[key]}: {old[lab]} -> {new[lab]}" in plan.lines
    assert not changes
