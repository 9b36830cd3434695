"""Read and write tables as CSV files and Excel workbooks. `roster` knows what their cells mean."""

import csv
import io
import math
import re
import zipfile
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from datetime import datetime, time
from functools import lru_cache
from importlib.util import find_spec
from typing import Any, Final, NamedTuple

lazy import charset_normalizer

from labs.support import input_size_limit
from labs.support.paths import how_to_install
lazy from labs.grade.intake import workbook  # it needs openpyxl, which students do not have

_XLSX_MAGIC: Final = b"PK\x03\x04"
_XLS_MAGIC: Final = b"\xd0\xcf\x11\xe0"
"""The first bytes of an .xlsx file, which is a zip archive, and of an .xls file."""
_ENCODINGS: Final = ["ascii", "utf_8", "utf_16", "cp1252", "latin_1"]
"""Latin-1 fits any bytes. So a grading folder opens whatever its roster is in, even if some names look wrong."""
_MAX_COLUMNS: Final = 16_384
_SEPARATORS: Final = str.maketrans(";\t\r\n", ",   ")


class Row(NamedTuple):
    """A row of a table. Lines count from 1."""

    line: int
    cells: list[str]


class Sheet(NamedTuple):
    """A table, and how it was saved."""

    rows: list[Row]
    """The column names, and the rows below them that are not empty."""
    separator: str = ","
    encoding: str = "utf-8-sig"
    workbook: bytes = b""
    """The whole file, if it is a workbook."""
    title: str = ""
    """The name of the sheet in the workbook."""
    formulas: frozenset[tuple[int, int]] = frozenset()
    """The line and column of each formula in the sheet."""
    percentages: frozenset[tuple[int, int]] = frozenset()
    """The line and column of each number that is shown as a percentage. Such a cell has -0.1 for -10%."""
    other_titles: tuple[str, ...] = ()
    """The names of the workbook's other sheets in which we have also found column names."""


RowTrimmer = Callable[[list[Row]], list[Row]]
"""Removes the rows above the column names. Returns [] if there are no column names."""


def read(raw: bytes, trim: RowTrimmer) -> Sheet:
    """Read a table. Its format, encoding and separator are detected. Raises `ValueError` or `csv.Error`."""
    if raw.startswith((_XLSX_MAGIC, _XLS_MAGIC)):
        return _sheet(raw, trim)
    text, encoding = _decoded(raw)

    def fit(separator: str) -> tuple[float, int]:
        """Prefer the separator that finds column names in the earliest line, and then the one that finds the most.

        Students write parts of the later lines, so these must not decide.
        """
        rows = trim(_rows(text, separator, strict=False))
        if not rows:
            return -math.inf, 0
        return -rows[0].line, len(rows[0].cells)

    declared = re.match(r"sep=(.)\r?\n", text)  # Excel names the separator in the first line
    candidates = declared[1] if declared else ",;\t"
    separator = max(candidates, key=fit)
    return Sheet(trim(_rows(text, separator, strict=True)), separator, encoding)


def _decoded(raw: bytes) -> tuple[str, str]:
    """Return the text, and the encoding in which to write it again."""
    # An empty sample turns off the guessing from letters, which misjudges short lists of names and students' texts.
    # The first encoding that can decode the whole file is then taken. UTF-16 needs its byte order mark.
    match = charset_normalizer.from_bytes(
        raw, cp_isolation=_ENCODINGS, steps=1, chunk_size=0, preemptive_behaviour=False
    )[0]
    return str(match), "utf-16" if match.encoding == "utf_16" else "utf-8-sig"


def _rows(text: str, separator: str, strict: bool) -> list[Row]:
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))  # Moodle adds texts that students have written
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=strict)
    return [Row(reader.line_num, cells) for cells in reader if any(map(str.strip, cells))]


def _sheet(raw: bytes, trim: RowTrimmer) -> Sheet:
    """Return the sheet that was open when the workbook was saved, or else the first one with column names."""
    tables = [sheet._replace(rows=rows) for sheet in _sheets(raw) if (rows := trim(sheet.rows))]
    if not tables:
        return Sheet([])
    first, *others = tables
    copies = [Row(line, list(cells)) for line, cells in first.rows]  # the cached rows must not change
    return first._replace(rows=copies, other_titles=tuple(each.title for each in others))


@lru_cache(maxsize=4)  # a command reads its roster several times
def _sheets(raw: bytes) -> list[Sheet]:
    """Return all sheets of a workbook, beginning with the active one."""
    if not find_spec("openpyxl"):
        raise ValueError(f"a workbook needs openpyxl, but a CSV file does not. {how_to_install('grading')}")
    with suppress(zipfile.BadZipFile, NotImplementedError), zipfile.ZipFile(io.BytesIO(raw)) as archive:
        input_size_limit.check(sum(each.file_size for each in archive.infolist()), "the unpacked workbook")
    book = workbook.load(raw, values=True)  # this reports a damaged archive
    with_formulas = workbook.load(raw, values=False)
    return [
        Sheet(
            _filled_rows(sheet),
            workbook=raw,
            title=sheet.title,
            formulas=_places(with_formulas[sheet.title], lambda cell: cell.data_type == "f"),
            percentages=_places(sheet, lambda cell: cell.data_type == "n" and "%" in _codes(cell.number_format)),
        )
        for sheet in sorted(book.worksheets, key=lambda each: each is not book.active)
    ]


