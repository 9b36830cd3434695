"""Measure ShardKV under load, and while a large shard moves.

Throughput is measured with one group and with two groups. With `--peers`, it is also measured for KVPaxos. This shows
what sharding costs, and whether a second group on the same machine helps.

Then a shard with many keys moves from one group to the other and back. Meanwhile, one client uses that shard, and many
others use other shards of both groups. There are two results: the longest time that the one client had to wait for an
operation, and how much slower the other clients became.
"""

import asyncio
import json
import time
import uuid
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Final

import click
import msgspec
from rich.console import Console
from rich.table import Table

from common.main import new_event_loop
from common.protocol import DEFAULT_SHARDS, GetShards, Join, Move, Query, shard_of
from common.workload import LoadDone, RunLoad
from labs.benchmark import html_charts, kvpaxos
from labs.benchmark.load_generator import (
    KEYS,
    TABLE_WIDTH,
    VALUE_SIZE,
    LoadSettings,
    RunningService,
    Sample,
    Service,
    machine,
    measure,
    summarise,
    tabulate,
)
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.support.text import pluralize

PACKAGE: Final = "lab3_shardkv"
MASTERS: Final = ("sm-0", "sm-1", "sm-2")
GROUPS: Final = (100, 101)
"""The ids of the two groups."""
SETTLE_TIMEOUT: Final = 20.0
"""Seconds to wait until all shards have arrived at their groups."""
MOVE_KEYS: Final = 100_000
"""The number of keys in the shard that moves."""
MOVE_CLERKS: Final = 32
"""The number of clients that use other shards. Half of them use one group, and half the other."""
WARM_UP_SECONDS: Final = 2.0
"""How long all clients work before the shard moves, in seconds."""
SECONDS_BEFORE_MOVE: Final = 1.5
"""The usual rate of the other clients is measured for this many seconds before the move."""
SECONDS_AFTER_MOVE: Final = 3.0
"""How long the clients continue after the start of the move, in seconds."""
SAMPLE_INTERVAL: Final = 0.1
"""The operations of the other clients are counted in intervals of this length, in seconds."""


def servers_of(gid: int) -> list[str]:
    """Return the names of a group's servers."""
    return [f"kv-{gid}-{number}" for number in range(3)]


async def start(cluster: ProcessCluster, groups: Sequence[int]) -> None:
    """Start three masters, these groups with their shards, and the process that makes the load."""
    for name in MASTERS:
        await cluster.start("shardmaster", name, servers=list(MASTERS))
    await cluster.start("masterclerk", "mck", servers=list(MASTERS))
    for gid in groups:
        for name in servers_of(gid):
            await cluster.start("shardkv", name, gid=gid, masters=list(MASTERS), servers=servers_of(gid))
        await cluster.call("mck", Join(gid, servers_of(gid)))
    await settled(cluster, groups)
    await cluster.start("load", "load", masters=list(MASTERS))


async def settled(cluster: ProcessCluster, groups: Sequence[int]) -> None:
    """Wait until every server has exactly the shards that the newest configuration gives to its group."""
    config = await cluster.call("mck", Query(-1))

    async def is_settled() -> bool:
        for gid in groups:
            for name in servers_of(gid):
                reply = await cluster.call(name, GetShards())
                wanted = ["serving" if owner == gid else "gone" for owner in config.shards]
                if reply.num != config.num or [shard.state for shard in reply.shards] != wanted:
                    return False
        return True

    await cluster.until(is_settled, within=SETTLE_TIMEOUT, what="all shards where they belong", every=0.02)


def service(groups: Sequence[int]) -> Service:
    """Describe a service with these groups, for `measure`."""
    names: list[str] = list(MASTERS)
    for gid in groups:
        names += servers_of(gid)
    title = f"shardkv, {pluralize(len(groups), 'group')}"
    return Service(title, PACKAGE, tuple(names), partial(start, groups=groups))


# --- the move --------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class MoveResult:
    """The measurements of one move of a large shard."""

    keys: int
    seconds: float
    """The time from the Move request until all replicas of the old group have deleted the shard."""
    blocked: float
    """The longest time that the client of this shard waited for an operation, in seconds."""
    before: float
    """Operations per second of the other clients before the move."""
    during: float
    """Operations per second of the other clients during the move."""

    @property
    def lost(self) -> float:
        """The share by which the rate of the other clients fell."""
        return 1 - self.during / self.before


