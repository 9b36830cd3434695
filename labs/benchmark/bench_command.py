"""`lab bench`: run one measurement, or run all of them and combine their results in one page and one JSON file."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
import msgspec

from labs.benchmark import MEASUREMENTS, html_charts
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED, BadUsage


def run(words: Sequence[str]) -> int:
    """Run the measurement that the arguments name, or all. Return the exit status. Raises `BadUsage`."""
    if words and not words[0].startswith("-"):
        name, *options = words
        if name not in MEASUREMENTS:
            raise BadUsage(f"there is no measurement {name!r}. Choose one of {', '.join(MEASUREMENTS)}")
        return _run(name, options)
    with suppress(click.exceptions.Exit):
        status: int = _everything.main(list(words), prog_name="lab bench", standalone_mode=False)
        return status
    return EXIT_PASSED  # click printed the help and raised `Exit`


def _run(name: str, options: Sequence[str]) -> int:
    words = [sys.executable, "-m", f"labs.benchmark.{name}", *options]
    return subprocess.run(words, check=False).returncode


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--rounds", type=click.IntRange(min=1), help="Rounds of each measurement.  [default: depends on it]")
@click.option("--peers", is_flag=True, help="Also measure comparable systems, such as etcd.")
@click.option("--json", "json_file", type=click.Path(dir_okay=False, writable=True, path_type=Path), metavar="FILE")
@click.option("--html", "html_file", type=click.Path(dir_okay=False, writable=True, path_type=Path), metavar="FILE")
def _everything(rounds: int | None, peers: bool, json_file: Path | None, html_file: Path | None) -> int:
    """Run all measurements, one after the other. With --peers this takes about 40 minutes."""
    options = []
    if rounds:
        options += ["--rounds", str(rounds)]
    if peers:
        options.append("--peers")
    reports: list[dict[str, Any]] = []
    statuses: list[int] = []
    with tempfile.TemporaryDirectory(prefix="lab-bench-") as folder:
        for name in MEASUREMENTS:
            click.echo(f"\n{name}", err=True)
            file = Path(folder) / f"{name}.json"
            statuses.append(_run(name, [*options, "--json", str(file)]))
            if file.exists():
                reports.append(json.loads(file.read_bytes()))
            if json_file is not None:  # after each measurement, so that an interruption does not lose the results
                combined = {"version": 1, "reports": reports}
                json_file.write_bytes(msgspec.json.format(json.dumps(combined).encode(), indent=1))
            if html_file is not None and reports:
                html_file.write_text(html_charts.page(*reports))
    return EXIT_FAILED if any(statuses) else EXIT_PASSED
