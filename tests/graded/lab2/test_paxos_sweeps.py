"""Sweeps of Paxos: each kind of message that your solution sends is stopped in turn.

A sweep first watches one agreement without faults. Then it plays episodes, each with new peers: it holds, loses or
repeats one message, or stalls a peer from that message on. Other things happen meanwhile, and then the messages go on.
At the end, every peer proposes. No two peers may ever report different values.
"""

import asyncio
import math
from collections.abc import Sequence
from functools import partial
from itertools import product
from types import MappingProxyType
from typing import Final, Self

from paxos_helpers import Peers

from labs.testing import Cluster, Episode, Faults, Routine, Stage, Trap, fixture, graded

SUITE = "paxos"
SEQ: Final = 1
"""The instance of the swept agreement."""
SOON: Final = 0.15
"""Seconds to wait for a decision that the faults may prevent."""


class Agreement(Stage):
    """Three or five peers. px-0 proposes. Its rival is the last peer."""

    episode_rules = MappingProxyType(
        {
            "a_rival_decides_and_is_cut_off": "A2 A3 A8",
            "a_rival_gets_promises": "A2 A8",
            "a_rival_decides_and_its_voter_restarts": "B6",
            "a_rival_goes_on_to_the_next_instance": "A2 A8 A10",
            "the_proposer_restarts": "A1 B6",
            "the_instance_is_forgotten": "A12",
            "a_rival_decides_with_the_proposers_vote": "A2 A3 A8",
            "ballots_reach_only_some_peers_and_a_loser_retries": "A3 A5",
            "ballots_reach_only_some_peers_and_a_voter_proposes": "A2 A3",
            "ten_seconds_pass": "A5 A9",
            "the_caller_is_cut_off_for_ten_seconds": "A5 A9",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
        }
    )

    def __init__(self, peers: Peers) -> None:
        super().__init__(peers.cluster)
        self.peers = peers
        self.names = peers.names
        self._open_dones: list[asyncio.Task[None]] = []

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, count: int, first: int) -> Self:
        """Start the peers, and let the peer with the number `first` get instance 0 decided."""
        peers = await Peers.start(cluster, count)
        await peers.propose(first, 0, "first")
        await peers.until_decided(0)
        return cls(peers)

    def role(self, name: str) -> str:
        return name if name == "px-0" else "a peer"

    def callee_role(self, caller: str, callee: str) -> str:
        return self.role(callee) if caller == "px-0" else "the others"

    def group(self, name: str) -> Sequence[str]:
        return self.names

    def weight(self, episode: Episode, is_routine: bool) -> float:
        if episode.is_outage and episode.step.caller == "px-0" and not episode.step.is_reply:
            return 100.0
        if episode.meanwhile == self.a_rival_decides_with_the_proposers_vote.__name__:
            return 4.0 if episode.trap == "held" else 0.0  # a peer that stalls cannot vote
        return super().weight(episode, is_routine)

    @property
    def meanwhiles(self) -> list[Routine]:
        """What can happen while a step is stopped, apart from restarts."""
        return [
            self.a_rival_decides_and_is_cut_off,
            self.a_rival_gets_promises,
            self.a_rival_goes_on_to_the_next_instance,
            self.the_instance_is_forgotten,
            self.a_rival_decides_with_the_proposers_vote,
            self.ballots_reach_only_some_peers_and_a_loser_retries,
            self.ballots_reach_only_some_peers_and_a_voter_proposes,
        ]

    async def agree(self) -> None:
        """Let px-0 propose."""
        await self._propose("px-0", SEQ)

    async def until_decided(self) -> None:
        """Wait until px-0 knows the decision."""
        await self.peers.until_decided(SEQ, ["px-0"])

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def a_rival_decides_and_is_cut_off(self) -> None:
        """Let the rival decide without px-0, and cut it off before it can tell anyone. Then its voter proposes.

        Catches: an acceptor that obeys a lower ballot than it has promised; a proposer that ignores an accepted value,
        or counts a reply that is out of date.
        """
        self._cut_off_rival(await self._rival_proposes(SEQ))
        await self.release()
        await self._hope_for("px-0", SEQ)
        await self._propose(self._rivals_side[0], SEQ)
        await self._hope_for(self._rivals_side[0], SEQ)

    async def a_rival_gets_promises(self) -> None:
        """Let the rival get its promises, and hold its next requests back while px-0 goes on.

        Catches: an acceptor that does not keep its promise; a proposer that counts a reply to another ballot.
        """
        rival = self._rivals_side[-1]
        accepts = await self._rival_proposes(SEQ, rounds=1)
        await self.release()
        news = await self.in_rounds(["px-0"], self.names, partial(self._knows, "px-0", SEQ), rounds=4)
        accepts.release()
        await self._hope_for(rival, SEQ)
        news.release()

    async def a_rival_decides_and_its_voter_restarts(self) -> None:
        """Let the rival decide without px-0, cut it off, and restart one of its voters.

        Catches: a peer that votes although it has lost its memory.
        """
        self._cut_off_rival(await self._rival_proposes(SEQ))
        await self.peers.restart(self.names.index(self._rivals_side[0]))
        await self.release()
        await self._hope_for("px-0", SEQ)

    async def a_rival_goes_on_to_the_next_instance(self) -> None:
        """Let the rival decide and propose in the next two instances, while its first announcements are held back.

        Catches: a promise, a vote or an announcement that counts for another instance or ballot than its own.
        """
        rival = self._rivals_side[-1]
        news = await self._rival_proposes(SEQ)
        news.close()  # its first announcements stay held
        self.cluster.heal()
        await self._propose(rival, SEQ + 1)
        await self._hope_for(rival, SEQ + 1)
        await self.release()
        await self._propose(rival, SEQ + 2)
        await self._hope_for("px-0", SEQ + 2)

    async def the_proposer_restarts(self) -> None:
        """Restart px-0, and let it propose another value.

        Catches: a restarted peer that uses a ballot again, or that votes although it has lost its memory.
        """
        await self.peers.restart(0)
        await self._propose("px-0", SEQ)
        await self.release()
        await self._hope_for("px-0", SEQ)

    async def the_instance_is_forgotten(self) -> None:
        """Let the rival propose, and call Done at all peers that know the decision. Then each peer proposes again.

        Catches: a late message that lowers Min, or that brings back a forgotten instance.
        """
        rival = self._rivals_side[-1]
        await self._propose(rival, SEQ)
        await self._hope_for(rival, SEQ)
        for name in await self.peers.knowing(SEQ):
            await self._finish(name, SEQ)
        for seq, name in enumerate(self.names, SEQ + 1):
            await self._propose(name, seq)
            await self._hope_for(name, seq, SOON / 5)

    async def a_rival_decides_with_the_proposers_vote(self) -> None:
        """Let the rival propose to a bare majority that includes px-0, and cut it off.

        Catches: a proposer that goes on with its old ballot as if its own acceptor had not promised a higher one since.
        """
        rivals = self._rivals_side[1:]
        news = await self._rival_proposes(SEQ, side=["px-0", *rivals])
        self.cluster.partition(rivals, [name for name in self.names if name not in rivals])
        news.drop()
        await self.release()
        await self._hope_for("px-0", SEQ)

    async def ballots_reach_only_some_peers_and_a_loser_retries(self) -> None:
        """Let two ballots reach different peers. Then cut px-0 off, so that the other proposer has to try again.

        Catches: a proposer that retries with its earlier value, instead of the one with the highest ballot among the
        new promises.
        """
        accepts = await self._two_partial_ballots(self._rivals_side)
        accepts.drop()
        await self._hope_for(self._rivals_side[-1], SEQ, 2 * SOON)

    async def ballots_reach_only_some_peers_and_a_voter_proposes(self) -> None:
        """Let two ballots reach different peers. Then cut px-0 off, and let a third peer propose.

        Catches: a proposer that adopts an accepted value, but not the one with the highest ballot.
        """
        side = self.names[len(self.names) // 2 + 1 : 0 : -1]  # a solution may treat peers by their order
        await self._two_partial_ballots(side)
        await self._propose(side[0], SEQ)
        await self._hope_for(side[0], SEQ)

    async def _two_partial_ballots(self, side: Sequence[str]) -> Trap:
        """Leave a bare majority without px-0 with two accepted values, of which only the newer one is decided.

        The last peer of this `side` gets its promises, but its next requests miss the first peer. Then px-0 decides
        with that peer and those outside the side, and is cut off. Return the trap with the requests of the loser.
        """
        minority = side[1:]
        loser = minority[-1]
        sent = self.cluster.trap(loser, self.names, count=math.inf, holds=False)

        async def has_promises() -> bool:
            return len({message.method for message in sent.caught}) > 1

        self._reach_only(loser, side)
        proposal = self.cluster.spawn(self._propose(loser, SEQ))
        accepts = await self.in_rounds([loser], self.names, has_promises, rounds=10)
        await proposal
        for message in accepts.held:
            if message.dst in minority:
                message.release()
        self.cluster.partition(["px-0"], minority)
        deciding = self.cluster.spawn(self.in_rounds(["px-0"], self.names, partial(self._knows, "px-0", SEQ)))
        await self.release()
        news = await deciding
        self.cluster.partition([name for name in self.names if name not in side], side)
        news.drop()
        return accepts

    def _reach_only(self, name: str, side: Sequence[str]) -> None:
        self.cluster.partition([name], [other for other in self.names if other not in side])

    @property
    def _rivals_side(self) -> list[str]:
        """A bare majority without px-0. The rival comes last."""
        return self.names[len(self.names) // 2 :]

    async def _rival_proposes(self, seq: int, rounds: float = 10, side: Sequence[str] = ()) -> Trap:
        """Let the rival propose to its side only, until it knows the decision. Return the trap with later requests."""
        rival = self._rivals_side[-1]
        self._reach_only(rival, side or self._rivals_side)
        proposal = self.cluster.spawn(self._propose(rival, seq))
        trap = await self.in_rounds([rival], self.names, partial(self._knows, rival, seq), rounds)
        await proposal
        return trap

    def _cut_off_rival(self, news: Trap) -> None:
        self.cluster.partition(self._rivals_side[-1:], self._rivals_side[:-1])
        news.drop()

    async def _propose(self, name: str, seq: int) -> None:
        await self.peers.propose(self.names.index(name), seq, f"{len(self.peers.proposed.get(seq, []))} by {name}")

    async def _finish(self, name: str, seq: int) -> None:
        """Call Done(seq). Without rule A13, it may wait for a stopped message, and has to return only in `check`."""
        done = self.peers.finish(self.names.index(name), seq)
        if self.cluster.parameters.get("timeouts", True):
            await done
            return
        task = self.cluster.spawn(done)
        self._open_dones.append(task)
        end = self.cluster.now() + SOON / 5
        while not task.done() and self.cluster.now() < end:
            await self.cluster.sleep(0.001)

    async def _knows(self, name: str, seq: int) -> bool:
        return bool(await self.peers.knowing(seq, [name]))

    async def _hope_for(self, name: str, seq: int, within: float = SOON) -> None:
        end = self.cluster.now() + within
        while not await self._knows(name, seq) and self.cluster.now() < end:
            await self.cluster.sleep(0.005)

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults. Let each voter propose wherever it still needs a value, and in a new instance."""
        peers = self.peers
        instances = range(max(peers.proposed) + 2)
        for seq in peers.proposed:
            await peers.knowing(seq)
        await self.heal()
        for task in self._open_dones:
            await task
        self.repeat()
        voters = [name for name in self.names if name not in peers.killed]
        for name in voters if peers.killed else ():  # so a peer that has lost its memory is the first to reply
            self.cluster.tap(name, Faults(delay=0.005))
        for seq, name in product(instances, voters):
            if seq > peers.done[name] and not await self._knows(name, seq):
                await self._propose(name, seq)
                await self._hope_for(name, seq)
                await peers.until_decided(seq, [name])
        for seq in peers.proposed:
            await peers.knowing(seq)
        for number in range(len(self.names)):
            await peers.min(number)


@graded(part="A+", points=1, within=90.0, rules="A2 A3 B6", episodes=45)
async def test_sweep_of_three_peers(cluster: Cluster) -> None:
    """Each step of an agreement of three peers may be stopped while the others go on.

    px-2 got the last instance decided, and px-0 proposes in the next one. Meanwhile, a peer may also restart. Looks
    for: a message from an old ballot that changes what an acceptor remembers; a proposer that counts a reply which is
    out of date; a peer that votes although it has lost its memory.
    """
    stage = await Agreement.start(cluster, 3, first=2)
    restarts = stage.a_rival_decides_and_its_voter_restarts, stage.the_proposer_restarts
    await stage.sweep(stage.agree(), *stage.meanwhiles, *restarts, until=stage.until_decided)
    await stage.check()


@graded(part="A+", points=1, within=90.0, rules="A8 A12", episodes=40)
async def test_sweep_of_five_peers(cluster: Cluster) -> None:
    """Each step of an agreement of five peers may be stopped while the others go on.

    px-0 got the last instance decided, and proposes in the next one. Looks for: a majority that is counted wrongly; a
    proposer that relies on old promises after another peer has taken over; a late message that brings back a forgotten
    instance.
    """
    stage = await Agreement.start(cluster, 5, first=0)
    await stage.sweep(stage.agree(), *stage.meanwhiles, until=stage.until_decided)
    await stage.check()


@graded(part="A+", points=0.5, within=120.0, rules="A5 A9", episodes=3, long=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of an agreement may be stopped for ten seconds.

    Only px-0 proposes. Afterwards, all three peers must learn the decision without another Start. Looks for: a proposer
    that gives up after some tries, or that stops announcing its decision.
    """
    stage = await Agreement.start(cluster, 3, first=2)
    await stage.sweep(stage.agree(), *stage.long_meanwhiles, until=stage.until_decided)
    await stage.peers.until_decided(SEQ)
    await stage.check()
