"""Test the load benchmarks with small measurements: the numbers, the comparisons and the page."""

import json
from functools import partial
from pathlib import Path

import pytest

from labs.benchmark.html_charts import page
from labs.benchmark.load_generator import Sample, summarise
from tests.commands import lab, python


def sample(system: str, number: int, speed: float, operation: str = "put") -> Sample:
    return Sample(system, operation, 8, number, speed, 1000 / speed, 2000 / speed, 9.0, 50.0, None, 25.0)  # type: ignore[arg-type]


def test_a_ratio_is_the_median_of_the_rounds_ratios() -> None:
    """In the second round, the machine is slow for both systems. This changes the numbers, but not the ratio."""
    samples = [sample("kv", 0, 4000), sample("etcd", 0, 1000), sample("etcd", 1, 100), sample("kv", 1, 400)]
    samples += [sample("kv", 2, 9000), sample("etcd", 2, 1500)]
    ours, theirs = summarise(samples)
    assert (ours.system, ours.operations_per_second, ours.least, ours.most) == ("kv", 4000, 400, 9000)
    assert (ours.throughput_ratio, ours.latency_ratio) == (4, 0.25)
    assert theirs.throughput_ratio is None


def test_an_append_is_compared_with_a_put_where_the_peer_has_no_append() -> None:
    rows = summarise([sample("kv", 0, 800), sample("etcd", 0, 200), sample("kv", 0, 600, "append")])
    assert [(row.operation, row.system, row.throughput_ratio) for row in rows] == [
        ("put", "kv", 4),
        ("put", "etcd", None),
        ("append", "kv", 3),
    ]


@pytest.mark.command("bench")
def test_a_submission_can_be_measured(tmp_path: Path) -> None:
    package = tmp_path / "lab1_pbservice"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "roles.py").write_text("raise ZeroDivisionError('this is what was measured')\n")

    measure = partial(lab, "bench", "pbservice", "--rounds", "1", "--submission")
    assert "ZeroDivisionError: this is what was measured" in measure(tmp_path).stderr
    (package / "roles.py").unlink()
    (tmp_path / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["sh"]\n')
    assert "Only Python packages can be measured" in measure(tmp_path).stderr
    assert "there is no folder" in measure(tmp_path / "nowhere").stderr


@pytest.mark.parametrize("service", ["kvpaxos", "pbservice"])
@pytest.mark.slow
def test_a_small_measurement(service: str, tmp_path: Path) -> None:
    """The command starts the service and the load, and writes a table, the numbers as JSON, and a page."""
    options = ["--rounds=1", "--seconds=0.1", "--clerks=1", "--clerks=4", "--json=a.json", "--html=a.html"]
    ran = python("-m", f"labs.benchmark.{service}", *options, folder=tmp_path)
    assert ran.returncode == 0, ran.stderr
    report = json.loads((tmp_path / "a.json").read_text())
    assert [(row["operation"], row["clerks"]) for row in report["rows"]] == [
        (operation, clerks) for operation in ("put", "append", "get") for clerks in (1, 4)
    ]
    assert all(row["operations_per_second"] > 0 and row["throughput_ratio"] is None for row in report["rows"])
    # The clerk calls a server, and this server calls another one. Each call has two messages. With several clerks, one
    # call between the servers can contain several operations.
    alone, together = (row["messages"] for row in report["rows"] if row["operation"] == "put")
    assert 4.0 <= alone < 6.0
    assert 2.0 < together < alone + 1.0
    text = (tmp_path / "a.html").read_text()
    assert text == page(report)
    assert text.count("<svg") == 6
    assert "://" not in text


@pytest.mark.slow
def test_if_the_peer_is_not_installed_the_others_are_measured(tmp_path: Path) -> None:
    ran = python("-m", "labs.benchmark.kvpaxos", "--peers", "--rounds=1", "--seconds=0.1", PATH=str(tmp_path))
    assert ran.returncode == 0, ran.stderr
    assert "apt-get install etcd-server golang-go golang-etcd-server-dev" in ran.stderr
    assert "kvpaxos" in ran.stdout
