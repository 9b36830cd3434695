"""A Raft peer."""

import asyncio
from typing import Any

from raft_messages import Appended, AppendEntries, Entry, Installed, InstallSnapshot, RequestVote, State, Vote
from raftkv.journal import Journal

from common.host import CallFailed, Host

HEARTBEAT, CALL, ELECTION = 0.1, 0.1, (0.15, 0.3)


class Raft:
    def __init__(self, host: Host, peers: list[str], machine: Any) -> None:
        self.host, self.peers, self.machine = host, peers, machine
        self.others = [p for p in peers if p != host.name]
        self.has_timer = True
        self.role, self.term, self.vote, self.leader = "follower", 0, None, None
        self.deadline = 0.0
        self.log: list[Entry] = []
        self.base, self.base_term, self.snapshot = 0, 0, b""
        self.commit = self.applied = 0
        self.wake: dict[str, asyncio.Event] = {}
        self.journal = Journal(host.disk)

    async def start(self) -> None:
        self.term, self.vote, self.base, self.base_term, self.snapshot, self.log = await self.journal.load()
        if self.base:
            self.commit = self.applied = self.base
            self.machine.restore(self.base, self.snapshot)
        self.reset_timer()
        self.host.spawn(self.timer())

    def handlers(self) -> dict[Any, Any]:
        return {
            RequestVote: self.request_vote,
            AppendEntries: self.append_entries,
            InstallSnapshot: self.install_snapshot,
        }

    def state(self) -> State:
        return State(self.role, self.term, self.commit, self.base, list(self.log))

    @property
    def last(self) -> int:
        return self.base + len(self.log)

    def term_at(self, index: int) -> int:
        return self.base_term if index == self.base else self.log[index - self.base - 1].term

    async def save(self) -> None:
        await self.journal.save(
            lambda: (self.term, self.vote, self.base, self.base_term, self.snapshot, list(self.log))
        )

    def reset_timer(self) -> None:
        self.deadline = self.host.now() + self.host.random.uniform(*ELECTION)

    async def timer(self) -> None:
        while True:
            await self.host.sleep(min(0.1, max(0.001, self.deadline - self.host.now())))
            if self.role == "leader" or not self.has_timer:
                self.reset_timer()
            elif self.host.now() >= self.deadline:
                self.campaign()

    def see(self, term: int) -> None:
        if term > self.term:
            self.role, self.term, self.vote, self.leader = "follower", term, None, None

    def leads(self, term: int) -> bool:
        return self.role == "leader" and self.term == term

    def campaign(self) -> None:
        self.role, self.term, self.vote, self.leader = "candidate", self.term + 1, self.host.name, None
        self.reset_timer()
        self.host.spawn(self.canvass(RequestVote(self.term, self.host.name, self.last, self.term_at(self.last))))

    async def canvass(self, request: RequestVote) -> None:
        await self.save()
        votes: set[str] = set()

        def count(voter: str) -> None:
            votes.add(voter)
            if self.role == "candidate" and self.term == request.term and 2 * len(votes) > len(self.peers):
                self.lead()

        async def ask(peer: str) -> None:
            try:
                reply = await self.host.call(peer, request, timeout=ELECTION[1])
            except CallFailed:
                return
            self.see(reply.term)
            if reply.granted:
                count(peer)

        count(self.host.name)
        for peer in self.others:
            self.host.spawn(ask(peer))

    def lead(self) -> None:
        self.role, self.leader = "leader", self.host.name
        self.next = dict.fromkeys(self.others, self.last + 1)
        self.match = dict.fromkeys(self.peers, 0)
        self.wake = {peer: asyncio.Event() for peer in self.others}
        self.submit(None)
        for peer in self.others:
            self.host.spawn(self.replicate(peer, self.term, self.wake[peer]))

    async def request_vote(self, request: RequestVote) -> Vote:
        self.see(request.term)
        granted = request.term == self.term and self.vote in (None, request.candidate)
        granted = granted and (request.last_log_term, request.last_log_index) >= (self.term_at(self.last), self.last)
        if granted:
            self.vote = request.candidate
            self.reset_timer()
        reply = Vote(self.term, granted)
        await self.save()
        return reply

    def follow(self, request: Any) -> bool:
        self.see(request.term)
        if request.term < self.term:
            return False
        self.role, self.leader = "follower", request.leader
        self.reset_timer()
        return True

    async def append_entries(self, request: AppendEntries) -> Appended:
        reply = self.accept(request) if self.follow(request) else Appended(self.term, False)
        await self.save()
        return reply if reply.term == self.term else Appended(self.term, False)

    async def replicate(self, peer: str, term: int, wake: asyncio.Event) -> None:
        async def ring() -> None:
            await self.host.sleep(HEARTBEAT)
            wake.set()

        while self.leads(term):
            wake.clear()
            alarm = self.host.spawn(ring())
            try:
                more = await self.send(peer, term)
            except CallFailed:
                more = False
            if not more:
                await wake.wait()
            else:
                await asyncio.sleep(0)
            alarm.cancel()

    async def send(self, peer: str, term: int) -> bool:
        """Make one call. Return whether there is more to send."""
        if self.next[peer] <= self.base:
            offer = InstallSnapshot(term, self.host.name, self.base, self.base_term, self.snapshot)
            await self.save()
            self.see((await self.host.call(peer, offer, timeout=CALL)).term)
            if self.leads(term):
                self.matched(peer, offer.last_included_index)
            return True
        prev = self.next[peer] - 1
        request = AppendEntries(
            term, self.host.name, prev, self.term_at(prev), self.log[prev - self.base :][:200], self.commit
        )
        await self.save()
        reply = await self.host.call(peer, request, timeout=CALL)
        self.see(reply.term)
        if not self.leads(term):
            return False
        if reply.success:
            self.matched(peer, prev + len(request.entries))
        else:
            self.next[peer] = max(self.match[peer] + 1, min(reply.retry_from or prev, prev))
            return self.next[peer] <= prev
        return self.next[peer] <= self.last

    def submit(self, command: str | None) -> int | None:
        if self.role != "leader":
            return None
        self.log.append(Entry(self.term, command))
        self.host.spawn(self.keep(self.term, self.last))
        for wake in self.wake.values():
            wake.set()
        return self.last

    async def keep(self, term: int, index: int) -> None:
        await self.save()
        if self.leads(term):
            self.matched(self.host.name, index)

    def matched(self, peer: str, index: int) -> None:
        self.match[peer] = max(self.match[peer], index)
        self.next[peer] = self.match[peer] + 1
        agreed = sorted(self.match.values(), reverse=True)[len(self.peers) // 2]
        if agreed > self.commit and self.term_at(agreed) == self.term:
            self.commit_to(agreed)

    def commit_to(self, index: int) -> None:
        self.commit = max(self.commit, index)
        while self.applied < self.commit:
            self.applied += 1
            self.machine.apply(self.applied, self.log[self.applied - self.base - 1].command)

    def accept(self, request: AppendEntries) -> Appended:
        prev = request.prev_log_index
        if prev > self.last:
            return Appended(self.term, False, self.last + 1)
        if prev >= self.base and self.term_at(prev) != request.prev_log_term:
            first = prev
            while first - 1 > self.base and self.term_at(first - 1) == self.term_at(prev):
                first -= 1
            return Appended(self.term, False, first)
        for index, entry in enumerate(request.entries, prev + 1):
            if index > self.base and (index > self.last or self.term_at(index) != entry.term):
                self.log[index - self.base - 1 :] = [entry]
        self.commit_to(min(request.leader_commit, prev + len(request.entries)))
        return Appended(self.term, True)

    def compact(self, index: int, data: bytes) -> None:
        if index > self.base:
            self.cut(index, self.term_at(index), data)
            self.host.spawn(self.save())

    def cut(self, index: int, term: int, data: bytes) -> None:
        continues = index <= self.last and self.term_at(index) == term
        self.log = self.log[index - self.base :] if continues else []
        self.base, self.base_term, self.snapshot = index, term, data

    async def install_snapshot(self, request: InstallSnapshot) -> Installed:
        if self.follow(request) and request.last_included_index > self.commit:
            self.cut(request.last_included_index, request.last_included_term, request.data)
            self.commit = self.applied = self.base
            self.machine.restore(self.base, self.snapshot)
        reply = Installed(self.term)
        await self.save()
        return reply
