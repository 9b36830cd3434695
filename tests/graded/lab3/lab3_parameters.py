"""The values of lab 3 that depend on the course. `manifest.toml` declares them."""

from collections.abc import Mapping
from typing import Any

from common.protocol import DEFAULT_SHARDS

Parameters = Mapping[str, Any]


def shard_count(parameters: Parameters) -> int:
    """Return the number of shards."""
    return int(parameters.get("shards", DEFAULT_SHARDS))


def masters_push(parameters: Parameters) -> bool:
    """Whether the masters call the groups, and answer a change only when its shards are served."""
    return bool(parameters.get("masters_push"))


def plain_changes(parameters: Parameters) -> bool:
    """Whether random changes must do without the rules A7, A9, A16, B7 and B14, because the course lacks some."""
    return bool(parameters.get("plain_changes"))


def calls_time_out(parameters: Parameters) -> bool:
    """Whether the course has the rule A13, so that a clerk gives up on a server that hangs."""
    return bool(parameters.get("timeouts", True))


def is_unhurried(parameters: Parameters) -> bool:
    """Whether the added tests are `unhurried`, too. An idle replica may need long to catch up at its first request."""
    return bool(parameters.get("unhurried"))


def master_arguments(parameters: Parameters, alone: bool) -> dict[str, Any]:
    """Return the arguments of the role `shardmaster`, besides `servers`. `alone` means that no group is running."""
    # A role may lack the argument unless the course sets it. If the course does, the role may have another default.
    is_set = "shards" in getattr(parameters, "chosen", parameters)
    arguments: dict[str, Any] = {"shards": shard_count(parameters)} if is_set else {}
    return arguments | {"alone": True} if alone and masters_push(parameters) else arguments
