"""A storm: random faults, one after the other, drawn from the seed."""

from collections.abc import Callable, Sequence
from random import Random
from typing import Any, Final

from labs.cluster import Cluster
from labs.cluster.faults import Faults
from labs.support.moved_names import add_old_names
from labs.support.text import pluralize
from labs.traces.events import EventData

DEATH_DETECTION_TIMEOUT: Final = 2.0
"""The longest time in seconds from the first sign that a server died until its death is detected."""
FAULT_GAP_RANGE: Final = (0.02, 0.3)
"""The shortest and the longest time between two faults, in seconds."""
PAUSE_RANGE: Final = (0.1, 1.2)
"""The shortest and the longest time for which a server is paused, in seconds."""
DOWNTIME_RANGE: Final = (0.0, 1.2)
"""The shortest and the longest time until a killed server is restarted, in seconds."""
MAX_LOSS_PROBABILITY: Final = 0.3
"""The highest probability that a request is lost, and that a reply is lost."""
MAX_DUPLICATE_PROBABILITY: Final = 0.3
"""The highest probability that a request arrives twice."""
MAX_REORDER_PROBABILITY: Final = 0.5
"""The highest probability that a message is reordered."""
MAX_DELAY: Final = 0.03
"""The longest delay that is added to every request, in seconds."""


Fault = list[Any]
"""One fault as a JSON value: its kind, then the servers and other details. An empty list means no fault."""


def fault_name(kind: str) -> str:
    """Return a kind of fault as the user reads it. Saved runs have the kind itself, so that cannot change."""
    return "unreliable links" if kind == "weather" else kind


