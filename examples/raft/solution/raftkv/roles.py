"""Given: the roles. The harness starts these functions by name."""

from typing import Any

from raft_messages import Appended, AppendEntries, Campaign, GetReport, GetState, Report, SetTimer, State, Submit

from common.clerk import serve_clerk
from common.host import Host
from common.protocol import Done
from raftkv.clerk import Clerk
from raftkv.probes import Tape, puppet
from raftkv.raft import Raft
from raftkv.server import Server


async def peer(host: Host, peers: list[str], snapshot_every: int = 0) -> None:
    """Run a Raft peer with the state machine of the tests."""
    tape = Tape(snapshot_every, lambda index, data: raft.compact(index, data))
    raft = Raft(host, peers, tape)
    leaders: dict[tuple[int, str], None] = {}

    async def append_entries(request: AppendEntries) -> Appended:
        leaders[request.term, request.leader] = None
        return await raft.append_entries(request)

    async def submit(request: Submit) -> int | None:
        return raft.submit(request.command)

    async def get_report(request: GetReport) -> Report:
        now = raft.state()
        known = request if request.life == host.lives else GetReport(host.lives, 0, 0)
        news = tape.applied[known.known_applied :], [*leaders][known.known_leaders :]
        return Report(host.lives, now.role, now.term, *news)

    async def get_state(_: GetState) -> State:
        return raft.state()

    async def set_timer(request: SetTimer) -> Done:
        raft.has_timer = request.is_on
        return Done()

    async def campaign(_: Campaign) -> Done:
        raft.campaign()
        return Done()

    await raft.start()
    watching: dict[Any, Any] = {AppendEntries: append_entries, GetReport: get_report, GetState: get_state}
    await host.serve({**raft.handlers(), **watching, Submit: submit, SetTimer: set_timer, Campaign: campaign})


async def kvserver(host: Host, servers: list[str]) -> None:
    """Run a server of the key/value service."""
    server = Server(host, servers)

    async def get_state(_: GetState) -> State:
        return server.raft.state()

    await server.raft.start()
    await host.serve({**server.raft.handlers(), **server.handlers(), GetState: get_state})


async def clerk(host: Host, servers: list[str]) -> None:
    """Run a client of the key/value service."""
    await serve_clerk(host, Clerk(host, servers))


# The tests that come from lab 2 start the servers as "kvpaxos".
ROLES = {"peer": peer, "puppet": puppet, "kvpaxos": kvserver, "clerk": clerk}
