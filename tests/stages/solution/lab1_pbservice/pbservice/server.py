"""One server of the primary/backup service: stages 4 to 9.

The primary does one thing at a time: an operation, or a transfer. It executes an operation after its backup has.
"""

import asyncio
from typing import Final, TypeVar

from lab1_pbservice.stage import STAGE

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, Ping, Value, View
from common.wire import Request
from lab1_pbservice.pbservice.messages import CheckBackup, Forward, NeedsData, Operation, Refused, Transfer

R = TypeVar("R")

PAUSE: Final = 0.02
"""Seconds between two tries to reach the backup."""


class PBServer:
    """One server. The view service decides whether it is primary, backup or idle."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.view = View(0, "", "")
        self.values: dict[str, str] = {}
        self.executed: dict[int, int] = {}
        """The duplicate table: for each client, the number of its newest Put or Append."""
        self.lock = asyncio.Lock()
        self.has_data = False
        self.acknowledged = 0
        """The highest number in a Ping that was answered."""
        self.life = host.random.getrandbits(62)

    async def run(self) -> None:
        """Run this server forever."""
        if STAGE < 4:
            raise NotImplementedError("the server is still to be written: lab1_pbservice/pbservice/server.py")
        await self.host.serve(
            {Operation: self.operation, Forward: self.forward, CheckBackup: self.check_backup, Transfer: self.transfer}
        )
        if STAGE >= 7:
            self.host.spawn(self._watch_backup())
        await every(self.host, PING_INTERVAL, self._start_ping)

    def _execute(self, operation: Operation) -> str:
        value = self.values.get(operation.key, "")
        if operation.kind == "get":
            return value
        if STAGE >= 5:
            if operation.number <= self.executed.get(operation.client, 0):
                return ""
            self.executed[operation.client] = operation.number
        self.values[operation.key] = value + operation.value if operation.kind == "append" else operation.value
        return ""

    # --- views

    def _start_ping(self) -> None:
        self.host.spawn(self._ping())

    async def _ping(self) -> None:
        number = self._ping_number()
        try:
            view = await self.host.call(self.viewserver, Ping(self.host.name, number))
        except CallFailed:
            return
        self.acknowledged = max(self.acknowledged, number)
        if view.viewnum > self.view.viewnum:
            self._enter(view)

    def _ping_number(self) -> int:
        if STAGE >= 7 and self.view.backup == self.host.name and not self.has_data:
            return self.view.viewnum - 1
        if STAGE >= 8 and self.view.primary == self.host.name and not self.has_data:
            return 0
        return self.view.viewnum

    def _enter(self, view: View) -> None:
        self.view = view
        if STAGE >= 7 and view.primary != self.host.name:
            self.has_data = False
        if STAGE >= 8:
            if view.primary != self.host.name:
                self.values, self.executed = {}, {}
            elif view.viewnum == 1:
                self.has_data = True

    # --- the primary

    def _is_primary(self) -> bool:
        if STAGE >= 8 and not (self.has_data and self.acknowledged == self.view.viewnum):
            return False
        return self.view.primary == self.host.name

    async def operation(self, request: Operation) -> Value | Refused:
        """Execute an operation of a clerk."""
        async with self.lock:
            while self._is_primary():
                if STAGE < 6 or await self._is_confirmed(request):
                    return Value(self._execute(request))
                if STAGE >= 7:
                    await self._update_backup()
                await self.host.sleep(PAUSE)
        return Refused()

    async def _is_confirmed(self, operation: Operation) -> bool:
        if not self.view.backup:
            return True
        return isinstance(await self._call_backup(Forward(self.view.viewnum, operation)), Done)

    async def _watch_backup(self) -> None:
        """Keep asking, because a backup can restart without a new view."""
        while True:
            async with self.lock:
                is_done = await self._update_backup()
            await self.host.sleep(PING_INTERVAL if is_done else PAUSE)

    async def _update_backup(self) -> bool:
        """Send the data if the backup needs it. Return False if that must be tried again."""
        if not (self._is_primary() and self.view.backup):
            return True
        reply = await self._call_backup(CheckBackup(self.view.viewnum))
        if isinstance(reply, NeedsData):
            transfer = Transfer(self.view.viewnum, reply.life, self.values, self.executed)
            return isinstance(await self._call_backup(transfer), Done)
        return isinstance(reply, Done)

    async def _call_backup(self, request: Request[R]) -> R | None:
        """Return the backup's reply, or None if none came or the view has changed."""
        view = self.view
        try:
            reply = await self.host.call(view.backup, request, timeout=0.5)
        except CallFailed:
            return None
        return reply if self.view == view else None

    # --- the backup

    def _is_backup_of(self, viewnum: int) -> bool:
        return self.view.backup == self.host.name and self.view.viewnum == viewnum

    def forward(self, request: Forward) -> Done | Refused:
        """Execute an operation of the primary."""
        if not self._is_backup_of(request.viewnum) or (STAGE >= 7 and not self.has_data):
            return Refused()
        if STAGE < 7 and request.viewnum > 2:  # only the very first backup can do without a transfer
            return Refused()
        self._execute(request.operation)
        return Done()

    def check_backup(self, request: CheckBackup) -> Done | NeedsData | Refused:
        """Tell the primary whether this server has the data."""
        if not self._is_backup_of(request.viewnum):
            return Refused()
        return Done() if self.has_data else NeedsData(self.life)

    def transfer(self, request: Transfer) -> Done | Refused:
        """Replace this server's data by that of the primary."""
        if not self._is_backup_of(request.viewnum):
            return Refused()
        if STAGE >= 9 and (self.has_data or request.life != self.life):
            return Refused()
        self.values, self.executed, self.has_data = request.values, request.executed, True
        return Done()
