"""The disks of servers, in the memory of the harness. So the harness decides which data survives when a server dies.

A `ServerDisk` remains when its server dies. Whenever the server starts, it gets a new `MemoryDisk` as its `Host.disk`.
A sync takes some time, and syncs of the same disk wait for each other. So a server is faster if it syncs rarely.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Final, Literal, Protocol

from common.disk import CAPACITY, DiskFailed
from labs.cluster.simulated_files import (
    CHANGE_KEPT,
    CHANGE_LOST,
    Change,
    ChangeFate,
    DataChange,
    NameChange,
    StoredFiles,
)
from labs.support.moved_names import add_old_names
from labs.traces.events import Kind
from labs.traces.kinds import Subkind

SYNC_SECONDS: Final = (0.0005, 0.002)
"""The shortest and the longest time that a sync takes, in seconds."""
SURVIVAL_PROBABILITIES: Final = (0.0, 0.0, 0.0, 0.0, 0.1, 0.5, 0.9, 1.0)
"""The probability that an unsynced change survives completely. One of these is drawn each time a server dies.

In half of the cases, everything is lost. So a server cannot avoid a sync by writing its data many times.
"""
TORN_WRITE_PROBABILITY: Final = 0.4
"""If a change does not survive completely, this is the probability that a part of its data survives."""

Remains = Literal["nothing", "names", "half", "half and zeros"]
"""What is left of the unsynced changes after a death.

