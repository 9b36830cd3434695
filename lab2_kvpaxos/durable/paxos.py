"""The Paxos library for servers with a disk. The package's docstring explains what must be synced when."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, Protocol, cast

import msgspec

from common.host import CallFailed, Host, every
from common.protocol import Done, DoneUpTo
from common.wire import Request, encode
from lab2_kvpaxos.durable.journal import Damaged, Journal
from lab2_kvpaxos.durable.messages import (
    DurableAccept,
    DurablePrepare,
    Entry,
    Image,
    Memory,
    Recall,
    Vouched,
)
from lab2_kvpaxos.durable.peer import DurablePeer
from lab2_kvpaxos.paxos.core import DECIDED
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Decide, Noted, Prepare, Promise, Rejected
from lab2_kvpaxos.paxos.paxos import LAST_PAUSE, PEER_TIMEOUT, Paxos, R

TICK: Final = 0.05
"""Changes that nobody waits for are written after at most this many seconds."""
QUIET: Final = 0.5
"""After this many seconds without a write, even a short journal is replaced by an image."""
SHORT: Final = 1000
"""No new image is written as long as the entries after the old image have fewer bytes than this."""
LONG: Final = 80_000
"""The entries after an image may always have this many bytes.

If they have more, and also more than the image, a new image is written.
"""

_image = msgspec.msgpack.Decoder(Image)
_entry = msgspec.msgpack.Decoder(Entry)


class Application(Protocol):
    """An application that uses the decisions. Its state is part of the journal's image."""

    def save(self) -> tuple[int, bytes]:
        """Return the number of applied instances, and the state that results from them."""

    def load(self, applied: int, state: bytes) -> None:
        """Continue with a state that `save` returned."""

    def lacks_state(self) -> bool:
        """Whether this server needs another server's state. All peers may have forgotten the next instance."""


class NoState:
    """An application that keeps nothing but the decisions themselves."""

    def save(self) -> tuple[int, bytes]:
        """Return an empty state."""
        return 0, b""

    def load(self, applied: int, state: bytes) -> None:
        """Do nothing."""

    def lacks_state(self) -> bool:
        """Return False: this application does not need forgotten instances."""
        return False


