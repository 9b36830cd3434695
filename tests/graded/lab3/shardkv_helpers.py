"""The sharded key/value service for the graded tests: masters sm-0 to sm-2, and groups 100, 101 … of three servers.

The servers of group 100 are kv-100-0, kv-100-1 and kv-100-2. Each test starts its own service. It changes
configurations with the master clerk mck. A configuration is carried out when each group answers Gets in its shards. If
the servers report this with GetShards, the test need not try it. Only the tests of rules B6 and B9, the storm and the
attack fail without these reports, or without the deletion of moved shards. After each test, all requests and replies of
the clerks are also checked for linearizability.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Callable, Collection, Coroutine, Iterable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from copy import copy
from functools import partial
from itertools import chain, product
from typing import Any, Final, Self

from lab3_parameters import is_unhurried, masters_push, plain_changes, shard_count
from majority_scenarios import Scenarios, store_scenarios

from common.host import CallRefused
from common.protocol import (
    DEFAULT_SHARDS,
    NOBODY,
    Config,
    Get,
    GetShards,
    Join,
    Leave,
    Move,
    Query,
    Shard,
    Shards,
    shard_of,
)
from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    Asking,
    CallFailed,
    Clerk,
    Cluster,
    Faults,
    NotInTime,
    Trap,
    about,
    check_appends,
    expect_equal,
    fixture,
)

SETTLE_WITHIN: Final = 15.0
"""If there are no faults, a new configuration must be carried out within this many seconds."""
UNHURRIED_WITHIN: Final = 30.0
"""In an unhurried test, `finish` waits for at least this many seconds by default."""
A, B, C = 100, 101, 102
"""The numbers of the groups."""
KEYS: Final = sorted("0123456789", key=lambda key: shard_of(key, DEFAULT_SHARDS))
"""One key for each of ten shards, in their order. `Service.keys` also fits a course with another number."""
MASTER_CLERK: Final = "mck"
MEGABYTE: Final = 1_000_000
LARGE: Final = 100_000
"""If a group has sent this many bytes to another group, it has begun to send the data of a shard."""

_AWAITED: Final = ContextVar["asyncio.Task[Any] | None"]("awaited", default=None)
"""The operation for which the current task has last waited with `Service.finish`."""

Change = Join | Leave | Move
Reports = dict[str, Shards]
"""What each server has answered to GetShards."""


def _may_undo(later: Change, earlier: Change) -> bool:
    """Whether a later change can make the effect of an earlier one invisible."""
    if isinstance(later, Move):
        return isinstance(earlier, Move) and later.shard == earlier.shard
    return isinstance(earlier, Move) or later.gid == earlier.gid


def _shows(config: Config, change: Change) -> bool:
    """Whether a configuration is as this change leaves it."""
    if isinstance(change, Move):
        return change.gid not in config.groups or config.shards[change.shard : change.shard + 1] in ([], [change.gid])
    if isinstance(change, Join):
        return change.gid in config.groups
    return change.gid not in config.groups and change.gid not in config.shards


def _check_shows(config: Config, answered: Iterable[Change]) -> None:
    for change in answered:
        if not _shows(config, change):
            with about(shard=change.shard if isinstance(change, Move) else None, answers=[config, change]):
                raise AssertionError(f"Query(-1) does not show {change}, which was answered before: {owners(config)}")


def _check_all_have_shards(config: Config) -> None:
    without = config.groups.keys() - set(config.shards)
    if without and len(config.groups) <= len(config.shards):
        raise AssertionError(f"group {min(without)} has no shard, expected an even share: {owners(config)}")


def about_config(mck: str = MASTER_CLERK, shard: int | None = None) -> AbstractContextManager[None]:
    """Say that a failure in this `with` block is about the configuration that a master clerk has just returned."""
    return about(asked=mck, request="Query", shard=shard)


class Service(Asking):
    """The masters and the groups of one test, and its clerks."""

    disks = False
    """Whether the masters and the servers have disks."""
    names_rules = True
    """Whether a failure may point to the rules of lab 3. A subclass for another assignment sets this to False."""

    def __init__(self, cluster: Cluster, groups: int) -> None:
        super().__init__(cluster)
        cluster.unhurried |= is_unhurried(cluster.parameters)
        self.masters = [f"sm-{number}" for number in range(3)]
        self.groups = {gid: [f"kv-{gid}-{number}" for number in range(3)] for gid in range(A, A + groups)}
        self.mck = MASTER_CLERK
        """The name of the master clerk that changes and reads the configuration."""
        self.shards = shard_count(cluster.parameters)
        self.keys = sorted((chr(ord("0") + n) for n in range(self.shards)), key=lambda key: shard_of(key, self.shards))
        """One key for each of the course's shards, in the order of the shards."""
        cluster.shard_of = lambda key: shard_of(key, self.shards)
        self.masters_push = masters_push(cluster.parameters)
        self._begun: list[tuple[Move, asyncio.Task[None]]] = []
        """The Moves for which `begin_move` has not waited."""
        self._sent: list[Change] = []
        """All changes so far, in the order in which they were sent."""
        self._unanswered: list[Change] = []
        self._in_effect: list[Change] = []
        """The changes that the newest configuration must show."""
        self._settled: list[int] = []
        """The group of each shard when `settle` last returned."""
        self._report_within = A_WHILE
        """How long `settle` waits for GetShards. This gets shorter each time that the reports do not help."""
        self._probed: dict[str, int] = {}
        """For each clerk of `settle`, the shard of its latest Get."""
        self._refusal = ""
        """If a server has refused GetShards: its name and the reason."""

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, groups: int, *joined: int, asleep: tuple[int, ...] = ()) -> Self:
        """Start the masters and `groups` groups, except those in `asleep`. Then let the groups in `joined` join."""
        service = cls(cluster, groups)
        await service.start_all(asleep=asleep)
        for gid in joined:
            await service.join(gid)
            await service.settle()  # other tests are about configurations that pile up
        return service

    @property
    def known_masters(self) -> list[str]:
        """The masters that groups and clerks are told about."""
        return self.masters

    async def start_all(self, shards: int | None = None, asleep: tuple[int, ...] = ()) -> None:
        """Start the masters, all groups except those in `asleep`, and the master clerk mck."""
        self.shards = shards or self.shards
        for name in self.masters:
            await self.cluster.start("shardmaster", name, disk=self.disks, servers=self.masters, shards=self.shards)
        for gid in self.groups:
            if gid not in asleep:
                await self.start_group(gid)
        await self.master_clerk(self.mck)

    async def start_group(self, gid: int) -> None:
        """Start the servers of a group."""
        for name in self.groups[gid]:
            await self.cluster.start(
                "shardkv", name, disk=self.disks, gid=gid, masters=self.known_masters, servers=self.groups[gid]
            )

    async def clerk(self, name: str) -> Clerk:
        """Start a clerk that reads and writes keys."""
        return await self.cluster.clerk(name, masters=self.known_masters)

    async def master_clerk(self, name: str) -> None:
        """Start a clerk that reads and changes configurations."""
        await self.cluster.start("masterclerk", name, servers=self.known_masters)

    async def kill_one_each(self) -> None:
        """Kill one random master, and one random server of each group."""
        for group in (self.masters, *self.groups.values()):
            await self.cluster.kill(self.cluster.random.choice(group))

    def limit(self, seconds: float) -> float | None:
        """Return the `within` of `finish` for a request that may have to wait for many moves.

        In an unhurried course, such a request gets at least as much time as any other.
        """
        return None if is_unhurried(self.cluster.parameters) and seconds <= UNHURRIED_WITHIN else seconds

    # --- configurations ----------------------------------------------------------------------------------------------

    async def change(self, change: Change, by: str = "") -> None:
        """Ask the masters for a change, by default with mck, and wait for the answer without a time limit.

        Send all changes of a test in this way, because `config` compares the newest configuration with them.
        """
        change = copy(change)  # a test may send one object twice, but `about` must know which call is meant
        self._in_effect = [each for each in self._in_effect if not _may_undo(change, each)]
        overlapping = [*self._unanswered]
        self._unanswered.append(change)
        self._sent.append(change)
        sent = len(self._sent)
        await self.cluster.call(by or self.mck, change, timeout=None)
        self._unanswered.remove(change)
        overlapping += self._sent[sent:]
        if not any(_may_undo(other, change) for other in overlapping):  # the master may execute them in any order
            self._in_effect.append(change)

    async def join(self, *gids: int) -> None:
        """Let groups join, one after the other."""
        for gid in gids:
            await self.answer(self.change(Join(gid, self.groups[gid])), f"Join({gid}, …) by {self.mck}")

    async def leave(self, *gids: int) -> None:
        """Let groups leave, one after the other."""
        for gid in gids:
            await self.answer(self.change(Leave(gid)), f"Leave({gid}) by {self.mck}")

    async def move(self, shard: int, gid: int) -> None:
        """Move a shard to a group."""
        await self.answer(self.change(Move(shard, gid)), f"Move({shard}, {gid}) by {self.mck}")

    async def begin_move(self, shard: int, gid: int) -> None:
        """Like `move`, for a move that the test may block. If the masters push, only `finish_moves` waits for it."""
        if not self.masters_push:
            await self.move(shard, gid)
            return
        move, earlier = Move(shard, gid), [task for _, task in self._begun]

        async def in_turn() -> None:
            for task in earlier:
                await task
            await self.change(move)

        self._begun.append((move, self.cluster.spawn(in_turn())))

    async def finish_moves(self) -> None:
        """Wait until the masters have answered each `begin_move`."""
        for move, task in self._begun:
            await self.finish(task, f"Move({move.shard}, {move.gid}) by {self.mck}")

    async def change_at_each_master(self, masters: Iterable[str], one: int, other: int) -> None:
        """At each of these masters, move shard 0 to one of two groups, or let that group join if it is not there.

        A pushing master that is still busy with an earlier move cannot answer.
        """
        for master in masters:
            clerk = f"mck-at-{master}"
            await self.cluster.start("masterclerk", clerk, servers=[master])
            with about(servers=[master]), self._breach(rules="B3 B8"):
                config = await self.answer(self.cluster.call(clerk, Query(-1), timeout=None), f"Query(-1) by {clerk}")
                gid = other if config.shards[:1] == [one] else one
                change = Move(0, gid) if gid in config.groups else Join(gid, self.groups[gid])
                await self.answer(self.change(change, clerk), f"{change} by {clerk}")

    async def config(self) -> Config:
        """Return the newest configuration. It must show the earlier changes, or else no shard might ever move."""
        expected, sent = [*self._in_effect], len(self._sent)
        config = await self.answer(self.cluster.call(self.mck, Query(-1), timeout=None), f"Query(-1) by {self.mck}")
        with about_config(self.mck):
            self._check_possible(config)
            if len(self._sent) == sent:
                with self._breach(rules="A5 A9"):
                    _check_shows(config, expected)
            if not any(isinstance(change, Move) for change in self._sent):
                with self._breach(rules="A3"), about(answers=[config, *self._sent[-1:]], is_computation=True):
                    _check_all_have_shards(config)
        return config

    def _breach(self, rules: str) -> AbstractContextManager[None]:
        """Say which rules of lab 3 a failure in this `with` block breaks."""
        return about(rules=rules) if self.names_rules else about()

    def _check_possible(self, config: Config) -> None:
        """Check that no shard is missing and no group is invented. Later checks would skip such shards and groups."""
        if len(config.shards) != self.shards:
            with self._breach(rules="A15"):
                raise AssertionError(
                    f"the number of shards in configuration {config.num} is {len(config.shards)}, "
                    f"expected {self.shards}"
                )
        joined = {change.gid for change in self._sent if isinstance(change, Join)}
        if invented := config.groups.keys() - joined:
            with self._breach(rules="A1"):
                raise AssertionError(f"group {min(invented)} has never joined, but it is in configuration {config.num}")
        if missing := set(config.shards) - set(config.groups or [NOBODY]):
            with (
                about(shard=config.shards.index(min(missing))),
                self._breach(rules="A3" if config.groups else "A3 A16"),
            ):
                raise AssertionError(
                    f"group {min(missing)} has shards in configuration {config.num}, whose groups are "
                    f"{sorted(config.groups)}"
                )

    async def shard_at(self, gid: int) -> int:
        """Return the first shard that belongs to this group in the newest configuration."""
        return shards_of(await self.config(), gid)[0]

    # --- the shards at the servers -----------------------------------------------------------------------------------

    async def look(self, *away: str) -> Reports:
        """Ask all running servers except those in `away` which shards they have. Skip servers that do not answer."""
        running = self._running(*away)

        async def ask(name: str) -> Shards | None:
            try:
                return await self.cluster.call(name, GetShards(), timeout=A_WHILE)
            except CallFailed:
                return None
            except CallRefused as error:
                self._refusal = f"{name} refused it: {error}"
                return None

        said = await self.cluster.gather(*map(ask, running))
        return {name: shards for name, shards in zip(running, said, strict=True) if shards is not None}

    def servers(self, *away: str) -> list[str]:
        """Return the names of the servers of all groups, except those in `away`."""
        return [name for group in self.groups.values() for name in group if name not in away]

    def _running(self, *away: str) -> list[str]:
        return [name for name in self.servers(*away) if name in self.cluster.names and self.cluster.running(name)]

    def group_of(self, name: str) -> int:
        """Return the number of a server's group."""
        return next(gid for gid, group in self.groups.items() if name in group)

    async def finish[T](self, task: asyncio.Task[T], what: str, within: float | None = None) -> T:
        """Like `Waiting.finish`. If the time runs out, the message describes the operation's shard."""
        _AWAITED.set(task)
        return await super().finish(task, what, within)

    async def situation(self) -> str:
        """Describe the shard of the operation that was not answered, or else one whose move is not finished."""
        shard, said = self._awaited_shard(), await self.look()
        if shard is None:
            shard = min(self._unfinished(said), default=None)
        return "" if self._refusal or shard is None else self._describe(said, shard)

    def _awaited_shard(self) -> int | None:
        if (task := _AWAITED.get()) is None:
            return None
        request = self._request_of(task)
        return shard_of(request.key, self.shards) if request.key else self._probed.get(request.asked)

    def _unfinished(self, said: Reports) -> list[int]:
        """Return the shards that are not simply served by one group, and gone from all others."""
        groups = [{name: "serving" for name in group if name in said} for group in self.groups.values()]
        return [shard for shard in range(self.shards) if _holders(said, shard) not in groups]

    def _describe(self, said: Reports, shard: int) -> str:
        """Describe a shard, as in `shard 3 is leaving at group 100, gone at group 101 (configuration 4)`."""
        if not said:
            return "no server answers GetShards"
        is_same_num = len({shards.num for shards in said.values()}) == 1
        who: dict[tuple[str, int], list[str]] = {}
        for name, shards in said.items():
            who.setdefault((state_of(shards, shard), shards.num), []).append(name)
        parts = []
        for number, ((state, num), names) in enumerate(who.items(), 1):
            in_config = "" if is_same_num and number < len(who) else f" (configuration {num})"
            parts.append(f"{state} at {self._in_short(names)}{in_config}")
        return f"shard {shard} is {', '.join(parts)}"

    def _in_short(self, names: Collection[str]) -> str:
        """List servers. If all running servers of a group are among them, name the group instead."""
        parts = []
        for gid, group in self.groups.items():
            found = [name for name in group if name in names]
            is_whole = len(found) > 1 and found == [name for name in self._running() if name in group]
            parts += [f"group {gid}"] if is_whole else found
        return " and ".join(parts)

    async def until(
        self, holds: Callable[[Reports], bool], what: str, *away: str, within: float = SETTLE_WITHIN
    ) -> None:
        """Wait until all running servers except those in `away` answer GetShards, and the answers meet the condition.

        This fails without GetShards, so only a test of rule B9 may use it. `what` describes the condition.
        """
        said: Reports = {}
        silent: list[str] = []

        async def look() -> bool:
            nonlocal said, silent
            said = await self.look(*away)
            if self._refusal:
                with self._breach(rules="B9"):
                    raise AssertionError(f"this test needs GetShards, but {self._refusal}")
            silent = [name for name in self._running(*away) if name not in said]
            return not silent and holds(said)

        def message() -> str:
            if silent:
                return f"{what}. No answer to GetShards from {', '.join(silent)}"
            unfinished = self._unfinished(said)
            return f"{what}, but {self._describe(said, unfinished[0])}" if unfinished else f"{what} ({told(said)})"

        try:
            await self.cluster.until(look, within, message, every=0.05)
        except NotInTime:
            shard = None if silent else min(self._unfinished(said), default=None)
            with about(shard=shard, servers=silent if shard is None else _holders(said, shard)):
                raise

    async def hope_for(self, holds: Callable[[Reports], bool], seconds: float, *away: str) -> bool:
        """Like `until`, but return whether the condition came true. Without GetShards, this only sleeps."""
        end = self.cluster.now() + seconds * self.cluster.patience
        while not self._refusal:
            said = await self.look(*away)
            if len(said) == len(self._running(*away)) and holds(said):
                return True
            self.cluster.check()
            if self.cluster.now() >= end:
                break
            await self.cluster.sleep(0.05)
        await self.cluster.sleep(max(0.0, end - self.cluster.now()))
        return False

    async def settle(self, *away: str, within: float = SETTLE_WITHIN) -> Config:
        """Wait until the groups serve their shards of the newest configuration, without the servers in `away`.

        Return this configuration. Groups that answer GetShards get a moment to delete old copies, but need not do it.
        """
        await self.finish_moves()
        config = await self.config()

        async def is_reported() -> bool:
            seconds = 0.0 if self._refusal or self.masters_push else self._report_within
            return await self.hope_for(partial(self._are_settled, config), seconds, *away)

        if not await is_reported():
            lacks_only_deletion = self._are_serving(config, await self.look(*away))
            # A request could wake up a group that fails to hand a shard over by itself. So begin with the receivers.
            receivers = {gid for _, gid in set(enumerate(config.shards)) - set(enumerate(self._settled))}
            for gids in (receivers & self.groups.keys(), self.groups.keys() - receivers):
                await self.cluster.gather(*(self._probe(gid, config, away, within) for gid in sorted(gids)))
            helps = not lacks_only_deletion and await is_reported()
            self._report_within = A_WHILE if helps else self._report_within / 2
        self._settled = config.shards
        return config

    async def settle_after_faults(self, ck: Clerk, *away: str, within: float) -> None:
        """Like `settle`, after the masters may have got copies of changes.

        If they detect no duplicates, a late copy may still change the configuration. Then `ck` only reads each shard.
        """
        if not plain_changes(self.cluster.parameters):
            await self.settle(*away, within=within)
            return
        for key in self.keys:
            await self.answer(ck.get(key), f'Get("{key}") by {ck.name}', self.limit(within))

    async def _probe(self, gid: int, config: Config, away: Collection[str], within: float) -> None:
        """Read an unused key in each shard of a group, with a clerk that reaches no other group."""
        servers = [name for name in self._running(*away) if name in self.groups[gid]]
        if not servers or gid not in config.shards:
            return
        name = f"{self.mck}-probe-{gid}"
        if name not in self.cluster.names:
            await self.clerk(name)
        elif not self.cluster.running(name):
            await self.cluster.restart(name)
        probe = Clerk(self.cluster, name)
        self.corner(probe, *self.masters, *servers)
        keys = {shard_of(chr(code), self.shards): f"{chr(code)} probe" for code in range(126, 47, -1)}
        for shard, key in sorted(keys.items()):
            if config.shards[shard] == gid:
                what = f'Get("{key}") by {name} (configuration {config.num} assigns its shard to group {gid})'
                self._probed[name] = shard
                with about(key=key, shard=shard), self._breach(rules="B3 B4 B8"):
                    await self.answer(self.cluster.call(name, Get(key), timeout=None), what, self.limit(within))
        self.corner(probe, *self.masters, *self.servers())  # or reports about later failures would list its cut links

    async def give_time(self, seconds: float) -> None:
        """Give the groups time to carry out the newest configuration. Stop waiting if they report that it is done."""
        if self.masters_push:
            await self.finish_moves()
        else:
            await self.hope_for(partial(self._are_settled, await self.config()), seconds)

    def _are_settled(self, config: Config, said: Reports) -> bool:
        return all(self._has_settled(self.group_of(name), shards, config) for name, shards in said.items())

    def _are_serving(self, config: Config, said: Reports) -> bool:
        """Return whether there are reports, and each server serves all shards of its group."""
        pairs = product(enumerate(config.shards), said.items())
        states = [state_of(has, shard) for (shard, gid), (name, has) in pairs if self.group_of(name) == gid]
        return set(states) == {"serving"}

    def _has_settled(self, gid: int, said: Shards, config: Config) -> bool:
        """Return whether a server has exactly the shards that its group has in this configuration."""
        if gid in config.groups and said.num != config.num:
            return False
        return all(
            state_of(said, shard) == ("serving" if owner == gid else "gone")
            for shard, owner in enumerate(config.shards)
        )

    async def scenarios(self, gid: int = A) -> Scenarios:
        """Return the scenarios of majorities for a group that has a shard. They append to one new key."""
        clerks = [await self.clerk(f"ck-at-{name}") for name in self.groups[gid]]
        for ck, name in zip(clerks, self.groups[gid], strict=True):
            self.corner(ck, *self.masters, name)
        return store_scenarios(self, self.groups[gid], clerks, f"{self.keys[await self.shard_at(gid)]} majority")

    async def check_each_alone(self, config: Config) -> None:
        """Check that each group has the data of its shards itself. `config` must be carried out, and nobody may write.

        A new clerk reads one written key of each shard while no group can reach a master or another group.
        """
        written = sorted({operation.key for operation in self.cluster.history if operation.op != "get"})
        keys = {shard_of(key, self.shards): key for key in (*self.keys, *written)}
        ck = await self.clerk(f"probe-{len(self.cluster.names)}")
        self.isolate_groups()
        values = {}
        for key in keys.values():
            what = f'Get("{key}") by {ck.name}, while no group could reach a master or another group,'
            with about(servers=self.groups.get(config.shards[shard_of(key, self.shards)], ())):
                values[key] = await self.answer(ck.get(key), what)
        self.reconnect_groups()
        await self.check_all(ck, values, "the same Get gave that while the groups were cut off")
        await self.cluster.kill(ck.name)

    async def settle_alone(self, within: float = SETTLE_WITHIN) -> Config:
        """Like `settle`, followed by `check_each_alone`."""
        config = await self.settle(within=within)
        await self.check_each_alone(config)
        return config

    async def until_leaving(self, shard: int, gid: int) -> None:
        """Give a group time to stop serving a shard, and the other groups time to learn of the new configuration."""

        def has_stopped(said: Reports) -> bool:
            return all(state_of(said[name], shard) in ("leaving", "gone") for name in self.groups[gid] if name in said)

        await self.hope_for(has_stopped, 3 * A_WHILE)
        await self.cluster.sleep(A_WHILE / 2)

    async def until_arrived(self, shard: int, gid: int, seconds: float) -> bool:
        """Wait until a server of a group reports that it serves a shard, at most for `seconds`. Return if one does."""
        others = self.servers(*self.groups[gid])
        return await self.hope_for(lambda said: has_state(said, shard, "serving"), seconds, *others)

    async def deleted_at(self, shard: int, gid: int) -> list[str]:
        """Return the servers of a group that report a shard as gone, after the newest configuration has taken it away.

        A server in an older configuration does not count, because it may not even have received the shard yet.
        """
        if self.masters_push or not (self.cluster.has_rule("B6") and self.cluster.has_rule("B9")):
            return []
        config = await self.config()
        said = await self.look(*self.servers(*self.groups[gid]))
        return [name for name, has in said.items() if has.num >= config.num and state_of(has, shard) == "gone"]

    async def expect_kept(self, shard: int, gid: int, hint: str) -> None:
        """Check that `deleted_at` finds no server. `hint` says why no other group can have the shard yet."""
        if names := await self.deleted_at(shard, gid):
            with about(asked=names[0], request="GetShards", shard=shard), self._breach(rules="B6 B9"):
                raise AssertionError(f"{names[0]} reports that shard {shard} is gone, although {hint}")

    async def expect_keys(self, counts: list[int], *away: str) -> None:
        """Wait until the servers report that shard i has `counts[i]` keys at its group, and is gone from all others.

        The servers in `away` are not asked.
        """
        config = await self.settle(*away)
        what = f"GetShards to show each shard only at its group of configuration {config.num}"
        await self.until(partial(self._are_settled, config), what, *away)
        expected = {(gid, shard): counts[shard] for shard, gid in enumerate(config.shards)}
        wrong: list[tuple[str, Shard, int]] = []

        def as_expected(said: Reports) -> bool:
            wrong[:] = [
                (name, has, count)
                for name, shards in said.items()
                for has in shards.shards
                if has.keys != (count := expected.get((self.group_of(name), has.shard), 0))
            ]
            return not wrong

        if await self.hope_for(as_expected, SETTLE_WITHIN, *away):
            return
        if not wrong:
            raise NotInTime("not all servers have answered GetShards with the expected numbers of keys in time")
        name, has, count = wrong[0]
        with about(asked=name, request="GetShards", shard=has.shard):
            raise NotInTime(f"{name} still reports {has.keys} keys in shard {has.shard}, expected {count}")

    # --- moves that are under way ------------------------------------------------------------------------------------

    def links_between(self, one: int, other: int) -> list[tuple[str, str]]:
        """Return the links between two groups, in both directions."""
        return [*product(self.groups[one], self.groups[other]), *product(self.groups[other], self.groups[one])]

    def hold_between(self, one: int, other: int) -> Trap:
        """Hold back all requests between two groups, so that their calls hang."""
        links = self.links_between(one, other)
        self.tap_between(one, other, Faults())
        return self.cluster.trap_if(lambda message: not message.is_reply and (message.src, message.dst) in links)

    async def move_unconfirmed(self, shard: int, writer: Clerk, value: str) -> tuple[Trap, Trap]:
        """Move a shard from group A to B, and put a value to its key there, before A hears that the shard has arrived.

        All that B sends to A is delivered step by step, until B serves the shard. Returns the two traps that hold back
        the rest: one for the requests of B, and one for its replies.
        """
        cluster, key = self.cluster, self.keys[shard]
        requests = cluster.trap(self.groups[B], self.groups[A], count=math.inf)
        replies = cluster.trap(self.groups[A], self.groups[B], replies=True, count=math.inf)
        await self.begin_move(shard, B)
        self.corner(writer, *self.masters, *self.groups[B])
        put = cluster.spawn(writer.put(key, value))
        end = cluster.now() + 4 * A_WHILE
        while not await cluster.finishes(put, A_WHILE / 5) and cluster.now() < end:
            held = [*requests.held, *replies.held]  # a message that is sent after the look may be a confirmation
            if not has_state(await self.look(*self.groups[A]), shard, "serving"):
                for message in held:
                    message.release()
        cluster.sometimes("a shard arrives although its messages are delivered step by step", put.done())
        if not put.done():  # this solution needs faster links
            requests.release()
            replies.release()
            await self.finish(put, f'Put("{key}", "{value}") by {writer.name}, after the move to group {B},')
        self.free(writer)
        return requests, replies

    async def start_slow_move(self, giver: int, taker: int, delay: float) -> dict[int, str]:
        """Connect two groups with a delay, and return when the data of a large shard is on its way between them.

        The data is on its way when the giver has sent `LARGE` bytes, or the taker has sent a second request. Some
        solutions do neither, so wait two seconds at most. Returns the server of each group that has done the most.
        """
        cluster, givers, takers = self.cluster, self.groups[giver], self.groups[taker]
        there, back = list(product(givers, takers)), list(product(takers, givers))
        self.tap_between(giver, taker, Faults(delay=delay))

        def sent() -> Counter[tuple[str, str]]:
            return Counter({(src, dst): cluster.bytes_to(dst, src) for src, dst in (*there, *back)})

        def asked() -> int:
            return sum(cluster.calls(dst, src) for src, dst in back)

        sent_before, asked_before, end = sent(), asked(), cluster.now() + 2 * A_WHILE
        self.part([*givers, *takers])
        while True:
            await cluster.sleep(0.02)
            new = sent() - sent_before
            if sum(new[link] for link in there) >= LARGE or asked() >= asked_before + 2 or cluster.now() >= end:
                break

        def traffic(name: str) -> int:
            return sum(size for link, size in new.items() if name in link)

        return {giver: max(givers, key=traffic), taker: max(takers, key=traffic)}

    # --- faults ------------------------------------------------------------------------------------------------------

    def tap(self, faults: Faults, *names: str) -> None:
        """From now on, apply only these faults to all messages to the groups' servers and to `names`."""
        for name in (*self.servers(), *names):
            self.cluster.tap(name, faults)

    def tap_between(self, one: int, other: int, faults: Faults) -> None:
        """From now on, apply these faults to all messages between these two groups."""
        for sources, targets in ((one, other), (other, one)):
            for name in self.groups[targets]:
                self.cluster.tap(name, faults, sources=self.groups[sources])

    def part(self, *parts: Iterable[str]) -> None:
        """Split servers into parts that cannot reach each other. By default, reconnect all servers of all groups."""
        self.cluster.partition(*(parts or [self.servers()]))

    def part_one_way(self, sources: Iterable[str], targets: Collection[str], up: bool = False) -> None:
        """Stop `sources` from calling `targets`, or allow it again if `up` is true.

        Calls from `targets` to `sources` are not affected.
        """
        for src in sources:
            for dst in targets:
                (self.cluster.join if up else self.cluster.cut)(src, dst)

    def part_groups(self, one: int, other: int) -> None:
        """Cut the links between two groups."""
        self.part(self.groups[one], self.groups[other])

    def isolate_groups(self) -> None:
        """Cut all links between groups, and those to the masters."""
        self.part(*self._parts())

    def reconnect_groups(self) -> None:
        """Let all groups and masters reach each other again."""
        self.part(chain.from_iterable(self._parts()))

    def _parts(self) -> list[list[str]]:
        """Return the masters, and the servers of each group that has started."""
        parts = [self.masters, *self.groups.values()]
        return [[name for name in part if name in self.cluster.names] for part in parts]

    async def hang_up(self, calls: Trap) -> None:
        """Close a trap whose links were just cut, and let its calls fail. So a caller needs no timeout to go on."""
        await self.cluster.sleep(A_WHILE / 10)  # calls that have begun reach the trap
        calls.close()
        for call in calls.caught:
            call.hang_up()

    def corner(self, ck: Clerk, *names: str) -> None:
        """From now on, let the clerk reach only these servers."""
        for name in self.cluster.names:
            if name != ck.name:
                (self.cluster.join if name in names else self.cluster.cut)(ck.name, name)

    def free(self, ck: Clerk) -> None:
        """Let the clerk reach all servers again."""
        self.corner(ck, *self.cluster.names)

    # --- operations --------------------------------------------------------------------------------------------------

    async def put_all(self, ck: Clerk) -> None:
        """Write one key in each shard. Its value is the key itself."""
        for key in self.keys:
            await self.put(ck, key, key)

    async def put_as_leader(self, ck: Clerk, name: str, key: str, value: str) -> None:
        """Put a value at one server, while each other server of its group is cut off in turn.

        If the group has a leader, this server usually takes over. The clerk then reaches only it and the masters.
        """
        group = self.groups[self.group_of(name)]
        self.corner(ck, name, *self.masters)
        for other in group:
            if other != name:
                self.part([other], [each for each in group if each != other])
                await self.put(ck, key, value)
        self.part(group)

    async def check_as_leader(self, ck: Clerk, name: str, key: str, expected: str, hint: str) -> None:
        """Like `put_as_leader`, for a Get. So the server cannot hide its own state by passing the Get on."""
        group = self.groups[self.group_of(name)]
        self.corner(ck, name, *self.masters)
        for other in group:
            if other != name:
                self.part([other], [each for each in group if each != other])
                await self.check(ck, key, expected, hint)
        self.part(group)

    async def write_unheard(
        self, ck: Clerk, gid: int, key: str, write: Callable[[Clerk, str, str], Coroutine[Any, Any, None]]
    ) -> asyncio.Task[None]:
        """Start a Put or Append of "D" whose replies are lost, and return its task once the group has executed it.

        The key must have no value yet.
        """
        for name in self.groups[gid]:
            self.cluster.tap(name, Faults(reply_lost=1.0), sources=[ck.name])
        task = self.cluster.spawn(write(ck, key, "D"))
        other = await self.clerk(f"{ck.name}-other")

        async def executed() -> bool:
            value = await other.get(key)
            if value:
                expect_value(other, key, value, "D", f"{ck.name} writes it once, and only the replies are lost")
            return bool(value)

        what = f'{other.name} to read the "D" that {ck.name} writes to "{key}", while the replies to it are lost'
        with about(asked=ck.name, key=key):
            await self.cluster.until(executed, self.limit(ANSWER_WITHIN) or UNHURRIED_WITHIN, what)
        return task

    async def check_all(self, ck: Clerk, values: dict[str, str] | None = None, hint: str = "") -> None:
        """Check that each of these keys has its value. By default, these are the keys and values of `put_all`."""
        for key, value in (values or dict(zip(self.keys, self.keys, strict=True))).items():
            await self.check(ck, key, value, hint or "all writes to that key had been answered")

    async def read_at_each_replica(self, ck: Clerk, *keys: str, within: float = 2 * A_WHILE) -> None:
        """Read these keys at each server of their groups, after all faults. The check of the history judges them.

        If a server does not answer within `within` seconds, the clerk may ask the others: other tests demand that.
        """

        async def read() -> None:
            for key in keys:
                await ck.get(key)

        groups = [[name for name in group if name in self._running()] for group in self.groups.values()]
        for number in range(max(map(len, groups))):
            self.corner(ck, *self.masters, *(group[number % len(group)] for group in groups if group))
            reading = self.cluster.spawn(read())
            await self.cluster.finishes(reading, within)
            self.free(ck)
            await self.finish(reading, f"a last Get by {ck.name}")

    async def check_tokens(self, ck: Clerk, key: str, counts: Sequence[int]) -> None:
        """Do a Get that must be answered soon, with exactly the appended tokens. See `check_appends`."""
        value = await self.get(ck, key)
        with about(asked=ck.name, key=key):
            check_appends(f'Get("{key}") by {ck.name}', value, counts)


