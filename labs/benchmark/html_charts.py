"""The page of a measurement: one file, with its plots as inline SVG."""

import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from labs.support.html import render

WIDTH, HEIGHT = 560, 340
"""The size of a plot, in pixels."""
LEFT, RIGHT, TOP, BOTTOM = 70, 110, 16, 44
"""The margins around the axes, in pixels."""
LOG_AXIS_PADDING: Final = 1.3
"""A logarithmic vertical axis reaches beyond the smallest and the largest value by this factor."""
LINEAR_AXIS_PADDING: Final = 1.15
"""A linear vertical axis begins at 0, and reaches beyond the largest value by this factor."""
LABEL_HEIGHT: Final = 13
"""The height of the label that names a plotted line, in pixels."""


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
    """The position of the value `low`."""
    end: float
    """The position of the value `high`."""

    def place(self, value: float) -> float:
        """Return the position of a value."""
        low, high = self.low, self.high
        if self.logarithmic:
            low, high, value = math.log(low), math.log(high), math.log(value)
        span = high - low if high != low else 1
        return self.begin + (self.end - self.begin) * (value - low) / span

    def ticks(self) -> list[float]:
        """Return the round numbers at which the axis has marks."""
        if self.logarithmic:
            powers = range(math.floor(math.log10(self.low)), math.ceil(math.log10(self.high)) + 1)
            candidates = [factor * 10.0**power for power in powers for factor in (1, 2, 5)]
        else:
            span = self.high - self.low
            step = 10 ** math.floor(math.log10(span or 1))
            if span / step <= 4:  # too few marks
                step /= 2
            candidates = [step * number for number in range(math.floor(self.high / step) + 1)]
        return [tick for tick in candidates if self.low <= tick <= self.high]


@dataclass(frozen=True, slots=True)
class Plot:
    """A chart with a line for each series."""

    title: str
    below: str
    """The label of the horizontal axis."""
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
        if self.logarithmic:
            least, most = min(ys) / LOG_AXIS_PADDING, max(ys) * LOG_AXIS_PADDING
        else:
            least, most = 0.0, max(ys) * LINEAR_AXIS_PADDING
        return Axis(least, most, self.logarithmic, HEIGHT - BOTTOM, TOP)

    @property
    def names(self) -> list[tuple[str, float, float]]:
        """The label of each line: its name, and the x and y at which the name is drawn, near the line's end."""
        ends = [line.points[-1] for line in self.lines]
        xs = [self.across.place(x) for x, _ in ends]
        ys = spread_positions([self.up.place(y) for _, y in ends], LABEL_HEIGHT)
        return [(line.name, x, y) for line, x, y in zip(self.lines, xs, ys, strict=True)]


def spread_positions(places: Sequence[float], least: float) -> list[float]:
    """Increase positions where necessary, so that any two differ by `least` or more. Their order stays the same."""
    moved = list(places)
    previous = -math.inf
    for index in sorted(range(len(places)), key=lambda index: places[index]):
        moved[index] = max(places[index], previous + least)
        previous = moved[index]
    return moved


def number(value: float) -> str:
    """Format a value with about three significant digits."""
    if abs(value) >= 100:
        return f"{value:,.0f}"
    if abs(value) >= 10:
        return f"{value:.1f}"
    return f"{value:.3g}"


def format_range(least: float, most: float) -> str:
    """Format a range of values, such as `1.5-2.25`. Empty if both ends are the same."""
    return "" if least == most else f"{number(least)}-{number(most)}"


def _short(value: float) -> str:
    """Format a value briefly, such as `20 k` or `1.5 M`."""
    if value >= 1e6:
        return f"{value / 1e6:g} M"
    if value >= 1e4:
        return f"{value / 1e3:g} k"
    return f"{value:g}"


def page(*reports: dict[str, Any]) -> str:
    """Return the HTML page for one or more reports. A report is the data that a measurement writes with `--json`."""
    return render(
        "benchmark/html_charts.html",
        title=f"Measured: {', '.join(report['service'] for report in reports)}",
        reports=[(report, _plots(report)) for report in reports],
        number=number,
        format_range=format_range,
        short=_short,
    )


def _plots(report: dict[str, Any]) -> list[Plot]:
    """Make the plots of a key/value service under load. A report with single metrics has none."""
    if "figures" in report:
        return []
    rows: list[dict[str, Any]] = report["rows"]
    plots = []
    for operation in dict.fromkeys(row["operation"] for row in rows):
        operation_rows = [row for row in rows if row["operation"] == operation]
        clerk_counts = {row["clerks"] for row in operation_rows}
        if len(clerk_counts) > 1:
            throughput = _lines(operation_rows, "operations_per_second")
            latency = _lines(operation_rows, "median_ms")
            plots.append(Plot(f"{operation}: operations per second", "clerks", throughput))
            plots.append(Plot(f"{operation}: median latency, ms", "clerks", latency))
    if report.get("memory"):
        plots.append(_memory_plot(report["memory"]))
    return plots


def _memory_plot(curve: Sequence[dict[str, Any]]) -> Plot:
    """Plot the average memory of a server. A kind of memory that could not be measured has no line."""
    lines = []
    for label, field in (("resident", "resident"), ("not shared", "own")):
        if all(point[field] for point in curve):
            points = [(point["operations"], statistics.mean(point[field])) for point in curve]
            lines.append(PlotLine(label, points))
    return Plot("memory of a server, MB", "operations on the same keys", lines, logarithmic=False)


def _lines(rows: Sequence[dict[str, Any]], metric: str) -> list[PlotLine]:
    """Make a line for each system. Its x is the number of clerks, and its y is the field `metric` of the rows."""
    lines: dict[str, PlotLine] = {}
    for row in rows:
        name = row["system"]
        line = lines.setdefault(name, PlotLine(name, []))
        line.points.append((row["clerks"], row[metric]))
    return list(lines.values())
