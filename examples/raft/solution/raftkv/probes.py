"""Given: the code through which the tests watch your Raft and play its peers. You need not read or change it."""

import asyncio
import hashlib
from collections.abc import Callable
from typing import Any

from raft_messages import (
    Answer,
    Appended,
    AppendEntries,
    Applied,
    GetHeard,
    Heard,
    Installed,
    InstallSnapshot,
    RequestVote,
    Vote,
)

from common.host import Host
from common.protocol import Done


class Tape:
    """The state machine of the tests. It notes each call, and its state is a hash of all commands."""

    def __init__(self, snapshot_every: int, compact: Callable[[int, bytes], None]) -> None:
        self.applied: list[Applied] = []
        self._digest = ""
        self._snapshot_every = snapshot_every
        self._compact = compact

    def apply(self, index: int, command: str | None) -> None:
        """Execute the command at this index of the log."""
        self._digest = hashlib.sha256(repr((self._digest, command)).encode()).hexdigest()[:16]
        self.applied.append(Applied(index, command, self._digest))
        if self._snapshot_every and index % self._snapshot_every == 0:
            self._compact(index, self._digest.encode())

    def restore(self, index: int, data: bytes) -> None:
        """Replace the state by a snapshot that includes the commands up to this index."""
        self._digest = data.decode(errors="replace")
        self.applied.append(Applied(index, None, self._digest, is_snapshot=True))


async def puppet(host: Host) -> None:
    """Play a peer. It keeps each request waiting until the test chooses the reply."""
    heard: list[Heard] = []
    answers: list[asyncio.Future[Answer]] = []

    async def hear(request: Heard) -> Answer:
        heard.append(request)
        answers.append(asyncio.get_running_loop().create_future())
        return await answers[-1]

    async def vote(request: RequestVote) -> Vote:
        chosen = await hear(Heard(vote=request))
        return Vote(chosen.term, chosen.yes)

    async def append(request: AppendEntries) -> Appended:
        chosen = await hear(Heard(append=request))
        return Appended(chosen.term, chosen.yes, chosen.retry_from)

    async def install(request: InstallSnapshot) -> Installed:
        return Installed((await hear(Heard(snapshot=request))).term)

    async def get_heard(request: GetHeard) -> list[Heard]:
        return heard[request.known :]

    async def answer(request: Answer) -> Done:
        if not answers[request.number].done():
            answers[request.number].set_result(request)
        return Done()

    handlers: dict[Any, Any] = {RequestVote: vote, AppendEntries: append, InstallSnapshot: install}
    await host.serve(handlers | {GetHeard: get_heard, Answer: answer})
