"""Test how the harness measures whether the machine is too busy. The harness's own work must not count."""

import asyncio
import os
import re
import time

import pytest

from labs.processes import busyness
from labs.processes.busyness import MOST_LAG, MOST_TRAFFIC, Counters, Watch
from labs.processes.quota import cores


@pytest.mark.anyio
async def test_waiting_for_a_file_counts_as_a_delay() -> None:
    """Other submissions can keep the disk busy. A server cannot lock the harness's files."""
    async with Watch() as seen:
        await asyncio.sleep(0.1)
        time.sleep(2 * MOST_LAG)  # noqa: ASYNC251 (as if the event loop waited for the disk)
        await asyncio.sleep(0.1)
    assert seen.complaint()


def test_a_busy_disk_is_reported() -> None:
    seen = Watch()
    seen._counted(Counters(10.0, 0.0, 0.0, 3.0), Counters(11.0, 0.0, 0.0, 3.9))
    assert "programs waited for the disk 90% of the time" in seen.complaint()


def test_a_long_delay_of_the_event_loop_is_reported() -> None:
    seen = Watch()
    seen._ticked(took=3 * MOST_LAG, worked=0.0, ours=0.0, own=0.0)
    assert re.search(r"had to wait \d+\.\d\d s", seen.complaint())


def test_the_event_loops_own_work_does_not_count_as_delay() -> None:
    calm = Watch()
    calm._ticked(took=1.0, worked=0.98, ours=0.0, own=0.0)
    assert calm.lag == pytest.approx(0.02)
    assert not calm.complaint()
    calm._ticked(took=1.0, worked=0.1, ours=0.0, own=0.0)
    assert calm.lag == pytest.approx(0.9)


def test_processor_time_of_other_virtual_machines_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    seen = Watch()
    seen._counted(Counters(10.0, 5.0, 3.0, 0.0), Counters(11.0, 5.3, 3.9, 0.0))
    assert seen.steal == pytest.approx(0.15)
    assert seen.pressure == pytest.approx(0.9)
    assert not seen.complaint(), "pressure alone does no harm"
    seen._counted(Counters(11.0, 5.3, 3.9, 0.0), Counters(12.0, 6.3, 4.0, 0.0))
    assert "50% of the processors' time went to other virtual machines" in seen.complaint()
    assert "90%" in seen.complaint()


def test_missing_counters_are_zero() -> None:
    counters = busyness.read_counters()
    assert counters.stolen >= 0
    assert counters.pressed >= 0


def test_delays_caused_by_the_servers_themselves_are_no_excuse() -> None:
    """If the servers themselves keep the machine busy, even for a moment, the machine is not to blame."""
    seen = Watch()
    seen._ticked(took=2 * MOST_LAG, worked=0.0, ours=0.0, own=0.9 * 2 * MOST_LAG * cores())
    assert not seen.complaint()
    assert "These servers themselves kept the machine busy" in seen.blame()
    seen._ticked(took=2 * MOST_LAG, worked=0.0, ours=0.0, own=0.1 * 2 * MOST_LAG * cores())
    assert seen.complaint()


def test_a_disk_that_the_servers_themselves_keep_busy_is_no_excuse() -> None:
    seen = Watch()
    seen._counted(Counters(10.0, 0.0, 0.0, 3.0), Counters(11.0, 0.0, 0.0, 3.9))
    seen.traffic = lambda: MOST_TRAFFIC
    assert seen.complaint()
    assert not seen.blame()
    seen.traffic = lambda: 100 * 2**20
    assert not seen.complaint()
    assert "these servers themselves read and wrote 100 MiB on its disk" in seen.blame()


def test_long_work_of_the_harness_does_not_hide_what_the_servers_use() -> None:
    """A server can send a long reply, and keep the processors busy while the harness reads it."""
    seen = Watch()
    seen._ticked(took=3.0, worked=2.0, ours=2.0, own=0.9 * (3.0 * cores() - 2.0))
    assert not seen.complaint()
    assert seen.blame()


def test_work_of_the_harness_s_other_threads_is_no_excuse() -> None:
    """A server can make these threads work, for example with many calls of `connect`."""
    seen = Watch()
    seen._ticked(took=2 * MOST_LAG, worked=0.001, ours=MOST_LAG, own=0.0)
    assert not seen.complaint()
    seen._ticked(took=2 * MOST_LAG, worked=0.001, ours=0.01, own=0.0)
    assert seen.complaint()
