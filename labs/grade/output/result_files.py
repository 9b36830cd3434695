"""Write the files of an output folder from the grades. Files that would not change are left alone."""

import csv
import filecmp
import io
import os
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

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

_NOT_IN_XML: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
_IN_TEXT: Final = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;"})
_IN_ATTRIBUTES: Final = _IN_TEXT | str.maketrans({'"': "&quot;", "\t": "&#09;", "\n": "&#10;", "\r": "&#13;"})


def write_roster(out: Path, content: bytes, earlier: kept_columns.Memory) -> None:
    """Store a roster, and what the `earlier` ones said."""
    if earlier.students or earlier.joined:
        write_file(out / kept_columns.MEMORY_FILE, msgspec.json.encode(earlier))
    else:
        (out / kept_columns.MEMORY_FILE).unlink(missing_ok=True)
    write_file(out / ROSTER_FILE, content)


def write_class(out: Path, result: ClassResult, page: str) -> None:
    """Write the files about the whole class. `page` is its HTML page."""
    _write_in_parts(out / RESULTS_FILE, _class_json(result))
    write_file(out / GRADES_FILE, grade_book(result).encode())
    write_file(out / TESTS_FILE, points_by_test(result).encode())
    _write_in_parts(out / JUNIT_FILE, map(str.encode, junit(result)))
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
    shown, page, file = grade.for_student(), student_page_file(out, grade.folder), _gradescope_file(out, grade.folder)
    if grade.points is None:
        file.unlink(missing_ok=True)
    elif not (file.is_file() and _has_stamp(page, student_page.cache_stamp(shown, lab))):
        page.unlink(missing_ok=True)  # its stamp stands for both files, even if this command is killed
        write_file(file, _json(gradescope.results(shown, lab)))
    write_page(page, shown, lab)


def _gradescope_file(out: Path, folder: str) -> Path:
    return out / GRADESCOPE_FOLDER / f"{folder}.json"


def student_page_file(out: Path, folder: str) -> Path:
    """Return the page of the student with this `Grade.folder`."""
    return out / STUDENTS_FOLDER / f"{folder}.html"


def write_page(file: Path, shown: Grade, lab: str, is_for_team: bool = False) -> None:
    """Write the page of a student or a team, unless it is up to date."""
    stamp = student_page.cache_stamp(shown, lab)
    if not _has_stamp(file, stamp):
        write_file(file, student_page.page(shown, lab, is_for_team).encode() + stamp)


def _has_stamp(file: Path, stamp: bytes) -> bool:
    with suppress(OSError), file.open("rb", buffering=0) as page:
        page.seek(-len(stamp), os.SEEK_END)
        return page.read() == stamp
    return False


def write_table(file: Path, head: list[str], rows: Iterable[list[str]]) -> None:
    """Write a table for a spreadsheet."""
    escaped = [list(map(spreadsheet.escape_formula, row)) for row in rows]
    write_file(file, spreadsheet.as_csv([head, *escaped], ",", "utf-8-sig"))


def remove_student(out: Path, folder: str) -> None:
    """Delete the files that `write_student` has written."""
    student_page_file(out, folder).unlink(missing_ok=True)
    _gradescope_file(out, folder).unlink(missing_ok=True)


def write_autograder_result(file: Path, grade: Grade, lab: str) -> None:
    """Write the file that Gradescope expects from an autograder. Some tests may not have run yet."""
    # The results contain the seed. Servers cannot read the output folder, but this file lies outside of it.
    write_file(file, _json(gradescope.results(grade.for_student(), lab)), mode=0o600)


def _json(value: object) -> bytes:
    return msgspec.json.format(msgspec.json.encode(value), indent=2) + b"\n"


def _class_json(result: ClassResult) -> Iterator[bytes]:
    """Yield `_json(result)` grade by grade. It has a hundred kilobytes for each."""
    start, end = _json(msgspec.structs.replace(result, submissions=[])).split(b'"submissions": []')
    yield start + b'"submissions": ['
    for number, grade in enumerate(result.submissions):
        yield b"," if number else b""
        yield _json([[grade]]).removeprefix(b"[\n  [").removesuffix(b"\n  ]\n]\n")  # the lists indent it
    yield (b"\n  ]" if result.submissions else b"]") + end


def _write_in_parts(file: Path, parts: Iterable[bytes]) -> None:
    draft = _draft(file)
    with draft.open("wb") as stream:
        stream.writelines(parts)
    filecmp.clear_cache()
    if file.is_file() and filecmp.cmp(file, draft, shallow=False):
        draft.unlink()
    else:
        draft.replace(file)


def _draft(file: Path) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    return file.with_name(f".{file.name}.draft")


def write_file(file: Path, content: bytes, mode: int = 0o666) -> None:
    """Write a file, unless it has this content already. Other programs never see a half-written file."""
    if file.is_file() and file.stat().st_size == len(content) and file.read_bytes() == content:
        return
    draft = _draft(file)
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
        table.writerow([*map(spreadsheet.escape_formula, (grade.id, grade.name)), *points])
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


def junit(result: ClassResult) -> Iterator[str]:
    """Yield the lines of JUnit XML with a suite for each student and a case for each test."""
    yield f'<?xml version="1.0" encoding="utf-8"?>\n<testsuites name="{_attribute(result.lab)}">\n'
    for grade in result.submissions:
        statuses = Counter([test.status for test in grade.tests])
        yield (
            f'  <testsuite name="{_attribute(grade.id)}" time="{grade.seconds:.3f}" tests="{len(grade.tests)}" '
            f'failures="{statuses["failed"]}" errors="{statuses["error"] + statuses["inconclusive"]}" '
            f'skipped="{statuses["skipped"]}">\n{"".join(map(_case, grade.tests))}  </testsuite>\n'
        )
    yield "</testsuites>\n"


def _case(test: TestGrade) -> str:
    case = f'    <testcase {_case_name(test.suite, test.id)} time="{test.seconds:.3f}"'
    if test.status == "passed":
        return f"{case} />\n"
    kind = {"failed": "failure", "skipped": "skipped"}.get(test.status, "error")
    text = _NOT_IN_XML.sub("?", "\n".join(filter(None, (test.message, test.where)))).translate(_IN_TEXT)
    end = f">{text}</{kind}>" if text else " />"
    return f'{case}>\n      <{kind} message="{test.status}: {_attribute(test.title)}"{end}\n    </testcase>\n'


@cache
def _case_name(suite: str, test: str) -> str:
    return f'classname="{_attribute(suite)}" name="{_attribute(test.rpartition("::")[2])}"'


def _attribute(text: str) -> str:
    return _NOT_IN_XML.sub("?", text).translate(_IN_ATTRIBUTES)
