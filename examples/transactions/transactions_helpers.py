"""The service for the graded tests of transactions, and a gate that stops requests between its groups."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import permutations
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from shardkv_helpers import Service, about_config, owners
from transactions_messages import GetLocks, Locks, MultiGet, MultiPut, Swap

from common.protocol import DEFAULT_SHARDS, shard_of
from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    Clerk,
    Cluster,
    NotInTime,
    Waiting,
    about,
    expect_equal,
    fixture,
    shown,
)

A_MOMENT: Final = 0.4
"""Seconds that a group gets to act on a message."""
LETTERS: Final = "ABCDEFGHIJ", "KLMNOPQRST", "abcdefghij"
"""The keys to choose from for the groups A, B and C. Each row has one key of each shard."""


_subjects: WeakKeyDictionary[asyncio.Task[Any], tuple[str, str]] = WeakKeyDictionary()
"""For each task, the clerk and the first key of its latest transaction."""


def _about_transaction(ck: Clerk, key: str) -> AbstractContextManager[None]:
    """Make a transaction the subject of a failure in this `with` block, and of a wait for the current task."""
    if task := asyncio.current_task():
        _subjects[task] = ck.name, key
    return about(asked=ck.name, key=key)


@contextmanager
def _about_task(task: asyncio.Task[Any]) -> Iterator[None]:
    """Like `about`, for the transaction that a task has begun by the time of the failure."""
    try:
        yield
    except AssertionError, NotInTime:
        clerk, key = _subjects.get(task, ("", ""))
        with about(asked=clerk, key=key):
            raise


class WaitingForTransactions(Waiting):
    """Waits whose failures are about the task's transaction. The harness does not know it, because it uses `peek`."""

    async def finish[T](self, task: asyncio.Task[T], what: str, within: float | None = None) -> T:
        with _about_task(task):
            return await super().finish(task, what, within)

    async def unanswered(self, task: asyncio.Task[Any], what: str, hint: str, within: float = A_WHILE) -> None:
        with _about_task(task):
            await super().unanswered(task, what, hint, within)


async def multi_get(ck: Clerk, *keys: str) -> list[str]:
    """Read several keys, and return their values in the same order."""
    cluster = ck.cluster
    operation = cluster.history.begin_transaction(ck.name, cluster.now(), reads=keys)
    with _about_transaction(ck, keys[0]):
        reply = await cluster.peek(ck.name, MultiGet(list(keys)), timeout=None)
        cluster.history.end_transaction(operation, cluster.now(), reply.values)
    return [reply.values[key] for key in keys]


async def multi_put(ck: Clerk, values: dict[str, str]) -> None:
    """Write several keys."""
    cluster = ck.cluster
    operation = cluster.history.begin_transaction(ck.name, cluster.now(), writes=values)
    with _about_transaction(ck, next(iter(values))):
        await cluster.peek(ck.name, MultiPut(values), timeout=None)
    cluster.history.end_transaction(operation, cluster.now())


async def swap(ck: Clerk, first: str, second: str) -> None:
    """Exchange two values."""
    cluster = ck.cluster
    operation = cluster.history.begin_swap(ck.name, cluster.now(), first, second)
    with _about_transaction(ck, first):
        await cluster.peek(ck.name, Swap(first, second), timeout=None)
    cluster.history.end_transaction(operation, cluster.now())


def expect_values(clerk: str, keys: Sequence[str], values: Sequence[str], expected: Sequence[str]) -> None:
    """Check the values that a clerk's latest MultiGet has returned. The message has the first wrong one."""
    for key, value, right in zip(keys, values, expected, strict=True):
        with about(asked=clerk, key=key):
            expect_equal(f'for "{key}", MultiGet of {list(keys)} by {clerk}', value, right)


def shard(key: str) -> int:
    """Return the shard of a key."""
    return shard_of(key, DEFAULT_SHARDS)


