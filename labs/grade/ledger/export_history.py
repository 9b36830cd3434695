"""Tell the numbers that a folder has exported from those that staff have typed. This module has no clock and no IO.

Invariant: an export replaces a number in the roster only if this folder has exported that number for the same
student, or if staff have agreed. A typed number changes no grade of the folder.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from labs.scoring.results import Points

_TOLERANCE: Final = 0.0051
"""Exports have two decimals, so numbers that are closer than this are equal."""


class ExportedGrade(msgspec.Struct, frozen=True):
    """A grade that may have reached the gradebook."""

    points: Points
    max_points: Points
    number: float | None = None
    """The number in the exported cell, or None if it was not recorded."""

    def scaled(self, maximum: float | None) -> float:
        """Return the number for a column with this maximum. Without a maximum, points are not scaled."""
        factor = maximum / self.max_points if maximum and self.max_points else 1
        return round(self.points * factor, 2)


class CellComparison(msgspec.Struct, frozen=True, omit_defaults=True):
    """The number in a student's cell of the roster, and the number that the folder's grade would put there."""

    column: str
    listed: float | None
    computed: float
    objection: str = ""
    """Why the platform would not take `computed`, or "". Only then can `listed` be None, for an empty cell."""


class ColumnFormat(NamedTuple):
    """How a gradebook shows the numbers of a column."""

    maximum: float | None
    steps: tuple[float, ...]
    """The steps to which it may have rounded them, such as 0.1."""

    def is_exact(self, listed: float, export: ExportedGrade) -> bool:
        """Whether a number in this column is the exported grade."""
        return any(abs(listed - number) < _TOLERANCE for number in self._numbers(export))

    def is_rounded(self, listed: float, export: ExportedGrade) -> bool:
        """Whether a number in this column may be the exported grade after rounding."""
        distance = min(abs(listed - number) for number in self._numbers(export))
        steps = [step for step in self.steps if round(listed / step, 6).is_integer()]
        return any(distance < step / 2 + _TOLERANCE for step in steps)

    def _numbers(self, export: ExportedGrade) -> Iterable[float]:
        """If staff change the maximum of a column, a gradebook may scale its numbers or keep them."""
        yield export.scaled(self.maximum)
        if export.number is not None:
            yield export.number


class CellHistory(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a folder knows about one student's cell in the gradebook."""

    exports: tuple[ExportedGrade, ...] = ()
    """The grades that the cell may have from us, oldest first. We do not know which files staff have imported."""
    decided: CellComparison | None = None
    """The two numbers between which staff have chosen."""
    keeps: bool = False
    """Whether they have chosen the number in the roster."""

    def origin(self, listed: float, column: ColumnFormat) -> ExportedGrade | None:
        """Return the export from which a number in the roster comes, or None if it was typed."""
        exact = [export for export in self.exports if column.is_exact(listed, export)]
        fitting = exact or [export for export in self.exports if column.is_rounded(listed, export)]
        return fitting[0] if fitting else None

    def after_reading(self, cell: CellComparison, column: ColumnFormat) -> CellHistory:
        """Forget the exports and the decision that a roster shows to be outdated.

        Suppose that we export 100 and then 60, and a list has the 60. If a later list has 100, somebody has typed it.
        """
        origin = None if cell.listed is None else self.origin(cell.listed, column)
        exports = self.exports[self.exports.index(origin) :] if origin else self.exports
        if self.decided and (self.decided.column, self.decided.listed) == (cell.column, cell.listed):
            return replace(self, exports=exports)
        return CellHistory(exports)

    def after_export(self, export: ExportedGrade) -> CellHistory:
        """Return the history with one more export."""
        return self if self.exports[-1:] == (export,) else replace(self, exports=(*self.exports, export))

    def after_decision(self, cell: CellComparison, keeps: bool) -> CellHistory:
        """Return the history after staff have chosen to keep or to replace a number."""
        return replace(self, decided=cell, keeps=keeps)
