"""Generated scenarios for the primary/backup service. `lab test --for` plays them, and they give no points."""

from collections.abc import Iterator, Sequence
from types import MappingProxyType
from typing import Final, Literal

from pbservice_helpers import Service
from pbservice_recovery import PingCounts, check_recovery
from pbservice_stage import DEAD_WITHIN, TRANSFER_WITHIN, two_servers_are_silent

from common.protocol import PING_INTERVAL, GetView, View
from labs.testing import ANSWER_WITHIN, Cluster, Message, ProgramStep, StorePlayer, Swarm, graded, step

SUITE = "pbservice"
SERVERS: Final = ("pb-1", "pb-2", "pb-3")
LINKS: Final = (
    *[("primary", "vs")] * 3,
    *[("primary", "backup")] * 3,
    *[("ck-1", "servers")] * 2,
    ("primary", "servers"),
    *[("backup", "primary")] * 2,
    ("backup", "vs"),
    ("primary", "idle"),
    ("servers", "servers"),
    ("servers", "vs"),
    ("old", "servers"),
    ("ck-1", "vs"),
)
"""The callers and callees of the faults, each as often as its weight."""


class PrimaryBackupPlayer(StorePlayer):
    """The view server, up to three servers, and four clerks. ck-3 and ck-4 rarely act, so their view gets old."""

    final_check = "start a backup if needed, read, kill the primary, and read again"
    roles = MappingProxyType(
        {
            "primary": "the primary",
            "backup": "the backup",
            "idle": "the spare server",
            "old": "the old primary",
            "not-old": "all but the old primary",
            "servers": "the servers",
            "all": "",
            "vs": "",
            "ck-1": "",
        }
    )

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.service = Service(cluster)
        self._primaries: list[str] = []
        """The primary of each view that the player has seen."""
        self._latest_view = View(0, "", "")
        self._replied_by: dict[float, str] = {}
        """For each operation, by the time of its call: the last server that has replied to its clerk."""
        cluster.trap_if(self._note_reply)
        self._pings = PingCounts(cluster)

    def _note_reply(self, message: Message) -> bool:
        if message.is_reply and message.src in self.clerks and message.dst in SERVERS:
            for operation in self.cluster.history.in_flight():
                if operation.client == message.src:
                    self._replied_by[operation.call] = message.dst
        return False  # only watch, and catch nothing

    # --- drawing a program -------------------------------------------------------------------------------------------

    def draw(self, swarm: Swarm) -> Iterator[ProgramStep]:
        yield "start", swarm.pick(0, 1, 1, 2, 2, 2, 3, 3, 3)
        yield from self.draw_large_values(swarm, "all")
        yield from swarm.with_extras(swarm.rounds(self._draw_fault, self._draw_event, self._draw_probe))

    def _draw_fault(self, swarm: Swarm) -> Iterator[ProgramStep]:
        parameters = self.cluster.parameters
        if parameters["late_copies_of_requests"] and swarm.chance(0.08):
            yield from self.draw_copied_requests(swarm, "ck-1", "all")
            return
        caller, callee = swarm.pick(*LINKS)
        kind = swarm.pick("partition", "cut", "lose_replies", "hold", "hold_replies", "hold_replies", "late", "copy")
        if callee == "vs" and swarm.chance(0.5):
            kind = "hold_replies"  # events cut such links anyway
        may_copy = parameters["late_copies_of_requests" if caller == "ck-1" else "copies_between_servers"]
        if not may_copy and (kind == "copy" or (kind == "late" and not parameters["timeouts"])):
            kind = "hold"
        yield "fault", kind, caller, callee, swarm.pick("all", "all", "first", "first", "later")
        if swarm.chance(0.5):
            yield ("add",) if callee == "vs" or swarm.chance(0.3) else self.draw_operation(swarm, "all")

    def _draw_event(self, swarm: Swarm) -> Iterator[ProgramStep]:
        victim = swarm.pick("primary", "primary", "backup")
        match swarm.pick("do", "do", "depose", "depose", "depose", "trip", "fail", "fail", "add", "add", "other"):
            case "depose" | "trip" as event:
                yield "fault", swarm.pick("cut", "cut", "hold"), victim, "vs", "all"
                if swarm.chance(0.4):
                    yield "fault", swarm.pick("partition", "hold"), victim, swarm.pick("backup", "servers"), "all"
                yield ("next_view",)
                if event == "trip":
                    yield self.draw_operation(swarm, "not-old")
                    yield "end", victim, "vs", "in_order"
                    yield ("next_view",)
            case "fail":
                yield swarm.pick("kill", "restart", "restart", "pause"), victim
                yield ("next_view",) if swarm.chance(0.7) else ("wait", 0.05)
            case "add":
                yield ("add",)
            case "other":
                yield swarm.pick(("restart_clerk",), ("wait", 0.3), ("wait", 1.2), ("wait", 6), ("pause", "vs"))
        if swarm.chance(0.8):
            yield self.draw_operation(swarm, swarm.pick("not-old", "not-old", "all"))
        if swarm.chance(0.3):
            yield self._draw_stale_operation(swarm)

    def _draw_probe(self, swarm: Swarm) -> Iterator[ProgramStep]:
        if swarm.chance(0.5):
            yield self._draw_stale_operation(swarm)
        yield self.draw_operation(swarm, "all")
        if swarm.chance(swarm.pick(0.0, 0.3, 0.8)):  # a later transfer would hide a write that the backup has missed
            yield swarm.pick("kill", "restart"), "primary"

    def _draw_stale_operation(self, swarm: Swarm) -> ProgramStep:
        return self.draw_operation(swarm, swarm.pick("old", "all"), swarm.pick("get", "get", "append"), clerk=3)

    # --- steps -------------------------------------------------------------------------------------------------------

    @step
    async def start(self, servers: Literal[0, 1, 2, 3]) -> None:
        """Start the service. If it has a server, each clerk appends once, and so learns that pb-1 is primary."""
        parts = ["vs", "pb-1 (primary)", "pb-2 (backup)", "pb-3 (spare)"][: 1 + servers]
        self.say(f"Start {', '.join(parts)}." + (' Each clerk appends its number to "a".' if servers else ""))
        self.service = await Service.start(self.cluster, servers)
        self.servers = ["vs", *SERVERS]
        self.clerks = [f"ck-{number}" for number in range(1, 5)]
        for name in self.clerks:
            ck = await self.service.clerk(name)
            if servers:
                await self.service.append(ck, "a", name[-1])
        if servers and self.cluster.link("pb-1", "vs").tap is None:  # `Service.start` has removed it
            self.cluster.tap("vs")
        await self._view()

    @step
    async def add(self) -> None:
        """Restart a dead server, or else start another one. Give it a few Pings to take a role."""
        if name := next((name for name in SERVERS if not self._runs(name)), ""):
            self.say(f"Start {name}.")
            await self.launch(self._start_server(name))
            await self.cluster.sleep(2.5 * PING_INTERVAL)

    @step
    async def next_view(self) -> None:
        """Wait for a new view and for its servers to hear of it, but only as long as it takes to notice a death."""
        self.say("Wait for the next view.")
        before, end = self._latest_view, self.cluster.now() + DEAD_WITHIN
        while await self._view() == before and self.cluster.now() < end:
            await self.cluster.sleep(PING_INTERVAL / 2)
        await self.cluster.sleep(1.1 * PING_INTERVAL)

    async def names_of(self, role: str) -> Sequence[str]:
        """A vacant role goes to the server that would take it next, so that a fault can await a transfer."""
        view = await self._view()
        primary = view.primary or SERVERS[0]
        spare = [name for name in SERVERS if name not in (primary, view.backup)]
        old = [name for name in self._primaries if name != primary][-1:]
        names = {
            "primary": [primary],
            "backup": [view.backup or spare[0]],
            "idle": spare[-1:],
            "old": old,
            "not-old": [name for name in self.servers if name not in old],
            "servers": list(SERVERS),
            "all": self.servers,
        }
        return names.get(role, [role])

    async def may_kill(self, name: str) -> bool:
        is_too_early = (await self._view()).viewnum <= 1 and not self.cluster.parameters["restarts_in_view_1"]
        return name in SERVERS and not is_too_early

    async def _view(self) -> View:
        if self.is_awake("vs"):
            self._latest_view = self.service.real(await self.cluster.peek("vs", GetView(), ANSWER_WITHIN))
        if self._latest_view.primary:
            self._primaries.append(self._latest_view.primary)
        return self._latest_view

    def _runs(self, name: str) -> bool:
        return name in self.service.servers and self.cluster.running(name)

    async def _start_server(self, name: str) -> None:
        await (self.cluster.restart(name) if name in self.service.servers else self.service.add_server())

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        for name in SERVERS:
            if not self._runs(name) and (name in self.killed or len(self.service.servers) < 2):
                await self._start_server(name)
        await check_recovery(self.service, self.pending, self.keys, await self._excused_primaries(), self._pings)

    async def _excused_primaries(self) -> set[str]:
        """Return the servers with which, as its primary, the service may have stopped for good."""
        parameters = self.cluster.parameters
        lost = {name for name in self.killed if not self._has_the_data_again(name)}
        if (lost and not parameters["acknowledges_at_once"]) or await self._is_deadlocked():
            return {"", *SERVERS}
        return lost | {""} if parameters["restart_may_empty_view"] else lost

    def _has_the_data_again(self, name: str) -> bool:
        """Whether a server has answered an operation that began after its latest death."""
        answered = [each.call for each in self.cluster.history if each.return_ is not None]
        return any(call > self.killed[name] and self._replied_by.get(call) == name for call in answered)

    async def _is_deadlocked(self) -> bool:
        """Whether two servers have stopped pinging. Without rule B12, they may call each other and wait forever."""
        if self.cluster.parameters["timeouts"]:
            return False
        await self.cluster.sleep(TRANSFER_WITHIN)
        return await two_servers_are_silent(self.service)


@graded(part="B+", points=0, within=300.0, rules="B2 B3 B5 B9 B1", player=PrimaryBackupPlayer)
async def test_generated(cluster: Cluster) -> None:
    """Generated scenarios for the primary and its backup.

    Faults of links last while servers are replaced, die or start, and while clerks ask both the new and the old
    primary. Looks for: mistakes that need several events in a certain order.
    """
    await PrimaryBackupPlayer(cluster).play()
