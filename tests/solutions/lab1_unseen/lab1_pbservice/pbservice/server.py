"""One server of the primary/backup service."""

import asyncio
from contextlib import suppress

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, Ping, Value, View

from .messages import Empty, Forward, Operation, Refused, Store, Transfer

TIMEOUT = 0.5
PAUSE = 0.02
BATCH = 16


class PBServer:
    """One server. As primary, it has a single task that sends batches and transfers to the backup."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.view = View(0, "", "")
        self.acknowledged = False
        self.store: Store | None = None
        self.ticket = host.random.getrandbits(62)
        self.queue: list[tuple[Operation, asyncio.Future[Value | Refused]]] = []
        self.wake = asyncio.Event()

    async def run(self) -> None:
        """Run this server forever."""
        await self.host.serve({Operation: self.operation, Forward: self.forward, Transfer: self.transfer})
        self.host.spawn(self._work())
        await every(self.host, PING_INTERVAL, self._tick)

    async def operation(self, request: Operation) -> Value | Refused:
        """Queue a clerk's operation, and wait for its result."""
        if not self._is_serving():
            return Refused()
        result: asyncio.Future[Value | Refused] = asyncio.Future()
        self.queue.append((request, result))
        self.wake.set()
        return await result

    def forward(self, request: Forward) -> Done | Empty | Refused:
        """Execute a batch as backup."""
        if not self._is_backup(request.viewnum):
            return Refused()
        if self.store is None:
            return Empty(self.ticket)
        for op in request.operations:
            self.store.apply(op)
        return Done()

    def transfer(self, request: Transfer) -> Done:
        """Take the data, if this backup is waiting for it."""
        if self._is_backup(request.viewnum) and request.ticket == self.ticket and self.store is None:
            self.store = request.store
            self.host.spawn(self._ping())
        return Done()

    def _is_backup(self, viewnum: int) -> bool:
        return self.view.backup == self.host.name and self.view.viewnum == viewnum

    def _is_serving(self) -> bool:
        return self.view.primary == self.host.name and self.store is not None and self.acknowledged

    def _tick(self) -> None:
        self.host.spawn(self._ping())
        self.wake.set()

    async def _ping(self) -> None:
        number = self.view.viewnum
        if self.store is None and self.view.primary == self.host.name:
            number = 0
        elif self.store is None and self.view.backup == self.host.name:
            number -= 1
        with suppress(CallFailed):
            view = await self.host.call(self.viewserver, Ping(self.host.name, number))
            if view.viewnum > self.view.viewnum:
                self._enter(view)
            elif number == self.view.viewnum:
                self.acknowledged = True

    def _enter(self, view: View) -> None:
        self.view, self.acknowledged = view, False
        if view.primary != self.host.name:
            self.store = None
            return
        if view.viewnum == 1:
            self.store = Store({}, {})
        self._tick()

    async def _work(self) -> None:
        while True:
            if not self.queue:
                await self.wake.wait()
            self.wake.clear()
            batch, self.queue = self.queue[:BATCH], self.queue[BATCH:]
            store = self.store if self._is_serving() else None
            if store is not None and await self._replicate(store, [op for op, _ in batch]):
                for op, result in batch:
                    result.set_result(store.apply(op))
            else:
                for _, result in batch:
                    result.set_result(Refused())

    async def _replicate(self, store: Store, operations: list[Operation]) -> bool:
        """Repeat a batch until the backup confirms it (True) or the view changes (False)."""
        view = self.view
        if not view.backup:
            return True
        while self.view == view:
            with suppress(CallFailed):
                reply = await self.host.call(view.backup, Forward(view.viewnum, operations), TIMEOUT)
                if isinstance(reply, Done):
                    return self.view == view
                if isinstance(reply, Empty):
                    await self.host.call(view.backup, Transfer(view.viewnum, reply.ticket, store), 2 * TIMEOUT)
            await self.host.sleep(PAUSE)
        return False
