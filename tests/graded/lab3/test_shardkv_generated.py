"""Generated scenarios for the sharded service. `lab test --for` plays them, and they give no points."""

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final, Literal

from lab3_parameters import calls_time_out, masters_push, plain_changes
from lab3_recovery import check_group_recovery
from shardkv_helpers import A, B, Change, Service

from common.protocol import Join, Leave, Move, Query
from labs.testing import ANSWER_WITHIN, Clerk, Cluster, ProgramStep, StorePlayer, Swarm, graded, step

SUITE = "shardkv"
GroupRole = Literal["owner", "next", "last"]
"""The group that has shard 0 in the newest configuration, and the groups after it. With two, `last` is `next`."""
OFFSETS: Final = {"owner": 0, "next": 1, "last": -1}
PARTS: Final = (*OFFSETS, "masters", "groups")
CHANGE_WITHIN: Final = 0.5
"""Seconds to wait for a change. A fault may block it for longer."""


class GroupsPlayer(StorePlayer):
    """The masters, two or three groups, and four clerks. Programs use the shards 0 and 1.

    A role names a group, or with a number one of its replicas, as in `owner.2`. `groups.2` is that replica of each.
    """

    roles = MappingProxyType(
        {part + replica: "" for part in PARTS for replica in ("", ".0", ".1", ".2")} | {"ck-1": ""}
    )
    final_check = "wait for all moves, and read at each replica"
    service: Service
    reader: Clerk

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self._owners = [A, B]
        """The groups that have last had the shards 0 and 1."""
        self._members = {A, B}
        self._former_members: set[int] = set()

    # --- drawing a program -------------------------------------------------------------------------------------------

    def draw(self, swarm: Swarm) -> Iterator[ProgramStep]:
        yield "start", swarm.pick(1, 1, 1, 3), swarm.pick(1, 3, 3), swarm.pick(1, 3, 3), swarm.pick(0, 0, 0, 1, 1, 3)
        yield from self.draw_large_values(swarm, "groups")
        yield from swarm.with_extras(swarm.rounds(self._draw_fault, self._draw_event, self._draw_operation))

    def _draw_fault(self, swarm: Swarm) -> Iterator[ProgramStep]:
        """Draw a fault, usually with a step that sends something over its links."""
        if swarm.chance(0.08):
            yield from self.draw_copied_requests(swarm, "ck-1", "groups")
            return
        group, other = swarm.pick(("owner", "next"), ("next", "owner"), ("next", "owner"), ("last", "next"))
        replica = group + self._draw_replica(swarm)
        near = replica if swarm.chance(0.3) else group
        links = {
            "group": (near, other),
            "groups": ("groups", "groups"),
            "peers": (replica, group) if swarm.chance(0.5) else (group, replica),
            "masters": ("masters", near) if masters_push(self.cluster.parameters) else (near, "masters"),
            "master": ("masters" + self._draw_replica(swarm), "masters"),
            "clerk": ("ck-1", "owner"),
        }
        target = swarm.pick(*["group"] * 4, *["peers"] * 3, "masters", "masters", "clerk", "clerk", "groups", "master")
        if target == "master" and plain_changes(self.cluster.parameters):
            target = "group"  # a change could be retried, and the masters may detect no duplicates
        kind = swarm.pick("partition", "partition", "cut", "lose_replies", "hold", "hold_replies", "late", "copy")
        if target == "clerk":
            kind = swarm.pick("lose_replies", "lose_replies", "hold_replies", "hold", "late", "copy")
        yield "fault", kind, *links[target], swarm.pick("all", "all", "first", "later")
        if target == "clerk":
            yield self.draw_operation(swarm, "groups", swarm.pick("append", "append", "append", "put"), clerk=1)
        elif target == "peers":
            yield from self._draw_operation(swarm)
        if swarm.chance(0.8):
            yield self._draw_change(swarm)

    def _draw_event(self, swarm: Swarm) -> Iterator[ProgramStep]:
        match swarm.pick(*["change"] * 5, "do", "do", "fail", "other"):
            case "change":
                yield self._draw_change(swarm)
            case "fail":
                part = swarm.pick("owner", "next", "masters")
                may_restart = self.cluster.has_rule("A11" if part == "masters" else "B11")
                restart = "restart" if may_restart and calls_time_out(self.cluster.parameters) else "kill"
                if part != "masters" or not plain_changes(self.cluster.parameters):
                    yield swarm.pick("kill", restart, "pause"), part + self._draw_replica(swarm)
            case "other":
                yield swarm.pick(("retry", "groups", 0.3), ("restart_clerk",), ("wait", 1.2), ("wait", 6))
        if swarm.chance(0.7):
            yield from self._draw_operation(swarm)

    def _draw_replica(self, swarm: Swarm) -> str:
        return swarm.pick(".0", ".1", ".2")

    def _draw_change(self, swarm: Swarm) -> ProgramStep:
        seconds = swarm.pick(0.3, 0.3, 0.3, 0.02, 1.2)
        if swarm.pick("move", "move", "move", "membership") == "move":
            return "move", swarm.pick(0, 0, 0, 1), swarm.pick("next", "next", "last"), seconds
        return "join_or_leave", swarm.pick("owner", "next", "last"), seconds

    def _draw_operation(self, swarm: Swarm) -> Iterator[ProgramStep]:
        yield self.draw_operation(swarm, "groups" + swarm.pick("", "", ".0", ".1", ".2"))

    # --- steps -------------------------------------------------------------------------------------------------------

    @step
    async def start(
        self, masters: Literal[1, 3], first: Literal[1, 3], second: Literal[1, 3], third: Literal[0, 1, 3]
    ) -> None:
        """Start this many masters, and groups of these sizes. The third group does not join yet."""
        sizes = {gid: size for gid, size in enumerate((first, second, third), start=A) if size}
        service = self.service = Service(self.cluster, len(sizes))
        service.masters = service.masters[:masters]
        service.groups = {gid: service.groups[gid][:size] for gid, size in sizes.items()}
        self.keys = [*service.keys[:2], f"{service.keys[0]}b"]
        groups = ", ".join(f"{size} in group {gid}" for gid, size in sizes.items())
        self.say(
            f'Start the servers: {groups}. Group {A} has shard 0 (key "{self.keys[0]}"), and group {B} has shard 1 '
            f'(key "{self.keys[1]}"). Each clerk appends its number to one key.'
        )
        await service.start_all()
        await service.join(A, B)
        owners = (await service.config()).shards
        for shard, gid in enumerate(self._owners):
            if owners[shard] != gid:
                await service.move(shard, gid)
        self.servers = service.servers()
        self.clerks = [f"ck-{number}" for number in range(1, 5)]
        self.reader = await service.clerk("reader")
        for number, name in enumerate(self.clerks):
            await service.append(await service.clerk(name), self.keys[number % 2], name[-1])

    @step
    async def move(self, shard: Literal[0, 1], to: Literal["next", "last"], seconds: float) -> None:
        """Move a shard to a group after its owner, and wait for some seconds. If that group is out, it only joins."""
        gid = self._gid(to, shard)
        if gid in self._members:
            await self._change(Move(shard, gid), f"Move shard {shard} to group {gid}", seconds)
        else:
            await self._join(gid, seconds)

    @step
    async def join_or_leave(self, group: GroupRole, seconds: float) -> None:
        """Let a group leave if it is in the configuration, and else join. Then wait for some seconds."""
        gid = self._gid(group)
        if gid not in self._members:
            await self._join(gid, seconds)
        elif len(self._members) > 1 or not plain_changes(self.cluster.parameters):
            await self._change(Leave(gid), f"Let group {gid} leave", seconds)

    async def _join(self, gid: int, seconds: float) -> None:
        if gid not in self._former_members or self.cluster.has_rule("B14"):
            await self._change(Join(gid, self.service.groups[gid]), f"Let group {gid} join", seconds)

    async def _change(self, change: Change, sentence: str, seconds: float) -> None:
        if self.is_free(self.service.mck):
            self.say(f"{sentence}, and wait for {seconds:g} s.")
            await self.attempt(self.service.mck, self._change_and_look(change), str(change), CHANGE_WITHIN)
            await self.cluster.sleep(seconds)

    async def _change_and_look(self, change: Change) -> None:
        await self.service.change(change)
        if isinstance(change, Join):
            self._members.add(change.gid)
        elif isinstance(change, Leave):
            self._members.remove(change.gid)
            self._former_members.add(change.gid)
        config = await self.cluster.call(self.service.mck, Query(-1), timeout=None)
        for shard, gid in enumerate(config.shards[:2]):
            if gid in self.service.groups:
                self._owners[shard] = gid

    def _gid(self, role: str, shard: int = 0) -> int:
        return A + (self._owners[shard] - A + OFFSETS[role]) % len(self.service.groups)

    async def names_of(self, role: str) -> Sequence[str]:
        part, _, replica = role.partition(".")
        if part in OFFSETS:
            groups = [self.service.groups[self._gid(part)]]
        else:
            groups = {"masters": [self.service.masters], "groups": [*self.service.groups.values()]}.get(part, [[part]])
        if replica:
            return [group[int(replica) % len(group)] for group in groups]
        return [name for group in groups for name in group]

    def in_words(self, names: Sequence[str]) -> str:
        whole = {f"group {gid}": group for gid, group in self.service.groups.items() if set(group).issubset(names)}
        singles = [name for name in names if not any(name in group for group in whole.values())]
        return ", ".join([*singles, *whole])

    def group(self, name: str) -> Sequence[str]:
        return next((group for group in (self.service.masters, *self.service.groups.values()) if name in group), ())

    async def check(self) -> None:
        service = self.service
        await self.is_answered(service.mck, 3 * ANSWER_WITHIN * self.cluster.patience)
        if not self._members and self.is_free(service.mck):
            await service.join(B)
        await check_group_recovery(service, self.pending, self.reader, self.keys)


@graded(part="B+", points=0, within=600.0, rules="B3 B4 B5 B8 B13 B1", player=GroupsPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for groups that move shards.

    Faults of links last while shards move, groups join and leave, servers die, and clerks ask single replicas. Looks
    for: mistakes that need several events in a certain order.
    """
    await GroupsPlayer(cluster).play()
