"""An attack: random faults of servers and links at any time, even several at once.

A storm (`labs/cluster/storm.py`) causes only faults that a service promises to survive. An attack also causes other
faults. So during an attack, a test may only check that no answer is wrong. After the attack, all servers and links work
again. `killed` lists the servers that have lost their memory. From this list, a test decides whether the service
must answer.

If servers have disks, a killed server also loses unsynced data, and disks become slow or fail.
"""

from collections.abc import Sequence
from dataclasses import asdict
from itertools import product
from random import Random
from typing import Any, Final

from labs.cluster.cluster import Cluster
from labs.cluster.disks import DiskFaults
from labs.cluster.faults import Faults
from labs.support.moved_names import add_old_names
from labs.traces.events import EventData

Fault = list[Any]
"""One fault as a JSON value: its kind, its duration in seconds, and the servers or links. `[]` means no fault."""
KINDS: Final = ("kill", "pause", "cut", "hold", "disturb")
FAULT_INTERVALS: Final = (0.05, 0.1, 0.3)
"""Each attack draws one of these as its typical time between two faults, in seconds."""
GAP_EXPONENTS: Final = (-1.5, 0.5)
"""The time between two faults is the pace times 10 to a power in this range: about 0.03 to 3 times the pace."""
DURATION_EXPONENTS: Final = (-2.0, 0.0)
"""A fault lasts 10 to a power in this range: 0.01 to 1 second."""
MAX_DELAY: Final = 0.3
"""The longest delay of a disturbed link or a slow disk, in seconds."""
MAX_FREE_BYTES: Final = 1000
"""A disk that is nearly full has room for fewer bytes than this."""


