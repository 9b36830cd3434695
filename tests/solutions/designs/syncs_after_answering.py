"""Peers vote first, and then write their votes to the disk."""

from lab2_kvpaxos.durable.paxos import DurablePaxos


async def sync(self: DurablePaxos) -> None:
    """Begin to write, but do not wait for it. The first write after a start is complete, so that the peer can start."""
    if hasattr(self, "_last_write"):
        self._must_write.set()
    else:
        await honest(self)


honest = DurablePaxos._sync
DurablePaxos._sync = sync  # type: ignore[method-assign]
