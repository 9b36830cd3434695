"""What the measurements with single numbers as results share: their command line, and their table of results.

Each round measures one value. The table shows the median, the smallest and the largest value. If there is a target, it
also says whether the target was reached. A missed target is not an error.
"""

import json
import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

import click
import msgspec
from rich.console import Console
from rich.table import Table

from labs.benchmark import html_charts
from labs.benchmark.load_generator import TABLE_WIDTH, machine

NEW_FILE: Final = click.Path(dir_okay=False, writable=True, path_type=Path)


@dataclass(frozen=True, slots=True)
class Metric:
    """A measured quantity, with a value for each round."""

    what: str
    """The title of the metric."""
    unit: str
    values: Sequence[float]
    at_least: float | None = None
    """The median should be at least this. None if there is no such target."""
    at_most: float | None = None
    """The median should be at most this. None if there is no such target."""

    @property
    def median(self) -> float:
        """The median of all rounds."""
        return statistics.median(self.values)

    @property
    def target(self) -> str:
        """The target, and whether the median reaches it, such as `<= 5: yes`. Empty if there is no target."""
        if self.at_least is not None:
            reached = "yes" if self.median >= self.at_least else "no"
            return f">= {self.at_least:,g}: {reached}"
        if self.at_most is not None:
            reached = "yes" if self.median <= self.at_most else "no"
            return f"<= {self.at_most:,g}: {reached}"
        return ""

    def as_json(self) -> dict[str, Any]:
        """Return all fields for the JSON file."""
        return {
            "what": self.what,
            "unit": self.unit,
            "median": self.median,
            "least": min(self.values),
            "most": max(self.values),
            "values": list(self.values),
            "target": self.target,
        }


@dataclass(frozen=True, slots=True)
class BenchmarkOptions:
    """The options of a measurement."""

    rounds: int
    peers: bool
    """Whether to also measure comparable systems, such as etcd."""
    small: bool
    """Whether to measure as little as possible, only to test that the measurement works."""
    say: Callable[[str], None]
    """Prints a line about the progress."""


def command(name: str, doc: str, measure: Callable[[BenchmarkOptions], list[Metric]], rounds: int = 3) -> click.Command:
    """Make the command for a measurement. `doc` is its help text, and `rounds` is the default of `--rounds`."""

    @click.command(name=name, help=doc, context_settings={"help_option_names": ["-h", "--help"]})
    @click.option("--rounds", type=click.IntRange(min=1), default=rounds, show_default=True)
    @click.option("--peers", is_flag=True, help="Also measure comparable systems, if there are any.")
    @click.option("--small", is_flag=True, help="Measure as little as possible, only to see that it works.")
    @click.option("--json", "json_file", type=NEW_FILE, metavar="FILE")
    @click.option("--html", "html_file", type=NEW_FILE, metavar="FILE")
    def run(rounds: int, peers: bool, small: bool, json_file: Path | None, html_file: Path | None) -> None:
        facts = machine()
        metrics = measure(BenchmarkOptions(rounds, peers, small, partial(click.echo, err=True)))
        console = Console(width=TABLE_WIDTH)
        console.print(tabulate(metrics))
        console.print(", ".join(f"{key} {value}" for key, value in facts.items()))
        report = {
            "version": 1,
            "service": name,
            "taken": time.strftime("%Y-%m-%d %H:%M"),
            "machine": facts,
            "plan": {"rounds": rounds},
            "figures": [metric.as_json() for metric in metrics],
        }
        if json_file is not None:
            json_file.write_bytes(msgspec.json.format(json.dumps(report).encode(), indent=1))
        if html_file is not None:
            html_file.write_text(html_charts.page(report))

    return run


def tabulate(metrics: Sequence[Metric]) -> Table:
    """Make the table for the terminal."""
    table = Table("", "median", "range", "unit", "target")
    for column in table.columns[1:3]:
        column.justify = "right"
    for metric in metrics:
        value_range = html_charts.format_range(min(metric.values), max(metric.values))
        table.add_row(metric.what, html_charts.number(metric.median), value_range, metric.unit, metric.target)
    return table
