"""Test that every kind of disk does what `common/disk.py` promises."""

import asyncio
import os
import tracemalloc
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from common import links
from common.disk import CAPACITY, Disk, DiskFailed
from common.storage import FileDisk, ReadFile, RemoteDisk
from common.tcp import MAX_UNSENT, TcpHost
from common.wire import encode_request
from labs.cluster import Cluster
from labs.cluster.disks import DiskFaults, ServerDisk
from labs.processes.disk_server import DiskServer

pytestmark = pytest.mark.anyio


def harness_disk() -> ServerDisk:
    """Return the disk of a server `a`, without a real cluster."""

    def choose(of: str, draw: Callable[[], Any], simplest: Any) -> Any:
        return draw()

    now = asyncio.get_running_loop().time
    cluster = SimpleNamespace(seed=1, choose=choose, now=now, record=lambda *_, **__: None)
    return ServerDisk(cast(Cluster, cluster), "a")


class Place:
    """One way to store the files of a disk."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    async def open(self) -> Disk:
        """Return the disk as it is after a restart of its server."""
        raise NotImplementedError

    def fail(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Make the next syncs fail."""
        raise NotImplementedError

    async def close(self) -> None:
        """Clean up."""


class InMemory(Place):
    """The files are in the memory of the harness, as in the simulation."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.disk = harness_disk()

    async def open(self) -> Disk:
        self.disk.server_died()
        return self.disk.attach(asyncio.sleep)

    def fail(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.disk.faults = DiskFaults(sync_fails=True)


class OverTheWire(InMemory):
    """Like `InMemory`, but the server uses the files over the network, as real processes do."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.server: DiskServer | None = None
        self.host: TcpHost | None = None

    async def open(self) -> Disk:
        await self.close()
        self.disk.server_died()
        self.server = DiskServer(self.folder, "a", self.disk.attach(asyncio.sleep))
        await self.server.open()
        links.publish(self.folder, "a", links.DISK, self.server.endpoint)
        self.host = TcpHost("a", self.folder)
        assert isinstance(self.host.disk, RemoteDisk)
        return self.host.disk

    async def close(self) -> None:
        if self.server is not None and self.host is not None:
            await self.host.close()
            await self.server.close()


class InFiles(Place):
    """The disk consists of real files, as in benchmarks."""

    async def open(self) -> Disk:
        return FileDisk(self.folder / "disk")

    def fail(self, monkeypatch: pytest.MonkeyPatch) -> None:
        def fail(_: int) -> None:
            raise OSError("no more")

        monkeypatch.setattr("os.fsync", fail)


@pytest.fixture(params=[InMemory, OverTheWire, InFiles])
async def place(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Place]:
    """Each way to store the files of a disk."""
    place: Place = request.param(tmp_path)
    yield place
    await place.close()


@pytest.fixture
async def disk(place: Place) -> Disk:
    """An empty disk of each kind."""
    return await place.open()


async def contents(disk: Disk) -> dict[str, bytes]:
    """Return the contents of all files."""
    return {name: await disk.read(name) for name in await disk.names()}


async def test_reads_see_all_earlier_changes(disk: Disk) -> None:
    assert await contents(disk) == {}
    assert await disk.read("missing") == b""
    await disk.write("a", b"long\0\xff")
    await disk.write("a", b"1")
    await disk.append("a", b"2")
    await disk.append("b", b"3")
    assert await contents(disk) == {"a": b"12", "b": b"3"}
    await disk.rename("a", "b")
    await disk.append("b", b"4")
    await disk.write("empty", b"")
    assert await contents(disk) == {"b": b"124", "empty": b""}
    await disk.rename("b", "b")
    await disk.remove("empty")
    await disk.remove("missing")
    assert await contents(disk) == {"b": b"124"}


async def test_synced_data_survives_a_restart(place: Place, disk: Disk) -> None:
    await disk.write("new", b"1" * 100_000)
    await disk.append("log", b"x")
    await disk.write("gone", b"x")
    await disk.sync()
    await disk.rename("new", "old")
    await disk.remove("gone")
    await disk.append("log", b"y")
    await asyncio.gather(disk.sync(), disk.sync())
    assert await contents(await place.open()) == {"old": b"1" * 100_000, "log": b"xy"}


