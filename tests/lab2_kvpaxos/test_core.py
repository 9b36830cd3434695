"""Test single calls of the Paxos core. The quotes are from "Paxos Made Simple" (Lamport 2001)."""

import pytest

from lab2_kvpaxos.paxos import core
from lab2_kvpaxos.paxos.core import DECIDED, NO_BALLOT, UNTOLD, Peer, make_ballot, owner
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Learned, Promise, Rejected

NOBODY_DONE = [-1, -1, -1]
B1, B2, B3 = (make_ballot(turn, 0, 2) for turn in (1, 2, 3))
"""Ballots of peer 2."""


def promise(*accepted: tuple[int, int, bytes]) -> Promise:
    """Return a promise that reports these accepted values: instance, ballot and value."""
    return Promise(list(accepted), NOBODY_DONE)


def leader(*wanted: tuple[int, bytes]) -> Peer:
    """Return peer 0 of three, which leads and has proposed these values. Only its own votes are counted so far."""
    peer = Peer(0, 3)
    for seq, value in wanted:
        peer.start(seq, value)
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise())
    peer.due()
    return peer


# --- ballots ---------------------------------------------------------------------------------------------------------


def test_ballots_are_unique() -> None:
    ballots = [make_ballot(turn, lives, peer) for turn in (1, 2, 3) for lives in (0, 1, 300) for peer in (0, 1, 255)]
    assert ballots == sorted(set(ballots)), "ballots must be unique, and ordered by round, then restarts, then peer"
    assert [owner(ballot) for ballot in ballots[:3]] == [0, 1, 255]
    assert ballots[0] > NO_BALLOT
    assert ballots[-1] < DECIDED


def test_a_campaign_uses_a_higher_ballot_than_any_it_has_seen() -> None:
    peer = Peer(0, 3)
    first = peer.campaign().ballot
    second = peer.campaign().ballot
    peer.saw(make_ballot(7, 0, 2))
    third = peer.campaign().ballot
    assert first < second < make_ballot(7, 0, 2) < third
    assert {owner(first), owner(second), owner(third)} == {0}


# --- the acceptor ----------------------------------------------------------------------------------------------------


def test_a_promise_reports_accepted_values_from_the_first_instance_on() -> None:
    """Phase 1b: "and with the highest-numbered proposal (if any) that it has accepted"."""
    peer = Peer(0, 3)
    for seq, ballot, value in ((0, B1, b"old"), (1, B1, b"x"), (1, B2, b"y"), (3, B2, b"z")):
        peer.accept(ballot, seq, value)
    assert peer.prepare(B3, 1, []) == promise((1, B2, b"y"), (3, B2, b"z"))


def test_a_promise_is_kept() -> None:
    """P1a: an acceptor accepts a proposal iff it has not responded to a prepare request having a greater number."""
    peer = Peer(0, 3)
    peer.prepare(B2, 0, [])
    assert peer.accept(B1, 0, b"x") == Rejected(B2, NOBODY_DONE)
    assert peer.prepare(B1, 0, []) == Rejected(B2, NOBODY_DONE)
    assert not peer.accepted
    assert peer.accept(B2, 0, b"x") == Accepted([], NOBODY_DONE)
    assert peer.accepted == {0: (B2, b"x")}


def test_an_acceptor_that_never_promised_accepts() -> None:
    """P1: an acceptor must accept the first proposal that it receives."""
    peer = Peer(0, 3)
    assert peer.accept(B1, 0, b"x") == Accepted([], NOBODY_DONE)


def test_accepting_a_ballot_also_promises_it() -> None:
    peer = Peer(0, 3)
    peer.accept(B2, 5, b"x")
    assert peer.prepare(B1, 0, []) == Rejected(B2, NOBODY_DONE)
    assert peer.accept(B1, 0, b"y") == Rejected(B2, NOBODY_DONE), "a promise counts for all instances"


def test_a_repeated_request_gets_the_same_reply() -> None:
    peer = Peer(0, 3)
    assert peer.prepare(B1, 0, []) == peer.prepare(B1, 0, []) == promise()
    assert peer.accept(B1, 0, b"x") == peer.accept(B1, 0, b"x") == Accepted([], NOBODY_DONE)


