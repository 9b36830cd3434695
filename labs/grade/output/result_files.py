"""Write the files of an output folder from the grades. Files that would not change are left alone."""

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

import msgspec

from labs.grade.intake import gradebook_export, kept_columns, spreadsheet
from labs.grade.ledger.grades import ClassResult, Grade, TestGrade
from labs.grade.output import gradescope, student_page
from labs.scoring.points import percent

RESULTS_FILE: Final = "results.json"
GRADES_FILE: Final = "grades.csv"
TESTS_FILE: Final = "tests.csv"
ROSTER_FILE: Final = kept_columns.ROSTER_FILE
IMPORT_FILE: Final = "import.csv"
"""The final grades that the roster lacks, to be imported into the program that it came from."""
IMPORT_WORKBOOK: Final = "import.xlsx"
"""If the roster is a workbook, that workbook with these grades."""
FEEDBACK_FILE: Final = "feedback.zip"
"""The students' pages, to be uploaded to the platform that their work came from."""
FEEDBACK_FOLDER: Final = "feedback"
"""The pages that may be sent, if the platform takes no `FEEDBACK_FILE`. `FEEDBACK_LIST` says who gets which."""
FEEDBACK_LIST: Final = "feedback.csv"
JUNIT_FILE: Final = "junit.xml"
CLASS_PAGE: Final = "index.html"
STUDENTS_FOLDER: Final = "students"
TEAMS_FOLDER: Final = "teams"
"""The pages that a whole team gets. Each is named after the team's first member."""
GRADESCOPE_FOLDER: Final = "gradescope"
RUNS_FOLDER: Final = "runs"
SUBMISSIONS_FOLDER: Final = "submissions"
HAND_INS_FOLDER: Final = "hand-ins"

