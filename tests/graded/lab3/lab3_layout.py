"""Lab 3 in `lab up`: its clusters, and the commands for shards."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, cast

import lab3_experiments as experiments
from lab2_layout import PaxosObserver, instances
from lab3_live_helpers import MASTER_CLERK, until_settled
from lab3_parameters import Parameters, master_arguments, masters_push

from common.host import CallFailed
from common.protocol import (
    NOBODY,
    Config,
    GetShards,
    Join,
    Leave,
    Min,
    Move,
    Query,
    Shards,
)
from common.wire import Request
from labs.layout import ClusterPicture, Launch, Layout, Observed, TypedCommand, clerks, command, literal

LAB3: Final = "Shards"
FIRST_GID: Final = 100
"""The number of the first group, as in the graded tests."""
SHOWN_CONFIGURATIONS: Final = 20
MASTERS: Final = 3
MASTERS_WITHIN: Final = 10.0
"""Seconds that a command waits for an answer from the shard masters."""


@dataclass
class ShardObserver(PaxosObserver):
    """Shows the newest known configuration, and the state of each shard at each server."""

    groups: dict[int, list[str]]
    config: Config | None = None

    def questions(self, role: str) -> Sequence[Request[Any]]:
        return [Min()] if role == "shardmaster" else [GetShards()] if role == "shardkv" else []

    def describe(self, picture: ClusterPicture, observed: Mapping[str, Observed]) -> None:
        super().describe(picture, observed)
        states: dict[int, dict[str, list[object]]] = {}
        for server in picture.servers:
            server.above = server.role == "shardmaster"
            server.group = next((gid for gid, names in self.groups.items() if server.name in names), None)
            if (said := observed[server.name].answers.get("GetShards")) is not None:
                server.duty = f"owner of {_having(said, 'serving') or 'nothing'}"
                moving = [f"{there} {state}" for state in ("arriving", "leaving") if (there := _having(said, state))]
                server.detail = ", ".join([f"configuration {said.num}", *moving])
                for shard, has in enumerate(said.shards):
                    states.setdefault(shard, {})[server.name] = [has.state, has.keys]
        owners = dict(enumerate(self.config.shards)) if self.config else {}
        picture.shards = [[shard, owners.get(shard), told] for shard, told in states.items()]
        if self.config is not None:
            picture.headline, picture.config = config_text(self.config), self.config.num

    def choices(self, servers: list[str]) -> dict[str, list[str]]:
        count = len(self.config.shards) if self.config else 0
        return {"GROUP": list(map(str, self.groups)), "SHARD": list(map(str, range(count)))}


def _having(said: Shards, state: str) -> str:
    return ranges(each.shard for each in said.shards if each.state == state)


def ranges(numbers: Iterable[int]) -> str:
    """Format numbers as ranges, such as `0-3, 7`."""
    parts: list[list[int]] = []
    for number in sorted(numbers):
        if parts and parts[-1][-1] == number - 1:
            parts[-1].append(number)
        else:
            parts.append([number])
    return ", ".join(f"{part[0]}-{part[-1]}" if len(part) > 1 else f"{part[0]}" for part in parts)


def config_text(config: Config) -> str:
    """Describe a configuration in one line."""
    owners = {gid: [s for s, owner in enumerate(config.shards) if owner == gid] for gid in config.shards}
    parts = [f"{'nobody' if gid == NOBODY else f'group {gid}'} has {ranges(each)}" for gid, each in owners.items()]
    idle = [gid for gid in config.groups if gid not in owners]
    parts += [f"group {gid} has nothing" for gid in idle]
    return f"configuration {config.num}: {'; '.join(parts)}"


def _observer(words: TypedCommand) -> ShardObserver:
    return cast(ShardObserver, words.session.shape.observer)


async def _ask_masters(words: TypedCommand, request: Request[Any]) -> Any:
    return await words.session.cluster.call(MASTER_CLERK, request, MASTERS_WITHIN * words.session.cluster.patience)


async def _newest_config(words: TypedCommand) -> Config:
    config: Config = await _ask_masters(words, Query(-1))
    _observer(words).config = config
    return config


def _joining(words: TypedCommand) -> list[str]:
    """Return the servers of a group that joins. If there are none in this cluster, make up names."""
    gid = words.number("GROUP", 1)
    return words.arguments.get("SERVERS") or _observer(words).groups.get(gid) or [f"g{gid}-{n}" for n in range(3)]


@command(
    "join GROUP [with SERVERS...]",
    LAB3,
    "join 101",
    in_test=lambda words: f'await cluster.call("mck", Join({words["GROUP"]}, {literal(_joining(words))}))',
)
async def join_group(words: TypedCommand) -> str:
    """Add a group, which receives its share of the shards.

    As few shards as possible move. Watch them with `shards`.
    """
    gid = words.number("GROUP", 1)
    return await _change(words, Join(gid, _joining(words)))


@command("leave GROUP", LAB3, "leave 101", in_test='await cluster.call("mck", Leave({GROUP}))')
async def leave(words: TypedCommand) -> str:
    """Remove a group. The other groups receive its shards.

    The group must keep the data until the other groups have certainly received it.
    """
    return await _change(words, Leave(words.number("GROUP", 1)))


@command("move SHARD GROUP", LAB3, "move 3 101", in_test='await cluster.call("mck", Move({SHARD}, {GROUP}))')
async def move(words: TypedCommand) -> str:
    """Move a shard to a group.

    Only this shard moves, even if one group then has many more shards than the others.
    """
    return await _change(words, Move(words.number("SHARD"), words.number("GROUP", 1)))


async def _change(words: TypedCommand, change: Join | Leave | Move) -> str:
    before = _observer(words).config or await _newest_config(words)
    try:
        await _ask_masters(words, change)
        config = await _newest_config(words)
    except CallFailed:
        groups = " and the groups whose shards move" if masters_push(words.session.cluster.parameters) else ""
        raise CallFailed(
            f"the masters have not answered. {MASTER_CLERK} must be able to reach a majority of the {MASTERS} masters,"
            f" and they must reach each other{groups}. It keeps trying"
        ) from None
    return "nothing has changed" if config.num == before.num else config_text(config)


@command("configurations", LAB3, "configurations", recorded=False)
async def configurations(words: TypedCommand) -> str:
    """List the configurations, oldest first.

    A configuration never changes. `join`, `leave` and `move` each make a new configuration. The groups adopt the
    configurations one after the other.
    """
    newest = await _newest_config(words)
    first = max(0, newest.num - SHOWN_CONFIGURATIONS + 1)
    configs = [await _ask_masters(words, Query(num)) for num in range(first, newest.num)]
    return "\n".join(config_text(config) for config in [*configs, newest])


@command("shards", LAB3, "shards", recorded=False)
async def shards(words: TypedCommand) -> str:
    """Show which group owns each shard, and the shard's state at each group.

    The states are serving, arriving, leaving and gone. Two groups must never serve the same shard.
    """
    session = words.session
    await session.look()
    if not session.picture().shards and (config := _observer(words).config):
        return f"{config_text(config)}\n(no server reports the states of its shards with GetShards)"
    lines = ["shard  owner  " + "  ".join(f"{f'group {gid}':16}" for gid in _observer(words).groups)]
    for shard, owner, told in session.picture().shards:
        cells = [
            " ".join(dict.fromkeys(f"{told[name][0]}/{told[name][1]}" for name in names if name in told)) or "?"
            for names in _observer(words).groups.values()
        ]
        lines.append(f"{shard:5}  {owner or '-':>5}  " + "  ".join(f"{cell:16}" for cell in cells))
    return "\n".join([*lines, "(state/keys; several entries if the servers of a group differ)"])


@command(
    "until settled",
    LAB3,
    "until settled",
    in_test=lambda words: f"await until_settled(cluster, {literal(_observer(words).groups)})",
    uses=[until_settled],
)
async def until_settled_(words: TypedCommand) -> str:
    """Wait until the newest configuration is carried out.

    Then every shard is served by its owner, and no other group still has the shard's data.
    """
    began = words.session.cluster.now()
    await _newest_config(words)
    await until_settled(words.session.cluster, _observer(words).groups)
    return f"it took {words.session.cluster.now() - began:.2f} s"


def shardmaster(servers: int = MASTERS, parameters: Parameters | None = None) -> Layout:
    """Start the masters and their clerk."""
    return _masters(servers, master_arguments(parameters or {}, alone=True))


def _masters(servers: int, arguments: dict[str, Any]) -> Layout:
    names = [f"sm-{number}" for number in range(servers)]
    known = {"servers": names}
    opening = [Launch("shardmaster", name, known | arguments) for name in names]
    opening.append(Launch("masterclerk", MASTER_CLERK, known))
    commands = [instances, join_group, leave, move, configurations]
    return Layout(opening, commands, experiments.SHARDMASTER, ShardObserver({}), peers=[names])


def shardkv(servers: int = 3, groups: int = 2, parameters: Parameters | None = None) -> Layout:
    """Start the masters, and groups of `servers` servers each. The first group gets all shards."""
    masters = _masters(MASTERS, master_arguments(parameters or {}, alone=False))
    *opening, master_clerk = masters.opening
    known = {"masters": masters.peers[0]}
    parts = {gid: [f"kv-{gid}-{number}" for number in range(servers)] for gid in range(FIRST_GID, FIRST_GID + groups)}
    for gid, part in parts.items():
        opening += [Launch("shardkv", name, {"gid": gid, **known, "servers": part}) for name in part]
    opening += [master_clerk, *clerks(known), f"join {FIRST_GID}", "until settled"]
    commands = [*masters.commands, shards, until_settled_]
    peers = [*masters.peers, *parts.values()]
    polls = not masters_push(parameters or {})
    guided = experiments.SHARDKV if polls else experiments.PUSHED
    return Layout(opening, commands, guided, ShardObserver(parts), clerk=known, peers=peers, durable=polls)


LAYOUTS: Final = {"shardmaster": shardmaster, "shardkv": shardkv}