class Store(WaitingForTransactions, Service):
    """The service of lab 3, with a clerk `ck` for operations that must be answered soon."""

    names_rules = False
    ck: Clerk

    @fixture
    async def open(self) -> None:
        """Start everything. The groups join first, so that they find all configurations when they first ask."""
        await self.start_all(asleep=tuple(self.groups))
        await self.join(*self.groups)
        await self.cluster.gather(*map(self.start_group, self.groups))
        self.ck = await self.clerk("ck")
        await self.settle()

    async def key_at(self, gid: int, letters: str) -> str:
        """Return the first of these letters that belongs to the group."""
        config = await self.config()
        keys = [key for key in letters if config.shards[shard(key)] == gid]
        with about_config(self.mck):
            assert keys, f"group {gid} has too few shards, expected an even share: {owners(config)}"
        return keys[0]

    async def write(self, values: dict[str, str]) -> None:
        """Do a MultiPut."""
        await self.answer(multi_put(self.ck, values), f"MultiPut of {list(values)} by {self.ck.name}")

    async def read(self, *keys: str) -> list[str]:
        """Do a MultiGet."""
        return await self.answer(multi_get(self.ck, *keys), f"MultiGet of {list(keys)} by {self.ck.name}")

    async def swap(self, first: str, second: str) -> None:
        """Do a Swap."""
        await self.answer(swap(self.ck, first, second), f"Swap of {first!r} and {second!r} by {self.ck.name}")

    async def expect(self, values: dict[str, str]) -> None:
        """Do a MultiGet that must return these values."""
        expect_values(self.ck.name, [*values], await self.read(*values), [*values.values()])

    async def expect_in_any_order(self, keys: Sequence[str], expected: Sequence[str]) -> None:
        """Do a MultiGet that must return these values, for whichever keys."""
        values = await self.read(*keys)
        with about(asked=self.ck.name, key=keys[0]):
            assert sorted(values) == sorted(expected), (
                f"MultiGet of {list(keys)} by {self.ck.name} gave {shown(values)}, expected {expected} in any order"
            )

    async def begin_swap(self, first: str, second: str) -> asyncio.Task[None]:
        """Start the clerk `swapper`, and let it begin a Swap."""
        return self.cluster.spawn(swap(await self.clerk("swapper"), first, second))

    async def abandon(self, swapping: asyncio.Task[None]) -> None:
        """Kill the clerk of `begin_swap`."""
        self.cluster.cancel(swapping)
        await self.cluster.kill("swapper")

    async def until_locks(self, names: Sequence[str], holds: Callable[[Locks], bool], what: str) -> None:
        """Wait until the answers to GetLocks meet a condition at all of these servers that run."""
        wrong: dict[str, Locks] = {}

        async def look() -> bool:
            nonlocal wrong
            said = {name: await self.cluster.call(name, GetLocks()) for name in names if self.cluster.running(name)}
            wrong = {name: locks for name, locks in said.items() if not holds(locks)}
            return not wrong

        def message() -> str:
            name, locks = next(iter(wrong.items()))
            return f"{what}, but GetLocks at {name} gave {shown(locks)}"

        try:
            await self.cluster.until(look, ANSWER_WITHIN, message, every=0.05, back_off=True)
        except NotInTime:
            name, locks = next(iter(wrong.items()))
            with about(asked=name, request="GetLocks", key=min(locks.keys, default=""), servers=wrong):
                raise

    async def until_locked(self, gid: int, key: str) -> None:
        """Wait until a group has locked a key."""
        with about(key=key):
            await self.until_locks(self.groups[gid], lambda locks: key in locks.keys, f"group {gid} to lock {key!r}")

    async def until_unlocked(self, when: str = "") -> None:
        """Wait until no key is locked."""
        await self.until_locks(self.servers(), lambda locks: not locks.keys, f"all keys to be unlocked{when}")


@fixture
async def start(cluster: Cluster, groups: int = 2) -> tuple[Store, list[str]]:
    """Start the groups, and Put one key in each. Return the service, and the keys a, b and so on."""
    store = Store(cluster, groups)
    await store.open()
    keys: list[str] = []
    for gid, letters in zip(store.groups, LETTERS, strict=False):
        keys.append(await store.key_at(gid, letters))
        await store.put(store.ck, keys[-1], str(len(keys)))
    return store, keys


class Message(NamedTuple):
    """A request from one group to another."""

    src: str
    dst: str
    number: int
    method: str


class Gate:
    """Passes on the requests between groups, but keeps those whose name contains one of the words in `stops`."""

    def __init__(self, store: Store, *stops: str) -> None:
        self.cluster = store.cluster
        self.stops = list(stops)
        self.kept: dict[Message, None] = {}
        """The kept requests, oldest first. A list would be too slow for a solution that floods the links."""
        self._links = [(x, y) for x, y in permutations(store.servers(), 2) if store.group_of(x) != store.group_of(y)]
        for link in self._links:
            self.cluster.hold(*link)
        self._task = self.cluster.spawn(self._run())

    async def _run(self) -> None:
        while True:
            for message in self._waiting():
                if message in self.kept:
                    continue
                if any(word in message.method for word in self.stops):
                    self.kept[message] = None
                else:
                    self.cluster.deliver(*message[:3])
            await self.cluster.sleep(0.02)

    def _waiting(self) -> list[Message]:
        return [Message(*link, each.number, each.method) for link in self._links for each in self.cluster.held(*link)]

    def named(self, word: str) -> list[Message]:
        """Return the kept requests with this word in their name."""
        return [message for message in self.kept if word in message.method]

    async def catch(self, word: str) -> Message:
        """Wait until such a request is kept, and return the first."""
        what = f"a request between groups with {word} in its name"
        return (await self.cluster.until(lambda: self.named(word), ANSWER_WITHIN, what))[0]

    async def deliver(self, *messages: Message) -> None:
        """Let kept requests arrive, and give their receivers a moment."""
        for message in messages:
            assert message in self.kept, f"the name {message.method} must contain only one of Prepare, Commit and Abort"
            del self.kept[message]
            self.cluster.deliver(*message[:3])
        await self.cluster.sleep(A_MOMENT)

    def open(self, lose: bool = False) -> None:
        """Remove the gate. The kept requests arrive now, or are lost."""
        self.cluster.cancel(self._task)
        for message in self._waiting() if lose else []:
            self.cluster.drop(*message[:3])
        for link in self._links:
            self.cluster.release(*link)
