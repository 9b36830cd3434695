"""Paxos without the first phase: a proposer takes a higher ballot, and asks for votes at once."""

from lab2_kvpaxos.paxos.core import make_ballot
from lab2_kvpaxos.paxos.paxos import Paxos


async def campaign(self: Paxos) -> None:
    """Become the leader without asking anybody."""
    core = self.core
    core.change_ballot(make_ballot((max(core.promised, core.ballot) >> 24) + 1, core.lives, core.me))
    core.promised = core.ballot
    core.promises = {*range(core.size)}
    self._lead()


Paxos._campaign = campaign  # type: ignore[method-assign]
