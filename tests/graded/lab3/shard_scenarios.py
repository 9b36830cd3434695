"""The steps of the course's five tests of the sharded service. The suite with disks repeats them.

They use only Join, Leave, Move, Get, Put and Append. Each begins with three groups that have not joined.
"""

from collections.abc import Coroutine
from typing import Any, Final

from shardkv_helpers import A, B, C, Service, expect_value

from common.protocol import Move
from labs.testing import Clerk, about

GROUPS: Final = 3
CLIENTS: Final = 11


async def join_and_leave(service: Service) -> None:
    """Let the groups join and two of them leave. A second after each change, read and write ten keys."""
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "x")
    await service.append(ck, "a", "b")
    await service.check(ck, "a", "xb")
    values = await _put_random(service, ck)
    for change, gid in ((service.join, B), (service.join, C), (service.leave, A), (service.leave, B)):
        await change(gid)
        await service.cluster.sleep(1.0)
        await rewrite(service, ck, values)


async def move_half(service: Service) -> None:
    """Let a second group join, make the first one unreachable, and count the keys that can still be read."""
    cluster = service.cluster
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    await service.join(B)
    await cluster.sleep(5.0 * cluster.patience)
    await service.check_all(ck)
    half = service.shards // 2
    read = await read_without_first_group(service, {key: key for key in service.keys}, enough=half - 1)
    if len(read) not in (half - 1, half):
        with about(servers=service.groups[B]):
            raise AssertionError(
                f"{len(read)} of {service.shards} Gets were answered while group {A} was unreachable, expected "
                f"{half - 1} or {half}. Answered keys: {' '.join(sorted(read)) or 'none'}"
            )


async def read_without_first_group(service: Service, values: dict[str, str], enough: int) -> list[str]:
    """Make the first group unreachable, and ask for each key with a new clerk. Return the keys that are answered.

    This takes ten seconds. The simulation waits less once it has `enough` answers.
    """
    cluster = service.cluster
    readers = [await service.clerk(f"ck-at-{number}") for number in range(len(values))]
    for name in service.groups[A]:
        cluster.deafen(name)
    read: list[str] = []

    async def get(reader: Clerk, key: str) -> None:
        expect_value(reader, key, await reader.get(key), values[key])
        read.append(key)

    gets = cluster.spawn(cluster.gather(*map(get, readers, values, strict=True)))
    end = cluster.now() + 10.0 * cluster.patience
    while not await cluster.finishes(gets, 2.0) and cluster.now() < end:
        if cluster.world == "sim" and len(read) >= enough:
            break
    cluster.cancel(gets)
    return read


async def join_and_leave_with_dead_replicas(service: Service) -> None:
    """Like `join_and_leave`, with one dead server in each group. A group dies two seconds after its Leave."""
    cluster = service.cluster
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "b")
    await service.check(ck, "a", "b")
    for group in service.groups.values():
        await cluster.kill(group[0])
    values = await _put_random(service, ck)
    for gid in (B, C):
        await service.join(gid)
        await cluster.sleep(1.0)
        await rewrite(service, ck, values)
    for gid in (A, B):
        await service.leave(gid)
        await cluster.sleep(2.0 * cluster.patience)
        for name in service.groups[gid][1:]:
            await cluster.kill(name)
        await rewrite(service, ck, values)


async def append_and_move(service: Service) -> None:
    """Let each client append to its own key, read it, and move a random shard, three times."""
    await service.cluster.gather(*await moving_clients(service))


async def moving_clients(service: Service, pause_first: bool = False) -> list[Coroutine[Any, Any, None]]:
    """Let the groups join, and return the clients of `append_and_move`. They pause after each Move, or before it."""
    cluster, random = service.cluster, service.cluster.random
    clerks = [await service.clerk(f"ck-{client}") for client in range(CLIENTS)]
    for client in range(CLIENTS):
        await service.master_clerk(f"mck-{client}")
    await service.join(A, B, C)

    async def run(client: int, ck: Clerk) -> None:
        key, value = str(client), ""
        for _ in range(3):
            more = str(random.getrandbits(20))
            await service.append(ck, key, more)
            value += more
            await service.check(ck, key, value, "no other client writes that key")
            if pause_first:
                await cluster.sleep(random.uniform(0.0, 0.03))
            move = Move(random.randrange(service.shards), random.choice([A, B, C]))
            await service.answer(service.change(move, f"mck-{client}"), f"{move} by mck-{client}")
            if not pause_first:
                await cluster.sleep(random.uniform(0.0, 0.03))

    return [*map(run, range(CLIENTS), clerks, strict=True)]


async def _put_random(service: Service, ck: Clerk) -> dict[str, str]:
    """Put random values to ten random keys. Return them."""
    random = service.cluster.random
    values = {str(random.getrandbits(30)): str(random.getrandbits(30)) for _ in range(10)}
    for key, value in values.items():
        await service.put(ck, key, value)
    return values


async def rewrite(service: Service, ck: Clerk, values: dict[str, str]) -> None:
    """Check that each key still has its value, and then write a new value."""
    for key, value in values.items():
        await service.check(ck, key, value, "that was put before the last change of the configuration")
        values[key] = str(service.cluster.random.getrandbits(30))
        await service.put(ck, key, values[key])
