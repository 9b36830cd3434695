"""Steps A to D in random histories. One real peer lives among played ones, which keep the rules of Raft.

They elect leaders, commit entries, and send their messages late, twice or never. In between, the real peer is a
candidate and a leader. `raft_referee.py` checks all its messages and states, and a failure names the broken rule.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

from raft_following import Following
from raft_leading import SNAPSHOT_EVERY, Leading
from raft_play import Play
from raft_stage import stage

from labs.testing import Cluster, graded

SUITE = "raft"


@asynccontextmanager
async def history(cluster: Cluster, step: str, peers: int) -> AsyncIterator[Leading]:
    """Start a history that needs only the steps up to this one."""
    snapshot_every = SNAPSHOT_EVERY if step >= "D" else 0
    async with stage(cluster, peers, disk=step >= "C", snapshot_every=snapshot_every) as it:
        yield Leading(Following(Play(it, step)))


async def act_out(peer: Leading, *scenes: Callable[[], Awaitable[None]], terms: int) -> None:
    """Play the scenes in random order. Before, between and after them, the played peers lead for some terms."""

    async def follow() -> None:
        for number in range(terms):
            await peer.following.term()
            if peer.play.has_disk and number % 4 == 1:
                await peer.following.overlap()

    await follow()
    for scene in peer.play.random.sample(scenes, len(scenes)):
        await scene()
        await follow()


@graded(part="A", points=2, within=120.0, rules="A1 A2 A3 A4 A5")
async def test_history_of_elections(cluster: Cluster) -> None:
    """One of five peers keeps the rules about terms and votes in a random history.

    Catches: a rule that is missing for one kind of message, or in one state; a vote that does not restart the timer.
    """
    async with history(cluster, "A", 5) as peer:
        await peer.following.only_candidates()
        as_candidate = peer.loses_an_election, peer.is_refused_as_a_candidate
        await act_out(peer, *as_candidate, peer.is_cut_off_as_a_leader, peer.is_refused_as_a_leader, terms=4)


@graded(part="B", points=2, within=120.0, rules="B1 B2 B3 B4 B5 B6 B7")
async def test_history_of_logs(cluster: Cluster) -> None:
    """One of five peers keeps the rules about logs in a random history.

    Catches: a late, repeated or refused request that changes the log; an entry that is committed too early, or never.
    """
    async with history(cluster, "B", 5) as peer:
        as_leader = peer.is_cut_off_as_a_leader, peer.is_refused_as_a_leader, peer.repairs_a_straggler
        await act_out(peer, *as_leader, terms=18)


@graded(part="B", points=1, within=120.0, rules="A1 B5 B6")
async def test_history_of_four_peers(cluster: Cluster) -> None:
    """One of four peers keeps the rules about logs in a random history.

    Catches: a leader that takes half of the peers for a majority; a leader that needs more than a majority.
    """
    async with history(cluster, "B", 4) as peer:
        await act_out(peer, peer.is_cut_off_as_a_leader, peer.repairs_a_straggler, terms=2)


@graded(part="C", points=2, within=180.0, rules="C1 C3")
async def test_history_with_restarts(cluster: Cluster) -> None:
    """A peer keeps its promises in a random history with restarts.

    It dies right after each kind of reply, and gets requests while it saves. Catches: a term, a vote or an entry that
    a message shows before it is synced, also in a refusal; a decision that is out of date after an `await`.
    """
    async with history(cluster, "C", 5) as peer:
        await act_out(peer, peer.is_refused_as_a_leader, peer.repairs_a_straggler, terms=14)


@graded(part="D", points=2, within=180.0, rules="D2 D3 D4")
async def test_history_with_snapshots(cluster: Cluster) -> None:
    """A peer keeps all rules in a random history with snapshots and restarts.

    Catches: a rule about terms, votes, the timer or the disk that is missing for `InstallSnapshot` or its reply; a
    wrong index or term at the end of a snapshot.
    """
    async with history(cluster, "D", 5) as peer:
        as_leader = peer.repairs_a_straggler, peer.has_its_snapshot_refused
        await act_out(peer, *as_leader, peer.loses_an_election, peer.following.only_snapshots, terms=16)
