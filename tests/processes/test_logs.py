"""Check that long logs are cut, so that a server that writes endlessly does not fill the disk."""

import os
import threading
from pathlib import Path

import pytest
from toy_lab.messages import Flood

from labs.processes import logs
from labs.processes.process_cluster import ProcessCluster

SOON = 60.0


def test_a_short_log_is_not_changed(tmp_path: Path) -> None:
    log = tmp_path / "log"
    logs.shorten(log, logs.MAX_LOG_BYTES)  # the file need not exist
    assert not log.exists()
    log.write_bytes(b"x" * logs.MAX_LOG_BYTES)
    logs.shorten(log, logs.MAX_LOG_BYTES)
    assert log.stat().st_size == logs.MAX_LOG_BYTES


def test_a_long_log_loses_its_middle(tmp_path: Path) -> None:
    log = tmp_path / "log"
    lines = [f"line {number:9}\n" for number in range(logs.MAX_LOG_BYTES // 10)]
    log.write_text("".join(lines))
    logs.shorten(log, logs.MAX_LOG_BYTES)
    text = log.read_text()
    start, _, end = text.partition("\n---")
    note, _, end = end.partition("\n")
    assert "".join(lines).startswith(start)
    assert "".join(lines).endswith(end)
    assert end.startswith("line")
    left_out = int(note.split()[0])
    assert left_out + len(start) + len(end) == len("".join(lines))
    assert len(text) < logs.MAX_LOG_BYTES / 10


def test_a_log_that_becomes_shorter_is_read_from_its_start(tmp_path: Path) -> None:
    """A server can empty its log."""
    log = tmp_path / "log"
    follower = logs.LogFollower(log, "a")
    log.write_text("a first line\n")
    assert [line.text for line in follower.lines()] == ["a first line"]
    log.write_text("new\n")
    assert [line.text for line in follower.lines()] == ["new"]


def test_an_endless_line_does_not_stay_in_memory(tmp_path: Path) -> None:
    log = tmp_path / "log"
    follower = logs.LogFollower(log, "a")
    for _ in range(3):
        logs.append(log, "x" * logs.MAX_READ_BYTES)
        assert follower.lines() == []
    logs.append(log, "\n")
    assert [len(line.text) for line in follower.lines()] == [logs.MAX_READ_BYTES]


@pytest.mark.anyio
@pytest.mark.slow
async def test_an_endless_log_is_cut_but_keeps_its_last_lines(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "MAX_LOG_BYTES", 500_000)
    await cluster.start("adder", "a")
    file = cluster.logs / "a.log"

    def is_cut() -> bool:
        return file.stat().st_size < 500_000 and "bytes were left out here" in cluster.log("a")

    for _ in range(3):
        await cluster.call("a", Flood(1000), timeout=SOON)
        await cluster.until(is_cut, SOON, "the log to be cut")
        assert cluster.log("a").startswith("--- 0")
    monkeypatch.setattr(logs, "MAX_LOG_BYTES", 10**9)  # lines written while a log is cut may get lost
    await cluster.call("a", Flood(1000), timeout=SOON)
    monkeypatch.setattr(logs, "MAX_LOG_BYTES", 500_000)
    await cluster.until(is_cut, SOON, "the log to be cut")
    await cluster._logs.change("a", logs.size_of)  # we may have seen the note while the lines behind it were written
    assert "line 999 x" in cluster.log("a").splitlines()[-1]


@pytest.mark.anyio
@pytest.mark.slow
async def test_only_the_end_of_a_huge_log_is_read(cluster: ProcessCluster) -> None:
    """A server can make its log huge in a moment, without using any space. The harness must not read all of it."""
    (cluster.logs / "a.log").touch()
    os.truncate(cluster.logs / "a.log", 100 * logs.MAX_LOG_BYTES)
    assert len(cluster.log("a")) == logs.MAX_LOG_BYTES


@pytest.mark.anyio
@pytest.mark.slow
async def test_the_event_loop_never_waits_for_a_log(cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """A server can lock its log for seconds, by writing to it from a mapped file that is not in memory."""
    changes: list[tuple[str, int]] = []

    def change(_: Path, text: str = "shortened", max_bytes: int = 0) -> int:
        changes.append((text.split()[-1], threading.get_ident()))
        return 0

    monkeypatch.setattr(logs, "append", change)
    monkeypatch.setattr(logs, "shorten", change)
    monkeypatch.setattr(logs, "MAX_LOG_BYTES", -1)  # every log is too long
    await cluster.start("adder", "a")
    cluster.pause("a")
    cluster.resume("a")
    await cluster.until(lambda: len({change for change, _ in changes}) == 4, SOON, "all kinds of changes")
    assert threading.get_ident() not in {thread for _, thread in changes}


@pytest.mark.anyio
@pytest.mark.parametrize(("lines", "is_too_much"), [(1, False), (1000, True)])
@pytest.mark.slow
async def test_more_output_than_the_grader_allows_gets_a_remark(cluster, monkeypatch, lines, is_too_much):
    monkeypatch.setattr(logs, "MAX_OUTPUT_BYTES", 500_000)
    await cluster.start("adder", "a")
    await cluster.call("a", Flood(lines), timeout=SOON)
    await cluster.close()
    assert ("fails a test in grading" in cluster.remark) == is_too_much