def test_a_promise_contains_a_decided_value_only_if_it_was_asked_for() -> None:
    peer = Peer(0, 3)
    peer.accept(B1, 0, b"x")
    for seq in (0, 1):
        peer.learn(seq, b"x")
    assert peer.prepare(B2, 0, [1, 7]) == promise((0, UNTOLD, b""), (1, DECIDED, b"x"))


def test_a_long_promise_leaves_out_values_but_no_instances(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "MAX_REPORT", 10)
    peer = Peer(0, 3)
    for seq in (0, 2, 4, 6):
        peer.accept(B1, seq, b"12345")
    assert peer.prepare(B2, 0, []) == promise((0, B1, b"12345"), (2, B1, b"12345"), (4, UNTOLD, b""), (6, UNTOLD, b""))
    peer.accept(B2, 7, b"much longer than that")
    assert peer.prepare(B2, 7, [7]) == promise((7, B2, b"much longer than that")), (
        "the first value is included, however long it is"
    )


def test_an_old_proposal_does_not_change_a_known_decision() -> None:
    peer = Peer(0, 3)
    peer.learn(0, b"x")
    assert peer.accept(B1, 0, b"y") == Accepted([], NOBODY_DONE)
    assert peer.prepare(B2, 0, [0]) == promise((0, DECIDED, b"x"))


def test_a_second_decision_in_an_instance_raises_an_error() -> None:
    peer = Peer(0, 3)
    peer.learn(0, b"x")
    with pytest.raises(AssertionError, match="decided twice"):
        peer.learn(0, b"y")


# --- the proposer ----------------------------------------------------------------------------------------------------


def test_a_majority_of_promises_makes_a_leader() -> None:
    peer = Peer(0, 5)
    peer.start(0, b"x")
    ballot = peer.campaign().ballot
    for _ in ("the promise", "a copy, which must not count"):
        peer.promise_from(1, ballot, promise())
        assert not peer.leads
    peer.promise_from(2, ballot, promise())
    assert peer.leads


def test_a_promise_for_an_earlier_round_does_not_count() -> None:
    peer = Peer(0, 3)
    earlier = peer.campaign().ballot
    peer.campaign()
    peer.promise_from(1, earlier, promise())
    assert peer.promises == {0}


def test_a_proposer_adopts_the_accepted_value_with_the_highest_ballot() -> None:
    """P2c (b): "v is the value of the highest-numbered proposal … accepted by the acceptors in S"."""
    peer = Peer(0, 5)
    peer.start(0, b"mine")
    ballot = peer.campaign().ballot
    peer.promise_from(1, ballot, promise((0, B2, b"newer")))
    peer.promise_from(2, ballot, promise((0, B1, b"older")))
    assert peer.due() == [Accept(ballot, 0, b"newer", [], [-1] * 5)]


def test_a_proposer_also_adopts_a_value_that_it_has_accepted_itself() -> None:
    peer = Peer(0, 3)
    peer.accept(make_ballot(1, 0, 1), 0, b"theirs")
    peer.start(0, b"mine")
    peer.campaign()
    peer.promise_from(2, peer.ballot, promise())
    assert [accept.value for accept in peer.due()] == [b"theirs"]


def test_a_proposer_proposes_its_own_value_if_none_was_accepted() -> None:
    """P2c (a): "no acceptor in S has accepted any proposal numbered less than n"."""
    peer = Peer(0, 3)
    peer.start(3, b"mine")
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise((1, B1, b"found")))
    assert [(accept.seq, accept.value) for accept in peer.due()] == [(1, b"found"), (3, b"mine")]


def test_a_decided_value_in_a_promise_is_proposed_again() -> None:
    peer = Peer(0, 5)
    peer.start(0, b"mine")
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise((0, DECIDED, b"theirs")))
    peer.promise_from(2, peer.ballot, promise((0, B3, b"old")))
    assert [accept.value for accept in peer.due()] == [b"theirs"]


def test_a_ballot_has_only_one_value_per_instance() -> None:
    peer = leader((0, b"x"))
    assert peer.propose(0) is None
    assert peer.start(0, b"y") is None
    assert peer.values == {0: b"x"}


def test_a_leader_proposes_at_once_without_phase_1() -> None:
    """Section 3: a new leader "executes phase 1 for infinitely many instances"."""
    peer = leader((0, b"x"))
    assert peer.start(9, b"y") == Accept(peer.ballot, 9, b"y", [], NOBODY_DONE)
    assert not peer.needs_campaign


