"""A replica with a disk. It stores the state of its state machine in the Paxos journal."""

import asyncio
from collections.abc import Sequence
from typing import Any, TypeVar

from common.host import Host
from lab2_kvpaxos.durable.paxos import DurablePaxos
from lab2_kvpaxos.paxosrsm.rsm import Copyable, Machine, PaxosRSM

Op = TypeVar("Op")


class DurableRSM(PaxosRSM[Op]):
    """One replica with a disk."""

    paxos: DurablePaxos
    WINDOW = 1  # Larger batches need fewer syncs.

    def __init__(self, host: Host, peers: Sequence[str], machine: Machine[Op], op_type: Any) -> None:
        if not isinstance(machine, Copyable):
            raise TypeError(
                f"A replica with a disk saves the state of its machine. Give {type(machine).__name__} the methods"
                " snapshot() -> bytes and restore(state: bytes)."
            )
        self._state = machine
        self._opened = asyncio.Event()
        super().__init__(host, peers, machine, op_type)

    def _new_paxos(self, peers: Sequence[str]) -> DurablePaxos:
        return DurablePaxos(self.host, peers, self._advance, application=self)

    async def open(self) -> None:
        """Restore the state from the disk."""
        await self.paxos.open()
        if not self._others:  # `_care` does not run, and the disk may have a vote without its decision.
            self._fill_holes()
        self._opened.set()

    def save(self) -> tuple[int, bytes]:
        """Return the number of applied instances, and the state of the machine."""
        return self.applied, self._state.snapshot()

    def load(self, applied: int, state: bytes) -> None:
        """Continue with a state that `save` returned."""
        self._state.restore(state)
        self.applied = applied

    def lacks_state(self) -> bool:
        """Whether this replica needs the state of another one."""
        return self._lacks_state()

    async def _care(self) -> None:
        await self._opened.wait()
        await super()._care()

    def _may_submit(self) -> bool:
        return self.applied > self.paxos.core.lost_up_to
