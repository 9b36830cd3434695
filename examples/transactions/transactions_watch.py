"""Checks that watch a sweep. They rely on the names of the three requests, on GetLocks and on GetShards."""

from collections.abc import Collection
from typing import Final, NamedTuple

from shardkv_helpers import A, state_of
from transactions_helpers import Store, shard
from transactions_messages import GetLocks

from labs.testing import Message, about

ASKS_FOR: Final = 0.9
ABORTS_WITHIN: Final = 6.0
"""The one and the five seconds of rule T8, with some room for timers and for the log."""
MOST_SEEN: Final = 2000
MOST_COPIES: Final = 60
"""Limits for a solution that floods the links."""


def phase_of(method: str) -> str:
    """Return "Prepare", "Commit" or "Abort" for the name of such a request, and otherwise ""."""
    return next((word for word in ("Abort", "Commit", "Prepare") if word in method), "")


class Seen(NamedTuple):
    """A message, and the time at which it was sent."""

    message: Message
    time: float


class Watch:
    """Sees the messages between groups, and those of the clerk `ck`. Group A coordinates the swept transaction."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.cluster = store.cluster
        self.began = 0.0
        """The time at which the swept action began."""
        self.earlier: list[Seen] = []
        self.seen: list[Seen] = []
        """The messages since then."""
        self._gids = {name: store.group_of(name) for name in store.servers()}
        self.cluster.trap_if(self._note)

    def _note(self, message: Message) -> bool:
        is_operation = message.src == self.store.ck.name and message.dst in self._gids
        if (is_operation or self.is_between_groups(message)) and len(self.seen) < MOST_SEEN:
            self.seen.append(Seen(message, self.cluster.now()))
        return False

    def begin(self) -> None:
        """Note that the swept action begins."""
        self.began, self.earlier, self.seen = self.cluster.now(), self.seen, []

    def is_between_groups(self, message: Message) -> bool:
        """Whether a server has called a server of another group."""
        src, dst = self._gids.get(message.src), self._gids.get(message.dst)
        return None not in (src, dst) and src != dst

    def sent(self, phase: str, is_reply: bool = False) -> list[Seen]:
        """Return group A's requests of one phase, or the replies to them."""
        own = [each for each in self.seen if self._gids.get(each.message.src) == A]
        return [each for each in own if (phase_of(each.message.method), each.message.is_reply) == (phase, is_reply)]

    def requests(self, seen: list[Seen], phase: str = "") -> list[Message]:
        """Return the different requests that have arrived, newest first. With a `phase`, return only those of it."""
        arrived = [each for each, _ in seen if not (each.is_reply or each.is_held) and phase in each.method]
        different = {(self._gids[each.dst], each.method, each.text()): each for each in arrived}
        return [*different.values()][:MOST_COPIES][::-1]

    # --- checks ------------------------------------------------------------------------------------------------------

    def check_participants(self, participants: Collection[int]) -> None:
        """Check that a finished transaction has used both phases with its participants, and no other group."""
        asked, told = ({self._gids[each.dst] for each, _ in self.sent(phase)} for phase in ("Prepare", "Commit"))
        with about(servers=self.store.groups[A], rules="T5 T6"):
            assert asked == {*participants} <= told, (
                f"the participants are {sorted(participants)}, but group {A} sent Prepare to {sorted(asked)} and "
                f"Commit to {sorted(told)} (rules T5 and T6)"
            )

    def must_hold_locks(self, gid: int) -> bool:
        """Whether the messages prove that a group still has the locks of the swept transaction's first attempt."""
        votes = [each for each, _ in self.sent("Prepare", is_reply=True)]
        if gid == A:
            is_waiting = bool(self.sent("Prepare")) and all(each.is_held for each in votes)
            return is_waiting and not self.sent("Abort") and self.cluster.now() < self.began + ASKS_FOR
        commits = [each for each, _ in self.sent("Commit") if self._gids[each.dst] == gid]
        has_voted = any(self._gids[each.dst] == gid for each in votes)
        return has_voted and bool(commits) and all(each.is_held for each in commits)

    async def check_locked(self, gid: int, keys: Collection[str]) -> None:
        """Check that a group reports these keys as locked, if it must hold them. Its replicas may lag for a moment."""
        if not all(map(self.cluster.running, self.store.groups[gid])):
            return  # Perhaps only the dead server had applied the locks.
        missing, end = set(keys), self.cluster.now() + ASKS_FOR / 2 * self.cluster.patience
        while missing and self.must_hold_locks(gid):
            asked = self.cluster.now()
            for name in self.store.groups[gid]:
                missing -= {*(await self.cluster.call(name, GetLocks())).keys}
            if missing and asked > end and self.must_hold_locks(gid):
                with about(key=min(missing), servers=self.store.groups[gid]):
                    raise AssertionError(
                        f"no server of group {gid} reports {sorted(missing)} as locked, although it cannot know the "
                        f"decision yet (rules T7 and T13)"
                    )
            await self.cluster.sleep(0.05 if missing else 0)

    async def check_moves(self) -> None:
        """Check that no server has given away the shard of a locked key."""
        config = await self.store.config()
        for name, said in (await self.store.look()).items():
            for key in (await self.cluster.call(name, GetLocks())).keys:
                has_left = said.num == config.num and config.shards[shard(key)] != self._gids[name]
                if has_left and state_of(said, shard(key)) == "gone":
                    with about(asked=name, request="GetLocks", key=key):
                        raise AssertionError(f"{name} reports {key!r} as locked, and its shard as gone (rule T11)")

    async def check_abort(self) -> None:
        """Wait for the Abort of a coordinator that gets no vote. It must come neither too early nor too late."""
        what = f"an Abort from group {A}, which gets no vote and must abort after at most five seconds (rule T8)"
        with about(servers=self.store.groups[A]):
            aborts = await self.cluster.until(lambda: self.sent("Abort"), ABORTS_WITHIN, what)
            waited = aborts[0].time - self.began
            assert waited >= ASKS_FOR, f"group {A} sent Abort after {waited:.2f} s, but must ask for 1 s (rule T8)"
