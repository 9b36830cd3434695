"""The final check of each service of lab 3, after a storm, an attack or a generated scenario.

All faults must have ended. Replicas that have never died must answer if they are a majority. Otherwise, and at a
restarted replica, only wrong answers count (rules A11 and B11).
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Any, Final

import shardmaster_helpers
from lab2_recovery import majority_of_voters
from shardkv_helpers import SETTLE_WITHIN, A, B, Reports, Service, state_of
from shardmaster_answers import check_answers
from shardmaster_helpers import NEWEST, Asked, Masters, check_history, check_order

from common.protocol import NOBODY, Config, Query, Shards
from labs.testing import A_WHILE, ANSWER_WITHIN, Clerk, about

DELETE_WITHIN: Final = 20.0
"""Seconds until no server has an old copy of a shard. A replica may need 15 of them to catch up (rule A14)."""
COMPARED_CONFIGURATIONS: Final = 10
"""The masters are compared on this many of the newest configurations. A difference is passed on to later ones."""

Pending = Collection["asyncio.Task[Any]"]
"""The operations that may have no answer yet."""


async def check_master_recovery(masters: Masters, pending: Pending, reader: shardmaster_helpers.Clerk) -> list[Config]:
    """Check that the masters answer, and have one history that explains all answers. Return this history.

    The test must not have asked for the same change twice. `reader` asks if there is no majority. It must have started
    before the faults, because it may need the masters for that.
    """
    cluster = masters.cluster
    voters = majority_of_voters(cluster, masters.names)
    if not voters:
        query = cluster.spawn(reader.ask(NEWEST))
        await cluster.finishes(query, A_WHILE)
        cluster.cancel(query, *pending)
        check_answers(masters.asked)
        return []
    within = None if cluster.unhurried else 3 * ANSWER_WITHIN
    await masters.finish_after_faults(pending, within)
    answering = []
    for number, name in enumerate(masters.names):
        if name in voters:
            await (await masters.clerk_at(number)).query()
        elif cluster.running(name) and await masters.query_restarted(number):
            answering.append(name)
    configs = await _common_history(masters, voters)
    for name in answering:
        await masters.check_restarted(name, configs[1:][-COMPARED_CONFIGURATIONS:], may_grow=True)
    if voters == masters.names and cluster.has_rule("A8"):
        await _check_forgetting(masters)
    return configs


async def _common_history(masters: Masters, voters: Sequence[str]) -> list[Config]:
    asked = list(masters.asked)
    first, *others = [await masters.clerk_at(masters.names.index(name)) for name in voters]
    changed = await first.history()
    configs = [Config(0, [NOBODY] * (masters.shards or 0), {}), *changed]  # Query(0) has a test of its own
    check_history(configs, asked)
    for ck in others:
        await ck.expect_history(changed[-COMPARED_CONFIGURATIONS:], f"{first.name} got that")
    check_order(configs, [one for one in asked if not _is_historical(one, configs)])
    return configs


def _is_historical(one: Asked, configs: Sequence[Config]) -> bool:
    """Whether a Query has named a configuration and got exactly that one. Any other answer must be the newest."""
    if one.config is None or not isinstance(one.request, Query):
        return False
    if 0 <= one.request.num < one.config.num:
        with one.about(), about(rules="A1"):
            raise AssertionError(f"{one} gave configuration {one.config.num}, expected {one.request.num}")
    return one.request.num == one.config.num and one.config in configs


async def _check_forgetting(masters: Masters) -> None:
    """Min needs to grow only while there are agreements, and a Query may need none. So each master gets changes."""
    before = {name: await masters.lowest(name) for name in masters.names}
    for gid, ck in enumerate(3 * await masters.clerk_each(), start=1_000_000):
        await ck.join(gid)
    for name in masters.names:
        await masters.until_forgotten(name, before[name], "each master has applied several changes since the failures")


async def check_group_recovery(service: Service, pending: Pending, reader: Clerk, keys: Sequence[str]) -> None:
    """Check that the operations are answered, that each shard arrives and its old copies go, and read at each replica.

    Some group must be in the newest configuration. `reader` is an idle clerk that has started before the faults.
    """
    cluster = service.cluster
    if not all(majority_of_voters(cluster, group) for group in (service.masters, *service.groups.values())):
        reading = cluster.spawn(_read(reader, keys))
        await cluster.finishes(reading, A_WHILE)
        cluster.cancel(reading, *pending)
        return
    await service.finish_after_faults(pending, service.limit(3 * ANSWER_WITHIN))
    await service.settle_after_faults(reader, *cluster.restarted, within=3 * SETTLE_WITHIN)
    if all(map(cluster.has_rule, ("A9", "A14", "B6", "B9"))):
        await _check_deletion(service)
    if service.masters_push and cluster.has_rule("B14"):
        await service.change_at_each_master(majority_of_voters(cluster, service.masters), A, B)
    if all(map(cluster.has_rule, ("A9", "A14", "B10"))):
        service.isolate_groups()
    await _read_at_each_voter(service, reader, keys)
    for name in service.servers():
        if name in cluster.restarted and cluster.running(name):
            await _read_at_restarted(service, reader, keys, name)


async def _read(reader: Clerk, keys: Sequence[str]) -> None:
    """Read these keys. The check of the history judges the values."""
    for key in keys:
        await reader.get(key)


async def _read_at_each_voter(service: Service, reader: Clerk, keys: Sequence[str]) -> None:
    groups = [majority_of_voters(service.cluster, group) for group in service.groups.values()]
    for number in range(max(map(len, groups))):
        voters = [group[number % len(group)] for group in groups]
        service.corner(reader, *service.masters, *voters)
        for key in keys:
            what = f'Get("{key}") by {reader.name}, which reached only the masters and {", ".join(voters)},'
            await service.answer(reader.get(key), what, service.limit(3 * ANSWER_WITHIN))


async def _read_at_restarted(service: Service, reader: Clerk, keys: Sequence[str], name: str) -> None:
    """It need not answer. So the clerk reaches the voters of the other groups, and those of its own after a while."""
    group = service.groups[service.group_of(name)]
    service.corner(reader, *service.masters, name, *service.servers(*group, *service.cluster.restarted))
    reading = service.cluster.spawn(_read(reader, keys))
    await service.cluster.finishes(reading, A_WHILE)
    service.free(reader)
    await service.finish(reading, f"a last Get by {reader.name}", service.limit(3 * ANSWER_WITHIN))


async def _check_deletion(service: Service) -> None:
    config = await service.config()

    def is_right(name: str, report: Shards) -> bool:
        gid = service.group_of(name)
        if gid in config.groups and report.num != config.num:
            return False
        if any(has.keys for has in report.shards if has.state == "gone"):
            return False
        expected = ["serving" if owner == gid else "gone" for owner in config.shards]
        return [state_of(report, shard) for shard in range(len(expected))] == expected

    def has_only_own_shards(said: Reports) -> bool:
        return all(is_right(name, report) for name, report in said.items())

    what = f"each group to be in configuration {config.num}, and each server to have data of its own shards only"
    with about(rules="A14 B3 B6 B9"):
        await service.until(has_only_own_shards, what, *service.cluster.restarted, within=DELETE_WITHIN)
