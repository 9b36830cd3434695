"""The encodings of CSV files, and workbooks with merged ranges and hyperlinks."""

import codecs
import io
import re
import zipfile

import openpyxl
import pytest

from labs.grade.intake import gradebook_export, roster, spreadsheet
from labs.grade.ledger.grades import FORMAT_VERSION, ClassResult, Grade

WESTERN = ["é", "Muñoz", "Zoë O\u2019Neil", "ÅÄÖ", "§§ ±½ ¤¤¤ ÿÿÿ", "x=[(~^|)];#$%&*", "charset=windows-1252 é"]
OTHERS = ["李", "Иван", "محمد", "Nguyễn", "Łódź", "\x1b[31m✗✗ ░▒▓ é\x07", "→→→ é ©®"]
CLASS = [["id", "name", "Lab 1"], ["ann", "Ann Lee", None], ["bo", "Bo Ray", None]]
SHEET_PART = "xl/worksheets/sheet1.xml"


@pytest.mark.parametrize(
    ("name", "encoding"),
    [(name, encoding) for name in WESTERN + OTHERS for encoding in ("utf-8", "utf-8-sig", "utf-16")]
    + [(name, "cp1252") for name in WESTERN],
)
@pytest.mark.parametrize("count", [1, 500])
def test_short_and_messy_tables_are_decoded_exactly(name, encoding, count):
    sheet = spreadsheet.read(("id,name\n" + f"1,{name}\n" * count).encode(encoding), list)
    assert [row.cells for row in sheet.rows] == [["id", "name"], *[["1", name]] * count]
    assert sheet.encoding == ("utf-16" if encoding == "utf-16" else "utf-8-sig")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
@pytest.mark.parametrize("text", ["", "id", "é"])
def test_a_file_of_a_few_bytes_is_read(text, encoding):
    assert spreadsheet.read(text.encode(encoding), list).rows == ([(1, [text])] if text else [])


def test_big_endian_utf_16_is_read():
    sheet = spreadsheet.read(codecs.BOM_UTF16_BE + "id\n李".encode("utf-16-be"), list)
    assert (sheet.rows, sheet.encoding) == ([(1, ["id"]), (2, ["李"])], "utf-16")


def test_a_table_in_another_encoding_keeps_its_ids(tmp_path):
    """A grading folder may have such a roster. Windows-1252 lacks the byte of this è."""
    (tmp_path / "class.csv").write_text("id,name\n1,Hélène\n", encoding="mac_roman")
    assert [row.cells[0] for row in roster.read(tmp_path / "class.csv").rows] == ["1"]


@pytest.fixture
def read_workbook(tmp_path):
    """Read a roster with these rows. `xml` is added after its cells, because openpyxl cannot write huge ranges."""

    def read(rows, xml, dimension='<dimension ref="A1"/>'):
        book, content = openpyxl.Workbook(), io.BytesIO()
        for row in rows:
            book.active.append(row)
        book.save(content)
        with zipfile.ZipFile(content) as plain, zipfile.ZipFile(tmp_path / "class.xlsx", "w") as edited:
            for name in plain.namelist():
                text = re.sub(r"<dimension .*?>", dimension, plain.read(name).decode())
                edited.writestr(name, text.replace("</sheetData>", f"</sheetData>{xml}"))
        return roster.read(tmp_path / "class.xlsx")

    return read


def merged(*ranges):
    return "<mergeCells>" + "".join(f'<mergeCell ref="{each}"/>' for each in ranges) + "</mergeCells>"


def export(table):
    """Give ann 80 points and bo 70. Return the announcement, the rows of the exported sheet, and its XML."""
    grades = [
        Grade(id=name, name=name, points=points, folder="", source="", outcome="graded", max_points=100, tests=[])
        for name, points in (("ann", 80), ("bo", 70))
    ]
    plan = gradebook_export.plan(table, ClassResult(FORMAT_VERSION, "lab1", 0, 100, "all", [], grades))
    rows = [row.cells for row in spreadsheet.read(plan.workbook, list).rows]
    with zipfile.ZipFile(io.BytesIO(plan.workbook)) as archive:
        return "\n".join(plan.lines), rows, archive.read(SHEET_PART).decode()


@pytest.mark.parametrize("area", ["E1:F1048576", "E1:XFD1048576", "A9:XFD1048576"])
def test_huge_merged_ranges_are_read_and_exported(read_workbook, area):
    lines, rows, xml = export(read_workbook(CLASS, merged(area)))
    assert [row[:3] for row in rows] == [CLASS[0], ["ann", "Ann Lee", "80"], ["bo", "Bo Ray", "70"]]
    assert f'<mergeCell ref="{area}"' in xml
    assert "Unmerged" not in lines


@pytest.mark.parametrize("area", ["B2:B3", "B2:B1048576"])
@pytest.mark.parametrize("dimension", ["", '<dimension ref="A1"/>', '<dimension ref="A1:XFD1048576"/>'])
def test_values_that_a_merged_range_hides_are_ignored(read_workbook, area, dimension):
    table = read_workbook(CLASS, merged(area), dimension)
    assert table.rows == [(2, ["ann", "Ann Lee", ""]), (3, ["bo", "", ""])]


def test_only_a_range_that_would_hide_a_grade_is_unmerged(read_workbook):
    lines, rows, xml = export(read_workbook(CLASS, merged("C2:C3", "A5:B5")))
    assert [row[2] for row in rows] == ["Lab 1", "80", "70"]
    assert re.findall(r'<mergeCell ref="(.*?)"', xml) == ["A5:B5"]
    assert re.search(r"Unmerged.*: C2:C3", lines)


@pytest.mark.parametrize(
    ("area", "position", "is_kept"), [("C1:D1048576", 4, True), ("E1:XFD1048576", 2, True), ("C1:XFD1048576", 2, False)]
)
def test_a_new_column_avoids_merged_columns_if_there_is_room(read_workbook, area, position, is_kept):
    lines, rows, xml = export(read_workbook([row[:2] for row in CLASS], merged(area)))
    assert [row[position] for row in rows[1:]] == ["80", "70"]
    assert (area in xml, area in lines) == (is_kept, not is_kept)


@pytest.mark.parametrize("area", ["B2", "C2", "B1:B1048576", "E1:XFD1048576"])
def test_hyperlinks_are_exported_and_fill_no_cells(read_workbook, area):
    _, rows, xml = export(read_workbook(CLASS, f'<hyperlinks><hyperlink ref="{area}" location="A1"/></hyperlinks>'))
    assert [[cell for cell in row if cell] for row in rows[1:]] == [["ann", "Ann Lee", "80"], ["bo", "Bo Ray", "70"]]
    assert re.findall(r'<hyperlink [^>]*ref="(.*?)"', xml) == [area]


def test_a_link_to_an_address_keeps_its_target(tmp_path):
    book = openpyxl.Workbook()
    for row in CLASS:
        book.active.append(row)
    book.active["B2"].hyperlink = "mailto:ann@example.org"
    book.save(tmp_path / "class.xlsx")
    content, _ = spreadsheet.as_workbook(roster.read(tmp_path / "class.xlsx").sheet, 2, {2: "80"}, [])
    cell = openpyxl.load_workbook(io.BytesIO(content)).active["B2"]
    assert (cell.value, cell.hyperlink.target) == ("Ann Lee", "mailto:ann@example.org")


def test_changed_rows_do_not_reach_the_next_reader(read_workbook):
    sheet = read_workbook(CLASS, "").sheet
    sheet.rows[1].cells[0] = "changed"
    assert spreadsheet.read(sheet.workbook, list).rows[1].cells[0] == "ann"