async def test_invalid_names_are_refused(disk: Disk) -> None:
    await disk.write("a", b"1")
    for name in ("", "../a", ".a", "a/b", "a" * 101):
        for mistake in (disk.read(name), disk.write(name, b""), disk.append(name, b""), disk.remove(name)):
            with pytest.raises(ValueError, match="invalid name"):
                await mistake
        with pytest.raises(ValueError, match="invalid name"):
            await disk.rename("a", name)
    with pytest.raises(ValueError, match="there is no file 'missing'"):
        await disk.rename("missing", "a")
    assert await contents(disk) == {"a": b"1"}


async def test_after_a_failed_sync_everything_fails_until_the_server_restarts(
    place: Place, disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the next sync succeeded, a server could believe that the data of the failed sync is durable."""
    await disk.write("a", b"1")
    await disk.sync()
    with monkeypatch.context() as faults:
        place.fail(faults)
        await disk.append("a", b"2")
        with pytest.raises(DiskFailed):
            await disk.sync()
    if isinstance(place, InMemory):
        place.disk.faults = DiskFaults()
    for change in (disk.sync(), disk.write("b", b""), disk.append("a", b""), disk.rename("a", "b"), disk.remove("a")):
        with pytest.raises(DiskFailed, match="failed before"):
            await change
    after = await place.open()
    assert (await after.read("a")).startswith(b"1")
    await after.write("a", b"3")
    await after.sync()
    assert await contents(after) == {"a": b"3"}


@pytest.mark.parametrize(("connections", "reads"), [(1, 150), (10, 10)])
async def test_unread_answers_do_not_fill_the_memory_of_the_harness(
    tmp_path: Path, connections: int, reads: int
) -> None:
    place = OverTheWire(tmp_path)
    disk = await place.open()
    assert place.server is not None
    await disk.write("a", bytes(8_000_000))
    host = place.server._host
    writers = [(await asyncio.open_connection(*place.server.endpoint))[1] for _ in range(connections)]
    tracemalloc.start()
    try:
        before = host.received
        for writer in writers:
            writer.write(b"".join(encode_request(number, ReadFile("a")) for number in range(reads)))
        async with asyncio.timeout(60):
            while host.received < before + connections * reads or host.tasks:
                await asyncio.sleep(0.01)
        assert MAX_UNSENT < tracemalloc.get_traced_memory()[1] < 2 * MAX_UNSENT
    finally:
        tracemalloc.stop()
        for writer in writers:
            writer.close()
        await place.close()


async def test_a_read_with_a_huge_name_does_not_wait_in_the_harness(tmp_path: Path) -> None:
    place = OverTheWire(tmp_path)
    await place.open()
    assert place.server is not None
    reader, writer = await asyncio.open_connection(*place.server.endpoint)
    try:
        async with asyncio.timeout(60), place.server._reading:  # as if other reads were waiting
            writer.write(encode_request(1, ReadFile("a" * 1000)))
            assert b"invalid name" in await reader.readexactly(100)
    finally:
        writer.close()
        await place.close()


async def test_real_files_are_synced_with_their_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Catches: a power failure loses a renamed file, or a change of an earlier server that died before its sync."""
    synced: set[int] = set()
    monkeypatch.setattr("os.fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))

    async def sync(disk: Disk) -> set[str]:
        """Sync the disk. Return the names of the synced files, and "." if the folder was synced."""
        synced.clear()
        await disk.sync()
        return {name for name in (".", *os.listdir(tmp_path)) if (tmp_path / name).stat().st_ino in synced}

    earlier = FileDisk(tmp_path)
    await earlier.append("a", b"1")
    disk = FileDisk(tmp_path)
    assert await sync(disk) == {".", "a"}
    await disk.append("a", b"2")
    assert await sync(disk) == {"a"}
    await disk.write("b", b"3")
    assert await sync(disk) == {".", "b"}
    await disk.append("a", b"4")
    await disk.rename("a", "b")
    assert await sync(disk) == {".", "b"}
    await disk.remove("b")
    assert await sync(disk) == {"."}
    assert await sync(disk) == set()


async def test_only_a_fault_that_the_test_made_excuses_a_death() -> None:
    """Otherwise, a server could fill its disk first, and then crash without losing the points."""
    disk = harness_disk()
    with pytest.raises(DiskFailed):
        await disk.attach(asyncio.sleep).append("log", bytes(CAPACITY + 1))
    assert disk.has_failed
    assert not disk.server_died()
    disk.faults = DiskFaults(capacity=1000)
    with pytest.raises(DiskFailed):
        await disk.attach(asyncio.sleep).append("log", bytes(1001))
    assert disk.server_died()