@dataclass(frozen=True, slots=True)
class ThroughputSample:
    """The number of operations in an interval of time."""

    began: float
    ended: float
    operations: int


def prefix_of(shard: int) -> str:
    """Return a digit such that all keys that begin with it are in this shard."""
    return next(digit for digit in "0123456789" if shard_of(digit, DEFAULT_SHARDS) == shard)


async def measure_moves(cluster: ProcessCluster, moves: int, say: Callable[[str], None]) -> list[MoveResult]:
    """Move a large shard back and forth between the two groups."""
    config = await cluster.call("mck", Query(-1))
    first, second = GROUPS
    shard = config.shards.index(first)
    # The other clients use two shards that do not move: the next shard of the first group, and one of the second group.
    staying = [config.shards.index(first, shard + 1), config.shards.index(second)]
    # Four load generators: "filler" writes the keys of the moving shard, "user" works in that shard, and the last two
    # work in the staying shards.
    for name in ("filler", "user", "other-0", "other-1"):
        await cluster.start("load", name, masters=list(MASTERS))
    say(f"move: writing {MOVE_KEYS:,} keys")
    await run(cluster, "filler", shard, clerks=128, seconds=0.1, keys=MOVE_KEYS)
    results = []
    for number in range(moves):
        target = second if number % 2 == 0 else first
        results.append(await measure_move(cluster, shard, staying, target, say))
    return results