class DurablePaxos(Paxos):
    """One Paxos peer with a disk. Call `open` before `host.serve`."""

    core: DurablePeer

    def __init__(
        self,
        host: Host,
        peers: Sequence[str],
        on_decided: Callable[[], None] = lambda: None,
        application: Application | None = None,
    ) -> None:
        super().__init__(host, peers, on_decided)
        assert host.disk is not None, "use the class Paxos for a server without a disk"
        self.core = DurablePeer(self.core.me, self.core.size, host.lives)
        self.handlers = {
            **self.handlers,
            DurablePrepare: lambda request: self._vouch(self._answer(request.prepare)),
            DurableAccept: lambda request: self._vouch(self._answer(request.accept)),
            Decide: self._note,
            Recall: self._recall,
        }
        if application is None:
            self.handlers = {**self.handlers, DoneUpTo: self._done_up_to}
        self._application = application or NoState()
        self._journal = Journal(host.disk)
        self._waiting: list[asyncio.Future[None]] = []
        """One future for each task that waits until its changes are on the disk."""
        self._must_write = asyncio.Event()
        self._needs_image = True
        self._last_write: float
        self._decided_size: int
        """The size of the decided values in the journal's image, in bytes."""

    async def open(self) -> None:
        """Restore the state from the disk. If the disk was lost, ask the other peers in the background."""
        try:
            records = await self._journal.read()
        except Damaged as error:
            self.host.log(f"The journal is damaged: {error}.")
            records = []
        if records:
            self._restore(_image.decode(records[0]), [_entry.decode(record) for record in records[1:]])
        if self.core.lost_memory:
            self.host.log("The disk was lost. This server votes again when a majority of the others has answered.")
            for peer in self._others:
                self.host.spawn(self._remember(peer))
        else:
            await self._begin()

    def done(self, seq: int) -> None:
        """Declare that the application no longer needs these instances. The others learn this after the next write."""
        self.core.finished = max(self.core.finished, seq)

    # --- after a restart ---------------------------------------------------------------------------------------------

    def _restore(self, image: Image, entries: list[Entry]) -> None:
        core = self.core
        core.restore(image, entries)
        self._application.load(image.applied, image.state)
        self._after()
        core.merge_done((entries or [image.entry])[-1].done)
        for peer in self._others:  # They may not know these decisions, and may not hear of them from others.
            core.give_back(peer, [(seq, DECIDED) for seq in core.decided])

    async def _begin(self) -> None:
        """Vote from now on. Before the first answer, write an image of everything that this peer remembers."""
        self.core.lost_memory = False
        self.host.spawn(self._keep_writing(), name="write")
        await self._sync()
        self.host.spawn(every(self.host, TICK, self._tick), name="tick")

    async def _remember(self, peer: int) -> None:
        """Keep asking another peer for its memory until this peer may vote. The other disk may get lost, too."""
        while self.core.lost_memory:
            request = self.core.what_to_recall()
            try:
                memory = await self._caller.call(self.peers[peer], request, timeout=PEER_TIMEOUT)
            except CallFailed:
                memory = None
            if isinstance(memory, Memory) and self.core.lost_memory:
                knows_enough = self.core.remember(peer, memory)
                self._after()  # The application applies what was remembered, and may then need no state.
                if knows_enough and not self._application.lacks_state():
                    self.core.lost_up_to = self.core.highest
                    await self._begin()
                    self.host.log("This server votes again.")
            await self.host.sleep(LAST_PAUSE * (0.5 + self.host.random.random()))

    async def _recall(self, request: Recall) -> Memory | Abstained:
        reply = self.core.recall(request)
        await self._sync()  # If this peer dies now, it must still know which disk was lost.
        return reply

    # --- messages ----------------------------------------------------------------------------------------------------

    async def _done_up_to(self, request: DoneUpTo) -> Done:
        self.done(request.seq)
        await self._sync()  # An application in another process does not say it again after this peer has restarted.
        return Done()

    async def _note(self, request: Decide) -> Noted:
        reply: Noted = self._answer(request)
        await self._sync()  # After this reply, nobody reports these decisions to this peer again.
        return reply

    async def _vouch(self, reply: Promise | Accepted | Rejected | Abstained) -> Vouched:
        if isinstance(reply, Promise | Accepted):
            await self._sync()
        return Vouched(reply, self.core.disks)

    async def _call(self, peer: int, request: Request[R]) -> R:
        durable: DurablePrepare | DurableAccept
        if isinstance(request, Prepare):
            await self._sync()  # This peer has already counted its own promise, so the promise must be durable first.
            durable = DurablePrepare(request)
        elif isinstance(request, Accept):
            durable = DurableAccept(request)
        else:
            return await super()._call(peer, request)
        vouched = await self._caller.call(self.peers[peer], durable, timeout=PEER_TIMEOUT + self.disk_time)
        self.core.hear_of_disks(vouched.disks)  # If a disk was lost, the ballot changes, and the answer does not count.
        self._after()  # Then phase 1 may have to begin again.
        return cast("R", vouched.reply)

    def _is_typical(self, reply: object) -> bool:
        return super()._is_typical(reply.reply if isinstance(reply, Vouched) else reply)

    def _propose(self, accept: Accept) -> None:
        super()._propose(accept)
        self._must_write.set()  # This peer's own vote counts when it is durable.

    # --- writing -----------------------------------------------------------------------------------------------------

    async def _sync(self) -> None:
        """Wait until all changes so far are on the disk."""
        if not self.core.lost_memory:
            durable: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self._waiting.append(durable)
            self._must_write.set()
            await durable

    async def _keep_writing(self) -> None:
        """Write all changes, again and again. Each write includes the changes made during the previous one."""
        while True:
            await self._must_write.wait()
            self._must_write.clear()
            waiting, self._waiting = self._waiting, []
            await self._write()
            for durable in waiting:
                if not durable.done():
                    durable.set_result(None)

    async def _write(self) -> None:
        began = self.host.now()
        if self._needs_image:
            entry = self.core.take_all()
            self._decided_size = self._size_of_decided()
            await self._journal.begin(encode(Image(entry, self.core.lost_up_to, *self._application.save())))
        else:
            entry = self.core.take_changes()
            await self._journal.add(encode(entry))
        self._last_write = self.host.now()
        self.disk_time = 3 * (self._last_write - began)  # A peer may have to finish another write first.
        self._needs_image = self._journal.size > self._journal.first + max(LONG, self._journal.first)
        self.core.written(entry)
        self._after()

    def _tick(self) -> None:
        if self.host.now() > self._last_write + QUIET:
            # A new image needs as much space as the old one, except for the decided values.
            needed = self._journal.first - self._decided_size + self._size_of_decided()
            self._needs_image |= self._journal.size > needed * 1.02 + SHORT
        if self._needs_image or self.core.has_changed:
            self._must_write.set()

    def _size_of_decided(self) -> int:
        return sum(map(len, self.core.decided.values()))