def _cells(sheet: Any) -> dict[tuple[int, int], Any]:
    """Return the cells that a sheet stores, by line and column.

    openpyxl's `iter_rows` would create all cells between them. One coloured cell in the last row makes these millions.
    """
    return {(line, column - 1): cell for (line, column), cell in sheet._cells.items()}


def _filled_rows(sheet: Any) -> list[Row]:
    """Return the rows of a sheet that are not empty. Raises `ValueError` if they have too many cells."""
    texts = {place: _shown(cell.value, cell.number_format) for place, cell in _cells(sheet).items()}
    filled = [place for place, text in texts.items() if text.strip()]
    lines = sorted({line for line, _ in filled})
    width = max([sheet.max_column, *(each.max_col for each in sheet.merged_cells)])
    if width >= _MAX_COLUMNS:  # whole rows are formatted or merged, which leaves no room for a new column
        width = max((column + 1 for _, column in filled), default=0)
    input_size_limit.check(len(lines) * width, f"with its {width} columns, the sheet {sheet.title!r}")
    return [Row(line, [texts.get((line, column), "") for column in range(width)]) for line in lines]


def _places(sheet: Any, fits: Callable[[Any], bool]) -> frozenset[tuple[int, int]]:
    """Return the line and column of each cell that fits."""
    return frozenset(place for place, cell in _cells(sheet).items() if fits(cell))


def _codes(number_format: str) -> str:
    """Return a format without its literal texts, colours and locales."""
    return re.sub(r'"[^"]*"|\\.|\[[^]]*]', "", number_format).lower()


def _shown(value: object, number_format: str) -> str:
    """Return a cell as text, following its format.

    With the format 00000, the id 503 becomes 00503. A date at midnight gets no time, unless its format shows hours.
    """
    if isinstance(value, datetime) and value.time() == time() and "h" not in _codes(number_format):
        return value.date().isoformat()
    if isinstance(value, int) and set(number_format) == {"0"}:
        return str(value).zfill(len(number_format))
    return "" if value is None else str(value)


def parse_number(cell: str) -> float | None:
    """Return the number in a cell, with a decimal point or comma, or None. 1,000.00 and 1.000,00 are a thousand."""
    match = re.fullmatch(r"(-?\d+(?:[.,\s]\d{3})*?)(?:[.,](\d+(?:[eE][+-]?\d\d?)?))?", cell.strip())
    if not match:
        return None
    whole = re.sub(r"[.,\s]", "", match[1])
    fraction = match[2] or "0"
    return float(f"{whole}.{fraction}")


def escape_formula(value: str) -> str:
    """Escape a cell that a spreadsheet could take for a formula. Names and notes come from students.

    In some countries, Excel separates cells by semicolons, even inside quotes. The text after a separator could then be
    a formula, too. So commas are the only separators that a cell may contain.
    """
    value = value.translate(_SEPARATORS)
    return f"'{value}" if value.lstrip().startswith(("=", "+", "-", "@")) else value


def as_csv(rows: Iterable[list[str]], separator: str, encoding: str, quoted: bool = False) -> bytes:
    """Return a CSV file with these rows. If `quoted` is true, every cell is in quotes."""
    text = io.StringIO()
    quoting: Final = csv.QUOTE_ALL if quoted else csv.QUOTE_MINIMAL
    csv.writer(text, delimiter=separator, lineterminator="\r\n", quoting=quoting).writerows(rows)
    return text.getvalue().encode(encoding)


def as_workbook(sheet: Sheet, column: int, cells: Mapping[int, str], fixed: Collection[int]) -> tuple[bytes, list[str]]:
    """Return the workbook of a sheet with new cells, given by line, in one column, and the ranges that were unmerged.

    A merged range is unmerged only if it would hide a new cell. openpyxl drops the saved results of formulas, and a
    gradebook does not compute them. So the formulas in the columns `fixed` are replaced by their results.
    """
    book = workbook.load(sheet.workbook, values=False)
    written = book[sheet.title]
    results = workbook.load(sheet.workbook, values=True)[sheet.title]
    for line, position in sheet.formulas:
        result = results.cell(line, position + 1)
        if position in fixed and result.value is not None:
            written.cell(line, position + 1, result.value).data_type = result.data_type
    for line, cell in cells.items():
        written.cell(line, column + 1, cell if parse_number(cell) is None else parse_number(cell))
    hiding = {each for each in written.merged_cells if any(workbook.hides(each, line, column + 1) for line in cells)}
    written.merged_cells.ranges -= hiding
    content = io.BytesIO()
    book.save(content)
    return content.getvalue(), sorted(map(str, hiding))
