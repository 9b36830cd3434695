"""The scenes of a random history in which the played peers send the requests.

Pure chance would repeat the common situations and miss the rare ones. So the played peers draw several legal requests,
and send the one whose situation the real peer has met least often.
"""

from collections import Counter
from collections.abc import Callable
from itertools import cycle, product
from typing import Final, NamedTuple

from raft_cast import begins_with, end_of, reach, shared
from raft_helpers import ELECTION_WITHIN, POLL
from raft_messages import AppendEntries, InstallSnapshot, RequestVote
from raft_play import Play
from raft_stage import REAL, PeerRequest

TOO_SOON: Final = 0.12
"""Fewer seconds than the shortest election timeout of rule A1."""
INSISTS: Final = 2.0
"""Seconds in which a usual election timer runs out at least twice, unless it is restarted."""


class Situation(NamedTuple):
    """How a request relates to the state of the real peer."""

    method: str
    term: int
    """-1, 0 or 1 for a lower, the same or a higher term."""
    effect: str
    details: object = None


def compare(first: int, second: int) -> int:
    """Return -1, 0 or 1 if the first number is lower, the same or higher."""
    return (first > second) - (first < second)


class Following:
    """The real peer as a follower and a voter."""

    def __init__(self, play: Play) -> None:
        self.play, self.cast, self.referee, self.random = play, play.cast, play.referee, play.random
        self._drawn: list[PeerRequest] = []
        """Each of these requests may arrive at any later time, also more than once."""
        self._met: Counter[Situation] = Counter()
        self._restarts: Counter[Situation] = Counter()
        self._by_snapshot = cycle([play.has_snapshots, False])
        methods = [AppendEntries, InstallSnapshot if play.has_snapshots else RequestVote]
        self._overlaps = cycle(product(["same term", "next term", "copy", "old term"], methods))

    # --- scenes ------------------------------------------------------------------------------------------------------

    async def term(self) -> None:
        """Play one term of a played leader. The real peer may have missed the one before."""
        if self.referee.state.role == "follower" and self.random.random() < 0.4:
            self._elect()
            self._work()
            self._work()
        self._elect()
        for _ in range(self.random.randint(2, 8)):
            self._work()
            await self._send(self._rarest())
            await self.ask_for_second_vote()
        play, index = self.play, self.referee.must_apply
        await play.connect((), lambda: play.applied >= index, f"{REAL} to apply the committed index {index} (rule B1)")

    async def overlap(self) -> None:
        """While the real peer saves, send the same request again, or one of the same, the next or an old term."""
        kind, method = next(self._overlaps)
        old = self._fitting(method)
        self._elect()
        first = self._fitting(method)
        if kind == "next term":
            self._elect()
        second = {"copy": first, "old term": old}.get(kind) or self._fitting(method, besides=first)
        await self.play.send_together(first, second, is_cut_short=kind in ("copy", "old term"))
        await self.ask_for_second_vote()

    async def ask_for_second_vote(self) -> None:
        """If the real peer has voted in this term, let the other candidates ask. Nothing may have cleared its vote."""
        if vote := self.referee.votes.get(self.cast.term):
            for request in self.cast.candidacies():
                if request.candidate != vote:
                    await self.play.send(request)

    async def catch_up(self) -> None:
        """Give the real peer the newest log, so that it can win an election. It may get all of it in a snapshot."""
        cast, referee = self.cast, self.referee

        async def has_all() -> bool:
            self._elect()
            cast.submit(self.play.has_log)
            log = cast.led[cast.term] if self.play.has_log else []
            if next(self._by_snapshot):
                while cast.commit_index < len(log):
                    cast.commit()
                await self.play.send(cast.snapshot(len(log)))
            else:
                await self.play.send(cast.append(len(shared(log, referee.log)), len(log)))
            return referee.log == log or not self.play.has_log

        await self.play.cluster.until(has_all, ELECTION_WITHIN, f"{REAL} to take its leader's entries (rule B2)", POLL)

    async def old_requests(self) -> None:
        """Send a request of each kind from an earlier term. They must change nothing."""
        old = {type(each): each for each in self._drawn[-200:] if each.term < self.referee.state.term}
        for request in old.values():
            await self.play.send(request)

    async def only_candidates(self) -> None:
        """Let the real peer grant one vote after another."""

        def candidacy() -> RequestVote:
            self.cast.adopt(self.referee.state.term + 2)
            return self.cast.candidacies()[0]

        await self._insist(candidacy, "granting a vote")

    async def only_snapshots(self) -> None:
        """Let the real peer get the same snapshot again and again."""

        def snapshot() -> PeerRequest:
            if self.referee.state.term > self.cast.term or not self.cast.leader:
                self._elect()
            while not self.cast.commit_index:
                self._work()
            return self.cast.snapshot(self.cast.commit_index)

        await self._insist(snapshot, "a request of its leader")

    async def _insist(self, draw: Callable[[], PeerRequest], what: str) -> None:
        """Send requests that restart the timer. If the machine is busy, an election is not too soon, and is allowed."""
        cluster, referee, early = self.play.cluster, self.referee, 0
        end = cluster.now() + INSISTS
        while (sent := cluster.now()) < end + INSISTS * early:
            await self.play.send(request := draw())
            follows = (referee.state.role, referee.state.term) == ("follower", request.term)
            await cluster.sleep(TOO_SOON / 2)
            await self.play.look()
            early += follows and referee.state.term > request.term and cluster.now() < sent + TOO_SOON
            referee.require(early < 2, "A4", f"started an election right after {what}, which restarts the timer")

    # --- the choice of requests --------------------------------------------------------------------------------------

    def _elect(self) -> None:
        state = self.referee.state
        self.cast.elect(state.term + (0 if state.role == "candidate" else self.random.choice([1, 1, 3])))

    def _work(self) -> None:
        if self.play.has_log:
            if self.random.random() < 0.4:
                self.cast.commit()
            self.cast.submit(self.random.choice([0, 0, 1, 2]))

    def _draw(self) -> list[PeerRequest]:
        """Return some requests of this term, around the indexes at which the real peer's behaviour changes."""
        cast, state, choice = self.cast, self.referee.state, self.random.choice
        requests: list[PeerRequest] = [*cast.candidacies(), cast.append(0, 0)]
        edges = state.snapshot_index, state.commit_index, len(self.referee.log), cast.commit_index
        for edge in edges if self.play.has_log else ():
            requests += [cast.append(edge + shift, choice([0, 1, 2, 9])) for shift in (0, choice([-2, -1, 1, 2]))]
            if self.play.has_snapshots and cast.commit_index:
                requests.append(cast.snapshot(edge + choice([-1, 0, 1])))
        self._drawn += requests
        return requests

    def _fitting(self, method: type, besides: PeerRequest | None = None) -> PeerRequest:
        """Return a request of this term. Prefer one with this method that makes the real peer save something."""

        def rank(each: PeerRequest) -> tuple[bool, ...]:
            fits = self.referee.fits(each, self.referee.log)
            return each != besides, isinstance(each, method), fits, self._effect(each) != "nothing"

        self.cast.submit(1)
        self._work()
        return max(self._draw(), key=rank)

    def _rarest(self) -> PeerRequest:
        requests = self._draw() + self.random.choices(self._drawn[-80:], k=4)
        return min(requests, key=lambda each: (self._met[self._situation(each)], self.random.random()))

    def _situation(self, request: PeerRequest) -> Situation:
        state, log = self.referee.state, self.referee.log
        if isinstance(request, RequestVote):
            details = [compare(request.last_log_term, end_of(log)[0]), compare(request.last_log_index, len(log))]
            details += [not state.log, self.referee.votes.get(request.term) == request.candidate]
        else:
            details = [compare(reach(request), edge) for edge in (state.commit_index, len(log))]
        if isinstance(request, AppendEntries):
            details += [not request.entries, compare(request.prev_log_index, state.snapshot_index)]
        else:
            details += [request.term in self.referee.votes]
        term = compare(request.term, state.term)
        if term < 0:  # A request of an old term is refused, whatever its details are.
            details = []
        return Situation(type(request).__name__, term, self._effect(request), (state.role, *details))

    def _effect(self, request: PeerRequest) -> str:
        """Describe what a request of the current term would change on the disk."""
        referee, log = self.referee, self.referee.log
        if not referee.fits(request, log):
            return "too far" if isinstance(request, AppendEntries) and request.prev_log_index > len(log) else "mismatch"
        if isinstance(request, RequestVote):
            return "nothing" if request.term in referee.votes else "vote"
        covered = referee.covered(request)
        if begins_with(log, covered):
            return "nothing"
        return "more entries" if begins_with(covered, log) else f"conflict {compare(len(covered), len(log))}"

    async def _send(self, request: PeerRequest) -> None:
        """Send a request. If the peer has a disk, it restarts after the first request of each kind and effect."""
        situation = self._situation(request)
        self._met[situation] += 1
        kind = situation._replace(details=None)
        wanted = 3 if kind.effect == "vote" else 1  # a lost vote shows only if a rival's log is up to date, too
        restarts = self.play.has_disk and kind.term >= 0 and self._restarts[kind] < wanted
        if restarts:
            self._restarts[kind] += 1
            self.play.slow_down()
        await self.play.send(request)
        if restarts:
            await self.play.restart()
