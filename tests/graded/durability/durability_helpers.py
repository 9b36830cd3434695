"""The key/value service on Paxos with disks, for the graded tests of the suite `durability`."""

from collections.abc import Callable, Coroutine, Iterable, Sequence
from functools import partial
from string import ascii_lowercase
from typing import Any, Final

from kvpaxos_helpers import Service

from labs.testing import Asking, Attack, Clerk, Cluster, DiskFaults, Remains, about

RECOVERY: Final = 2.0
"""Seconds that a server which lost its disk has to recover, if the other servers still have their disks."""
SLOW_SYNC: Final = 0.5
"""Seconds that a slow disk needs for a sync."""
A_MOMENT: Final = 0.2
"""Seconds that are enough for a few messages and syncs."""
SPACE_WITHIN: Final = 5.0
"""Seconds that `until_space` waits by default."""
SHORT_SYNC: Final = 0.02
"""Seconds that a sync takes if a test wants to kill the server during it."""


class DurableService(Service):
    """Servers with disks. They can be killed and restarted, and lose their disks."""

    keeps_unsynced = False
    """Whether `kill` ends only the process, so that its disk keeps the changes that were not synced."""

    @classmethod
    async def start_with_disks(cls, cluster: Cluster, count: int) -> DurableService:
        """Start `count` servers, each with a disk."""
        return await cls.start(cluster, count, disks=True)

    async def kill(self, *numbers: int, and_disk: bool = False) -> None:
        """Kill the servers with these numbers at the same time. With `and_disk`, they also lose their disks."""
        names = [self.servers[number] for number in numbers]
        kill = partial(kill_process, self.cluster) if self.keeps_unsynced else self.cluster.kill
        await self.cluster.gather(*map(kill, names))
        for name in names if and_disk else []:
            self.cluster.lose_disk(name)

    async def restart(self, *numbers: int) -> None:
        """Start dead servers again, at the same time."""
        await self.cluster.gather(*(self.cluster.restart(self.servers[number]) for number in numbers))

    async def allow(self, seconds: float) -> None:
        """Give the servers this much time, or more on a slow machine."""
        await self.cluster.sleep(seconds * self.cluster.patience)

    async def recover(self) -> None:
        """Wait as long as a server that lost its disk may need to recover."""
        await self.allow(RECOVERY)

    async def check_only_disks_are_needed(self) -> None:
        """Kill all servers and clerks, restart the servers, and read all keys with a new clerk."""
        await restart_without_clerks(self, self.servers, await self.clerk("ck-after-restart"))

    @property
    def space(self) -> int:
        """The bytes on all disks together."""
        return sum(self.cluster.disks[name].size for name in self.servers)

    async def until_space(self, most: int, when: str, within: float = SPACE_WITHIN) -> None:
        """Wait until all disks together hold at most this many bytes.

        A server needs more space while it replaces a file, so a test should allow at least a moment.
        """
        with about(servers=self.servers):
            await self.cluster.until(
                lambda: self.space <= most,
                within,
                lambda: f"at most {most:,} bytes on all disks together {when} (now {self.space:,})",
            )


async def kill_process(cluster: Cluster, name: str) -> None:
    """Kill a server as if its machine went on running: its disk keeps all changes, even those that were not synced."""
    cluster.disks[name].keep_all()
    await cluster.kill(name)


async def restart_without_clerks(service: Asking, servers: Sequence[str], reader: Clerk) -> None:
    """Kill all processes, and restart only these servers and the reader. Then read each key that the test has written.

    The values are checked after the test, with the whole history.
    """
    cluster = service.cluster
    await cluster.gather(*map(cluster.kill, filter(cluster.running, cluster.names)))
    cluster.heal()
    for name in servers:
        cluster.disturb_disk(name)
    await cluster.gather(*map(cluster.restart, [*servers, reader.name]))
    for key in sorted({operation.key for operation in cluster.history if operation.op != "get"}):
        await service.answer(reader.get(key), f'Get("{key}"), after all servers had restarted,')


async def restart_twice(cluster: Cluster, *names: str) -> None:
    """Kill and restart these servers, twice. Many servers replace their log by a snapshot when they start."""
    for _ in range(2):
        await cluster.gather(*map(cluster.kill, names))
        await cluster.gather(*map(cluster.restart, names))
        await cluster.sleep(A_MOMENT)


async def replace_disk(cluster: Cluster, name: str, slow: Sequence[str] = ()) -> None:
    """Kill a server, restart it with an empty disk, and give it time to recover.

    Its first requests to the servers in `slow` are answered well before its next ones.
    """
    links = [(name, other) for other in slow if other != name]
    await cluster.kill(name)
    cluster.lose_disk(name)
    for link in links:
        cluster.hold(*link)
    await cluster.restart(name)
    if links:
        await cluster.sleep(A_MOMENT)
        await next_requests(cluster, *links)
    for link in links:
        cluster.release(*link)
    await cluster.sleep(RECOVERY * cluster.patience)