_NOT_IN_XML: Final = re.compile(r"[^\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def write_roster(out: Path, content: bytes, earlier: kept_columns.Memory) -> None:
    """Store a roster, and what the `earlier` ones said."""
    if earlier.students or earlier.joined:
        write_file(out / kept_columns.MEMORY_FILE, msgspec.json.encode(earlier))
    else:
        (out / kept_columns.MEMORY_FILE).unlink(missing_ok=True)
    write_file(out / ROSTER_FILE, content)


def write_class(out: Path, result: ClassResult, page: str) -> None:
    """Write the files about the whole class. `page` is its HTML page."""
    write_file(out / RESULTS_FILE, _json(result))
    write_file(out / GRADES_FILE, grade_book(result).encode())
    write_file(out / TESTS_FILE, points_by_test(result).encode())
    write_file(out / JUNIT_FILE, junit(result))
    write_file(out / CLASS_PAGE, page.encode())


def write_import(out: Path, plan: gradebook_export.ExportPlan | None) -> None:
    """Write the files to import. Those of an earlier command are removed, because they would repeat its grades."""
    for name, content in ((IMPORT_FILE, plan and plan.content), (IMPORT_WORKBOOK, plan and plan.workbook)):
        if content:
            write_file(out / name, content)
        else:
            (out / name).unlink(missing_ok=True)


def write_student(out: Path, grade: Grade, lab: str = "") -> None:
    """Write the files about one submission. `lab` names the graded lab."""
    write_page(student_page_file(out, grade.folder), grade.for_student(), lab)
    file = out / GRADESCOPE_FOLDER / f"{grade.folder}.json"
    if grade.points is None:
        file.unlink(missing_ok=True)
    else:
        write_file(file, _json(gradescope.results(grade.for_student(), lab)))


def student_page_file(out: Path, folder: str) -> Path:
    """Return the page of the student with this `Grade.folder`."""
    return out / STUDENTS_FOLDER / f"{folder}.html"


def write_page(file: Path, shown: Grade, lab: str, is_for_team: bool = False) -> None:
    """Write the page of a student or a team, unless it is up to date."""
    stamp = student_page.cache_stamp(shown, lab)
    if not (file.is_file() and file.read_bytes().endswith(stamp)):
        write_file(file, student_page.page(shown, lab, is_for_team).encode() + stamp)


def write_table(file: Path, head: list[str], rows: Iterable[list[str]]) -> None:
    """Write a table for a spreadsheet."""
    escaped = [list(map(spreadsheet.escape_formula, row)) for row in rows]
    write_file(file, spreadsheet.as_csv([head, *escaped], ",", "utf-8-sig"))


def remove_student(out: Path, folder: str) -> None:
    """Delete the files that `write_student` has written."""
    student_page_file(out, folder).unlink(missing_ok=True)
    (out / GRADESCOPE_FOLDER / f"{folder}.json").unlink(missing_ok=True)


def write_autograder_result(file: Path, grade: Grade, lab: str) -> None:
    """Write the file that Gradescope expects from an autograder. Some tests may not have run yet."""
    # The results contain the seed. Servers cannot read the output folder, but this file lies outside of it.
    write_file(file, _json(gradescope.results(grade.for_student(), lab)), mode=0o600)


def _json(value: object) -> bytes:
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


def write_file(file: Path, content: bytes, mode: int = 0o666) -> None:
    """Write a file, unless it has this content already. Other programs never see a half-written file."""
    if file.is_file() and file.read_bytes() == content:
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(f".{file.name}.draft")
    draft.touch(mode)
    draft.write_bytes(content)
    draft.replace(file)


# --- grades.csv ------------------------------------------------------------------------------------------------------


def grade_book(result: ClassResult) -> str:
    """Return a CSV table with a row for each student."""
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    head = ("id", "name", "points", "max_points", "percent", "outcome", "inconclusive", "before", "version", "note")
    table.writerow((*head, "days_late") if result.due else head)
    for grade in result.submissions:
        points = share = ""
        if grade.points is not None:
            points = f"{grade.points:g}"
            share = f"{percent(grade.points, grade.max_points):.1f}" if grade.max_points else ""
        before = "" if grade.before is None or grade.points is None else f"{grade.before:g}"
        row = [grade.id, grade.name, points, str(grade.max_points), share, grade.outcome]
        note = " ".join(grade.remarks.split())
        if grade.points is None:
            note = f"pending, because {grade.pending_reason}; {note}".removesuffix("; ")
        row += [str(len(grade.unclear)), before, grade.version, note]
        if result.due:
            row.append("" if grade.days_late is None else str(grade.days_late))
        table.writerow([spreadsheet.escape_formula(value) for value in row])
    return text.getvalue()


# --- tests.csv --------------------------------------------------------------------------------------------------------


def points_by_test(result: ClassResult) -> str:
    """Return a CSV table with a row for each student and a column for each test."""
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    tests = result.submissions[0].tests if result.submissions else []  # all grades have the same tests
    table.writerow(map(spreadsheet.escape_formula, ["id", "name", *_test_headings(tests)]))
    for grade in result.submissions:
        points = ["" if grade.points is None else f"{test.points:g}" for test in grade.tests]
        table.writerow(map(spreadsheet.escape_formula, [grade.id, grade.name, *points]))
    return text.getvalue()


def _test_headings(tests: list[TestGrade]) -> list[str]:
    """Return a heading such as "paxos::test_deaf (2)" for each test. Tests with the same name get their whole ids."""
    names = [f"{test.suite}::{test.id.rpartition('::')[2]}" for test in tests]
    counts = Counter(names)
    return [
        f"{name if counts[name] == 1 else test.id} ({test.max_points:g})"
        for name, test in zip(names, tests, strict=True)
    ]


# --- junit.xml -------------------------------------------------------------------------------------------------------


def junit(result: ClassResult) -> bytes:
    """Return JUnit XML with a suite for each student and a case for each test."""
    suites = ElementTree.Element("testsuites", name=result.lab)
    for grade in result.submissions:
        counts = {
            "tests": len(grade.tests),
            "failures": grade.count("failed"),
            "errors": grade.count("error", "inconclusive"),
            "skipped": grade.count("skipped"),
        }
        suite = ElementTree.SubElement(suites, "testsuite", name=_xml(grade.id), time=f"{grade.seconds:.3f}")
        for name, count in counts.items():
            suite.set(name, str(count))
        for test in grade.tests:
            _case(suite, test)
    ElementTree.indent(suites)
    return b'<?xml version="1.0" encoding="utf-8"?>\n' + ElementTree.tostring(suites, "unicode").encode() + b"\n"


def _case(suite: ElementTree.Element, test: TestGrade) -> None:
    name = test.id.rpartition("::")[2]
    case = ElementTree.SubElement(suite, "testcase", classname=test.suite, name=name, time=f"{test.seconds:.3f}")
    kind = {"failed": "failure", "error": "error", "inconclusive": "error", "skipped": "skipped"}.get(test.status)
    if kind:
        why = ElementTree.SubElement(case, kind, message=_xml(f"{test.status}: {test.title}"))
        why.text = _xml("\n".join(line for line in (test.message, test.where) if line))


def _xml(text: str) -> str:
    """Replace characters that are not allowed in XML."""
    return _NOT_IN_XML.sub("?", text)
