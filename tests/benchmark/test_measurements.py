"""Test all benchmarks with small measurements: their results and the page."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from labs.benchmark import MEASUREMENTS
from labs.benchmark.bench_command import run
from labs.benchmark.capacity import SMALL_TEST, GradingCost, class_minutes, write_submission
from labs.benchmark.html_charts import page, spread_positions
from labs.benchmark.metrics import Metric
from labs.course import read_course
from labs.support.exit_status import BadUsage
from tests.commands import lab


def measured(name: str, folder: Path, *options: str) -> dict[str, Any]:
    """Run a measurement, and return its JSON."""
    file = folder / f"{name}.json"
    words = [sys.executable, "-m", f"labs.benchmark.{name}", *options, "--rounds", "1", "--json", str(file)]
    done = subprocess.run(words, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stderr
    report: dict[str, Any] = json.loads(file.read_text())
    return report


@pytest.mark.parametrize("name", ["start", "sim", "checker", "disk", "overload", "suites", "grading", "capacity"])
@pytest.mark.slow
def test_each_benchmark_writes_figures_and_a_page(name: str, tmp_path: Path) -> None:
    report = measured(name, tmp_path, "--small", "--html", str(tmp_path / "a.html"))
    assert report["service"] == name
    assert report["machine"]["cores"] >= 1
    metrics = {metric["what"]: metric for metric in report["figures"]}
    assert all(metric["least"] <= metric["median"] <= metric["most"] for metric in metrics.values())
    assert any(metric["target"] for metric in metrics.values())
    if name == "suites":
        assert [each["least"] > 0 for what, each in metrics.items() if "failed because" in what] == [True, True]
        assert not [what for what, each in metrics.items() if "tests failed" in what and each["most"]]
    if name == "capacity":
        assert metrics[f"  points lost in {SMALL_TEST}"]["most"] == 0
        assert metrics[f"  computed: 100 of {SMALL_TEST} on 2 cores"]["least"] > 0
    text = (tmp_path / "a.html").read_text()
    assert text == page(report)
    assert "://" not in text


@pytest.mark.slow
def test_lab_bench_checks_its_options() -> None:
    done = lab("bench", "--peers", "--rounds", 0, status=2)
    assert "'--rounds': 0" in done.stderr


def test_a_class_is_limited_by_the_cpus_or_by_waiting():
    computing = GradingCost(70, cpu_seconds=120, test_seconds=360, lost_points={})
    waiting = GradingCost(70, cpu_seconds=12, test_seconds=16 * 600, lost_points={})
    assert class_minutes(finished=computing, small_class=waiting, cores=2) == (60 * 2 + 10 * 10) / 2


@pytest.mark.parametrize(
    ("kind", "status", "text"),
    [
        ("finished", 0, "passed in"),
        ("half-finished", 1, " passed, "),
        ("hanging", 1, "waited"),
        ("crashing", 1, "KeyError"),
    ],
)
@pytest.mark.slow
def test_the_class_has_unfinished_work(tmp_path, kind, status, text):
    course = read_course("")
    write_submission(course, course.known["lab1"], kind, tmp_path / "work")
    words = ["--submission", tmp_path / "work", "--world", "sim", "--seed", 1, "--out", tmp_path / "run"]
    assert text in lab("test", "lab1::stage6", *words, status=status).stdout


def test_a_target_shows_whether_it_is_reached() -> None:
    assert Metric("x", "s", (1, 5, 2), at_most=2).target == "<= 2: yes"
    assert Metric("x", "s", (1, 5, 2), at_least=3).target == ">= 3: no"
    assert Metric("x", "s", (1,)).target == ""


def test_labels_of_lines_do_not_overlap() -> None:
    assert spread_positions([100.0, 101.0, 40.0, 100.0], 13) == [100.0, 126.0, 40.0, 113.0]
    assert spread_positions([], 13) == []


def test_an_unknown_measurement_is_bad_usage() -> None:
    with pytest.raises(BadUsage, match=f"no measurement 'kvpaxoss'.*{MEASUREMENTS[0]}"):
        run(["kvpaxoss"])