def test_nothing_is_proposed_in_an_instance_whose_value_was_left_out() -> None:
    peer = Peer(0, 3)
    for seq in (0, 1, 2):
        peer.start(seq, b"mine")
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise((0, B1, b"a"), (1, UNTOLD, b""), (5, UNTOLD, b"")))
    assert [(accept.seq, accept.value) for accept in peer.due()] == [(0, b"a"), (2, b"mine")]
    assert peer.needs_campaign
    peer.learn(1, b"b")
    assert not peer.needs_campaign, "no value was proposed for instance 5"


def test_a_leader_that_asks_again_keeps_its_ballot() -> None:
    """Each new ballot would cancel the leader's proposals. With many proposals, nothing would ever be decided."""
    peer = Peer(0, 3)
    peer.start(0, b"x")
    peer.start(1, b"y")
    ballot = peer.campaign().ballot
    peer.promise_from(1, ballot, promise((1, UNTOLD, b"")))
    assert [accept.seq for accept in peer.due()] == [0]
    assert peer.campaign().ballot == ballot
    assert peer.needs_vote(2, ballot, 0)
    peer.vote_from(2, ballot, 0)
    assert peer.decided == {0: b"x"}
    assert peer.propose(1) is None, "it has no new promise yet"
    peer.promise_from(2, ballot, promise((1, B1, b"theirs")))
    assert [accept.value for accept in peer.due()] == [b"theirs"]


def test_a_reported_value_is_ignored_if_the_decision_is_known() -> None:
    peer = Peer(0, 3)
    peer.learn(1, b"decided")
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise((1, UNTOLD, b"")))
    assert peer.found == {}


def test_a_majority_of_votes_decides() -> None:
    peer = Peer(0, 5)
    peer.start(0, b"x")
    peer.campaign()
    for other in (1, 2):
        peer.promise_from(other, peer.ballot, promise())
    peer.due()
    for _ in ("the vote", "a copy, which must not count"):
        peer.vote_from(3, peer.ballot, 0)
        assert peer.decided == {}
    for other in (4, 1):
        peer.vote_from(other, peer.ballot, 0)
        assert peer.decided == {0: b"x"}


def test_a_vote_for_an_earlier_ballot_does_not_count() -> None:
    peer = leader((0, b"x"))
    earlier = peer.ballot
    peer.saw(B3)
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise())
    peer.due()
    peer.vote_from(1, earlier, 0)
    assert not peer.decided


def test_a_higher_ballot_ends_the_lead_but_late_votes_still_count() -> None:
    peer = leader((0, b"x"))
    peer.saw(make_ballot(9, 0, 1))
    assert not peer.leads
    assert peer.needs_campaign
    assert peer.start(1, b"y") is None
    peer.vote_from(1, peer.ballot, 0)
    assert peer.decided == {0: b"x"}, "a value that a majority has accepted is chosen, whatever was promised since"


def test_promising_another_peers_ballot_ends_the_lead() -> None:
    peer = leader()
    peer.prepare(make_ballot(9, 0, 1), 0, [])
    assert not peer.leads


def test_a_single_peer_decides_alone() -> None:
    peer = Peer(0, 1)
    peer.start(0, b"x")
    peer.campaign()
    peer.due()
    assert peer.decided == {0: b"x"}


def test_start_is_ignored_for_decided_proposed_and_forgotten_instances() -> None:
    peer = Peer(0, 1)
    peer.learn(0, b"x")
    peer.start(1, b"y")
    peer.done_up_to(0)
    for seq in (0, 1):
        assert peer.start(seq, b"z") is None
    assert peer.wanted == {1: b"y"}


def test_each_new_value_updates_the_highest_known_instance() -> None:
    peer = Peer(0, 3)
    seen = [peer.highest]
    for tell in (
        lambda: peer.start(1, b"x"),
        lambda: peer.accept(B1, 2, b"x"),
        lambda: peer.accept(NO_BALLOT, 3, b"x"),
        lambda: peer.learn(4, b"x"),
    ):
        tell()
        seen.append(peer.highest)
    assert seen == [-1, 1, 2, 3, 4]


# --- done, min, and forgetting ---------------------------------------------------------------------------------------


def test_min_is_one_more_than_the_lowest_done_value_of_all_peers() -> None:
    peer = Peer(0, 3)
    peer.done_up_to(7)
    assert peer.minimum == 0
    peer.merge_done([-1, 3, 5])
    assert peer.minimum == 4
    peer.merge_done([-1, 9, 2])
    assert (peer.minimum, peer.done) == (6, [7, 9, 5]), "an old `done` list must not change anything"


