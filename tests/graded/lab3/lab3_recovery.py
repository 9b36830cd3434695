"""The final check of each service of lab 3, after a storm, an attack or a generated scenario.

All faults must have ended. Replicas that have never died must answer if they are a majority. Otherwise, and at a
restarted replica, only wrong answers count (rules A11 and B11).
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Any, Final

import shardmaster_helpers
from lab2_recovery import majority_of_voters
from shardkv_helpers import SETTLE_WITHIN, Reports, Service, state_of
from shardmaster_answers import check_answers
from shardmaster_helpers import NEWEST, Asked, Masters, check_history, check_order

from common.protocol import NOBODY, Config, Query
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
    for number, name in enumerate(masters.names):
        if name in voters:
            await (await masters.clerk_at(number)).query()
        elif cluster.running(name):
            await masters.query_restarted(number)
    configs = await _common_history(masters, voters)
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
    for gid, ck in enumerate(3 * await masters.clerk_each(), start=1_000_000):
        await ck.join(gid)
    for name in masters.names:
        await masters.until_forgotten(name, 0, "each master has applied several changes since the failures")


async def check_group_recovery(service: Service, pending: Pending, reader: Clerk, keys: Sequence[str]) -> None:
    """Check that the operations are answered, that each shard arrives and its old copies go, and read at each replica.

    Some group must be in the newest configuration. `reader` is an idle clerk that has started before the faults.
    """
    cluster = service.cluster
    if not all(majority_of_voters(cluster, group) for group in (service.masters, *service.groups.values())):
        get = cluster.spawn(reader.get(keys[0]))
        await cluster.finishes(get, A_WHILE)
        cluster.cancel(get, *pending)
        return
    await service.finish_after_faults(pending, service.limit(3 * ANSWER_WITHIN))
    await service.settle_after_faults(reader, *cluster.restarted, within=3 * SETTLE_WITHIN)
    if all(map(cluster.has_rule, ("A9", "A14", "B6", "B9"))):
        await _check_deletion(service)
    if all(map(cluster.has_rule, ("A9", "A14", "B10"))):
        service.isolate_groups()
    await service.read_at_each_replica(reader, *keys, within=A_WHILE)


async def _check_deletion(service: Service) -> None:
    config = await service.config()

    def has_only_own_shards(said: Reports) -> bool:
        for name, report in said.items():
            for shard, owner in enumerate(config.shards):
                if state_of(report, shard) != ("serving" if owner == service.group_of(name) else "gone"):
                    return False
        return True

    what = f"each server to have exactly the shards of its group in configuration {config.num}"
    with about(rules="A14 B6 B9"):
        await service.until(has_only_own_shards, what, *service.cluster.restarted, within=DELETE_WITHIN)
