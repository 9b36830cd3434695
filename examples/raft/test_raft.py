"""Step A: elections. No test in this file needs a log."""

from raft_helpers import ELECTION_WITHIN, POLL, peers
from raft_messages import AppendEntries, RequestVote
from raft_stage import MOMENT, REAL, Call, Stage, about_reply, stage

from labs.testing import Cluster, about, graded

SUITE = "raft"


# --- real peers ------------------------------------------------------------------------------------------------------


@graded(part="A", points=2, within=60.0, rules="A1 A4")
async def test_first_election(cluster: Cluster) -> None:
    """Three peers elect a leader, and keep it.

    Catches: an election that never begins; timeouts that are not random; heartbeats that do not restart the election
    timer.
    """
    async with peers(cluster, 3) as group:
        term = (await group.state(await group.leader())).term
        assert term >= 1, "the leader is in term 0, but the first election is for term 1 (Figure 2)"
        await cluster.sleep(4.0)
        later = (await group.state(await group.leader())).term
        assert later <= term + 2, f"without any failure, the term rose from {term} to {later} (§5.2: heartbeats)"


@graded(part="A", points=2, within=60.0, rules="A1 A3", essential=True)
async def test_no_leader_without_a_majority(cluster: Cluster) -> None:
    """Only a majority elects a leader.

    The leader is cut off and comes back. Then all peers are apart. Catches: a peer that leads without a majority; an
    old leader that does not step down.
    """
    async with peers(cluster, 3) as group:
        first = await group.leader()
        group.cut_off(first)
        await group.leader()
        group.connect(first)
        leader = await group.leader()
        group.cut_off(*group.names)
        await cluster.sleep(MOMENT)  # for votes that are on their way
        await group.look()
        known = set(group.watch.leaders)
        await cluster.sleep(2.0)
        await group.look()
        for term in group.watch.leaders.keys() - known:
            with about(servers=[group.watch.leaders[term]]):
                raise AssertionError(f"{group.watch.leaders[term]} won term {term}, but could reach nobody (§5.2)")
        group.connect(*group.others(leader))
        await group.leader()
        group.connect(leader)
        await group.leader()


@graded(part="A", points=2, within=120.0, rules="A1 A2 A3", symptom="hang")
async def test_many_elections(cluster: Cluster) -> None:
    """Seven peers have a leader while any three are cut off.

    Catches: a candidate that waits for all replies; split votes that repeat for ever.
    """
    async with peers(cluster, 7) as group:
        for _ in range(9):
            await group.leader()
            apart = cluster.random.choices(group.names, k=3)
            group.cut_off(*apart)
            await group.leader()
            group.connect(*apart)
        await group.leader()


# --- one peer among puppets ------------------------------------------------------------------------------------------


@graded(part="A", points=2, within=60.0, rules="A2 A3", symptom="wrong")
async def test_one_vote_in_each_term(cluster: Cluster) -> None:
    """A peer has one vote in each term.

    Catches: a second vote in a term; a higher term that is not adopted first, or does not clear the vote; a vote for a
    candidate of an old term.
    """
    async with stage(cluster) as it:
        for first, second in ("p2", "p3"), ("p3", "p2"):
            term = await it.new_term()
            with about_reply(RequestVote):
                vote = await it.ask_vote(term, first)
                assert vote.granted, (
                    f"{REAL} refused the first candidate of the new term {term} (Figure 2, All Servers)"
                )
                assert vote.term == term, (
                    f"{REAL} granted a vote for term {term}, but replied with term {vote.term} (§5.1)"
                )
                vote = await it.ask_vote(term, second)
                assert not vote.granted, f"{REAL} voted for both {first} and {second} in term {term} (§5.2)"
                vote = await it.ask_vote(term, first)
                assert vote.granted or vote.term > term, (
                    f"{REAL} refused {first}, which had its vote and asked again (Figure 2)"
                )
        term = await it.new_term()
        await it.append((0, 0))
        vote = await it.ask_vote(term - 1, "p3")
        with about_reply(RequestVote):
            assert not vote.granted, f"in term {term}, {REAL} voted for a candidate of term {term - 1} (§5.1)"
            assert vote.term >= term, f"{REAL} replied with term {vote.term} after it had seen term {term} (§5.1)"