"names" keeps new, renamed and removed files, but no new data. "half" also keeps the first half of each write, and
"half and zeros" fills the second half with zero bytes.
"""


@dataclass(frozen=True, slots=True)
class DiskFaults:
    """The faults of a disk."""

    delay: float = 0.0
    """Seconds added to every sync."""
    capacity: int = CAPACITY
    """The number of bytes that fit on the disk. Existing files are kept, even if they need more space."""
    sync_fails: bool = False
    """If this is true, every sync fails. The server should then stop, and the test can restart it."""
    loses_unsynced: bool = False
    """Whether a server that dies loses all unsynced changes. Otherwise it may lose only some of them."""

    def in_words(self) -> str:
        """Describe these faults for the trace."""
        phrases = []
        if self.delay:
            phrases.append(f"{self.delay:g} s slower")
        if self.capacity < CAPACITY:
            phrases.append(f"full at {self.capacity} bytes")
        if self.sync_fails:
            phrases.append("syncs fail")
        if self.loses_unsynced:
            phrases.append("loses unsynced changes")
        return ", ".join(phrases) or "no faults"


NO_DISK_FAULTS: Final = DiskFaults()
"""A disk without faults."""


class World(Protocol):
    """The parts of a `Cluster` that a disk needs."""

    seed: int

    def now(self) -> float: ...
    def choose[T](self, of: str, draw: Callable[[], T], simplest: T) -> T: ...
    def record(self, kind: Kind, src: str, *, text: str, subkind: Subkind = "") -> None: ...


class ServerDisk:
    """The disk of one server, as the test sees it."""

    def __init__(self, cluster: World, name: str) -> None:
        self.files = StoredFiles()
        self.faults = NO_DISK_FAULTS
        self.syncs = 0
        """The number of syncs that have succeeded."""
        self.life: MemoryDisk | None = None
        """The disk as the running server sees it, or None if the server is dead."""
        self.hangs_until = 0.0
        """No sync ends before this time of the cluster, not even one that has begun."""
        self._cluster = cluster
        self._name = name
        self._random = Random(f"disk {cluster.seed} {name}")

    @property
    def size(self) -> int:
        """The total size of all files and of their names, in bytes."""
        return self.files.size + sum(map(len, self.files.names()))

    @property
    def has_failed(self) -> bool:
        """Whether the disk of the running server has failed. The server should then stop."""
        return self.life is not None and bool(self.life.failure)

    @property
    def unsynced(self) -> int:
        """The number of changes that wait for a sync."""
        return len(self.files.unsynced)

    @property
    def has_unsynced_names(self) -> bool:
        """Whether a file was created, renamed or removed since the last sync."""
        return any(isinstance(change, NameChange) for change in self.files.unsynced)

    def keep_all(self) -> None:
        """Let all unsynced changes survive, as if only the process died. Kill the server right afterwards."""
        self.files.sync(self.files.changes)

    def keep_only(self, remains: Remains) -> None:
        """Choose what is left of the unsynced changes. Kill the server right afterwards."""

        def fate(change: Change) -> ChangeFate:
            if isinstance(change, NameChange):
                return CHANGE_LOST if remains == "nothing" else CHANGE_KEPT
            if remains in ("nothing", "names"):
                return CHANGE_LOST
            return ["cut" if remains == "half" else "zeros", len(change.data) // 2]

        self.tell(f"left of {self.unsynced} unsynced changes: {remains}", is_fault=True)
        self.files.die(fate)

    def flip_bit_of(self, data: bytes) -> bool:
        """Flip a bit in the middle of these bytes, on the disk of a dead server. Return whether a file has them."""
        for file in self.files.names():
            start = self.files.read(file).rfind(data)
            if start >= 0:
                byte = start + len(data) // 2
                self.files.flip(file, 8 * byte)
                self.tell(f"bit 0 of byte {byte} of {file} is flipped", is_fault=True)
                return True
        return False

    def attach(self, sleep: Callable[[float], Awaitable[None]], access: float = 0.0) -> MemoryDisk:
        """Return the disk for a server that is starting. Each access waits for `access` seconds, with `sleep`."""
        self.life = MemoryDisk(self, sleep, access)
        return self.life

    def server_died(self) -> bool:
        """Decide which unsynced changes survive the server's death. Return whether the test had made the disk fail."""
        if self.life is None:
            return False
        is_excused = self.life.is_excused
        self.life = None
        probability = 0.0 if self.faults.loses_unsynced else self._random.choice(SURVIVAL_PROBABILITIES)

        def choose_fate(change: Change) -> ChangeFate:
            return self._choose("unsynced change", partial(self._draw, change, probability), CHANGE_KEPT)

        fates = self.files.die(choose_fate)
        if fates:
            lost = fates.count(CHANGE_LOST)
            torn = sum(len(fate) > 1 for fate in fates)  # such as ["cut", 3]
            self.tell(f"{len(fates)} unsynced changes of names or data: {lost} lost, {torn} partly", is_fault=True)
        return is_excused

    def _draw(self, change: Change, probability: float) -> ChangeFate:
        """Draw how much of an unsynced change survives. All of it does with this `probability`."""
        random = self._random
        if random.random() < probability:
            return CHANGE_KEPT
        if probability and isinstance(change, DataChange) and change.data and random.random() < TORN_WRITE_PROBABILITY:
            return [random.choice(["cut", "zeros"]), random.randrange(len(change.data))]
        return CHANGE_LOST

    def flip_bit(self, near: str = "") -> None:
        """Flip one random bit in one of the files, see `Cluster.flip_bit`. Do nothing if all files are empty."""
        place: list[str | int] = self._choose("bit", partial(self._draw_bit, near.encode()), [])
        match place:
            case [str(name), int(bit)] if bit < 8 * len(self.files.read(name)):
                self.files.flip(name, bit)
                self.tell(f"bit {bit % 8} of byte {bit // 8} of {name} is flipped", is_fault=True)

    def _draw_bit(self, near: bytes) -> list[str | int]:
        """Draw the name of a file and the number of a bit in it. Prefer files that contain the bytes `near`."""
        # Choose the file first. Otherwise, the bit would almost always be in the largest file, which may be useless.
        names = [name for name in self.files.names() if self.files.read(name)]
        if not names:
            return []
        preferred = [name for name in names if near in self.files.read(name)]
        name = self._random.choice(preferred or names)
        return [name, self._random.randrange(8 * len(self.files.read(name)))]

    def sync_seconds(self) -> float:
        """Choose how long the next sync takes."""
        seconds = self._choose("sync", lambda: self._random.uniform(*SYNC_SECONDS), SYNC_SECONDS[0])
        return seconds + self.faults.delay

    def _choose[T](self, of: str, draw: Callable[[], T], simplest: T) -> T:
        return self._cluster.choose(f"disk of {self._name}, {of}", draw, simplest)

    def now(self) -> float:
        """Return the cluster's time."""
        return self._cluster.now()

    def _set_faults(self, faults: DiskFaults) -> None:
        """Replace the disk's faults, and record that in the trace."""
        self.faults = faults
        subkind: Subkind = "sound disk" if faults == NO_DISK_FAULTS else "faulty disk"
        self._cluster.record("disk fault", self._name, text=faults.in_words(), subkind=subkind)

    def tell(self, text: str, is_fault: bool = False) -> None:
        """Add an event to the trace."""
        self._cluster.record("disk fault" if is_fault else "disk", self._name, text=text)


