"""Check each message and each state of the real peer in a random history against Figures 2 and 13. Nothing here waits.

The checks allow for three things that the test cannot see. The election timer may run out at any moment. The peer may
have stopped waiting for a reply. And a new leader may add an entry without a command.
"""

from collections import defaultdict

from raft_cast import Cast, Log, PlayedReply, begins_with, digest, end_of, merged, reach, shared
from raft_messages import Appended, AppendEntries, Entry, Installed, InstallSnapshot, RequestVote, State, Vote
from raft_stage import REAL, Call, PeerRequest

PeerReply = Vote | Appended | Installed


class Referee:
    """What the real peer has been told, and what it has promised."""

    def __init__(self, cast: Cast, checks_logs: bool) -> None:
        self.cast = cast
        self.checks_logs = checks_logs
        """If not, only the rules of step A count."""
        self.state = State("follower", 0)
        self.log: Log = []
        self.votes: dict[int, str] = {}
        """The vote that its messages have shown in each term."""
        self.may_commit: Log = []
        self.must_apply = 0
        self._must_keep: Log = []
        self._shown_term = 0
        self._told_term = 0
        self._leader_term = 0
        """The newest term in which a played leader has called."""
        self._free_term = 0
        """A term of which the peer has heard from a candidate, so it has not voted for itself."""
        self._voters: defaultdict[int, set[str]] = defaultdict(set)
        self._matches: defaultdict[int, dict[str, int]] = defaultdict(lambda: dict.fromkeys(cast.names, 0))
        self._events: list[str] = []

    def require(self, holds: object, rules: str, otherwise: str) -> None:
        """Fail with the rule and the newest events, unless a condition holds."""
        if not holds and (self.checks_logs or rules.startswith("A")):
            raise AssertionError("\n  ".join([f"{REAL} {otherwise} (rule {rules}).\nLast events:", *self._events[-8:]]))

    # --- states ------------------------------------------------------------------------------------------------------

    def on_state(self, state: State, has_restarted: bool = False) -> None:
        """Check a state, and the way to it from the one before."""
        if has_restarted or state != self.state:
            self._events.append(f"{REAL} {'restarts as' if has_restarted else 'is'} a {state.role}: {state.in_short()}")
        if has_restarted:
            self.must_apply = state.snapshot_index
        else:
            self._check_change(self.state, state)
        log = [*self.may_commit[: state.snapshot_index], *state.log]
        self.state, self.log = state, log
        term_rule, log_rule = ("C1", "C1") if has_restarted else ("A3", "B2 or D3" if state.snapshot_index else "B2")
        self.require(state.term >= self._shown_term, term_rule, f"forgot term {self._shown_term}, which it had sent")
        kept = len(shared(log, self._must_keep))
        self.require(kept == len(self._must_keep), log_rule, f"lacks entry {kept + 1}, which it has acknowledged")
        committed = max(state.commit_index, state.snapshot_index)
        self.require(
            committed <= len(shared(log, self.may_commit)),
            "B5 or B6" if state.role == "leader" else "B3",
            f"committed index {committed}, but the messages that it got do not show that this entry is committed",
        )
        if state.role == "leader":
            self._check_leader(state)
        elif known := _without_no_ops(log):
            self.require(begins_with(self.cast.led.get(known[-1].term, []), known), log_rule, "has no leader's log")

    def _check_change(self, before: State, state: State) -> None:
        self.require(state.term >= before.term, "A3", "went back to a lower term")
        self.require(state.commit_index >= before.commit_index, "B3", "lowered its commit_index")
        self.require(state.snapshot_index >= before.snapshot_index, "D3", "went back to an older snapshot")
        if before.role == "leader" and self._told_term <= before.term:
            self.require(state.role == "leader", "A3", "stopped leading, although it has seen no higher term")

    def _check_leader(self, state: State) -> None:
        self._check_has_won(state.term)
        self.require(begins_with(self.log, self.cast.led.get(state.term, [])), "B1", "removed entries while it leads")
        self.cast.led[state.term] = self.log
        if state.commit_index > self._copied(state.term, self.cast.majority):  # it has counted its own copy
            self._must_keep = merged(self._must_keep, self.log[: state.commit_index])

    def _check_has_won(self, term: int) -> None:
        votes, peers = len(self._voters[term]) + 1, len(self.cast.names) + 1
        self.require(votes >= self.cast.majority, "A1 or A5", f"leads term {term} with {votes} of {peers} votes")

    def _check_vote(self, term: int, candidate: str) -> None:
        first = self.votes.setdefault(term, candidate)
        self.require(first == candidate, "A2", f"voted for both {first} and {candidate} in term {term}")

    # --- requests to the real peer -----------------------------------------------------------------------------------

    def covered(self, request: AppendEntries | InstallSnapshot) -> Log:
        """Return the leader's log up to the end of its request."""
        return self.cast.led[request.term][: reach(request)]

    def fits(self, request: PeerRequest, log: Log) -> bool:
        """Whether a peer with this log can accept a request."""
        if isinstance(request, RequestVote):
            return (request.last_log_term, request.last_log_index) >= end_of(log)
        return isinstance(request, InstallSnapshot) or begins_with(log, self.covered(request)[: request.prev_log_index])

    def on_request(self, request: PeerRequest) -> None:
        """Note what a request allows, before it is sent."""
        self._events.append(f"{REAL} gets {_in_short(request)}")
        self._told_term = max(self._told_term, request.term)
        if isinstance(request, RequestVote) or request.term < self.state.term:
            return
        self._leader_term = max(self._leader_term, request.term)
        self._must_keep = shared(self._must_keep, self.cast.led[request.term])
        self.may_commit = merged(self.may_commit, self.covered(request)[: _commits(request)])

    def on_reply(self, request: PeerRequest, reply: PeerReply) -> None:
        """Note what a reply promises. Other requests may be open at the same time."""
        self._events.append(f"{REAL} replies {reply}")
        term = max(request.term, self.state.term)
        self.require(reply.term >= term, "A3", f"replied with term {reply.term} after it had seen term {term}")
        # A still higher term is from an election that began during the save. Nothing in the reply depends on that.
        self._shown_term = max(self._shown_term, term, min(reply.term, self._told_term))
        if request.term < term:
            self.require(isinstance(reply, Installed) or not _is_yes(reply), "A3", "accepted a request of an old term")
        elif reply.term == term and _is_yes(reply):
            if isinstance(request, RequestVote):
                self._check_vote(term, request.candidate)
            elif term == self._leader_term:
                self._must_keep = merged(self._must_keep, self.covered(request))

    def on_effect(self, request: PeerRequest, reply: PeerReply, state: State) -> None:
        """Check the reply to a request that came alone, and the state after it."""
        before, log = self.state, self.log
        self.on_state(state)
        self.require(reply.term <= state.term, "A3", "replied with a term that it has not reached")
        if request.term < before.term:
            self._check_log(log, "A3")
        elif reply.term > request.term:
            return  # its timer has run out
        elif isinstance(request, RequestVote):
            self._check_answer_to_candidate(request, _is_yes(reply), before, log)
        else:
            self.require(state.role == "follower" or state.term > request.term, "A3", "does not follow its leader")
            if isinstance(request, AppendEntries) and isinstance(reply, Appended) and not reply.success:
                self._check_refusal(request, reply, before, log)
            else:
                self._check_acceptance(request, log)

    def _check_answer_to_candidate(self, request: RequestVote, granted: bool, before: State, log: Log) -> None:
        term = request.term
        self._check_log(log, "B2")
        if before.term < term == self.state.term and self.state.role == "follower":
            self._free_term = term
        if granted:
            self.require(self.fits(request, log), "B4", "voted for a candidate whose log is older than its own")
            self.require(self.state.role == "follower" or self.state.term > term, "A3", "voted, but is no follower")
        elif self.fits(request, self.log):
            self.require(self.votes.get(term) != request.candidate, "A2", "refused the candidate that it voted for")
            is_free = term == self._free_term > self._leader_term and term not in self.votes
            self.require(not is_free, "B4" if log else "A3", "has not voted, but refused a log that is up to date")

    def _check_acceptance(self, request: AppendEntries | InstallSnapshot, log: Log) -> None:
        is_snapshot = isinstance(request, InstallSnapshot)
        self.require(self.fits(request, log), "B2", "accepted a request that does not match its log")
        self._check_log(merged(log, self.covered(request)), "D3" if is_snapshot else "B2")
        if isinstance(request, InstallSnapshot) or request.prev_log_index >= self.state.snapshot_index:
            self.must_apply = max(self.must_apply, _commits(request))

    def _check_refusal(self, request: AppendEntries, reply: Appended, before: State, log: Log) -> None:
        prev, state = request.prev_log_index, self.state
        self.require(begins_with(log, _without_no_ops(self.log)), "B2", "refused a request, but took its entries")
        if prev < state.snapshot_index:
            return  # it cannot compare this entry, so it may refuse
        self.require(not self.fits(request, log), "B2", "refused a request that matches its log")
        if before.role == "follower":
            terms = [0, *(entry.term for entry in log)]
            first = terms.index(terms[prev]) if prev < len(terms) else len(terms)
            last = max(first, state.commit_index + 1, state.snapshot_index + 1)  # committed entries always match
            self.require(first <= reply.retry_from <= last, "B7", f"set retry_from to {reply.retry_from}, not {first}")

    def _check_log(self, expected: Log, rule: str) -> None:
        is_right = _without_no_ops(self.log) == _without_no_ops(expected)
        term, index = end_of(expected)
        self.require(is_right, rule, f"has the wrong log: it should end at index {index} with term {term}")

    # --- requests of the real peer -----------------------------------------------------------------------------------

    def on_call(self, call: Call) -> None:
        """Check a request that was sent before the newest state."""
        request, term = call.request, call.request.term
        sent = f"sent {_in_short(request)}"
        self.require(term <= self.state.term, "A3 or C1", f"{sent}, but is in a lower term now")
        self._shown_term = max(self._shown_term, term)
        if isinstance(request, RequestVote):
            self._check_vote(term, REAL)
            if (self.state.role, self.state.term) == ("candidate", term):
                is_true = (request.last_log_term, request.last_log_index) == end_of(self.log)
                self.require(is_true, "B4", f"{sent}, which is not the end of its log")
            return
        self._check_has_won(term)
        if isinstance(request, InstallSnapshot):
            log = self.may_commit[: reach(request)]
            is_true = (request.last_included_term, reach(request)) == end_of(log)
            self.require(is_true, "D2", f"{sent}, but no such entry is committed")
            self.require(request.data == digest(log).encode(), "D2", f"{sent} with the data of another index")
        elif term in self.cast.led:
            log, prev = [*self.cast.led[term], Entry(term, None)], request.prev_log_index
            is_true = (request.prev_log_term, prev) == end_of(log[:prev]) and begins_with(log[prev:], request.entries)
            self.require(is_true, "B2", f"{sent}, which does not match its own log of that term")
            self.require(request.leader_commit <= len(self.may_commit), "B5", f"{sent}, but less is committed")

    def on_answer(self, call: Call, reply: PlayedReply) -> None:
        """Note what the reply of a played peer allows, before it is sent."""
        request, term = call.request, reply.term
        self._events.append(
            f"in term {term}, {call.puppet} {'accepts' if reply.yes else 'refuses'} {_in_short(request)}"
        )
        self._told_term = max(self._told_term, term)
        if not reply.yes:
            return
        if isinstance(request, RequestVote):
            self._voters[term].add(call.puppet)
        elif term == self.state.term:
            self._matches[term][call.puppet] = max(self._matches[term][call.puppet], reach(request))
            copied = self.log[: self._copied(term, self.cast.majority - 1)]
            if end_of(copied)[0] == term:
                self.may_commit = merged(self.may_commit, copied)

    def _copied(self, term: int, copies: int) -> int:
        """Return the highest index that this many played peers have acknowledged in a term."""
        return sorted(self._matches[term].values())[-copies]


def _is_yes(reply: PeerReply) -> bool:
    return reply.granted if isinstance(reply, Vote) else isinstance(reply, Installed) or reply.success


def _commits(request: AppendEntries | InstallSnapshot) -> int:
    """Return the index up to which a follower commits if it accepts a request."""
    return min(request.leader_commit, reach(request)) if isinstance(request, AppendEntries) else reach(request)


def _without_no_ops(log: Log) -> Log:
    """Return a log up to its last command."""
    while log and log[-1].command is None:
        log = log[:-1]
    return log


def _in_short(request: PeerRequest) -> str:
    if not isinstance(request, AppendEntries):
        return str(request)
    return (
        f"AppendEntries(term={request.term}, {len(request.entries)} entries after index {request.prev_log_index} "
        f"of term {request.prev_log_term}, leader_commit={request.leader_commit})"
    )
