"""The wait for a configuration. Sessions of `lab up` use it, and so do saved tests of such sessions."""

from collections.abc import Mapping
from typing import Final

from lab3_parameters import masters_push

from common.protocol import GetShards, Query
from labs.testing import CallFailed, Cluster, about

MASTER_CLERK: Final = "mck"
"""The clerk that sends Join, Leave, Move and Query to the shard masters."""
SETTLE_WITHIN: Final = 20.0
"""Seconds to wait until a configuration is carried out."""


async def until_settled(cluster: Cluster, groups: Mapping[int, list[str]], within: float = SETTLE_WITHIN) -> None:
    """Wait until the newest configuration is carried out: each shard is only at its owner.

    Servers that are not running or do not answer are ignored. Raises `NotInTime`.
    """
    config = await cluster.call(MASTER_CLERK, Query(-1), timeout=within)
    if masters_push(cluster.parameters):
        return  # the clerk has finished its earlier changes, and an answered change is complete

    async def is_settled(gid: int, name: str) -> bool:
        try:
            said = await cluster.peek(name, GetShards(), timeout=1.0 * cluster.patience)
        except CallFailed:
            return True
        follows = said.num == config.num or gid not in config.groups
        return follows and all(
            has.state == ("serving" if config.shards[has.shard] == gid else "gone") for has in said.shards
        )

    missing: list[str] = []

    async def are_settled() -> bool:
        servers = [(gid, name) for gid, names in groups.items() for name in names if cluster.running(name)]
        settled = await cluster.gather(*(is_settled(*server) for server in servers))
        missing[:] = [name for (_, name), is_done in zip(servers, settled, strict=True) if not is_done]
        return not missing

    with about(servers=missing):
        await cluster.until(are_settled, within, f"configuration {config.num} to be carried out", every=0.1)
