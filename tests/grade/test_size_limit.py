"""A huge table or settings file is refused before it is parsed."""

import zipfile

import openpyxl
import pytest

from labs.course import read_course
from labs.grade.intake import adjustment_table, roster
from labs.support.exit_status import BadUsage
from labs.support.input_size_limit import MAX_BYTES

READERS = {
    "class.csv": roster.read,
    "extensions.csv": lambda file: adjustment_table.read(file, ("extension",)),
    "course.toml": lambda file: read_course(str(file)),
    "manifest.toml": lambda file: read_course(str(file)),
}


@pytest.mark.parametrize("name", READERS)
def test_a_huge_file_is_refused(tmp_path, name):
    with (tmp_path / name).open("wb") as file:
        file.truncate(MAX_BYTES + 1)
    with pytest.raises(BadUsage, match=f"{name}.* larger than 10 MiB"):
        READERS[name](tmp_path / name)


def test_a_workbook_counts_with_its_unpacked_size(tmp_path):
    with zipfile.ZipFile(tmp_path / "class.xlsx", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("xl/worksheets/sheet1.xml", b" " * (MAX_BYTES + 1))
    with pytest.raises(BadUsage, match="unpacked workbook is larger than 10 MiB"):
        roster.read(tmp_path / "class.xlsx")


def test_a_formatted_cell_in_the_last_row_does_not_make_a_workbook_huge(tmp_path):
    book = openpyxl.Workbook()
    book.active.append(["id"])
    book.active.append(["ann"])
    book.active["C1048576"].number_format = "0.00"
    book.save(tmp_path / "class.xlsx")
    assert roster.read(tmp_path / "class.xlsx").rows == [(2, ["ann", "", ""])]
