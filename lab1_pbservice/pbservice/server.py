"""One server of the primary/backup service.

Operations wait in a queue. A single task, `lead`, takes them in batches: it forwards a batch to the backup, executes
it, and answers the clerks. Operations that arrive meanwhile form the next batch. So the backup gets one batch at a
time, and executes the batches in the same order as the primary.

A forwarded batch can fail in three ways:

* No reply comes. The primary sends the same batch again. If the backup has executed it, it recognises the writes.
* The backup has no data, because it is new or has restarted. The primary sends it everything, and then the same batch.
* The backup is in another view. The primary tries again until both are in the same view. They learn of new views from
  the replies to their Pings.

If the view changes meanwhile, the batch stays in the queue. If the server is still the primary, it continues with this
batch in the new view. Otherwise it refuses all waiting requests. A primary without work forwards an empty batch in
every ping interval. So a new backup gets the data even if no clerk sends a request.

Left out on purpose:

* If the primary and the backup are both lost, the service stops, because no other server has the data.
* The view service is a single process. While it is down, no server can take the place of a dead one.
* A new backup gets the whole database at once, and operations wait until it has arrived.
* Timeouts are fixed, like that of the view service. A server whose replies always come later counts as unreachable.
"""

import asyncio
from collections import deque
from itertools import accumulate
from typing import Final

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, Ping, Value
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import (
    Accepted,
    Forward,
    NotBackup,
    NotPrimary,
    NotSynced,
    Read,
    TooLong,
    Transfer,
    Write,
)

PING_TIMEOUT: Final = 2 * PING_INTERVAL
PEER_TIMEOUT: Final = 1.0
"""Seconds that the primary waits for a reply from its backup before it sends the request again."""
RETRY_PAUSE: Final = 0.02
"""Seconds between two tries to reach the backup."""
MAX_BATCH: Final = 4_000_000
"""Once a batch has more characters than this, no more requests are added to it."""

Outcome = Value | Done | TooLong | NotPrimary


class PBServer:
    """One server. The view service decides whether it is primary, backup or idle."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.replica = Replica(host.name, incarnation=host.random.getrandbits(62))
        self._queue: deque[tuple[Read | Write, asyncio.Future[Outcome]]] = deque()
        self._unsent: dict[str | tuple[int, int], asyncio.Future[Outcome]] = {}
        """The outcomes of the requests that were queued after the last batch began. A retry shares such an outcome.

        A Get must not join a batch that has begun: the backup may have confirmed the batch before the Get arrived.
        """
        self._work = asyncio.Event()

    async def run(self) -> None:
        """Run this server forever."""
        await self.host.serve(
            {
                Read: self.operation,
                Write: self.operation,
                Forward: self.replica.forwarded,
                Transfer: self.transferred,
            }
        )
        self.host.spawn(self.lead(), name="lead")
        await every(self.host, PING_INTERVAL, self.ping)

    # --- the view service --------------------------------------------------------------------------------------------

    async def ping(self) -> None:
        """Send a Ping and process the reply. Repeat this until `ping_viewnum` no longer changes."""
        number = None
        while number != self.replica.ping_viewnum:
            number, before = self.replica.ping_viewnum, self.replica.view
            try:
                view = await self.host.call(self.viewserver, Ping(self.host.name, number), timeout=PING_TIMEOUT)
            except CallFailed:
                return
            self.replica.learn(number, view)
            if view != before:
                self.host.log(f"view {view.viewnum}: primary {view.primary}, backup {view.backup or 'none'}")
        self._work.set()

    # --- clerks ------------------------------------------------------------------------------------------------------

    def operation(self, request: Read | Write) -> "NotPrimary | asyncio.Future[Outcome]":
        """Put a clerk's request into the queue. The clerk gets the reply when the request's batch has been executed."""
        if not self.replica.is_primary:
            return NotPrimary()
        key = request.key if isinstance(request, Read) else (request.client, request.seq)
        if key in self._unsent and not self._unsent[key].done():
            return self._unsent[key]
        outcome: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
        self._unsent[key] = outcome
        self._queue.append((request, outcome))
        self._work.set()
        return outcome

    # --- the backup's side -------------------------------------------------------------------------------------------

    def transferred(self, request: Transfer) -> Accepted | NotSynced | NotBackup:
        """Store a part of the primary's data."""
        had_data = self.replica.has_data
        reply = self.replica.transferred(request)
        if self.replica.has_data and not had_data:
            self.host.log(f"has all the data of view {request.viewnum}")
        return reply

    # --- the primary's side ------------------------------------------------------------------------------------------

    async def lead(self) -> None:
        """Execute the queued requests in batches while this server is the primary."""
        while True:
            await self._work.wait()
            self._work.clear()
            self._unsent.clear()
            if not self.replica.is_primary:
                self.refuse_all()
            elif self.replica.acknowledged:
                await self.do_batch()

    def refuse_all(self) -> None:
        """Refuse all waiting requests, so that the clerks ask the view service for the primary."""
        while self._queue:
            self.answer(NotPrimary())

    def answer(self, reply: Outcome) -> None:
        """Answer the first request of the queue, unless its clerk has stopped waiting."""
        _, outcome = self._queue.popleft()
        if not outcome.done():
            outcome.set_result(reply)

    async def do_batch(self) -> None:
        """Let the backup execute the next batch of the queue. Then execute it here, and answer the clerks."""
        view = self.replica.view
        batch = self._next_batch()
        if view.backup and not await self.forward(batch):
            return
        for reply in self.replica.execute(batch):
            self.answer(reply)
        if self._queue:
            self._work.set()  # The next batch need not wait for a Ping.

    def _next_batch(self) -> list[Read | Write]:
        requests = [request for request, _ in self._queue]
        sizes = (len(each.key) + len(each.value) if isinstance(each, Write) else 0 for each in requests)
        sizes_before = accumulate(sizes, initial=0)
        return [request for request, size in zip(requests, sizes_before, strict=False) if size <= MAX_BATCH]

    async def forward(self, batch: list[Read | Write]) -> bool:
        """Let the backup execute a batch, and send it the data first if it has none.

        Returns False if the view changes meanwhile. Then this server may have no data any more, or another role.
        """
        view = self.replica.view
        forward = self.replica.forward(batch)
        requests: list[Forward | Transfer] = [forward]
        while requests:
            try:
                reply = await self.host.call(view.backup, requests[0], timeout=PEER_TIMEOUT)
            except CallFailed:
                reply = None
            if not isinstance(reply, Accepted | NotSynced):
                await self.host.sleep(RETRY_PAUSE)
            if self.replica.view != view:
                return False
            if isinstance(reply, Accepted):
                requests.pop(0)
            elif isinstance(reply, NotSynced):
                requests = [*self.replica.transfer(reply.incarnation), forward]
        return True