class MemoryDisk:
    """A disk as the server sees it, from one start of the server until its death. Implements `common.disk.Disk`."""

    def __init__(self, disk: ServerDisk, sleep: Callable[[float], Awaitable[None]], access: float) -> None:
        self.failure = ""
        """The reason why a change or sync has failed, or an empty string. After that, every change and sync fails."""
        self.is_excused = False
        """Whether a fault that the test has set is the cause of `failure`. If so, the server is allowed to stop."""
        self.is_closed = False
        """Whether the server is being killed."""
        self._disk = disk
        self._sleep = sleep
        self._access = access
        self._busy_until = 0.0
        """The time when the latest sync will be over."""

    async def names(self) -> list[str]:
        await self._take_time()
        return self._disk.files.names()

    async def read(self, name: str) -> bytes:
        await self._take_time()
        return self._disk.files.read(name)

    async def write(self, name: str, data: bytes) -> None:
        await self._change(lambda files: files.write(name, data), f"write {len(data)} bytes to {name}")

    async def append(self, name: str, data: bytes) -> None:
        await self._change(lambda files: files.append(name, data), f"append {len(data)} bytes to {name}")

    async def rename(self, old: str, new: str) -> None:
        await self._change(lambda files: files.rename(old, new), f"rename {old} to {new}")

    async def remove(self, name: str) -> None:
        await self._change(lambda files: files.remove(name), f"remove {name}")

    async def sync(self) -> None:
        self._check()
        disk = self._disk
        last_change = disk.files.changes
        now = disk.now()
        self._busy_until = max(now, self._busy_until) + disk.sync_seconds()
        await self._sleep(self._busy_until - now)
        # Sleep in short steps, because the test may change `hangs_until` in the meantime.
        while disk.now() < disk.hangs_until and not self.is_closed:
            await self._sleep(SYNC_SECONDS[1])
        self._check()
        if disk.faults.sync_fails:
            self._fail("a sync failed")
        disk.files.sync(last_change)
        disk.syncs += 1
        disk.tell("sync")

    async def _change(self, make: Callable[[StoredFiles], None], text: str) -> None:
        self._check()
        files = self._disk.files
        files.capacity = self._disk.faults.capacity
        try:
            make(files)  # before any `await`, so that changes take effect in the order of the calls
        except DiskFailed as error:
            self._fail(str(error))
        self._disk.tell(text)
        await self._take_time()

    async def _take_time(self) -> None:
        if self._access:
            await self._sleep(self._access)

    def _check(self) -> None:
        if self.is_closed or self._disk.life is not self:
            raise DiskFailed("this server is dead")
        if self.failure:
            raise DiskFailed(f"the disk has failed before: {self.failure}")

    def _fail(self, reason: str) -> None:
        self.failure = reason
        self.is_excused = self._disk.faults.sync_fails or self._disk.faults.capacity < CAPACITY
        self._disk.tell(f"fails: {reason}", is_fault=True)
        raise DiskFailed(reason)


add_old_names(globals())