class ServiceWithoutTies(Service):
    """A service whose groups and clerks ask only the first master.

    With three groups, the masters have ties to break. Whether all do that in the same way is a question of part A.
    """

    @property
    def known_masters(self) -> list[str]:
        return self.masters[:1]


def expect_value(ck: Clerk, key: str, value: str, expected: str, hint: str = "") -> None:
    """Check the value that a clerk's latest Get of a key has returned."""
    with about(asked=ck.name, key=key):
        expect_equal(f'Get("{key}") by {ck.name}', value, expected, hint)


async def expect_rest(cluster: Cluster, seconds: float, most: float, links: Collection[tuple[str, str]]) -> None:
    """Check that nobody sends more than `most` requests a second on these links.

    The check takes `seconds` seconds. The links must be tapped, because only taps count requests.
    """

    def sent() -> Counter[str]:
        calls: Counter[str] = Counter()
        for src, dst in links:
            calls[src] += cluster.calls(dst, src)
        return calls

    before, start = sent(), cluster.now()
    await cluster.sleep(seconds)
    calls, passed = sent() - before, cluster.now() - start
    for name, count in calls.items():
        if count > most * passed:
            whom = sorted({dst for src, dst in links if src == name})
            with about(servers=[name, *whom]):
                raise AssertionError(
                    f"{name} sent {count} requests to {', '.join(whom)} in {passed:.1f} s, expected {most:g} a second "
                    f"at most"
                )