def test_done_never_goes_back() -> None:
    peer = Peer(0, 1)
    peer.done_up_to(5)
    peer.done_up_to(2)
    peer.done_up_to(-1)
    assert peer.minimum == 6


def test_a_forgotten_instance_is_removed_from_every_table() -> None:
    peer = leader(*((seq, b"x") for seq in range(7)))
    for seq in (0, 1, 3, 6):
        peer.vote_from(1, peer.ballot, seq)
    peer.found[2] = peer.found[5] = (B1, b"found")
    peer.owe(1, [0, 6])
    assert {2, 4, 5} == set(peer.accepted) == set(peer.wanted) == set(peer.values) == set(peer.votes)
    peer.merge_done([3, 3, 3])
    assert peer.minimum == 4
    for table in (peer.accepted, peer.wanted, peer.values, peer.votes):
        assert set(table) == {4, 5}
    assert set(peer.found) == {5}
    assert set(peer.owed[1]) == set(peer.decided) == {6}
    assert [set(news) for news in peer.news] == [set(), {6}, {6}]
    assert peer.undecided() == 4


def test_late_messages_do_not_bring_a_forgotten_instance_back() -> None:
    peer = Peer(0, 3)
    peer.merge_done([3, 3, 3])
    peer.learn(3, b"x")
    peer.accept(B1, 3, b"x")
    peer.start(3, b"x")
    peer.give_back(1, [(3, B1), (4, B1)])
    assert peer.note([(3, B1)]) == []
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise((2, B1, b"x"), (3, DECIDED, b"x")))
    assert peer.due() == []
    for table in (peer.accepted, peer.decided, peer.wanted, peer.found, peer.values, peer.votes):
        assert table == {}
    assert peer.news[1] == {4: B1}


def test_done_with_a_huge_number_does_not_count_up_to_it() -> None:
    peer = leader((0, b"x"), (2**50, b"y"))
    peer.merge_done([2**60, 2**60, 2**60])
    assert peer.undecided() == peer.minimum == 2**60 + 1
    assert peer.start(2**60, b"z") is None
    assert peer.wanted == {}


# --- decisions travel ------------------------------------------------------------------------------------------------


def test_each_other_peer_gets_the_news_of_a_decision_once() -> None:
    peer = leader((0, b"x"), (1, b"y"), (2, b"z"))
    for seq in (0, 1, 2):
        peer.vote_from(1, peer.ballot, seq)
    assert peer.take_news(1, most=2) == [(0, peer.ballot), (1, peer.ballot)]
    assert peer.take_news(1, most=2) == [(2, peer.ballot)]
    assert peer.take_news(1, most=2) == []
    assert len(peer.take_news(2, most=9)) == 3
    assert peer.take_news(0, most=9) == [], "there must be no news for the peer itself"


def test_lost_news_is_sent_again() -> None:
    peer = leader((0, b"x"))
    peer.vote_from(1, peer.ballot, 0)
    news = peer.take_news(1, most=9)
    peer.give_back(1, news)
    assert peer.take_news(1, most=9) == news


def test_news_is_enough_for_a_peer_that_accepted_under_the_same_ballot() -> None:
    """A ballot has only one value in each instance. So a peer that accepted this ballot knows the decided value."""
    peer = Peer(0, 3)
    peer.accept(B1, 0, b"x")
    assert peer.note([(0, B1)]) == []
    assert peer.decided == {0: b"x"}
    assert peer.news[1] == {}, "the peer that decided it tells the others"


@pytest.mark.parametrize("ballot", [B1, B3, DECIDED])
def test_after_news_of_another_ballot_the_value_is_missing(ballot: int) -> None:
    peer = Peer(0, 3)
    peer.accept(B2, 0, b"x")
    assert peer.note([(0, ballot), (1, ballot)]) == [0, 1]
    assert peer.decided == {}


def test_missing_values_are_kept_until_they_are_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "MAX_REPORT", 2)
    peer = Peer(0, 3)
    for seq in (0, 1, 2):
        peer.learn(seq, b"x")
    peer.owe(1, [2, 7, 0, 1])
    assert peer.take_owed(1, most=9) == [(0, b"x"), (1, b"x")]
    assert peer.take_owed(1, most=9) == [(2, b"x")], "the value of 7 is not known here"
    assert peer.take_owed(1, most=9) == []


