"""The faults that generated scenarios draw for one group of Paxos replicas, whatever service it runs."""

from abc import abstractmethod
from collections.abc import Iterator, Sequence
from types import MappingProxyType

from labs.testing import Player, ProgramStep, Swarm


class ReplicaPlayer(Player):
    """Three or five replicas. A role is the number of one, or `all`. A subclass adds the operations."""

    roles = MappingProxyType(dict.fromkeys(["0", "1", "2", "3", "4", "all", "clerk"], ""))
    has_clerks = True
    duel_probability = 0.15
    count = 3
    """The number of replicas in the program that is being drawn."""

    @abstractmethod
    def draw_request(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        """Draw an operation at the replica with this role."""

    def draw_rival(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        """Draw an operation that competes with those at the other replicas."""
        return self.draw_request(swarm, role)

    def may_restart(self) -> bool:
        """Whether the course's rules let a replica restart."""
        return self.cluster.has_rule("B6")

    def group(self, name: str) -> Sequence[str]:
        return self.servers if name in self.servers else ()

    async def names_of(self, role: str) -> Sequence[str]:
        if role == "clerk":
            return self.clerks[:1]
        return self.servers if role == "all" else self.servers[int(role) : int(role) + 1]

    def draw(self, swarm: Swarm) -> Iterator[ProgramStep]:
        self.count = swarm.pick(3, 3, 3, 3, 5)
        yield "start", self.count
        if swarm.chance(0.5):
            yield from self._draw_any_request(swarm)
        if swarm.chance(self.duel_probability):
            yield from self._draw_duel(swarm)
        else:
            yield from swarm.with_extras(swarm.rounds(self.draw_fault, self._draw_event, self._draw_any_request))

    def _draw_duel(self, swarm: Swarm) -> Iterator[ProgramStep]:
        """Hold all requests between the replicas, and let each rival get through only some phases at some peers."""
        yield "fault", "hold", "all", "all", "all"
        rivals = set()
        for _ in range(swarm.pick(5, 9, 14)):
            one, *voters = map(str, swarm.random.sample(range(self.count), self.count // 2 + 1))
            if one not in rivals:
                rivals.add(one)
                yield from self.draw_rival(swarm, one)
            for voter in voters:
                yield "deliver", one, voter, swarm.pick(1, 1, 2, 2, 3), swarm.pick("all", "newest")
            if swarm.chance(swarm.pick(0.0, 0.0, 0.3)) and self.may_restart():
                yield "restart", voters[0]
            if swarm.chance(swarm.pick(0.0, 0.1, 0.4)):  # lose all that is held, so that the rivals try again
                yield "fault", "hold", "all", "all", "all"
                yield "end", "all", "all", "lost"
                yield "wait", 0.1
        yield "end", "all", "all", swarm.pick("in_order", "reversed", "lost")

    def _draw_replica(self, swarm: Swarm) -> str:
        return str(swarm.random.randrange(self.count))

    def _draw_any_request(self, swarm: Swarm) -> Iterator[ProgramStep]:
        return self.draw_request(swarm, self._draw_replica(swarm))

    def draw_fault(self, swarm: Swarm) -> Iterator[ProgramStep]:
        """Draw a fault, usually with a request that runs into it."""
        one, other = map(str, swarm.random.sample(range(self.count), 2))
        links = {"out": (one, "all"), "in": ("all", one), "one": (one, other), "every": ("all", "all")}
        links["clerk"] = ("clerk", "all") if self.has_clerks else links["out"]
        caller, callee = links[swarm.pick("out", "out", "in", "one", "one", "every", "clerk", "clerk")]
        kind = swarm.pick(
            "partition", "partition", "cut", "lose_replies", "hold", "hold", "hold_replies", "late", "copy"
        )
        yield "fault", kind, caller, callee, swarm.pick("all", "all", "first", "later", "later")
        if swarm.chance(0.8):
            yield from self.draw_request(swarm, one)
        if self.has_clerks and swarm.chance(0.4):
            yield "retry", other, 0.3

    def _draw_event(self, swarm: Swarm) -> Iterator[ProgramStep]:
        match swarm.pick("request", "request", "request", "request", "fail", "clerk", "wait"):
            case "fail":
                restart = "restart" if self.may_restart() else "kill"
                yield swarm.pick("kill", restart, restart, "pause"), self._draw_replica(swarm)
            case "clerk" if self.has_clerks:
                yield ("retry", self._draw_replica(swarm), 0.3) if swarm.chance(0.8) else ("restart_clerk",)
            case "wait":
                yield "wait", swarm.pick(0.3, 0.3, 1.2, 1.2, 6)
        yield from self._draw_any_request(swarm)
