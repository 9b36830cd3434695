"""The shard master for the graded tests: replicas sm-0, sm-1 … with one common history of configurations.

Each test starts its own masters. A clerk may know one master, some, or all.

A test asks only what its title needs, so that a small mistake fails few tests:

* `Clerk.check` and `Clerk.change` ask how the shards are divided (rule A3). `check_groups` and `step` do not.
* Only tests of rules A2 and A6 ask for older configurations, or compare the shards of several masters. The tests of
  replication use `shardmaster_answers.py`.
* Tests that replicate Moves have only two groups, so that there is no tie to break.

`Masters.agreed`, `check_all` and `check_any_majority` ask for everything at once. They are for staff's own tests.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, suppress
from copy import copy
from itertools import count, pairwise
from random import Random
from typing import Final, NamedTuple

from lab3_parameters import calls_time_out, is_unhurried, master_arguments, shard_count
from majority_scenarios import Scenarios

from common.host import CallRefused
from common.protocol import NOBODY, Config, Join, Leave, Min, Move, Query
from labs.testing import (
    A_LONG_WHILE,
    A_WHILE,
    ANSWER_WITHIN,
    CallFailed,
    Cluster,
    Faults,
    NotInTime,
    Trap,
    Waiting,
    about,
    contrast,
    fixture,
    safety_check,
)

MEGABYTE: Final = 1_000_000
BUSY_LOOP: Final = 300
"""The most requests a second from one process to one server.

A loop with a pause of 10 ms sends fewer than 100. A busy loop sends about 380 in the simulation. If it took turns among
three servers, the two would look alike. So the tests of pauses give each loop only one server to ask.
"""
LONGEST_SILENCE: Final = 2.5
"""A clerk whose calls fail at once sends its next request within this many seconds.