# --- whom a proposer asks --------------------------------------------------------------------------------------------


def test_after_a_decision_only_the_peers_that_voted_are_asked() -> None:
    peer = leader((0, b"x"), (1, b"x"))
    assert peer.ask(0) == [1, 2]
    peer.vote_from(2, peer.ballot, 0)
    peer.start(2, b"y")
    assert peer.ask(2) == [2]
    assert peer.spared == {2: {1}}


def test_a_peer_that_was_not_asked_gets_the_value_instead_of_the_news() -> None:
    peer = leader((0, b"x"))
    peer.vote_from(2, peer.ballot, 0)
    peer.start(1, b"y")
    peer.ask(1)
    peer.vote_from(2, peer.ballot, 1)
    assert peer.take_owed(1, most=9) == [(1, b"y")]
    assert peer.take_news(1, most=9) == [(0, peer.ballot)]
    assert peer.take_owed(2, most=9) == []
    assert peer.take_news(2, most=9) == [(0, peer.ballot), (1, peer.ballot)]


def test_if_the_chosen_peer_does_not_answer_all_are_asked() -> None:
    peer = leader((0, b"x"))
    peer.vote_from(2, peer.ballot, 0)
    peer.start(1, b"y")
    peer.ask(1)
    assert peer.ask_the_others(1) == [1]
    assert peer.ask_the_others(1) == [], "all peers have been asked already"
    peer.vote_from(1, peer.ballot, 1)
    assert peer.take_owed(1, most=9) == [], "it was asked in the end, so the news is enough"
    peer.start(2, b"z")
    assert peer.ask(2) == [1], "peer 1 was the one that answered"


def test_a_new_campaign_asks_everybody() -> None:
    peer = leader((0, b"x"))
    peer.vote_from(2, peer.ballot, 0)
    peer.start(1, b"y")
    peer.saw(B3)
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise())
    assert [accept.seq for accept in peer.due()] == [1]
    assert peer.ask(1) == [1, 2]


def test_decided_instances_are_returned_up_to_the_first_gap(monkeypatch: pytest.MonkeyPatch) -> None:
    peer = Peer(0, 3)
    for seq in (1, 2, 4):
        peer.learn(seq, b"x")
    assert peer.decided_from(1) == Learned([(1, b"x"), (2, b"x")], 4, True, NOBODY_DONE)
    assert peer.decided_from(0) == Learned([], 4, True, NOBODY_DONE)
    monkeypatch.setattr(core, "MAX_REPORT", 1)
    assert peer.decided_from(1) == Learned([(1, b"x")], 4, True, NOBODY_DONE)


def test_the_application_hears_of_each_decision_once() -> None:
    peer = Peer(0, 3)
    peer.learn(0, b"x")
    peer.learn(0, b"x")
    assert peer.fresh == [0]


# --- lost memory -----------------------------------------------------------------------------------------------------


def test_a_peer_without_memory_never_votes() -> None:
    """An acceptor must keep its memory in stable storage (section 2.5). So a peer without memory must not vote."""
    peer = Peer(0, 3, lives=1)
    assert peer.prepare(B1, 0, []) == Abstained(NOBODY_DONE)
    assert peer.accept(B2, 0, b"x") == Abstained(NOBODY_DONE)
    assert peer.accepted == {}


def test_a_peer_without_memory_does_not_vote_for_itself() -> None:
    peer = Peer(0, 3, lives=1)
    peer.start(0, b"x")
    peer.campaign()
    peer.promise_from(1, peer.ballot, promise())
    assert not peer.leads
    peer.promise_from(2, peer.ballot, promise())
    assert [accept.value for accept in peer.due()] == [b"x"]
    peer.vote_from(1, peer.ballot, 0)
    assert peer.decided == {}
    peer.vote_from(2, peer.ballot, 0)
    assert peer.decided == {0: b"x"}


def test_a_restarted_peer_uses_new_ballots() -> None:
    assert Peer(0, 3, lives=1).campaign().ballot != Peer(0, 3).campaign().ballot


def test_a_peer_without_memory_still_learns_decisions() -> None:
    peer = Peer(0, 3, lives=1)
    assert peer.note([(0, B1)]) == [0]
    peer.learn(0, b"x")
    assert peer.decided == {0: b"x"}
    assert not peer.decided_from(0).votes
