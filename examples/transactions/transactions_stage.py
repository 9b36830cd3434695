"""Transactions as the stage of a sweep, and all that can happen while a step is stopped."""

from collections.abc import Coroutine, Sequence
from functools import wraps
from types import MappingProxyType
from typing import Any, Final, Self

from shardkv_helpers import A, B, C
from transactions_helpers import LETTERS, Store, WaitingForTransactions, multi_get, multi_put, shard, swap
from transactions_watch import Watch, phase_of

from labs.testing import Clerk, Cluster, Episode, Message, Routine, StoreStage, about, fixture

SOON: Final = 0.35
"""Seconds to wait for an answer or a move, which the stopped step may prevent."""
MOMENT: Final = 0.03
"""Seconds that a request gets to reach a server."""
OUTAGE: Final = 7.0
"""Seconds for which a decision cannot be delivered. This is longer than any timeout that rule T8 allows."""
FIRST: Final = {
    "others_use_the_keys": ("vote", "Commit", "move"),
    "later_transactions_overtake_it": ("vote", "Commit"),
    "the_coordinator_leaves": ("vote",),
    "a_participant_leaves": ("Prepare", "vote", "Commit"),
    "the_smallest_key_moves": ("answer",),
    "the_largest_key_moves": ("answer",),
    "the_groups_are_apart_for_long": ("vote",),
    "the_caller_and_the_clerk_die": ("vote",),
    "the_called_server_is_cut_off": ("answer",),
}
"""For each meanwhile, the held messages with which it can do most harm. The order begins with these episodes."""

Operation = Coroutine[Any, Any, object]