One pause may take a second. The rest allows for two loops that each pause, and for a busy machine.
"""
LONGEST_TIMEOUT: Final = 2.0
"""A caller waits at most this many seconds for a server that hangs (rule A13)."""
GROUPS_SHOWN: Final = 6
"""A message that compares two sets of groups lists at most this many of each."""

Change = Join | Leave | Move
NEWEST: Final = Query(-1)
STAYING: Final = 100_000
"""The number of the group that `Turns` never lets leave."""


# --- checking configurations -----------------------------------------------------------------------------------------


def said(request: Change | Query) -> str:
    """Format a request for messages, as in `Move(0, 2)`."""
    fields = (getattr(request, field) for field in request.__struct_fields__)
    return f"{type(request).__name__}({', '.join(map(repr, fields))})"


def shown(config: Config) -> str:
    """Format a configuration for messages."""
    return f"configuration {config.num} (groups {sorted(config.groups)}, shards {config.shards})"


def contrast_groups(came: Collection[int], expected: Collection[int]) -> str:
    """Format two different sets of groups. Of large sets, name only one group in which they differ."""
    different = set(came) ^ set(expected)
    if max(len(came), len(expected)) <= GROUPS_SHOWN or not different:
        return f"groups {sorted(came)}, expected {sorted(expected)}"
    gid = min(different)
    if gid in came:
        return f"{len(came)} groups including group {gid}, expected {len(expected)} without it"
    return f"{len(came)} groups but not group {gid}, expected {len(expected)} including it"


@safety_check()
def expect_config(what: str, came: Config, expected: Config, hint: str = "") -> None:
    """Like `expect_equal` for two configurations, but the message has only their first difference."""
    if came == expected:
        return
    shard = None
    if came.num != expected.num:
        difference = f", expected {expected.num}"
    elif came.groups.keys() != expected.groups.keys():
        difference = f" with {contrast_groups(came.groups, expected.groups)}"
    elif came.groups != expected.groups:
        gid = next(gid for gid in came.groups if came.groups[gid] != expected.groups[gid])
        difference = f" with servers {came.groups[gid]} in group {gid}, expected {expected.groups[gid]}"
    elif len(came.shards) != len(expected.shards):
        difference = f" with {len(came.shards)} shards, expected {len(expected.shards)}"
    else:
        shard = next(shard for shard, gid in enumerate(came.shards) if gid != expected.shards[shard])
        difference = f" with shard {shard} at group {came.shards[shard]}, expected {expected.shards[shard]}"
    with about(shard=shard):
        raise AssertionError(f"{what} gave configuration {came.num}{difference}" + (f": {hint}" if hint else ""))


def expect_groups(config: Config, gids: Collection[int]) -> None:
    """Raise `AssertionError` unless the configuration has exactly these groups."""
    if sorted(config.groups) != sorted(gids):
        raise AssertionError(f"a Query gave configuration {config.num} with {contrast_groups(config.groups, gids)}")


def expect_servers(config: Config, groups: dict[int, list[str]]) -> None:
    """Raise `AssertionError` unless the configuration has exactly these groups, with these servers."""
    expect_groups(config, groups)
    for gid, servers in groups.items():
        if config.groups[gid] != servers:
            came, expected = contrast(config.groups[gid], servers)
            raise AssertionError(
                f"in configuration {config.num}, the servers of group {gid} are {came}, expected {expected}"
            )


def expect_shards(config: Config, shards: list[int], hint: str) -> None:
    """Raise `AssertionError` unless each shard of the configuration is at the group that `shards` has for it."""
    expect_config("Query(-1)", config, Config(config.num, shards, config.groups), hint)


def changes_nothing(config: Config, change: Change) -> bool:
    """Return whether this change would leave `config` as it is, so that it needs no new configuration."""
    if isinstance(change, Join):
        return change.gid in config.groups
    if isinstance(change, Leave):
        return change.gid not in config.groups
    there = change.gid in config.groups and 0 <= change.shard < len(config.shards)
    return not there or config.shards[change.shard] == change.gid


@safety_check()
def check_shared_out(config: Config, gids: Collection[int]) -> None:
    """Raise `AssertionError` unless the configuration has exactly these groups, with the shards divided evenly.

    No group may have two more shards than another group.
    """
    expect_groups(config, gids)
    for shard, gid in enumerate(config.shards):
        if gid not in (gids or [NOBODY]):
            with about(shard=shard, rules="A3" if gids else "A3 A16"):
                raise AssertionError(
                    f"in configuration {config.num}, shard {shard} belongs to group {gid}, expected "
                    f"{f'one of {sorted(gids)}' if gids else 'none (0)'}"
                )
    sizes = {gid: config.shards.count(gid) for gid in gids}
    if sizes and max(sizes.values()) - min(sizes.values()) > 1:
        most, fewest = max(sizes, key=config.shards.count), min(sizes, key=config.shards.count)
        with about(rules="A3"):
            raise AssertionError(
                f"in configuration {config.num}, group {most} has {sizes[most]} shards and group {fewest} has "
                f"{sizes[fewest]}, but they may differ by one at most"
            )


def fewest_moves(shards: Sequence[int], gids: Collection[int]) -> int:
    """Return the smallest number of shards that must move to divide them evenly among these groups.

    With n shards and k groups, each group gets n // k shards, and n % k groups get an extra shard. Few shards move if
    the extra shards go to groups that already have many. The loop considers one group after the other. `kept[j]` is the
    largest number of shards that the groups so far can keep if j of them get an extra shard.
    """
    if not gids:
        return sum(gid != NOBODY for gid in shards)
    share, more = divmod(len(shards), len(gids))
    never = -len(shards)
    kept = [0] + [never] * more
    for gid in gids:
        has = shards.count(gid)
        with_more = [never, *(before + min(has, share + 1) for before in kept[:-1])]
        kept = [max(before + min(has, share), other) for before, other in zip(kept, with_more, strict=True)]
    return len(shards) - kept[more]


@safety_check()
def check_fewest_moves(before: Config, after: Config) -> None:
    """Raise `AssertionError` unless a Join or Leave has divided the shards evenly, and moved as few as possible."""
    check_shared_out(after, after.groups)
    moved = [shard for shard, gid in enumerate(after.shards) if gid != before.shards[shard]]
    fewest = fewest_moves(before.shards, after.groups)
    if len(moved) != fewest:
        with about(rules="A3"):
            raise AssertionError(
                f"configuration {after.num} moves {len(moved)} of the shards, expected {fewest}: "
                f"{_needless_move(before, after, moved)}"
            )


def _needless_move(before: Config, after: Config, moved: Sequence[int]) -> str:
    """Describe a group that both loses and gets a shard. If there is none, describe how the shares have changed."""
    gained = {after.shards[shard]: shard for shard in moved}
    for shard in moved:
        gid = before.shards[shard]
        if gid in gained:
            return f"group {gid} loses shard {shard}, but gets shard {gained[gid]}"
    gids = sorted({before.shards[shard] for shard in moved} | gained.keys())
    return ", ".join(f"group {gid} had {before.shards.count(gid)} and has {after.shards.count(gid)}" for gid in gids)


def explain(before: Config, after: Config) -> Change | None:
    """Return the change that leads from one configuration to the next, or None if only their numbers differ.

    Raises `AssertionError` if no single change explains the difference.
    """
    step = f"from configuration {before.num} to {after.num}"
    if after.num != before.num + 1:
        with about(rules="A2"):
            raise AssertionError(f"configuration {before.num} is followed by {after.num}, expected {before.num + 1}")
    if len(after.shards) != len(before.shards):
        raise AssertionError(f"the number of shards changed from {len(before.shards)} to {len(after.shards)}, {step}")
    came, gone = after.groups.keys() - before.groups.keys(), before.groups.keys() - after.groups.keys()
    if len(came) + len(gone) > 1:
        with about(rules="A2"):
            raise AssertionError(f"groups {sorted(came)} joined and {sorted(gone)} left in one step, {step}")
    for gid in after.groups.keys() & before.groups.keys():
        if after.groups[gid] != before.groups[gid]:
            with about(rules="A2 A7"):
                raise AssertionError(
                    f"{step}, the servers of group {gid} changed: they were {before.groups[gid]}, and are "
                    f"{after.groups[gid]}"
                )
    if came or gone:
        return Join(gid := came.pop(), after.groups[gid]) if came else Leave(gone.pop())
    moved = [shard for shard, gid in enumerate(after.shards) if gid != before.shards[shard]]
    if len(moved) > 1:
        with about(rules="A4 A7"):  # a Move has moved too much, or a repeated Join has divided the shards again
            raise AssertionError(f"{step}, shards {moved} moved, although no group joined or left")
    return Move(moved[0], after.shards[moved[0]]) if moved else None


@safety_check()
def _check_step(before: Config, change: Change, after: Config) -> None:
    """Check the newest configuration after a change."""
    what = f"Query(-1) after {said(change)}"
    if changes_nothing(before, change):
        with about(rules="A7"):
            expect_config(what, after, before, "that request must change nothing")
        return
    if after.num != before.num + 1:
        with about(rules="A1 A2"):
            raise AssertionError(f"{what} gave configuration {after.num}, expected {before.num + 1}")
    if (found := explain(before, after)) != change:
        difference = "only in its number" if found is None else f"by {said(found)}"
        with about(rules="A1"):
            raise AssertionError(f"{what} gave configuration {after.num}, which differs from {before.num} {difference}")


def _about_division(
    came: Config, configs: Sequence[Config], num: int, is_same_input: bool = False
) -> AbstractContextManager[None]:
    """Point to rule A6 if `came` has the same Join or Leave as `configs[num]`, so that only its shards can differ.

    Masters that disagree about the change itself may have any mistake in their log. Then no rule is named.
    `is_same_input` says that they are known to agree about the configuration before.
    """
    expected = configs[num]
    is_join_or_leave = expected.num > 0 and len(configs) > 1 and expected.groups != configs[num - 1].groups
    is_same_change = (came.num, came.groups) == (expected.num, expected.groups)
    if is_join_or_leave and is_same_change:
        before = configs[num - 1] if num else None
        return about(rules="A6", answers=[came, expected, before], is_computation=is_same_input)
    return about(answers=[came, expected])


def _about_step(before: Config, after: Config, asked: Sequence[Asked]) -> AbstractContextManager[None]:
    """Like `about`, for two configurations and the changes which show in `after`, but not in `before`."""
    changes = [one for one in asked if _shows(after, one) and not _shows(before, one)]
    clerks = sorted({one.by for one in changes})
    return about(servers=clerks, answers=[after, before, *(one.request for one in changes[:2])])


@safety_check()
def check_history(configs: Sequence[Config], asked: Sequence[Asked] = ()) -> None:
    """Check that configuration 0 is empty, and that each later one follows from the one before by a single change.

    A wrong step is about the clerks whose requests in `asked` show in it.
    """
    assert configs, "there is no configuration 0"
    first = configs[0]
    if (first.num, first.groups, set(first.shards)) != (0, {}, {NOBODY}):
        with about(rules="A2", answers=[first]):
            raise AssertionError(f"Query(0) gave {shown(first)}, expected configuration 0 without groups")
    for before, after in pairwise(configs):
        try:
            explain(before, after)
        except AssertionError:
            with _about_step(before, after, asked):
                raise


# --- masters and clerks ----------------------------------------------------------------------------------------------


class Asked:
    """A request by a clerk: when it started, when it was answered, and the configuration if it was a Query."""

    def __init__(self, request: Change | Query, by: str, start: float) -> None:
        self.request = request
        self.by = by
        self.start = start
        self.end = float("inf")
        self.config: Config | None = None
        """The answer to a Query. None for other requests, and as long as there is no answer."""

    def __str__(self) -> str:
        return f"{said(self.request)} by {self.by}"

    def about(self, *others: Asked | str) -> AbstractContextManager[None]:
        """Say that a failure in this `with` block is about this request.

        `others` are the requests that it contradicts, or only the names of their clerks.
        """
        clerks = dict.fromkeys(each if isinstance(each, str) else each.by for each in others)
        answers = [each.request for each in (self, *others) if isinstance(each, Asked)]
        shard = self.request.shard if isinstance(self.request, Move) else None
        sent = self.start - 1e-9  # a stamp may be slightly later than the request in the trace
        return about(
            asked=self.by, request=type(self.request).__name__, sent=sent, shard=shard, servers=clerks, answers=answers
        )


def _evidence(clerk: str, asked: Sequence[Asked]) -> Iterator[object]:
    """Yield a clerk's latest configuration. If it should be the newest, also yield the requests that determine it.

    That is an answered change which it lacks, or else the latest change and the configuration before. This is a
    generator, so that it costs nothing unless a check fails.
    """
    query = next((one for one in reversed(asked) if one.by == clerk and isinstance(one.request, Query)), None)
    if query is None or query.config is None:
        return
    yield query.config
    changes = [one for one in asked if not isinstance(one.request, Query) and one.start < query.end]
    if query.request == Query(query.config.num) or not changes:
        return
    lacking = _lacking_change(query.config, query.start, changes) if query.request == NEWEST else None
    *earlier, last = changes
    if lacking:
        yield lacking.request
        opposites = [one for one in changes if _undoes(one.request, lacking.request)]
        yield from [one.request for one in opposites if _shows(query.config, one)][-1:]
    elif all(one.end < last.start for one in earlier):
        yield last.request
        since = max((one.end for one in earlier), default=0.0)
        between = [one for one in asked if since < one.start and one.end < last.start]
        yield from [one.config for one in between if one.request == NEWEST][-1:]
    elif _undoes(last.request, earlier[-1].request):  # one clerk has undone a change that another still retried
        yield from (last.request, earlier[-1].request)


def _lacking_change(config: Config, time: float, changes: Sequence[Asked]) -> Asked | None:
    """Return a change that was answered before `time` and that no other may have undone, if `config` lacks it."""
    for one in changes:
        if one.end < time and not _shows(config, one):
            later = [other for other in changes if other.end > one.start]
            if not any(_undoes(other.request, one.request) for other in later):
                return one
    return None


def _shows(config: Config, one: Asked) -> bool:
    return not isinstance(one.request, Query) and changes_nothing(config, one.request)


def _undoes(later: Change | Query, earlier: Change | Query) -> bool:
    """Return whether one request can undo the effect of another."""
    if isinstance(later, Query) or isinstance(earlier, Query) or later == earlier:
        return False
    if isinstance(later, Move):
        return isinstance(earlier, Move) and later.shard == earlier.shard
    return isinstance(earlier, Move) or later.gid == earlier.gid


class Clerk:
    """A clerk of the masters, which sends one request at a time. All its requests are recorded in `masters.asked`."""

    def __init__(self, masters: Masters, name: str) -> None:
        self.masters = masters
        self.cluster = masters.cluster
        self.name = name

    def about_config(self, shard: int | None = None) -> AbstractContextManager[None]:
        """Say that a failure in this `with` block is about the configuration that this clerk has just returned."""
        return about(asked=self.name, request="Query", shard=shard, answers=_evidence(self.name, self.masters.asked))

    async def ask(self, request: Change | Query, within: float | None = None) -> Config | None:
        """Send a request. Return the configuration if it is a Query.

        Raises `NotInTime` if the answer takes longer than `within` seconds. If `within` is None, there is no time
        limit.
        """
        request = copy(request)  # a test may send one object twice, but `about` must know which call is meant
        asked = Asked(request, self.name, self.masters.stamp())
        self.masters.asked.append(asked)
        try:
            reply = await self.cluster.call(self.name, request, timeout=within)
        except CallFailed:
            self.cluster.check()
            with asked.about():
                raise NotInTime(f"{asked} was not answered" + (f" within {within:g} s" if within else "")) from None
        asked.end = self.masters.stamp()
        if isinstance(reply, Config):
            with self.about_config(), about(rules="A2 A15"):
                if reply.num < 0:
                    raise AssertionError(f"{asked} gave configuration {reply.num}, but they are numbered from 0")
                if self.masters.shards not in (None, len(reply.shards)):
                    raise AssertionError(f"{asked} gave {len(reply.shards)} shards, expected {self.masters.shards}")
            asked.config = reply
        return asked.config

    async def do(self, request: Change | Query) -> Config | None:
        """Send a request that must be answered soon. See `Waiting.finish`."""
        return await self.masters.answer(self.ask(request), f"{said(request)} by {self.name}")

    async def join(self, gid: int, *servers: str) -> None:
        """Let a group join, by default with three servers."""
        await self.do(Join(gid, list(servers) or [f"kv-{gid}-{number}" for number in range(3)]))

    async def leave(self, gid: int) -> None:
        """Let a group leave."""
        await self.do(Leave(gid))

    async def move(self, shard: int, gid: int) -> None:
        """Move a shard to a group."""
        await self.do(Move(shard, gid))

    async def query(self, num: int = -1) -> Config:
        """Return a configuration, by default the newest."""
        config = await self.do(Query(num))
        assert config is not None
        return config

    async def history(self) -> list[Config]:
        """Return all configurations from number 1 on."""
        return await self.query_each(range(1, (await self.query()).num + 1))

    async def query_each(self, numbers: range) -> list[Config]:
        """Return these configurations, after checking that each has its number."""
        configs = []
        for num in numbers:
            configs.append(await self.query(num))
            with about(rules="A1 A2"):
                self.expect_number(configs[-1], num, num=num)
        return configs

    async def check(self, *gids: int) -> Config:
        """Return the newest configuration, after checking that it has these groups and evenly divided shards."""
        config = await self.query()
        with self.about_config():
            expect_groups(config, gids)
        # A Move that is executed late makes the shares uneven, too.
        has_moved = any(isinstance(one.request, Move) for one in self.masters.asked)
        with self.about_config(), about(is_computation=not has_moved):
            check_shared_out(config, gids)
        return config

    async def check_groups(self, *gids: int) -> Config:
        """Like `check`, however the shards are divided."""
        config = await self.query()
        with self.about_config():
            expect_groups(config, gids)
        return config

    async def check_shard(self, shard: int, gid: int, hint: str) -> None:
        """Check that the newest configuration has this shard at this group."""
        config = await self.query()
        with self.about_config(shard):
            expect_shards(config, [*config.shards[:shard], gid, *config.shards[shard + 1 :]], hint)

    async def expect(self, num: int, expected: Config, hint: str) -> None:
        """Check that Query(num) returns this configuration."""
        config = await self.query(num)
        with self.about_config(), about(answers=[config, expected]):
            expect_config(f"Query({num}) by {self.name}", config, expected, hint)

    async def expect_history(self, configs: Sequence[Config], hint: str) -> None:
        """Check that this clerk gets these configurations, whose numbers follow each other."""
        for index, expected in enumerate(configs):
            config = await self.query(expected.num)
            with self.about_config(), _about_division(config, configs, index, is_same_input=index > 0):
                expect_config(f"Query({expected.num}) by {self.name}", config, expected, hint)

    def expect_number(self, config: Config, expected: int, hint: str = "", num: int = -1) -> None:
        """Check the number of the configuration that this clerk has just returned for Query(num)."""
        with self.about_config():
            expect_config(f"Query({num}) by {self.name}", config, Config(expected, config.shards, config.groups), hint)

    async def change(self, change: Change) -> Config:
        """Make a change, and check that the newest configuration is the right one. Return it.

        No other clerk may make a change at the same time.
        """
        before, after = await self.step(change)
        if before.groups != after.groups:
            with self.about_config(), about(is_computation=True):
                check_fewest_moves(before, after)
        return after

    async def step(self, change: Change) -> tuple[Config, Config]:
        """Like `change`, however the shards are divided. Return the configurations before and after."""
        before = await self.query()
        await self.do(change)
        after = await self.query()
        sent = next(one.request for one in reversed(self.masters.asked) if one.request == change)
        with (
            self.about_config(change.shard if isinstance(change, Move) else None),
            about(answers=[after, sent, before]),
        ):
            _check_step(before, change, after)
        await self.masters.keep_up()
        return before, after


class SharedClerk:
    """Clerks of one master, for clients that share them. Each request goes to an idle clerk, or else to a new one."""

    def __init__(self, masters: Masters, number: int) -> None:
        self._masters = masters
        self._number = number
        self._names = (f"mck-{number}-{each}" for each in count())
        self._idle: list[Clerk] = []

    @classmethod
    async def start(cls, masters: Masters, number: int, clerks: int) -> SharedClerk:
        """Start some clerks of the master `number` in advance, so that the first requests come at the same time."""
        shared = cls(masters, number)
        shared._idle = await masters.cluster.gather(*(shared._new() for _ in range(clerks)))
        return shared

    async def _new(self) -> Clerk:
        return await self._masters.clerk(next(self._names), self._number)

    async def do(self, change: Change) -> None:
        """Send a change that must be answered soon."""
        ck = self._idle.pop() if self._idle else await self._new()
        await ck.do(change)
        self._idle.append(ck)


class Masters(Waiting):
    """The masters of one test, and their clerks."""

    def __init__(self, cluster: Cluster, count: int, prefix: str = "sm") -> None:
        super().__init__(cluster)
        cluster.unhurried |= is_unhurried(cluster.parameters)
        self.names = [f"{prefix}-{number}" for number in range(count)]
        self.shards: int | None = None
        """The number of shards that each configuration must have. None if the test starts the masters itself."""
        self.asked: list[Asked] = []
        self._at: dict[int, Clerk] = {}
        self._scenario_groups: list[int] = []
        self._calls: dict[str, Trap] = {}
        """The requests of each clerk that `corner` has to hang up."""

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, count: int = 3, shards: int | None = None, prefix: str = "sm") -> Masters:
        """Start `count` masters. `shards` is the number of shards, or None for the default."""
        masters = cls(cluster, count, prefix)
        masters.shards = shards or shard_count(cluster.parameters)
        arguments = master_arguments(cluster.parameters, alone=True)
        if shards is not None:
            arguments["shards"] = shards
        for name in masters.names:
            await cluster.start("shardmaster", name, servers=masters.names, **arguments)
        return masters

    def stamp(self) -> float:
        """Return the time for a request or an answer. It is later than all earlier ones, even in the simulation."""
        return self.cluster.history.stamp(self.cluster.now())

    async def clerk(self, name: str, *numbers: int) -> Clerk:
        """Start a clerk that knows the masters with these numbers, in this order. By default it knows all.

        A clerk may wait for the answer to a Query before it serves. So one of these masters must be able to answer.
        """
        known = [self.names[number] for number in numbers] or self.names
        await self.cluster.start("masterclerk", name, servers=known)
        return Clerk(self, name)

    async def clerk_at(self, number: int) -> Clerk:
        """Return the clerk that knows only this master. The first call starts it."""
        if number not in self._at:
            self._at[number] = await self.clerk(f"mck-at-{self.names[number]}", number)
        return self._at[number]

    async def clerk_each(self) -> list[Clerk]:
        """Return one clerk for each master. Each clerk knows only its own master."""
        return [await self.clerk_at(number) for number in range(len(self.names))]

    async def _cornered_clerk(self, name: str, number: int) -> Clerk:
        """Start a clerk that reaches only this master, which need not answer. While it starts, it reaches all.

        It asks this master first, so that the request arrives before a restarted master has found a leader to pass it
        on to. But without timeouts, the clerk might then never start.
        """
        numbers = sorted(range(len(self.names)), key=lambda each: self.names[each] in self.cluster.restarted)
        if calls_time_out(self.cluster.parameters):
            numbers.sort(key=lambda each: each != number)
        ck = await self.clerk(name, *numbers)
        self.corner(ck, number)
        return ck

    # --- faults ------------------------------------------------------------------------------------------------------

    def tap(self, faults: Faults) -> None:
        """From now on, apply these faults to all messages that the masters get. They replace any earlier faults."""
        for name in self.names:
            self.cluster.tap(name, faults)

    def part(self, *groups: str) -> None:
        """Split the masters into groups that cannot reach each other. "02" stands for sm-0 and sm-2."""
        self.cluster.partition(*([self.names[int(number)] for number in group] for group in groups))

    def corner(self, ck: Clerk, *numbers: int) -> None:
        """From now on, let the clerk reach only the masters with these numbers.

        In a course without timeouts, its open calls to the others fail, if they began after an earlier `corner`.
        """
        for number, name in enumerate(self.names):
            if number in numbers:
                self.cluster.join(ck.name, name)
            else:
                self.cluster.cut(ck.name, name)
        if calls_time_out(self.cluster.parameters):
            return
        if ck.name not in self._calls:
            self._calls[ck.name] = self.cluster.trap(ck.name, self.names, count=math.inf, holds=False)
        for call in self._calls[ck.name].caught:
            if self.names.index(call.dst) not in numbers:
                call.hang_up()

    async def restart_after_forgetting(self, number: int) -> None:
        """Restart a master when the others have forgotten the start of the log, and wait until it answers a Query.

        It then has its state from another master, and not from the log. The others need not forget, and it need not
        answer, so each wait ends after a few seconds.
        """
        cluster, name = self.cluster, self.names[number]
        ck = await self._cornered_clerk(f"mck-until-{name}-is-back", number)
        with suppress(NotInTime, CallRefused):
            for other in self.names:
                if other != name:
                    await self.until_forgotten(other, 0, "", within=A_LONG_WHILE)
        await cluster.kill(name)
        await cluster.restart(name)
        query = cluster.spawn(ck.ask(NEWEST))
        await cluster.finishes(query, A_LONG_WHILE * cluster.patience)
        cluster.cancel(query)

    async def query_restarted(self, number: int) -> bool:
        """Ask a restarted master for the newest configuration. Return whether it answers. `asked` has the answer."""
        ck = await self._cornered_clerk(f"mck-after-restart-{len(self.cluster.names)}", number)
        query = self.cluster.spawn(ck.ask(NEWEST))
        is_answered = await self.cluster.finishes(query, 2 * A_WHILE)
        self.cluster.cancel(query)
        return is_answered

    async def query_after_missing(self, number: int, change: Awaitable[object], num: int = -1) -> Config:
        """Make a change while no other master can call this one, and return its answer to a Query that comes after it.

        It can still call the others. If it does not answer soon, they can call it again.
        """
        cluster, name, ck = self.cluster, self.names[number], (await self.clerk_each())[number]
        others = [other for other in self.names if other != name]
        for other in others:
            cluster.cut(other, name)
        await change
        query = cluster.spawn(ck.query(num))
        await cluster.finishes(query, A_WHILE / 2)
        for other in others:
            cluster.join(other, name)
        return await query

    # --- waiting -----------------------------------------------------------------------------------------------------

    async def keep_up(self) -> None:
        """Send a Query to each master, if the course lets a master catch up only when it gets a request.

        Such a master may pause after each instance. Hundreds of instances at once would take longer than a test waits.
        """
        if is_unhurried(self.cluster.parameters):
            for ck in await self.clerk_each():
                await ck.query()

    async def until_executed(self, is_executed: Callable[[], Awaitable[bool]], what: str) -> None:
        """Wait until a change whose reply is lost has been executed. `is_executed` sends a Query to another master.

        Each Query may add an instance to the log. If they came too often, a master that catches up slowly would never
        reach the end of the log, where it can propose the change.
        """
        what = f"a Query to show {what}, whose reply is lost"
        try:
            if is_unhurried(self.cluster.parameters):
                await self.cluster.until(is_executed, 3 * ANSWER_WITHIN, what, every=A_WHILE / 2)
            else:
                await self.cluster.until(is_executed, ANSWER_WITHIN, what)
        except NotInTime:
            changes = [each for each in self.asked if not isinstance(each.request, Query)]
            with changes[-1].about() if changes else about():
                raise

    async def until_forgotten(self, name: str, instances: int, why: str, within: float = ANSWER_WITHIN) -> None:
        """Wait until Min() at a master is above `instances`.

        `why` is the reason for the error message: why must the master forget these instances?
        """
        lowest = 0

        async def forgotten() -> bool:
            nonlocal lowest
            lowest = await self.lowest(name)
            return lowest > instances

        with about(asked=name, request="Min", rules="A8 A14"):
            await self.cluster.until(
                forgotten, within, lambda: f"Min() at {name} to be above {instances} (it is {lowest}): {why}", 0.1
            )

    async def lowest(self, name: str) -> int:
        """Return Min() at a master. The master has forgotten all instances below this number."""
        return (await self.cluster.call(name, Min())).seq

    async def check_any_majority(self) -> None:
        """Check that any majority of masters can go on, and that no minority can. No master may have died."""
        await (await self.scenarios()).play_all()
        newest = await self._at[0].query()
        for gid in self._scenario_groups:
            await self._at[0].leave(gid)
        for ck in await self.clerk_each():
            # This Query is not recorded, because `check_order` expects only the newest configurations.
            what = f"Query({newest.num}) by {ck.name}"
            again = await self.answer(self.cluster.call(ck.name, Query(newest.num), timeout=None), what)
            with ck.about_config(), about(rules="A2 A6", answers=[again, newest]):
                expect_config(what, again, newest, "a configuration never changes")

    async def scenarios(self) -> Scenarios:
        """Return the scenarios of majorities for the masters. Each change is the Join of a new group."""
        at = await self.clerk_each()
        gids = count(10_000)
        answered = self._scenario_groups = []

        async def join(number: int) -> None:
            gid = next(gids)
            await at[number].join(gid)
            answered.append(gid)

        async def check(number: int, hint: str) -> None:
            expected = set(answered)
            newest = await at[number].query()
            for gid in expected.difference(newest.groups):
                with at[number].about_config(), about(rules="A5 A10"):
                    raise AssertionError(
                        f"Query(-1) by {at[number].name} gave configuration {newest.num} without group {gid}: {hint}"
                    )

        return Scenarios(self.cluster, self.names, join, check)

    # --- the common history ------------------------------------------------------------------------------------------

    async def agreed(self, restarted: Collection[str] = ()) -> list[Config]:
        """Return all configurations, after checking that they are valid and the same at every running master.

        The masters in `restarted` have lost their memory, and need not answer.
        """
        voters = [name for name in self.names if self.cluster.running(name) and name not in restarted]
        configs = await self.agreed_by([await self.clerk_at(self.names.index(name)) for name in voters])
        for name in sorted(restarted):
            await self.check_restarted(name, configs)
        return configs

    async def agreed_by(self, at: Sequence[Clerk], may_grow: bool = False) -> list[Config]:
        """Return all configurations, after checking that they are valid and that all these clerks get the same.

        Set `may_grow` if a change was never answered. It can still make another configuration at any time.
        """
        newest = await at[0].query()
        configs = await at[0].query_each(range(newest.num + 1))
        with about(servers=[at[0].name]):  # its last Query need not be the one with the wrong answer
            check_history(configs, self.asked)
        with at[0].about_config(), about(rules="A1 A2", answers=[configs[-1], newest]):
            expect_config(f"Query({newest.num}) by {at[0].name}", configs[-1], newest, "its Query(-1) gave that")
        hint = f"{at[0].name} got that"
        for ck in at[1:]:
            with about(servers=[at[0].name]):
                await ck.expect_history(configs, hint)
                if not may_grow:
                    await ck.expect(-1, newest, hint)
        return configs

    async def agreed_without_each(self) -> None:
        """Like `agreed`. Then `check_without` each master in turn."""
        configs = await self.agreed()
        for number in range(len(self.names)):
            await self.check_without(number, configs)

    async def check_without(self, number: int, configs: Sequence[Config]) -> None:
        """Cut off a master for a while, and check that the next one returns these configurations.

        Masters may pass all Queries on to a leader. Another replica then answers only while the leader is away.
        """
        away, ck = self.names[number], await self.clerk_at((number + 1) % len(self.names))
        await self.cluster.cut_off(away, self.names)
        await ck.expect_history(configs, f"that was the answer before {away} was cut off")
        self.cluster.partition(self.names)

    async def check_restarted(self, name: str, configs: Sequence[Config], may_grow: bool = False) -> None:
        """Check that a restarted master returns these configurations, as long as it answers.

        The last one must be the newest, unless `may_grow` is set as in `agreed_by`.
        """
        ck = await self._cornered_clerk(f"mck-after-restart-{len(self.cluster.names)}", self.names.index(name))
        for index in range(0 if may_grow else -1, len(configs)) if configs else ():
            config = configs[index]
            num = -1 if index == -1 else config.num
            query = self.cluster.spawn(self.cluster.call(ck.name, Query(num), timeout=None))
            if not await self.cluster.finishes(query, 2 * A_WHILE):
                self.cluster.cancel(query)
                return
            with ck.about_config(), about(servers=[name]), _about_division(query.result(), configs, index):
                what = f"Query({num}) by {ck.name}, which reaches only the restarted {name},"
                expect_config(what, query.result(), config, "the clerks of the other masters got that")

    async def check_all(self, restarted: Collection[str] = ()) -> list[Config]:
        """Check that all masters have the same history, and that it explains the answers to all requests. Return it.

        The test must not have asked for the same change twice. Otherwise it would not be clear which request made which
        configuration.
        """
        asked = list(self.asked)
        configs = await self.agreed(restarted)
        check_order(configs, asked)
        return configs


class Placed(NamedTuple):
    """A request, and the numbers of the newest configurations just before and just after it was executed."""

    asked: Asked
    before: int
    after: int

    @property
    def outcome(self) -> str:
        """How the request shows in the history, for messages."""
        if isinstance(self.asked.request, Query):
            return f"gave configuration {self.after}"
        if self.before == self.after:
            return f"fits no configuration before {self.after}"
        return f"first shows in configuration {self.after}"


@safety_check()
def check_order(configs: Sequence[Config], asked: Sequence[Asked]) -> None:
    """Check that each request was executed once, at some moment between its start and its answer.

    This is linearizability: a Query must return the configuration that was the newest at that moment. `asked` may
    contain changes, and Queries for the newest configuration. It must not contain the same change twice.
    """
    by_change = {said(one.request): one for one in asked if not isinstance(one.request, Query)}
    made: dict[str, int] = {}
    for before, after in pairwise(configs):
        change = explain(before, after)
        if change is None:
            continue
        what = said(change)
        shard = change.shard if isinstance(change, Move) else None
        if what not in by_change:
            with about(shard=shard), _about_step(before, after, asked):
                raise AssertionError(
                    f"configuration {after.num} differs from {before.num} by {what}, which no clerk asked for"
                )
        if what in made:
            answers = [after, by_change[what].request, *(each for each in configs if each.num == made[what])]
            with about(shard=shard, servers=[by_change[what].by], rules="A9", answers=answers):
                raise AssertionError(
                    f"configurations {made[what]} and {after.num} both show {by_change[what]}, which the test asked "
                    "for only once"
                )
        made[what] = after.num
    placed: list[Placed] = []
    for one in sorted(asked, key=lambda one: one.start):
        with one.about():
            place = _place(configs, made, placed, one)
        if place is not None:
            placed.append(place)
    for first in placed:
        for then in placed:
            if first.asked.end < then.asked.start and first.after > then.before:
                with then.asked.about(first.asked):
                    raise AssertionError(
                        f"{then.asked} {then.outcome}, but it started after the answer to {first.asked}, which "
                        f"{first.outcome}"
                    )


def _place(configs: Sequence[Config], made: dict[str, int], placed: Sequence[Placed], one: Asked) -> Placed | None:
    """Return where in the history a request was executed, or None if it was neither answered nor executed."""
    request = one.request
    if isinstance(request, Query):
        if one.config is None:
            return None
        if one.config.num >= len(configs):
            raise AssertionError(f"{one} gave configuration {one.config.num}, but now the newest is {len(configs) - 1}")
        with _about_division(one.config, configs, one.config.num):
            expect_config(str(one), one.config, configs[one.config.num], "later Queries for this number gave that")
        return Placed(one, one.config.num, one.config.num)
    num = made.get(said(request))
    if num is not None:
        return Placed(one, num - 1, num)
    if one.end == float("inf"):
        return None
    earliest = max((other.after for other in placed if other.asked.end < one.start), default=0)
    for config in configs[earliest:]:
        if changes_nothing(config, request):
            return Placed(one, config.num, config.num)
    raise AssertionError(f"{one} was answered, but no configuration shows it")


class Turns:
    """Series of requests, called turns, for clerks that work at the same time.

    In each turn, a clerk lets a new group join, and lets the newest group that it sees leave. That group's own clerk
    may still be retrying its Join, so a second execution would show. No two changes are the same.
    """

    def __init__(self, masters: Masters) -> None:
        self.masters = masters
        self.gid = 0
        self._leaving: set[int] = set()

    async def prepare(self, ck: Clerk) -> None:
        """Let a group join that stays, so that the last group never leaves."""
        await ck.join(STAYING)

    async def take(self, ck: Clerk, within: float | None = None) -> None:
        """Take one turn."""
        self.gid += 1
        await ck.ask(Join(self.gid, [f"kv-{self.gid}"]), within)
        config = await ck.ask(NEWEST, within)
        assert config is not None
        if gids := config.groups.keys() - self._leaving - {STAYING}:
            self._leaving.add(max(gids))
            await ck.ask(Leave(max(gids)), within)

    async def go_on(self, ck: Clerk, over: asyncio.Event) -> None:
        """Take turns until `over` is set, without a time limit for each request."""
        while not over.is_set():
            await self.take(ck)
            await self.masters.cluster.sleep(self.masters.cluster.random.uniform(0.0, 0.3))


async def make_ties(ck: Clerk) -> None:
    """Let two more groups than shards join, and most of them leave again. Most of these changes have a tie to break."""
    gids = Random("the same in each run").sample(range(10, 10_000), shard_count(ck.cluster.parameters) + 2)
    changes: list[Change] = [Join(gid, [f"kv-{gid}"]) for gid in gids]
    changes += [Leave(gid) for gid in gids[:-2]]
    for change in changes:
        await ck.do(change)
        await ck.masters.keep_up()


async def expect_retries(cluster: Cluster, name: str, servers: Collection[str], seconds: float) -> None:
    """Check for `seconds` seconds that a clerk keeps calling these servers. Taps must lose all its requests.

    The silence is counted in steps, so a moment in which the whole machine stands still counts as one step.
    """
    step, end = 0.1, cluster.now() + seconds
    sent, silence = 0, 0.0
    while cluster.now() < end:
        await cluster.sleep(step)
        before, sent = sent, sum(cluster.calls(server, name) for server in servers)
        silence = silence + step if sent == before else 0.0
        if silence >= LONGEST_SILENCE * max(1.0, cluster.patience):
            cluster.check()
            with about(servers=[name]):
                raise AssertionError(
                    f"{name} sent no request for {silence:.1f} s while it had no answer, but may pause for 1 s at most"
                )


async def expect_timeout(ck: Clerk) -> None:
    """Hold back the request of a Query, and check that the clerk sends another one after a timeout and a pause."""
    cluster = ck.cluster
    limit = (LONGEST_TIMEOUT + LONGEST_SILENCE) * max(1.0, cluster.patience)
    requests = cluster.trap(ck.name, ck.masters.names, count=2)
    query = cluster.spawn(ck.ask(NEWEST))
    first = await requests.next(limit)
    if first and not await requests.next(limit):
        with about(servers=[ck.name, first.dst], rules="A13"):
            raise NotInTime(
                f"{ck.name} sent no other request for {limit:g} s while {first.dst} did not answer, but its timeout "
                f"may be {LONGEST_TIMEOUT:g} s at most"
            )
    requests.release()
    await ck.masters.finish(query, f"Query(-1) by {ck.name}")


async def five_clerks(masters: Masters) -> list[Clerk]:
    """Start five clerks that know all masters, each in a random order."""
    numbers = range(len(masters.names))
    return [
        await masters.clerk(f"mck-{number}", *masters.cluster.random.sample(numbers, len(numbers)))
        for number in range(5)
    ]