async def change_at_random(service: Service, by: str, over: asyncio.Event) -> None:
    """Move random shards, and let the second group leave and join, until `over` is set.

    In a course with `plain_changes`, only move shards.
    """
    random = service.cluster.random
    while not over.is_set():
        lot = random.random()
        if lot < 0.7 or plain_changes(service.cluster.parameters):
            await service.change(Move(random.randrange(4), random.choice([A, B])), by)
        elif lot < 0.8:
            await service.change(Leave(B), by)
        else:
            await service.change(Join(B, service.groups[B]), by)
        await service.cluster.sleep(random.uniform(0.0, 0.3))


def shards_of(config: Config, gid: int, at_least: int = 1) -> list[int]:
    """Return the shards of a group. Raises `AssertionError` if it has fewer than the test needs."""
    shards = [shard for shard, owner in enumerate(config.shards) if owner == gid]
    if len(shards) < at_least:
        with about_config():
            raise AssertionError(f"group {gid} has too few shards, expected at least {at_least}: {owners(config)}")
    return shards


def state_of(said: Shards, shard: int) -> str:
    """Return the state of a shard at a server. A server without a configuration has no shards: all are "gone"."""
    return said.shards[shard].state if shard < len(said.shards) else "gone"


def _holders(said: Reports, shard: int) -> dict[str, str]:
    """Return the state of a shard at each server from which it is not gone."""
    return {name: state for name, shards in said.items() if (state := state_of(shards, shard)) != "gone"}


