"""Load a workbook in a time that depends on its stored cells, and not on the size of its ranges.

openpyxl creates an object for each cell of a merged range or a hyperlink, and two whole columns have two million cells.
Its read-only mode does not, but that mode can neither list merged ranges nor save the workbook.
"""

import io
import warnings
from typing import Any
from unittest.mock import patch

import openpyxl
from openpyxl.utils import range_boundaries
from openpyxl.worksheet._reader import WorksheetReader
from openpyxl.worksheet.cell_range import CellRange, MultiCellRange


class _SparseReader(WorksheetReader):
    ws: Any
    parser: Any

    def bind_merged_cells(self) -> None:
        """Keep the merged ranges, and drop the values that they hide."""
        merged = self.parser.merged_cells
        ranges = [CellRange(each.ref) for each in merged.mergeCell] if merged else []
        self.ws.merged_cells = MultiCellRange(ranges)
        stored = self.ws._cells
        for area in ranges:
            is_small = area.size["rows"] * area.size["columns"] < len(stored)
            for place in area.cells if is_small else stored:
                if place in stored and hides(area, *place):
                    stored[place].value = None

    def bind_hyperlinks(self) -> None:
        """Attach each link to its first cell only. It is still saved with its whole range."""
        if self.parser.data_only:
            return
        for link in self.parser.hyperlinks.hyperlink:
            if link.id:
                link.target = self.ws._rels.get(link.id).Target
            column, row, _, _ = range_boundaries(link.ref)
            cell = self.ws.cell(row or 1, column or 1)
            cell._hyperlink = link
            if cell.value is None:  # such a cell would not be saved, and neither would its link
                cell.value = ""


def hides(merged: CellRange, row: int, column: int) -> bool:
    """Whether a cell is in a merged range, and is not its first one. Rows and columns count from 1."""
    is_inside = merged.min_row <= row <= merged.max_row and merged.min_col <= column <= merged.max_col
    return is_inside and (row, column) != (merged.min_row, merged.min_col)


def load(raw: bytes, values: bool) -> openpyxl.Workbook:
    """Open a workbook. If `values` is true, formulas are replaced by their saved results. Raises `ValueError`."""
    try:
        # The warnings are about styles and extensions.
        with warnings.catch_warnings(action="ignore"), patch("openpyxl.reader.excel.WorksheetReader", _SparseReader):
            return openpyxl.load_workbook(io.BytesIO(raw), data_only=values)
    except Exception as error:  # openpyxl passes on the errors of its ZIP and XML readers
        raise ValueError("it is not a readable .xlsx workbook: save it as CSV, and pass that file") from error
