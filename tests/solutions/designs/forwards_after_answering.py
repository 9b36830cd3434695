"""The primary answers first, and then sends the operations to its backup. Before that, it asks whether the backup is
alive."""

from lab1_pbservice.pbservice.server import PBServer


async def do_batch(self: PBServer) -> None:
    """Execute the next operations, answer them, and only then forward them."""
    backup, batch = self.replica.view.backup, self._next_batch()
    if backup and not await self.forward([]):
        return
    for reply in self.replica.execute(batch):
        self.answer(reply)
    if backup and batch:
        await self.forward(batch)
    if self._queue:
        self._work.set()


PBServer.do_batch = do_batch  # type: ignore[method-assign]