@graded(part="A", points=2, within=60.0, rules="A3 A4")
async def test_old_messages_do_not_restart_the_timer(cluster: Cluster) -> None:
    """An old leader and a refused candidate do not hold up an election.

    Catches: an election timer that restarts at every request; a heartbeat of an old term that is accepted.
    """
    async with stage(cluster) as it:
        await it.append((0, 0))
        old = it.term - 1

        async def campaigns() -> bool:
            reply = await cluster.call(REAL, AppendEntries(old, "p3", 0, 0, [], 0))
            with about_reply(AppendEntries):
                assert not reply.success, f"after term {it.term}, {REAL} accepted a leader of term {old} (§5.1)"
            await it.ask_vote(old, "p3")
            return (await it.state()).term > it.term

        what = f"{REAL} to start an election. Refused requests must not restart its timer (Figure 2, Followers)"
        await cluster.until(campaigns, ELECTION_WITHIN, what, POLL)


async def votes_of_next_election(it: Stage, after: int) -> list[Call]:
    """Wait until the real peer has asked all puppets for their votes in a later term. Return a request to each."""
    what = f"{REAL} to ask every peer for its vote in one term after {after}. Each election asks them all (rule A1)"

    async def asked() -> list[Call]:
        calls = [call for call in await it.calls() if isinstance(call.request, RequestVote)]
        term = max((call.request.term for call in calls), default=0)
        each = {call.puppet: call for call in calls if call.request.term == term > after}
        return [*each.values()] if len(each) == len(it.puppets) else []

    return await it.cluster.until(asked, ELECTION_WITHIN, what, POLL)


@graded(part="A", points=2, within=60.0, rules="A1 A5")
async def test_late_votes(cluster: Cluster) -> None:
    """Votes of an earlier election do not count.

    Of five peers, one votes at once. The others vote when the next election has begun, in which one more vote comes.
    Catches: a candidate that does not try again, or keeps its votes; a reply that is used although the term has
    changed since its request.
    """
    async with stage(cluster, 5) as it:
        first, *late = await votes_of_next_election(it, 0)
        await it.answer(first, True)
        again = await votes_of_next_election(it, first.request.term)
        for call in again[1], *late:
            await it.answer(call, True)
        await cluster.sleep(MOMENT)
        state = await it.state()
        assert state.role != "leader", (
            f"{REAL} leads term {state.term}, but no majority has voted for it in that term (§5.2)"
        )


@graded(part="A", points=2, within=60.0, rules="A1", symptom="wrong")
async def test_half_of_the_votes(cluster: Cluster) -> None:
    """Two of four votes are no majority.

    One peer grants all requests, and two refuse them. Catches: a majority that is rounded the wrong way; a refusal that
    counts as a vote; a vote that counts twice.
    """
    async with stage(cluster, 4) as it:
        await votes_of_next_election(it, 0)
        end = cluster.now() + 1.0
        while cluster.now() < end:
            for call in await it.calls():
                if not call.is_answered:
                    await it.answer(call, call.puppet == "p2")
            await cluster.sleep(POLL)
            assert (await it.state()).role != "leader", f"{REAL} leads with two of four votes (§5.2)"


@graded(part="A", points=1, within=60.0, rules="A2 A3", symptom="wrong")
async def test_candidate_yields(cluster: Cluster) -> None:
    """A candidate that hears from the leader of its term follows it, and keeps its vote.

    Catches: a candidate that ignores the leader; a vote that is cleared whenever a peer becomes a follower.
    """
    async with stage(cluster) as it:
        term = (await votes_of_next_election(it, 0))[0].request.term
        await cluster.call(REAL, AppendEntries(term, "p2", 0, 0, [], 0))
        state = await it.state()
        assert state.role == "follower" or state.term > term, f"{REAL} does not follow the leader of its term (§5.2)"
        with about_reply(RequestVote):
            assert not (await it.ask_vote(term, "p3")).granted, (
                f"{REAL} voted for itself and for p3 in term {term} (§5.2)"
            )


@graded(part="A", points=1, within=60.0, rules="A3", symptom="hang")
async def test_stepping_down(cluster: Cluster) -> None:
    """A higher term in a reply ends a leadership.

    Catches: a leader that looks at the terms of requests only.
    """
    async with stage(cluster) as it:
        await it.elect()
        higher = await it.new_term()

        async def has_stepped_down() -> bool:
            for call in await it.calls("p2"):
                if isinstance(call.request, AppendEntries) and not call.is_answered:
                    await it.answer(call, False, term=higher)
            state = await it.state()
            return state.role != "leader" and state.term >= higher

        what = f"{REAL} to become a follower after replies with term {higher} (Figure 2, All Servers)"
        await cluster.until(has_stepped_down, ELECTION_WITHIN, what, POLL)
