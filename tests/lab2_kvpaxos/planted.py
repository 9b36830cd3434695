"""Mistakes in the Paxos core, by the small scenario of `explore.py` that finds them. Each breaks a rule of Paxos."""

from functools import partial

from labs.course.mistakes import Edit

core = partial(Edit, "paxos/core.py")
REPORTED = "if seq in skip:"
BALLOT = "self.change_ballot(make_ballot((max(self.promised, self.ballot) >> 24) + 1, self.lives, self.me))"

BY_SCENARIO = {
    "two proposers": {
        "accepts below the promise": core(
            "if refusal is not None:", "if refusal is not None and (self.lost_memory or seq in self.decided):"
        ),
        "promises nothing": core(
            "return self._refuse(ballot) or Promise(self._report(first, {*wanted}), self.done)",
            """
            before, refusal = self.promised, self._refuse(ballot)
            self.promised = self.promised if ballot == self.ballot else before
            return refusal or Promise(self._report(first, {*wanted}), self.done)
            """,
        ),
        "hides what it accepted": core(REPORTED, "if seq in self.accepted:"),
        "hides decisions": core(REPORTED, "if seq in self.decided:"),
        "adopts nothing": core(
            "value = self.values[seq] = self.found[seq][1] if seq in self.found else self.wanted[seq]",
            "value = self.values[seq] = self.wanted[seq] if seq in self.wanted else self.found[seq][1]",
        ),
        "half is enough": core("self.quorum = size // 2 + 1", "self.quorum = size // 2"),
        "believes any news": core("if accepted_under == ballot:", "if seq in self.accepted:"),
        "shares ballots": core(BALLOT, BALLOT.replace("self.me", "0")),
    },
    "p0 tries again, and reaches only its rival": {
        "adopts the lowest ballot": core(
            'self.found[seq] = max(self.found.get(seq, (NO_BALLOT, b"")), (theirs, value))',
            "self.found[seq] = min(self.found.get(seq, (theirs, value)), (theirs, value))",
        ),
    },
    "p0 tries again, and its rival reaches nobody": {
        "counts old promises": core(
            "if ballot != self.ballot or len(self.promises) >= self.quorum:", "if len(self.promises) >= self.quorum:"
        ),
        "counts old votes": core(
            "if not self.needs_vote(peer, ballot, seq):", "if not self.needs_vote(peer, ballot := self.ballot, seq):"
        ),
    },
    "the only common voter loses its memory": {
        "votes without memory": core("return Abstained(self.done) if self.lost_memory else None", "return None")
    },
    "the only proposer loses its memory": {"repeats its ballots": core(BALLOT, BALLOT.replace("self.lives", "0"))},
}
MISTAKES = {name: edit for edits in BY_SCENARIO.values() for name, edit in edits.items()}
