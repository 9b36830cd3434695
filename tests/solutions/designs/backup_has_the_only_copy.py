"""The primary deletes its data when the backup has it, and lets the backup answer. There is never a second copy."""

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, Value, View
from common.wire import Request
from lab1_pbservice.pbservice.messages import Forward, NotBackup, Read, TooLong, Transfer, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES


class Answer(Request[Value | Done | TooLong | NotBackup]):
    """Execute one operation at the backup. Without a write, it is a Get."""

    viewnum: int
    key: str
    write: Write | None


class Forgetful(PBServer):
    """A server that has data only while it is the backup, or alone."""

    async def run(self) -> None:
        await self.host.serve(
            {
                Read: self.operation,
                Write: self.operation,
                Answer: self.answer_for_primary,
                Forward: self.replica.forwarded,
                Transfer: self.transferred,
            }
        )
        self.host.spawn(self.lead())
        await every(self.host, PING_INTERVAL, self.ping)

    async def do_batch(self) -> None:
        view = self.replica.view
        if not view.backup:
            await super().do_batch()
        elif await self.forward([]):  # the backup has the data now
            self.replica.values.clear()
            self.replica.newest.clear()
            if self._queue:
                await self.pass_on(self._queue[0][0], view)

    async def pass_on(self, operation: Read | Write, view: View) -> None:
        write = operation if isinstance(operation, Write) else None
        self._work.set()
        try:
            reply = await self.host.call(view.backup, Answer(view.viewnum, operation.key, write), timeout=0.5)
        except CallFailed:
            return
        if not isinstance(reply, NotBackup):
            self.answer(reply)

    def answer_for_primary(self, request: Answer) -> Value | Done | TooLong | NotBackup:
        if request.viewnum != self.replica.view.viewnum or not self.replica.has_data:
            return NotBackup()
        return self.replica.execute([request.write or Read(request.key)])[0]


async def pbserver(host: Host, viewserver: str) -> None:
    await Forgetful(host, viewserver).run()


ROLES["pbserver"] = pbserver