class Transactions(WaitingForTransactions, StoreStage):
    """One master and three groups. Each group has two keys in different shards, and group A has the smallest."""

    episode_rules = MappingProxyType(
        {
            "others_use_the_keys": "T4 T7 T8",
            "later_transactions_overtake_it": "T7 T10",
            "the_coordinator_leaves": "T7 T11",
            "a_participant_leaves": "T10 T11",
            "the_smallest_key_moves": "T3 T5 T11",
            "the_largest_key_moves": "T3 T5 T11",
            "the_groups_are_apart_for_long": "T7 T8 T9",
            "the_caller_and_the_clerk_die": "T4 T9",
            "the_called_server_is_cut_off": "T2 T4 T9",
        }
    )

    watch: Watch

    def __init__(self, cluster: Cluster, replicated: Sequence[int]) -> None:
        super().__init__(cluster)
        self.store = store = Store(cluster, 3)
        store.masters = store.masters[:1]
        store.groups = {gid: names if gid in replicated else names[:1] for gid, names in store.groups.items()}
        self.keys_at: dict[int, list[str]] = {}
        """The two keys with which each group begins."""
        self.keys: list[str] = []
        """The keys of the swept action."""
        self._is_move = False
        self._others: list[Clerk] = []
        self._spare: list[str] = []

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, replicated: Sequence[int] = ()) -> Self:
        """Start the service, and write all keys. The `replicated` groups have three servers, and the others one."""
        stage = cls(cluster, replicated)
        store = stage.store
        await store.open()
        for gid, letters in zip(store.groups, LETTERS, strict=True):
            first = await store.key_at(gid, letters)
            stage.keys_at[gid] = [first, await store.key_at(gid, letters.replace(first, ""))]
        stage.watch = Watch(store)
        await store.write({key: f"first {key} " for keys in stage.keys_at.values() for key in keys})
        await store.until_unlocked()
        await cluster.sleep(MOMENT)
        return stage

    def role(self, name: str) -> str:
        if name in self.store.servers():
            return f"a server of {self.store.group_of(name)}"
        return name if name == self.store.ck.name else ""

    def group(self, name: str) -> Sequence[str]:
        return next((names for names in self.store.groups.values() if name in names), ())

    def weight(self, episode: Episode, is_routine: bool) -> float:
        step = episode.step
        if step.caller == step.callee or is_routine:
            return 0.1
        if step.caller == self.store.ck.name:
            kind = "answer" if step.is_reply else "operation"
        elif self._is_move:
            kind = "move"
        elif step.callee.endswith(str(C)):
            kind = "second participant"
        elif step.is_reply:
            kind = "vote" if phase_of(step.method) == "Prepare" else "confirmation"
        else:
            kind = phase_of(step.method)
        return 100.0 if episode.trap == "held" and kind in FIRST[episode.meanwhile] else 1.0

    async def situation(self) -> str:
        return await self.store.situation()

    # --- actions -----------------------------------------------------------------------------------------------------

    async def multi_put(self, *keys: str) -> None:
        """Let `ck` begin a MultiPut."""
        await self._begin(multi_put(self.store.ck, {key: f"second {key} " for key in keys}), "MultiPut", *keys)

    async def multi_get(self, *keys: str) -> None:
        """Let `ck` begin a MultiGet."""
        await self._begin(multi_get(self.store.ck, *keys), "MultiGet", *keys)

    async def swap(self, first: str, second: str) -> None:
        """Let `ck` begin a Swap."""
        await self._begin(swap(self.store.ck, first, second), "Swap", first, second)

    async def move(self, key: str, gid: int) -> None:
        """Begin to move the shard of a key."""
        self.keys, self._is_move = [key], True
        self.watch.begin()
        await self.store.move(shard(key), gid)

    async def _begin(self, operation: Operation, what: str, *keys: str) -> None:
        self.keys = sorted(keys)
        self.watch.begin()
        await self.attempt(self.store.ck.name, operation, f"{what} of {list(keys)}")

    async def play(self, action: Operation, *meanwhiles: Routine) -> None:
        """Sweep an action, and check the service afterwards."""
        await self.sweep(action, *map(self._watched, meanwhiles), until=self._until_done)
        await self._check()

    def _watched(self, meanwhile: Routine) -> Routine:
        """Before a meanwhile, copies of older requests arrive. The locks must outlast both."""

        @wraps(meanwhile)
        async def watched() -> None:
            if self._is_move:
                await self.store.give_time(SOON)  # so that all groups hear of the move
            await self._deliver_again(self.watch.requests(self.watch.earlier))
            holders = [gid for gid in self.keys_at if self.watch.must_hold_locks(gid)]
            with about(rules="T7 T13"):  # the meanwhile has not begun, so it cannot be the cause
                await self._check_locked(holders)
            await meanwhile()
            await self._check_locked(holders)

        return watched

    async def _until_done(self) -> None:
        await self.finish_all()
        await (self.store.give_time(3 * SOON) if self._is_move else self.store.until_unlocked())

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def others_use_the_keys(self) -> None:
        """Rivals need a key of the action after a free one: within a group, as participant, and as coordinator.

        Catches: code that checks or locks only one of its keys or shards; a late message that undoes newer locks or
        writes.
        """
        at_a, at_b = (max(self._keys_in(gid) or self.keys) for gid in (A, B))
        was_locked = self.watch.must_hold_locks(A)
        swapper = await self._free_clerk()
        if await self.attempt(swapper.name, swap(swapper, self._spare_key(A), at_a), f"Swap with {at_a!r}", MOMENT):
            with about(asked=swapper.name, key=at_a):
                assert not (was_locked and self.watch.must_hold_locks(A)), (
                    f"a Swap with {at_a!r} was answered while group {A} had to protect that key (rule T7)"
                )
        await self._read(self._spare_key(A), self._spare_key(B), at_b)
        await self._read(self._spare_key(B), at_b, self._spare_key(C))
        await self._read(self._spare_key(B), at_b)
        await self.write(await self._free_clerk(), at_b, MOMENT)

    async def later_transactions_overtake_it(self) -> None:
        """Let later transactions use other keys of the same shards. Then copies of all Prepares arrive.

        Catches: an attempt that is forgotten because later ones have ended; a late Prepare that locks its keys again.
        """
        passing = self.cluster.spawn(self._let_others_pass())
        for gids in [(B, C), (A, C), *[(A, B)] * 12]:
            ck, keys = await self._free_clerk(), [self._spare_key(gid) for gid in gids]
            if not await self.attempt(ck.name, multi_put(ck, {key: key for key in keys}), f"MultiPut of {keys}", SOON):
                break
        await self.cluster.sleep(MOMENT)
        self.cluster.cancel(passing)
        await self._deliver_again(self.watch.requests(self.watch.seen, "Prepare"))

    async def the_coordinator_leaves(self) -> None:
        """Let group A leave, and write one of its keys.

        Catches: a shard that moves while a key in it is locked; a group that drops its attempts when it has left.
        """
        await self.store.leave(A)
        await self._use_moved(max(self._keys_in(A)))

    async def a_participant_leaves(self) -> None:
        """Let group B leave, and write one of its keys.

        Catches: a shard that moves while a key in it is locked; an attempt that is forgotten because the configuration
        has changed.
        """
        await self.store.leave(B)
        await self._use_moved(max(self._keys_in(B)))

    async def the_smallest_key_moves(self) -> None:
        """Move the shard of the smallest key to group C, and let the clerk retry.

        Catches: a retry that the next coordinator executes again, or answers without its values; a shard that moves
        while a key in it is locked.
        """
        await self._move_and_retry(min(self.keys))

    async def the_largest_key_moves(self) -> None:
        """Move the shard of the largest key to group C, and let the clerk retry.

        Catches: an operation that is executed again when its retry needs another group; a shard that moves while a key
        in it is locked.
        """
        await self._move_and_retry(max(self.keys))

    async def the_groups_are_apart_for_long(self) -> None:
        """All messages between groups are lost. Only a Swap of B and C still gets its vote, so it owes a Commit.

        Catches: a coordinator that aborts too early or too late, or stops sending its decision; locks that expire.
        """

        def is_lost(message: Message) -> bool:
            is_spared = message.src in self.store.groups[B] and phase_of(message.method) == "Prepare"
            return self.watch.is_between_groups(message) and not is_spared

        async def lose() -> None:
            while True:
                for message in filter(is_lost, self.cluster.all_held()):
                    message.drop()
                await self.cluster.sleep(MOMENT)

        has_no_vote = self.watch.must_hold_locks(A)
        outage, losing = self.cluster.trap_if(is_lost), self.cluster.spawn(lose())
        ck, keys = await self._free_clerk(), (self.keys_at[B][0], self.keys_at[C][0])
        await self.attempt(ck.name, swap(ck, *keys), f"Swap of {list(keys)}")
        if has_no_vote:
            await self.watch.check_abort()
        await self.cluster.sleep(OUTAGE)
        self.cluster.cancel(losing)
        outage.drop()

    async def the_caller_and_the_clerk_die(self) -> None:
        """Kill the clerk, and the caller of the stopped step if its group has other servers.

        Catches: an attempt that only one server knows, or that only the clerk's retry completes.
        """
        assert self.caught
        self.abandon(self.store.ck.name)
        await self.cluster.kill(self.store.ck.name)
        if len(self.group(self.caught.src)) > 1:
            await self.cluster.kill(self.caught.src)

    async def the_called_server_is_cut_off(self) -> None:
        """The clerk tries the other servers. A key is written there, and then read at the server that is cut off.

        Catches: a vote or an answer that only one server knows; a read from a replica that is out of date.
        """
        assert self.caught
        store, alone = self.store, self.caught.dst
        keys, writer = self.keys_at[store.group_of(alone)], await self._free_clerk()
        await self.cluster.cut_off(alone, self.group(alone))
        for ck in store.ck, writer:
            self.confine(ck.name, *store.masters, *store.servers(alone))
        await self.write(writer, keys[0], 4 * SOON)
        for wanted in keys[:1], keys:
            self.confine((await self._free_clerk()).name, *store.masters, alone)
            await self._read(*wanted)

    def _keys_in(self, gid: int) -> list[str]:
        return [key for key in self.keys if key in self.keys_at[gid]]

    def _spare_key(self, gid: int) -> str:
        """Return a new key in the shard of a group's first key."""
        self._spare.append(f"{self.keys_at[gid][0]}{len(self._spare)}")
        return self._spare[-1]

    async def _free_clerk(self) -> Clerk:
        """Return a clerk other than `ck` that waits for nothing. Start one if necessary."""
        if not any(self.is_free(ck.name) for ck in self._others):
            self._others.append(await self.store.clerk(f"other-{len(self._others) + 1}"))
        return next(ck for ck in self._others if self.is_free(ck.name))

    async def _read(self, *keys: str) -> None:
        ck = await self._free_clerk()
        await self.attempt(ck.name, multi_get(ck, *keys), f"MultiGet of {list(keys)}", MOMENT)

    async def _let_others_pass(self) -> None:
        while True:
            for message in self.cluster.all_held():
                if message is not self.caught:
                    message.release()
            await self.cluster.sleep(MOMENT / 10)

    async def _use_moved(self, key: str) -> None:
        await self.store.give_time(SOON)
        await self.watch.check_moves()
        await self.write(await self._free_clerk(), key, MOMENT)

    async def _move_and_retry(self, key: str) -> None:
        await self.store.move(shard(key), C)
        await self._use_moved(key)
        self.hang_up(self.store.ck.name)

    async def _deliver_again(self, requests: list[Message]) -> None:
        for request in requests:
            request.repeat()
        await self.cluster.sleep(MOMENT)

    # --- checks ------------------------------------------------------------------------------------------------------

    async def _check_locked(self, gids: Sequence[int]) -> None:
        for gid in gids:
            await self.watch.check_locked(gid, self._keys_in(gid))

    async def _check(self) -> None:
        """End all faults. Change the keys, let copies of all requests arrive, and read everything."""
        store, watch = self.store, self.watch
        await self.heal()
        await self.finish_all()
        await store.until_unlocked()
        if not (self.caught or self._is_move):
            watch.check_participants([gid for gid in (B, C) if self._keys_in(gid)])
        seen = watch.earlier + watch.seen
        if not self.cluster.running(store.ck.name):
            store.ck = await self._free_clerk()
        for key in self.keys:
            await store.append(store.ck, key, f"last {key} ")
        for phase in "Prepare", "":  # Prepares first, because a copy of a decision could undo their harm
            await self._deliver_again(watch.requests(seen, phase))
            await store.until_unlocked(f" after late copies of each {phase or 'request'} had arrived (rule T10)")
        await store.read(*(key for keys in self.keys_at.values() for key in keys), *self._spare)