class Storm:
    """Random faults for some servers: partitions, one-way cuts, lost, duplicate and late messages, pauses, deaths.

    The seed also decides how frequent each kind of fault is, so some storms have almost only one kind. In each group of
    servers, a majority is alive and not paused at any time. Links fail within groups and between them.

    With `restarts`, each killed server is soon started again, with its disk if it has one. Then deaths also hit groups
    of one or two servers, which have no majority in the meantime.
    """

    def __init__(
        self, cluster: Cluster, *groups: Sequence[str], deaths: int = 0, slowness: float = 1.0, restarts: bool = False
    ) -> None:
        self.cluster = cluster
        self.groups = [list(group) for group in groups]
        self.servers = [name for group in self.groups for name in group]
        self.deaths = deaths
        """How many times the storm kills a server. Without `restarts`, it leaves a majority of each group alive."""
        self.restarts = restarts
        self._restart_times: dict[str, float] = {}
        """The killed servers that will be restarted, each with the time of its restart."""
        self.slowness = slowness
        """The time between two faults is multiplied by this."""
        self.random = Random(f"storm {cluster.seed}")
        self._wake_times: dict[str, float] = {}
        """The paused servers, with the time when each continues."""
        draws = [self._partition, self._cut, self._heal, self._weather, self._pause]
        self._weights: dict[Callable[[], Fault], float] = {draw: self.random.random() ** 2 for draw in draws}
        """The methods that draw one kind of fault, each with its weight. The trace shows their names."""
        self._death_times: list[float] = []
        """The times at which servers will be killed, in order."""

    @property
    def survivors(self) -> list[str]:
        """The servers that were not killed."""
        return [name for name in self.servers if self.cluster.running(name)]

    async def rage(self, seconds: float) -> None:
        """Cause faults for this many seconds. Then heal all links and resume paused servers.

        Killed servers stay dead, unless the storm has `restarts`.
        """
        weights = {fault_name(draw.__name__.strip("_")): weight for draw, weight in self._weights.items()}
        mix = ", ".join(f"{name} {weight:.2f}" for name, weight in weights.items())
        text = f"random faults begin, with {pluralize(self.deaths, 'kill')} and these weights: {mix}"
        self.cluster.record("note", "", text=text, subkind="storm")
        end = self.cluster.now() + seconds
        self._death_times = sorted(end - self.random.uniform(0.0, seconds) for _ in range(self.deaths))
        while self.cluster.now() < end:
            self.cluster.check()  # after a crash, there may be no server left that the storm may kill
            self._wake(until=self.cluster.now())
            await self._restart(until=self.cluster.now())
            fault: Fault = self.cluster.choose("storm", self._draw, [])
            if fault:
                await self._strike(*fault)
            await self.cluster.sleep(self.slowness * self.random.uniform(*FAULT_GAP_RANGE))
        self._wake(until=float("inf"))
        await self._restart(until=float("inf"))
        for name in self.servers:
            self.cluster.untap(name)
        self.cluster.heal()

    # --- faults ------------------------------------------------------------------------------------------------------

    async def _strike(self, kind: str, *details: Any) -> None:
        """Carry out a fault, if it is possible. It can be impossible if `lab shrink` has left out earlier faults."""
        cluster = self.cluster
        text = " ".join(["random fault:", fault_name(kind), *map(str, details)])
        cluster.record("note", "", text=text, subkind="storm", data=EventData(fault=kind))
        if kind == "partition":
            cluster.partition(*details)
        elif kind == "cut":
            cluster.cut(*details)
        elif kind == "weather":
            for name in self.servers:
                cluster.tap(name, Faults(**details[0]))
        elif kind == "pause" and details[0] in self._dispensable():
            name, seconds = details
            self._wake_times[name] = cluster.now() + seconds
            cluster.pause(name)
        elif kind == "kill" and cluster.running(details[0]):
            name = details[0]
            # If the group would lose its majority, first bring back the paused servers, and then the dead ones.
            if name not in self._dispensable():
                self._wake(until=float("inf"))
            if self.restarts and name not in self._dispensable():
                await self._restart(until=float("inf"))
            await cluster.kill(name)
            if self.restarts:
                seconds = details[1]
                self._restart_times[name] = cluster.now() + seconds

    def _draw(self) -> Fault:
        if self._death_times and self._death_times[0] <= self.cluster.now():
            self._death_times.pop(0)
            return self._kill()
        [draw] = self.random.choices(list(self._weights), weights=list(self._weights.values()))
        return draw()

    def _partition(self) -> Fault:
        groups: list[list[str]] = [[], [], []]
        for name in self.servers:
            self.random.choice(groups).append(name)
        return ["partition", *groups]

    def _cut(self) -> Fault:
        return ["cut", *self.random.sample(self.servers, 2)] if len(self.servers) > 1 else []

    def _heal(self) -> Fault:
        return ["partition", self.servers]  # a partition with only one group joins all links

    def _weather(self) -> Fault:
        """Draw new probabilities of message faults, for the links to all servers."""
        random = self.random
        faults = Faults(
            request_lost=random.uniform(0.0, MAX_LOSS_PROBABILITY),
            reply_lost=random.uniform(0.0, MAX_LOSS_PROBABILITY),
            duplicate=random.uniform(0.0, MAX_DUPLICATE_PROBABILITY),
            reorder=random.uniform(0.0, MAX_REORDER_PROBABILITY),
            delay=random.choice([0.0, 0.0, random.uniform(0.0, MAX_DELAY)]),  # usually no delay
        )
        return ["weather", faults.as_dict()]

    def _pause(self) -> Fault:
        dispensable = self._dispensable()
        if not dispensable:
            return []
        return ["pause", self.random.choice(dispensable), self.random.uniform(*PAUSE_RANGE)]

    def _kill(self) -> Fault:
        if not self._dispensable():
            self._wake(until=float("inf"))
        candidates = self._dispensable()
        if not self.restarts:
            return ["kill", self.random.choice(candidates)]
        if not candidates:  # any server will do, because `_strike` restarts the dead ones before it kills another
            candidates = self.survivors or self.servers
        return ["kill", self.random.choice(candidates), self.random.uniform(*DOWNTIME_RANGE)]

    def _dispensable(self) -> list[str]:
        """Return the servers that may fail now. If any one of them fails, a majority of its group is still active."""
        dispensable: list[str] = []
        for group in self.groups:
            awake = [name for name in group if self.cluster.running(name) and name not in self._wake_times]
            if len(awake) - 1 > len(group) // 2:
                dispensable += awake
        return dispensable

    async def _restart(self, until: float) -> None:
        """Restart the killed servers whose restart is due at the time `until` or earlier."""
        due = [name for name, restart_at in self._restart_times.items() if restart_at <= until]
        for name in due:
            del self._restart_times[name]
            await self.cluster.restart(name)

    def _wake(self, until: float) -> None:
        """Resume the paused servers whose pause ends at the time `until` or earlier."""
        due = [name for name, wake_at in self._wake_times.items() if wake_at <= until]
        for name in due:
            del self._wake_times[name]
            self.cluster.resume(name)


async def expect_dead(cluster: Cluster, name: str, asked: str) -> None:
    """Check that a server is dead. Call this after it has failed to answer the test, which only a dead one may do."""
    await cluster.until(
        lambda: not cluster.running(name),
        DEATH_DETECTION_TIMEOUT,
        f"{name} to be dead, since it did not answer {asked}",
    )


add_old_names(globals())
