"""The page of a measurement: one file, with its plots as inline SVG."""

import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from labs.support.html import render

WIDTH, HEIGHT = 560, 340
LEFT, RIGHT, TOP, BOTTOM = 70, 110, 16, 44
NAME_HEIGHT: Final = 13
"""The height of the name of a plotted line, in the same units as `HEIGHT`."""


@dataclass(frozen=True, slots=True)
class PlotLine:
    """One line of a plot."""

    name: str
    points: list[tuple[float, float]]


@dataclass(frozen=True, slots=True)
class Axis:
    """An axis. It converts values to positions in the plot."""

    low: float
    high: float
    logarithmic: bool
    begin: float
    end: float

    def place(self, value: float) -> float:
        """Return the position of a value."""
        low, high, value = (
            (math.log(each) for each in (self.low, self.high, value))
            if self.logarithmic
            else (self.low, self.high, value)
        )
        return self.begin + (self.end - self.begin) * (value - low) / ((high - low) or 1)

    def ticks(self) -> list[float]:
        """Return the round numbers at which the axis has marks."""
        if self.logarithmic:
            powers = range(math.floor(math.log10(self.low)), math.ceil(math.log10(self.high)) + 1)
            candidates = [factor * 10.0**power for power in powers for factor in (1, 2, 5)]
        else:
            step = 10 ** math.floor(math.log10(self.high - self.low or 1))
            step = step if (self.high - self.low) / step > 4 else step / 2
            candidates = [step * number for number in range(math.floor(self.high / step) + 1)]
        return [tick for tick in candidates if self.low <= tick <= self.high]


@dataclass(frozen=True, slots=True)
class Plot:
    """A figure with a line for each series."""

    title: str
    below: str
    lines: list[PlotLine]
    logarithmic: bool = True

    @property
    def columns(self) -> list[float]:
        """All x values, sorted."""
        return sorted({x for line in self.lines for x, _ in line.points})

    @property
    def across(self) -> Axis:
        """The horizontal axis."""
        return Axis(self.columns[0], self.columns[-1], self.logarithmic, LEFT, WIDTH - RIGHT)

    @property
    def up(self) -> Axis:
        """The vertical axis."""
        ys = [y for line in self.lines for _, y in line.points]
        least, most = (min(ys) / 1.3, max(ys) * 1.3) if self.logarithmic else (0.0, max(ys) * 1.15)
        return Axis(least, most, self.logarithmic, HEIGHT - BOTTOM, TOP)

    @property
    def names(self) -> list[tuple[str, float, float]]:
        """For each line, its name and the coordinates of this label."""
        ends = [line.points[-1] for line in self.lines]
        heights = apart([self.up.place(y) for _, y in ends], NAME_HEIGHT)
        return [(line.name, self.across.place(x), y) for line, (x, _), y in zip(self.lines, ends, heights, strict=True)]


def apart(places: Sequence[float], least: float) -> list[float]:
    """Increase positions where necessary, so that any two differ by `least` or more. Their order stays the same."""
    moved = list(places)
    below = -math.inf
    for number in sorted(range(len(places)), key=places.__getitem__):
        below = moved[number] = max(places[number], below + least)
    return moved


def number(value: float) -> str:
    """Format a value with about three significant digits."""
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.1f}" if abs(value) >= 10 else f"{value:.3g}"


def reach(least: float, most: float) -> str:
    """Format a range. Empty if both ends are the same."""
    return "" if least == most else f"{number(least)}-{number(most)}"


def _short(value: float) -> str:
    return f"{value / 1e6:g} M" if value >= 1e6 else f"{value / 1e3:g} k" if value >= 1e4 else f"{value:g}"


def page(*reports: dict[str, Any]) -> str:
    """Return the page for one or more reports, in the format that `--json` writes."""
    return render(
        "benchmark/loadpage.html",
        title=f"Measured: {', '.join(report['service'] for report in reports)}",
        reports=[(report, [] if "figures" in report else _plots(report)) for report in reports],
        number=number,
        reach=reach,
        short=_short,
    )


def _plots(report: dict[str, Any]) -> list[Plot]:
    """Make the plots of a key/value service under load."""
    rows: list[dict[str, Any]] = report["rows"]
    plots = []
    for operation in dict.fromkeys(row["operation"] for row in rows):
        these = [row for row in rows if row["operation"] == operation]
        if len({row["clerks"] for row in these}) > 1:
            plots.append(Plot(f"{operation}: operations per second", "clerks", _lines(these, "operations_per_second")))
            plots.append(Plot(f"{operation}: median latency, ms", "clerks", _lines(these, "median_ms")))
    if report.get("memory"):
        curve = report["memory"]
        lines = [
            PlotLine(name, [(point["operations"], statistics.mean(point[kind])) for point in curve])
            for name, kind in (("resident", "resident"), ("not shared", "own"))
            if all(point[kind] for point in curve)
        ]
        plots.append(Plot("memory of a server, MB", "operations on the same keys", lines, logarithmic=False))
    return plots


def _lines(rows: Sequence[dict[str, Any]], figure: str) -> list[PlotLine]:
    """Make a line for each system, with one figure for each number of clerks."""
    lines: dict[str, PlotLine] = {}
    for row in rows:
        name = row["system"]
        lines.setdefault(name, PlotLine(name, [])).points.append((row["clerks"], row[figure]))
    return list(lines.values())
