"""The files of an output folder are valid, whatever text a submission writes."""

import csv
import io
import json
from pathlib import Path
from tempfile import TemporaryDirectory
from xml.etree import ElementTree

import msgspec
from hypothesis import example, given
from hypothesis import strategies as st

from labs.grade.ledger.grades import ClassResult, Grade
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import class_page, result_files
from tests.grade.test_regrade import entry


@given(st.text())
@example("a;=1+1")
@example("\ufffe\uffff\x00\x1b]0;\x07\u202e]]>")
def test_any_text_can_be_written_and_read(words: str) -> None:
    test = entry("a", 0)
    test.message, test.where, test.logs = words, words, {words: words}
    given = {"id": words, "name": words, "folder": "x", "source": words, "note": words, "outcome": "timed out"}
    grade = msgspec.convert({**given, "points": 0, "max_points": 2, "seconds": 5.0, "tests": [test]}, Grade)
    with TemporaryDirectory() as folder:
        out = Path(folder)
        result_files.write_student(out, grade)
        result = ClassResult(1, "lab1", 1, 2, "all", [], [grade])
        result_files.write_class(out, result, class_page.page(result, [], CommandBuilder(out)))
        assert json.loads((out / "results.json").read_text())["submissions"][0]["note"] == words
        table = (out / "grades.csv").read_bytes().decode()
        assert [len(row) for row in csv.reader(io.StringIO(table, newline=""))] == [10, 10]
        assert [len(row) for row in csv.reader(io.StringIO(table, newline=""), delimiter=";")] == [1, 1]
        assert ElementTree.parse(out / "junit.xml").find("testsuite/testcase") is not None
        assert json.loads((out / "gradescope" / "x.json").read_text())["tests"]