async def measure_move(
    cluster: ProcessCluster, shard: int, staying: list[int], target: int, say: Callable[[str], None]
) -> MoveResult:
    """Measure one move of the shard while all clients are working."""
    say(f"move: shard {shard} to group {target}")
    intervals: list[ThroughputSample] = []
    finished = asyncio.Event()

    async def use_other_shard(name: str, other_shard: int) -> None:
        while not finished.is_set():
            began = time.perf_counter()
            done = await run(cluster, name, other_shard, MOVE_CLERKS // 2, SAMPLE_INTERVAL)
            intervals.append(ThroughputSample(began, time.perf_counter(), done.operations))

    async def use_moving_shard() -> float:
        """Return the seconds that the slowest operation took."""
        # One long run, so that no operation is missed.
        done = await run(cluster, "user", shard, 1, WARM_UP_SECONDS + SECONDS_AFTER_MOVE)
        finished.set()
        return done.slowest

    async def move() -> tuple[float, float]:
        """Move the shard. Return the times at which the move began and ended."""
        await cluster.sleep(WARM_UP_SECONDS)
        began = time.perf_counter()
        await cluster.call("mck", Move(shard, target))
        await settled(cluster, GROUPS)
        return began, time.perf_counter()

    _, _, slowest, (began, ended) = await asyncio.gather(
        use_other_shard("other-0", staying[0]), use_other_shard("other-1", staying[1]), use_moving_shard(), move()
    )
    reply = await cluster.call(servers_of(target)[0], GetShards())
    return MoveResult(
        keys=reply.shards[shard].keys,
        seconds=ended - began,
        blocked=slowest,
        before=rate(intervals, began - SECONDS_BEFORE_MOVE, began),
        during=rate(intervals, began, ended),
    )


async def run(
    cluster: ProcessCluster, name: str, shard: int, clerks: int, seconds: float, keys: int | None = None
) -> LoadDone:
    """Let the load generator `name` do puts in one shard, with this many clerks.

    The generator first writes every key once. To keep that short, there is by default only one key for each clerk.
    """
    load = RunLoad(clerks, seconds, "put", VALUE_SIZE, keys or clerks, prefix_of(shard))
    return await cluster.call(name, load, timeout=None)


def rate(intervals: Sequence[ThroughputSample], began: float, ended: float) -> float:
    """Return the operations per second between these times.

    If only a part of an interval lies between the two times, the same share of its operations counts.
    """
    count = 0.0
    for interval in intervals:
        overlap = min(ended, interval.ended) - max(began, interval.began)
        count += interval.operations * max(0.0, overlap) / (interval.ended - interval.began)
    return count / (ended - began)


def tabulate_moves(moves: Sequence[MoveResult]) -> Table:
    """Make the table for the terminal."""
    table = Table("keys", "moved in s", "client blocked s", "others before, ops/s", "during", "lost")
    for column in table.columns:
        column.justify = "right"
    for moved in moves:
        table.add_row(
            f"{moved.keys:,}",
            f"{moved.seconds:.2f}",
            f"{moved.blocked:.2f}",
            f"{moved.before:,.0f}",
            f"{moved.during:,.0f}",
            f"{moved.lost:.0%}",
        )
    return table


# --- the command -----------------------------------------------------------------------------------------------------


async def _throughput(plan: LoadSettings, peers: bool, say: Callable[[str], None]) -> list[Sample]:
    """Measure two groups, one group, and with `peers` also KVPaxos."""
    services = [service(GROUPS), service(GROUPS[:1])]
    if peers:
        services.insert(1, kvpaxos.KVPAXOS)
    async with AsyncExitStack() as stack:
        systems: list[RunningService] = []
        for each in services:
            cluster = await stack.enter_async_context(_cluster(each.package))
            await each.start(cluster)
            systems.append(RunningService(each, cluster))
        return await measure(systems, plan, say)


async def _moves(count: int, say: Callable[[str], None]) -> list[MoveResult]:
    async with _cluster(PACKAGE) as cluster:
        await start(cluster, GROUPS)
        return await measure_moves(cluster, count, say)


@asynccontextmanager
async def _cluster(package: str) -> AsyncIterator[ProcessCluster]:
    fork_server = ForkServerClient(package, f"benchmark-{uuid.uuid4().hex}")
    try:
        await fork_server.open()
        async with ProcessCluster(package, fork_server) as cluster:
            yield cluster
    finally:
        fork_server.close()


@click.command(name="shardkv", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--peers", is_flag=True, help="Also measure KVPaxos, which has no shards.")
@click.option("--clerks", multiple=True, type=click.IntRange(1, 1000), default=(1, 8, 32, 128), show_default=True)
@click.option("--rounds", type=click.IntRange(min=0), default=5, show_default=True)
@click.option("--seconds", type=float, default=1.0, show_default=True, help="Length of each measurement.")
@click.option("--moves", type=click.IntRange(min=0), default=4, show_default=True, help="Moves of a large shard.")
@click.option("--json", "json_file", type=click.Path(dir_okay=False, writable=True, path_type=Path))
@click.option("--html", "html_file", type=click.Path(dir_okay=False, writable=True, path_type=Path))
def main(
    peers: bool,
    clerks: tuple[int, ...],
    rounds: int,
    seconds: float,
    moves: int,
    json_file: Path | None,
    html_file: Path | None,
) -> None:
    """Measure ShardKV under load, with one and with two groups, and while a large shard moves."""
    plan = LoadSettings(clerks, rounds, seconds)
    console = Console(width=TABLE_WIDTH)
    facts = machine()
    say = partial(click.echo, err=True)
    with asyncio.Runner(loop_factory=new_event_loop) as runner:
        samples = runner.run(_throughput(plan, peers, say)) if rounds else []
        moved = runner.run(_moves(moves, say)) if moves else []
    rows = summarise(samples)
    if rows:
        console.print(tabulate(rows))
    if moved:
        console.print(tabulate_moves(moved))
    console.print(", ".join(f"{name} {value}" for name, value in facts.items()))
    report = {
        "version": 1,
        "service": "shardkv",
        "taken": time.strftime("%Y-%m-%d %H:%M"),
        "machine": facts,
        "plan": {**asdict(plan), "value_size": VALUE_SIZE, "keys": KEYS, "move_keys": MOVE_KEYS},
        "rows": [asdict(row) for row in rows],
        "samples": [asdict(sample) for sample in samples],
        "moves": [{**asdict(each), "lost": each.lost} for each in moved],
    }
    if html_file is not None:
        html_file.write_text(html_charts.page(report))
    if json_file is not None:
        json_file.write_bytes(msgspec.json.format(json.dumps(report).encode(), indent=1))


if __name__ == "__main__":
    main()