async def watch(cluster: Cluster, condition: Callable[[], object], seconds: float) -> None:
    """Wait until the condition is true, but at most for this many seconds. A correct server need not make it true."""
    end = cluster.now() + seconds
    while cluster.now() < end and not condition():
        await cluster.sleep(0.002)


async def next_step(cluster: Cluster, *links: tuple[str, str]) -> None:
    """Deliver the requests that these links hold back, and wait until each link holds the next one.

    A server need not send any, so each wait ends after a moment.
    """
    await _step(cluster, links, all, pause=0.0)


async def next_requests(cluster: Cluster, *links: tuple[str, str]) -> None:
    """Like `next_step`, but wait only until one of the links holds a request."""
    await _step(cluster, links, any, pause=A_MOMENT / 4)


async def _step(
    cluster: Cluster, links: Sequence[tuple[str, str]], enough: Callable[[Iterable[object]], bool], pause: float
) -> None:
    def has_requests() -> bool:
        return enough(cluster.held(*link) for link in links)

    await watch(cluster, has_requests, A_MOMENT)
    for link in links:
        for held in cluster.held(*link):
            cluster.deliver(*link, held.number)
    await cluster.sleep(pause)
    await watch(cluster, has_requests, A_MOMENT)


def drop_held(cluster: Cluster, *links: tuple[str, str]) -> None:
    """Lose the requests that these links hold back."""
    for link in links:
        for held in cluster.held(*link):
            cluster.drop(*link, held.number)


async def until_new_file(cluster: Cluster, name: str, syncs: int, seconds: float) -> None:
    """Wait until a server creates, renames or removes a file, and then for this many syncs, but at most `seconds`."""
    disk, end = cluster.disks[name], cluster.now() + seconds
    await watch(cluster, lambda: disk.has_unsynced_names, seconds)
    last = disk.syncs + syncs
    await watch(cluster, lambda: disk.syncs >= last, end - cluster.now())


async def kill_during_sync(cluster: Cluster, name: str, remains: Remains) -> None:
    """Kill a server in the middle of its current or next sync, which must take `SHORT_SYNC` seconds."""
    disk = cluster.disks[name]
    await watch(cluster, lambda: disk.unsynced, A_MOMENT)
    await cluster.sleep(SHORT_SYNC / 2)  # so an answer that does not wait for the sync reaches its clerk
    cluster.check()
    disk.keep_only(remains)
    await cluster.kill(name)  # closes the disk before the server can use it again


def flip_bit_of(cluster: Cluster, name: str, value: str) -> None:
    """Flip a bit of this value on the disk of a dead server. If no file contains it as plain text, flip any bit."""
    if not cluster.disks[name].flip_bit_of(value.encode()):
        cluster.flip_bit(name)


async def rage_with_deaths(attack: Attack, *groups: Sequence[str]) -> None:
    """Attack for two seconds. In the middle, one server loses its disk, and another one of its group dies."""
    (unlucky,) = attack.may_lose_disk
    others = [name for group in groups if unlucky in group for name in group if name != unlucky]
    await attack.rage(1.0)
    await attack.strike(["lose disk", A_MOMENT, unlucky])
    await attack.strike(["kill", 2 * A_MOMENT, attack.random.choice(others)])
    await attack.rage(1.0)


async def expect_sync(cluster: Cluster, slow: Sequence[str], operation: Coroutine[Any, Any, None], what: str) -> None:
    """Slow down the next sync of these servers, and check that the operation waits for it."""
    for name in slow:
        cluster.disturb_disk(name, DiskFaults(delay=SLOW_SYNC))
    began = cluster.now()
    task = cluster.spawn(operation)
    if await cluster.finishes(task, SLOW_SYNC) and cluster.now() - began < 0.9 * SLOW_SYNC:
        task.result()
        took, names = cluster.now() - began, ", ".join(slow)
        with about(servers=slow):
            raise AssertionError(
                f"{what} was answered after {took:.2f} s, though a sync takes {SLOW_SYNC} s at {names}"
            )
    for name in slow:
        cluster.disturb_disk(name)
    await task


class Notebook:
    """A clerk that remembers what it wrote, so that it can check the values later."""

    def __init__(self, service: DurableService, ck: Clerk) -> None:
        self.service = service
        self.ck = ck
        self.values: dict[str, str] = {}

    @classmethod
    async def open(cls, service: DurableService) -> Notebook:
        """Start the clerk."""
        return cls(service, await service.clerk("ck-1"))

    def text(self, length: int = 10) -> str:
        """Return random letters."""
        return "".join(self.service.cluster.random.choices(ascii_lowercase, k=length))

    async def put(self, key: str, length: int = 10) -> None:
        """Put a random text of this length."""
        self.values[key] = self.text(length)
        await self.service.put(self.ck, key, self.values[key])

    async def append(self, key: str, length: int = 10) -> None:
        """Append a random text of this length."""
        text = self.text(length)
        self.values[key] = self.values.get(key, "") + text
        await self.service.append(self.ck, key, text)

    async def check(self, hint: str, at: Clerk | None = None) -> None:
        """Read all keys and check their values. Use the clerk `at`, if it is given."""
        for key, value in self.values.items():
            await self.service.check(at or self.ck, key, value, hint)
