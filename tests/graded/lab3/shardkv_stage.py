"""The sharded service as the stage of a sweep, and all that can happen while a step is stopped."""

import math
from collections.abc import Sequence
from types import MappingProxyType
from typing import Final, Self

from shardkv_helpers import A, B, Reports, Service, has_state, shards_of

from labs.testing import Clerk, Cluster, Episode, Routine, Step, StoreStage, fixture

SOON: Final = 0.5
"""Seconds to wait for an answer that needs a move, which the stopped step may prevent."""
MOMENT: Final = 0.015
"""Seconds that a request gets to reach a server that probably cannot answer it."""
POLL: Final = 0.15
"""Seconds in which a group usually hears of a new configuration, or tries the next step of a move."""
MOVED_WITHIN: Final = 3.0
"""Seconds for a whole move without faults, if the groups do not report that it is over. Each pause may be a second."""


class Groups(StoreStage):
    """One master, the groups 100 and 101, and three clerks. The swept shard starts at group 100.

    A group has three servers if its steps are swept, and otherwise one.
    """

    episode_rules = MappingProxyType(
        {
            "others_write_and_read": "B1 B2",
            "the_shard_moves_and_its_old_copy_stays": "B2 B4 B5",
            "the_groups_exchange_shards": "B2 B4 B5",
            "the_clerk_goes_on_and_the_shard_moves_away_and_back": "B2 B5",
            "the_clerk_goes_on_with_other_shards": "B4 B5",
            "the_shard_begins_to_move_back": "B3 B4 B6",
            "the_shard_moves_back_and_begins_to_leave_again": "B3 B4 B6",
            "the_last_group_leaves_and_one_joins": "B4 B7",
            "shards_move_and_the_news_arrives_all_at_once": "B2 B3 B4",
            "a_server_restarts": "B6 B11",
            "ten_seconds_pass": "B4 B5 B12",
            "the_caller_is_cut_off_for_ten_seconds": "B5 B6 B12",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "the_shard_begins_to_move_back": "lost",
            "the_shard_moves_back_and_begins_to_leave_again": "lost",
            "the_last_group_leaves_and_one_joins": "lost",
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
            "the_groups_exchange_shards": "",
            "a_server_restarts": "",
        }
    )

    ck: Clerk
    writer: Clerk
    reader: Clerk
    shard: int
    other: int
    """A shard that starts at group 101."""
    neighbour: int
    """A shard that stays at group 100."""

    def __init__(self, cluster: Cluster, replicated: int) -> None:
        super().__init__(cluster)
        self.service = service = Service(cluster, 2)
        service.masters = service.masters[:1]
        service.groups = {gid: names if gid == replicated else names[:1] for gid, names in service.groups.items()}
        self.replicated = replicated
        self.is_moving = False
        """Whether the action is a move."""
        self._home = A
        """The group of the swept shard in the newest configuration."""
        self._restarted = ""
        self._keys: list[str] = []
        """Further keys that `check` reads."""

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, replicated: int, large: bool = False) -> Self:
        """Start the service. ck-1 writes to both groups, and `reader` learns the configuration.

        If the swept shard is `large`, a solution may move it in several messages.
        """
        stage = cls(cluster, replicated)
        service = stage.service
        await service.start_all(asleep=(A, B))
        if not service.masters_push:  # so the groups find both configurations when they first ask
            await service.join(A, B)
        await cluster.gather(service.start_group(A), service.start_group(B))
        if service.masters_push:
            await service.join(A, B)
        stage.ck, stage.writer, stage.reader = await cluster.gather(*map(service.clerk, ("ck-1", "writer", "reader")))
        config = await service.config()
        stage.shard, stage.other = shards_of(config, A)[0], shards_of(config, B)[-1]
        stage.neighbour = shards_of(config, A, at_least=2)[1]
        for ck, shard in (stage.ck, stage.other), (stage.reader, stage.shard), (stage.ck, stage.shard):
            await stage.write(ck, service.keys[shard])
            await stage.finish_all()
        for number in range(3 if large else 0):
            stage._keys.append(key := f"{stage.key} large {number}")
            await service.put(stage.writer, key, str(number) * 130_000)
        # The messages of the first moves must not be learned as steps of the action. An episode can bear them.
        await service.give_time(SOON if cluster.episode else MOVED_WITHIN)
        if not cluster.episode:
            await cluster.sleep(2 * POLL)  # a server that was in a pause when the move ended may still ask once more
        return stage

    @property
    def key(self) -> str:
        """The key of the swept shard."""
        return self.service.keys[self.shard]

    def role(self, name: str) -> str:
        if name in self.service.servers():
            return f"a server of {self.service.group_of(name)}"
        return "the master" if name in self.service.masters else name if name == "ck-1" else ""

    def group(self, name: str) -> Sequence[str]:
        return next((names for names in self.service.groups.values() if name in names), ())

    def weight(self, episode: Episode, is_routine: bool) -> float:
        step = episode.step
        if episode.meanwhile == self.shards_move_and_the_news_arrives_all_at_once.__name__:
            is_useful = episode.trap == "caller_stalls" and step.is_reply and not is_routine
            if self.is_moving and step.caller == step.callee:  # a move has many such steps, which would push out others
                return 0.2 if is_useful else 0.0
            return 4.0 if is_useful else 0.0
        is_mid_move = "begins" in episode.meanwhile or "stays" in episode.meanwhile
        factor = 2.0 if is_mid_move else 0.6 if "restarts" in episode.meanwhile else 1.0
        if step.callee == "the_master":  # a server that stalls here falls behind the configurations
            if not self.is_moving:
                return 0.0
            return factor * (0.7 if episode.trap == "caller_stalls" and step.is_reply else 0.1)
        if step.caller == step.callee:
            return factor * (0.05 if is_routine else 0.5)
        if episode.is_outage and step.caller != "ck-1" and not step.is_reply:
            return 100.0  # the other group has heard nothing yet
        return factor * (0.2 if episode.trap == "held" and step.caller == "ck-1" else 1.0)

    def is_needed(self, step: Step) -> bool:
        return step.caller == step.callee

    @property
    def during_an_operation(self) -> list[Routine]:
        """What can happen while a step of an operation is stopped."""
        return [
            self.others_write_and_read,
            self.the_groups_exchange_shards,
            self.the_shard_moves_and_its_old_copy_stays,
            self.the_clerk_goes_on_and_the_shard_moves_away_and_back,
            self.the_clerk_goes_on_with_other_shards,
            self.shards_move_and_the_news_arrives_all_at_once,
        ]

    @property
    def during_a_move(self) -> list[Routine]:
        """What can happen while a step of a move is stopped."""
        return [
            self.the_groups_exchange_shards,
            self.the_shard_begins_to_move_back,
            self.the_shard_moves_back_and_begins_to_leave_again,
            self.the_clerk_goes_on_with_other_shards,
            self.shards_move_and_the_news_arrives_all_at_once,
        ]

    async def append_unheard(self) -> None:
        """Let ck-1 append to the swept shard, and lose the reply. The clerk reaches no group until `check`."""
        replies = self.cluster.trap_if(
            lambda each: each.is_reply and each.src == self.ck.name and each.dst in self.service.groups[A]
        )
        await self.write(self.ck, self.key)
        await replies.next(POLL)
        self.confine(self.ck.name, *self.service.masters)
        replies.drop()

    async def move(self) -> None:
        """Begin to move the swept shard to group 101."""
        self.is_moving = True
        await self._move()

    async def until_moved(self) -> None:
        """Give the groups the time to finish the move."""
        await self.service.give_time(MOVED_WITHIN)

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def others_write_and_read(self) -> None:
        """Write to the swept key at another server, and read it at the slow one.

        Catches: a server that answers from an old state, or that takes another operation in the log for its own.
        """
        await self._write(self.key)
        await self._read_at_slow_server()

    async def the_shard_moves_and_its_old_copy_stays(self) -> None:
        """Move the shard, but hold back all that follows its arrival. Then others write and read.

        Catches: a request that is executed on the copy of a shard that is leaving; a retry that the new group executes
        again.
        """

        async def has_arrived() -> bool:
            return has_state(await self.service.look(*self.service.groups[A]), self.shard, "serving")

        await self._move()
        one, other = self.service.groups.values()
        await self.cluster.gather(self.in_rounds(one, other, has_arrived), self.in_rounds(other, one, has_arrived))
        await self.others_write_and_read()

    async def the_groups_exchange_shards(self) -> None:
        """Move a shard to group 100, and the swept shard to the other group. Then others write and read.

        Catches: a request or a transfer that takes effect in a later configuration than it was meant for; two groups
        that wait for each other.
        """
        await self.service.begin_move(self.other, A)
        await self._write(self.service.keys[self.other], A)
        await self._move()
        await self.others_write_and_read()

    async def the_clerk_goes_on_and_the_shard_moves_away_and_back(self) -> None:
        """Let ck-1 turn to other servers, and write to another shard. Then the shard moves twice, and gets writes.

        Catches: an old request that is executed after its shard has returned; a table of executed requests that loses
        an entry in a move.
        """
        self.confine(self.ck.name, *self.service.masters, *self.service.servers(self._slow))
        await self.is_answered(self.ck.name, SOON)
        await self.write(self.ck, self.service.keys[self.other], SOON)
        for _ in range(2):
            await self._move()
            await self._write(self.key)
        await self._read_at_slow_server()

    async def the_clerk_goes_on_with_other_shards(self) -> None:
        """Let ck-1 write at both groups. The shard moves away and back, and each time copies of its requests arrive.

        Catches: a table of executed requests that loses an entry when shards come and go; a late message that undoes
        newer writes.
        """
        servers = self.service.servers(self._slow)
        requests = self.cluster.trap(self.ck.name, servers, count=math.inf, holds=False)
        self.confine(self.ck.name, *self.service.masters, *servers)
        await self.is_answered(self.ck.name, SOON)
        self._keys.append(self.service.keys[self.neighbour])
        for shard in self.neighbour, self.other:
            await self.write(self.ck, self.service.keys[shard], SOON)
        await self.release()
        if not self.is_moving:
            await self._move()
        await self._write(self.key)
        requests.repeat()
        await self._move()
        await self._write(self.key)
        requests.repeat()

    async def shards_move_and_the_news_arrives_all_at_once(self) -> None:
        """Move three shards without the stalled server. Then it gets its group's messages, the newest first.

        Catches: a server that waits for an entry of its log, and then looks at a state that later entries have changed.
        """
        service = self.service

        def has_left(said: Reports) -> bool:
            return not has_state(said, self.shard, "leaving")

        self._keys.append(service.keys[self.neighbour])
        # The moves must be over before ck-1 gives up its call. So the other group must not wait for the slow server,
        # and a write makes its own group choose another leader.
        service.part([self._slow], service.servers(*self.group(self._slow)))
        await self._move()
        await self._write(service.keys[self.neighbour], A)
        await service.begin_move(self.neighbour, B)
        await service.begin_move(self.other, A)
        await self._write(self.key)
        await self._write(service.keys[self.other], A)
        await service.hope_for(has_left, 2 * POLL, self._slow)
        await self.release(newest_first=True)

    async def go_on(self) -> None:
        await self.others_write_and_read()

    async def the_shard_begins_to_move_back(self) -> None:
        """Write at the shard's new group, and begin to move the shard back.

        Catches: a late message of the first move that is taken for one of the second; a group that serves its old copy
        again.
        """
        await self._write(self.key)
        await self._begin_move()

    async def the_shard_moves_back_and_begins_to_leave_again(self) -> None:
        """Move the shard back, and begin to move it away again. It gets a write at each group.

        Catches: data or a confirmation from an earlier move of a shard that is taken for that of a later one.
        """
        await self._write(self.key)
        await self._move()
        await self.the_shard_begins_to_move_back()

    async def the_last_group_leaves_and_one_joins(self) -> None:
        """Let both groups leave, and the shard's first group join again. Then others write and read.

        Catches: a shard that is lost, or goes back to an old copy, when all groups leave during its move.
        """
        await self._write(self.key)
        last, self._home = self._home, A + B - self._home
        await self.service.leave(self._home, last)
        await self.cluster.sleep(POLL)
        await self.service.join(self._home)
        await self.others_write_and_read()

    async def a_server_restarts(self) -> None:
        """Restart the server of the stopped step without its memory, or else another one of its group.

        Catches: a move that depends on the memory of one server; a restarted server that answers from an incomplete
        state.
        """
        await self._write(self.key)
        group = self.service.groups[self.replicated]
        self._restarted = next(name for name in (self._slow, *group) if name in group and name != self.stalled)
        await self.cluster.kill(self._restarted)
        await self.cluster.restart(self._restarted)
        await self._read_at_slow_server()

    @property
    def _slow(self) -> str:
        """The replica whose step is stopped."""
        assert self.caught
        group = self.service.groups[self.replicated]
        return next(name for name in (self.stalled, self.caught.src, self.caught.dst, group[0]) if name in group)

    async def _write(self, key: str, gid: int = 0) -> None:
        """Write at a group, by default that of the swept shard. The answer shows that the key's shard has arrived."""
        servers = [name for name in self.service.groups[gid or self._home] if name != self._slow]
        self.confine(self.writer.name, *self.service.masters, *servers)
        if await self.is_answered(self.writer.name, POLL):
            await self.write(self.writer, key, SOON)

    async def _read_at_slow_server(self) -> None:
        """The reader still knows the first configuration."""
        self.confine(self.reader.name, *self.service.masters, self._slow)
        await self.read(self.reader, self.key, MOMENT)

    async def _move(self) -> None:
        """Move the swept shard to the other group."""
        self._home = A + B - self._home
        await self.service.begin_move(self.shard, self._home)

    async def _begin_move(self) -> None:
        """Move the shard while the slow server is the only one that reaches the other group. Then the step goes on."""
        group = self.service.groups[self.replicated]
        self.service.part([name for name in group if name != self._slow], self.service.servers(*group))
        await self._move()
        await self.cluster.sleep(2 * POLL)
        self.service.part_groups(A, B)  # so the move is still under way when the slow server has caught up
        await self.release()
        await self.cluster.sleep(POLL / 2)

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults, wait for all operations, and read all keys. Then read at each replica, the slow one first."""
        await self.heal()
        for ck in self.ck, self.writer, self.reader:
            self.confine(ck.name, *self.service.masters, *self.service.servers(self._restarted))
        await self.service.finish_moves()
        for key in self.key, self.service.keys[self.other], *self._keys:
            await self.finish_all()
            self.repeat()
            await self.read(self.writer, key)
        await self.finish_all()
        if self.caught and self._home == self.replicated:
            await self._read_at_slow_server()
            await self.is_answered(self.reader.name, POLL)
        self.abandon()
        if not self._restarted and self._home == self.replicated:
            await self.service.read_at_each_replica(self.writer, self.key, within=POLL)