class Attack:
    """Random faults, several at once, including some that the service need not survive.

    During an attack, a test may only check that no answer is wrong. The seed decides which kinds of fault occur, how
    often, and which server is never killed.
    """

    def __init__(self, cluster: Cluster, servers: Sequence[str], lost_disks: int = 0) -> None:
        """`lost_disks` is the number of servers that may lose their disks, once or several times."""
        self.cluster = cluster
        self.servers = servers
        """The servers that may be killed or paused. All links may fail, including those of clerks and other servers."""
        self.killed: set[str] = set()
        """The servers that were killed at least once, and so have lost their memory."""
        random = self.random = Random(f"attack {cluster.seed}")
        kinds = list(KINDS)
        if any(name in cluster.disks for name in servers):
            kinds.append("disk")
        if lost_disks:
            kinds.append("lose disk")
        # Each attack uses only a random subset of the kinds.
        self._kinds = random.sample(kinds, random.randint(1, len(kinds)))
        self._pace = random.choice(FAULT_INTERVALS)
        self._immortal = random.choice(["", *servers]) if len(servers) > 1 else ""
        """The server that is never killed, or "" if there is none."""
        self._mortal = [name for name in servers if name != self._immortal]
        self.may_lose_disk = random.sample(self._mortal, lost_disks) if lost_disks else []
        """The servers whose disks may be lost."""
        self._paused: set[str] = set()
        self._ends: list[tuple[float, Fault]] = []
        """The faults that have not ended yet, with the time when each ends."""

    async def rage(self, seconds: float) -> None:
        """Attack for this many seconds. Afterwards all servers run and all links work."""
        cluster = self.cluster
        end = cluster.now() + seconds
        while cluster.now() < end:
            await self._end_faults(until=cluster.now())
            await self.strike(cluster.choose("attack", self._draw, []))
            await cluster.sleep(self._pace * 10 ** self.random.uniform(*GAP_EXPONENTS))
        await self._end_faults(until=float("inf"))
        for name in cluster.names:
            cluster.untap(name)

    def _draw(self) -> Fault:
        random = self.random
        kind = random.choice(self._kinds)
        seconds = 10 ** random.uniform(*DURATION_EXPONENTS)
        if kind == "kill":
            return [kind, seconds, random.choice(self._mortal)]
        if kind == "lose disk":
            return [kind, seconds, random.choice(self.may_lose_disk)]
        if kind == "disk":
            name = random.choice(self._mortal)
            return [kind, seconds, name, asdict(self._draw_disk_faults(name))]
        if kind == "pause":
            return [kind, seconds, random.choice(self.servers)]
        names = ["", *self.cluster.names]  # "" stands for every server and clerk
        src = random.choice(names)
        dst = random.choice(names)
        if kind == "disturb":
            return [kind, seconds, src, dst, self.draw_odds().as_dict()]
        return [kind, seconds, src, dst]

    def draw_odds(self) -> Faults:
        """Draw how often a disturbed link loses, duplicates or reorders messages, and how long it delays them."""
        random = self.random

        def zero_or_up_to(limit: float) -> float:
            """Return 0 in half of the cases. Otherwise, the square makes small values more likely than large ones."""
            return random.choice([0.0, limit * random.random() ** 2])

        return Faults(
            request_lost=zero_or_up_to(1.0),
            reply_lost=zero_or_up_to(1.0),
            duplicate=zero_or_up_to(1.0),
            reorder=zero_or_up_to(1.0),
            delay=zero_or_up_to(MAX_DELAY),
        )

    def _draw_disk_faults(self, name: str) -> DiskFaults:
        """Return a random fault of the disk: it is slow, it is nearly full, or its syncs fail."""
        random = self.random
        nearly_full = DiskFaults(capacity=self.cluster.disks[name].size + random.randrange(MAX_FREE_BYTES))
        slow = DiskFaults(delay=MAX_DELAY * random.random() ** 2)
        return random.choice([slow, nearly_full, DiskFaults(sync_fails=True)])

    async def strike(self, fault: Fault) -> None:
        """Begin a fault. Do nothing if it is impossible now: for example, a dead server cannot be killed."""
        cluster = self.cluster
        match fault:
            case ["kill", _, name] if cluster.running(name):
                await self._kill(name)
            case ["lose disk", _, name] if cluster.running(name):
                await self._kill(name)
                cluster.lose_disk(name)
            case ["disk", _, name, faults] if cluster.running(name):
                cluster.disturb_disk(name, DiskFaults(**faults))
            case ["pause", _, name] if cluster.running(name) and name not in self._paused:
                self._paused.add(name)
                cluster.pause(name)
            case ["cut", _, *src_and_dst]:
                for link in self._links(*src_and_dst):
                    cluster.cut(*link)
            case ["hold", _, *src_and_dst]:
                for link in self._links(*src_and_dst):
                    cluster.hold(*link)
            case ["disturb", _, src, dst, faults]:
                for source, target in self._links(src, dst):
                    cluster.tap(target, Faults(**faults), sources=[source])
            case _:
                return
        text = " ".join(map(str, ["attack:", *fault]))
        cluster.record("note", "", text=text, subkind="attack", data=EventData(fault=fault[0]))
        seconds = fault[1]
        self._ends.append((cluster.now() + seconds, fault))

    async def _kill(self, name: str) -> None:
        self.killed.add(name)
        self._paused.discard(name)
        await self.cluster.kill(name)

    async def _revive(self, name: str) -> None:
        """Restart a server that was killed, or that has stopped because its disk failed. Its disk works again."""
        cluster = self.cluster
        if name in cluster.disks:
            cluster.disturb_disk(name)
            if cluster.disks[name].has_failed:  # the server will stop any moment
                await self._kill(name)
        if not cluster.running(name):
            self.killed.add(name)
            await cluster.restart(name)

    async def _end_faults(self, until: float) -> None:
        """End the faults that are due to end at the time `until` or earlier."""
        over = [fault for end, fault in self._ends if end <= until]
        self._ends = [(end, fault) for end, fault in self._ends if end > until]
        for fault in over:
            await self._end(fault)

    async def _end(self, fault: Fault) -> None:
        cluster = self.cluster
        match fault:
            case ["kill" | "lose disk" | "disk", _, name, *_]:
                await self._revive(name)
            case ["pause", _, name] if name in self._paused:
                self._paused.discard(name)
                cluster.resume(name)
            case ["cut", _, *src_and_dst]:
                for link in self._links(*src_and_dst):
                    cluster.join(*link)
            case ["hold", _, *src_and_dst]:
                for link in self._links(*src_and_dst):
                    cluster.release(*link)
            case ["disturb", _, src, dst, _]:
                for source, target in self._links(src, dst):
                    cluster.tap(target, sources=[source])

    def _links(self, src: str, dst: str) -> list[tuple[str, str]]:
        """Return the links from `src` to `dst`. An empty name stands for every server and clerk."""
        sources = [name for name in self.cluster.names if src in ("", name)]
        targets = [name for name in self.cluster.names if dst in ("", name)]
        return [(source, target) for source, target in product(sources, targets) if source != target]


add_old_names(globals())