def has_state(said: Reports, shard: int, state: str) -> bool:
    """Whether any of these servers reports this state of a shard."""
    return any(state_of(shards, shard) == state for shards in said.values())


def told(said: Reports) -> str:
    """Summarize which shards the servers have. Group servers with the same answer. Leave out shards that are gone."""
    who: dict[str, list[str]] = {}
    for name, shards in said.items():
        parts = []
        for state in ("serving", "arriving", "leaving"):
            found = [str(shard.shard) for shard in shards.shards if shard.state == state]
            parts += [f"{state} {' '.join(found)}"] if found else []
        if kept := [str(shard.shard) for shard in shards.shards if shard.state == "gone" and shard.keys]:
            parts.append(f"gone but with keys {' '.join(kept)}")
        who.setdefault(f"in configuration {shards.num}, {', '.join(parts) or 'nothing'}", []).append(name)
    return "; ".join(f"{' '.join(names)}: {what}" for what, names in who.items()) or "no server answers"


def owners(config: Config) -> str:
    """Describe which shards belong to which group, as in `configuration 2 has shards 0 1 at 100, 2 3 at 101`."""
    owned = [
        f"{' '.join(str(shard) for shard, owner in enumerate(config.shards) if owner == gid)} at {gid}"
        for gid in sorted(set(config.shards))
    ]
    return f"configuration {config.num} has shards {', '.join(owned)}"
