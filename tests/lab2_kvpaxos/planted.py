"""Paxos peers with planted mistakes. Each class breaks one rule of the protocol."""

from typing import Final

from lab2_kvpaxos.paxos.core import DECIDED, NO_BALLOT, Peer, make_ballot
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, News, Prepare, Promise, Rejected


class AcceptsBelowThePromise(Peer):
    """A peer that accepts ballots lower than the one that it has promised, which breaks P1a."""

    def accept(self, ballot: int, seq: int, value: bytes) -> Accepted | Rejected | Abstained:
        if not self.lost_memory and ballot < self.promised and seq not in self.decided:
            self.accepted[seq] = (ballot, value)
            return Accepted([], self.done)
        return super().accept(ballot, seq, value)


class PromisesNothing(Peer):
    """A peer that forgets each promise at once."""

    def prepare(self, ballot: int, first: int, wanted: list[int]) -> Promise | Rejected | Abstained:
        before = self.promised
        reply = super().prepare(ballot, first, wanted)
        if ballot != self.ballot:
            self.promised = before
        return reply


class ForgetsWhatItAccepted(Peer):
    """A peer that does not report accepted values in its promises."""

    def prepare(self, ballot: int, first: int, wanted: list[int]) -> Promise | Rejected | Abstained:
        reply = super().prepare(ballot, first, wanted)
        if isinstance(reply, Promise):
            reply.accepted = [report for report in reply.accepted if report[1] == DECIDED]
        return reply


class HidesDecisions(Peer):
    """A peer that does not report decided values in its promises."""

    def prepare(self, ballot: int, first: int, wanted: list[int]) -> Promise | Rejected | Abstained:
        reply = super().prepare(ballot, first, wanted)
        if isinstance(reply, Promise):
            reply.accepted = [report for report in reply.accepted if report[0] in self.accepted]
        return reply


class AdoptsTheLowest(Peer):
    """A peer that adopts the accepted value with the lowest ballot instead of the highest, which breaks P2c."""

    def promise_from(self, peer: int, ballot: int, promise: Promise) -> None:
        if ballot != self.ballot or len(self.promises) >= self.quorum:
            return
        known = dict(self.found)
        for seq, theirs, value in promise.accepted:
            if theirs < known.get(seq, (NO_BALLOT, b""))[0]:
                self.found[seq] = (theirs, value)
        unknown = [report for report in promise.accepted if report[0] not in known]
        super().promise_from(peer, ballot, Promise(unknown, promise.done))


class AdoptsNothing(Peer):
    """A peer that proposes its own value even if the promises report another value."""

    def propose(self, seq: int) -> Accept | None:
        if seq in self.wanted:
            self.found.pop(seq, None)
        return super().propose(seq)


class HalfIsEnough(Peer):
    """A peer that wrongly treats half of the peers as a majority."""

    def __init__(self, me: int, size: int, lives: int = 0) -> None:
        super().__init__(me, size, lives)
        self.quorum = size // 2


class CountsOldPromises(Peer):
    """A peer that counts old promises, which were for its earlier ballots."""

    def promise_from(self, peer: int, ballot: int, promise: Promise) -> None:
        super().promise_from(peer, self.ballot, promise)


class CountsOldVotes(Peer):
    """A peer that also counts votes for its earlier ballots."""

    def vote_from(self, peer: int, ballot: int, seq: int) -> None:
        super().vote_from(peer, self.ballot, seq)


class BelievesAnyNews(Peer):
    """A peer that mistakes the value it has accepted for the decided value, although the ballots differ."""

    def note(self, news: News) -> list[int]:
        return super().note([(seq, self.accepted.get(seq, (ballot, b""))[0]) for seq, ballot in news])


class SharesBallots(Peer):
    """A peer that uses the same ballots as all others."""

    def campaign(self) -> Prepare:
        me, self.me = self.me, 0
        prepare = super().campaign()
        self.me = me
        self.promises = {me if peer == 0 else peer for peer in self.promises}
        return prepare


class VotesWithoutMemory(Peer):
    """A peer that still votes after it has lost its memory."""

    def prepare(self, ballot: int, first: int, wanted: list[int]) -> Promise | Rejected | Abstained:
        lost, self.lost_memory = self.lost_memory, False
        reply = super().prepare(ballot, first, wanted)
        self.lost_memory = lost
        return reply

    def accept(self, ballot: int, seq: int, value: bytes) -> Accepted | Rejected | Abstained:
        lost, self.lost_memory = self.lost_memory, False
        reply = super().accept(ballot, seq, value)
        self.lost_memory = lost
        return reply


class RepeatsItsBallots(Peer):
    """A peer that uses its old ballots again after it has lost its memory."""

    def campaign(self) -> Prepare:
        promised = self.promised
        prepare = super().campaign()
        if self.lost_memory:
            self.ballot = prepare.ballot = make_ballot(prepare.ballot >> 24, 0, self.me)
            self.promised = max(promised, self.ballot)
        return prepare


MISTAKES: Final[dict[type[Peer], str]] = {
    AcceptsBelowThePromise: "two proposers",
    PromisesNothing: "two proposers",
    ForgetsWhatItAccepted: "two proposers",
    HidesDecisions: "two proposers",
    AdoptsTheLowest: "two proposers, one tries again",
    AdoptsNothing: "two proposers",
    HalfIsEnough: "two proposers",
    CountsOldPromises: "two proposers, one tries again",
    CountsOldVotes: "two proposers, one tries again",
    BelievesAnyNews: "two proposers",
    SharesBallots: "two proposers",
    VotesWithoutMemory: "a voter loses its memory",
    RepeatsItsBallots: "a proposer loses its memory",
}
"""Each mistake with a scenario of `explore.py` that finds it."""
