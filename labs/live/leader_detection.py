"""Find the leader of a group of peers from the requests between them. No server reports who the leader is.

The busiest server need not be a leader: in basic Paxos, it is just the one that the client has asked. A leader runs
phase 1 (or an election) once, and then phase 2 again and again. The phases are recognised by the usual names of their
requests. With other names, no leader is shown.
"""

import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from labs.traces.events import Event

FIRST_PHASE_NAMES: Final = re.compile(r"prepare|vote|elect|phase_?1|p1a", re.IGNORECASE)
"""Matches the names of the requests of phase 1, or of an election."""
SECOND_PHASE_NAMES: Final = re.compile(
    r"(?P<retried>accept(?!ed)|phase_?2|p2a)|append_?entries|heartbeat", re.IGNORECASE
)
"""Matches the names of the requests of phase 2.

If the name matches the part `retried`, a request that equals the previous one is taken as a retry, and is not counted.
"""
ATTEMPT_GAP_SECONDS: Final = 1.0
"""If a server begins phase 1 after a pause of this many seconds, its earlier attempts no longer count."""


@dataclass(slots=True)
class _Attempts:
    """How many requests of each phase a server has sent to each peer."""

    last_first_phase_at: float
    first_phase: Counter[str] = field(default_factory=Counter)
    second_phase: Counter[str] = field(default_factory=Counter)
    bodies: dict[str, object] = field(default_factory=dict)
    """For each peer, the body of the last request of phase 2 that was sent to it."""


class LeaderDetector:
    """Watches the requests within one group of peers."""

    def __init__(self, peers: Collection[str]) -> None:
        self.leader = ""
        """The most recent peer that ran phase 2 without a new phase 1, or "" if no peer leads."""
        self._peers = peers
        self._attempts: dict[str, _Attempts] = {}

    def see(self, event: Event) -> None:
        """Take note of an event of the trace."""
        if event.kind == "start" and event.src == self.leader:
            self.leader = ""
        if event.kind != "request" or event.src not in self._peers or event.dst not in self._peers:
            return
        if FIRST_PHASE_NAMES.search(event.method):
            self._first_phase(event)
        elif match := SECOND_PHASE_NAMES.search(event.method):
            self._second_phase(event, may_be_retry=bool(match["retried"]))

    def _first_phase(self, event: Event) -> None:
        """Count a request of phase 1. If the leader has sent it, that server no longer leads."""
        attempts = self._attempts.get(event.src)
        if attempts is None or event.src == self.leader or event.t - attempts.last_first_phase_at > ATTEMPT_GAP_SECONDS:
            attempts = self._attempts[event.src] = _Attempts(event.t)
        attempts.last_first_phase_at = event.t
        attempts.first_phase[event.dst] += 1
        if event.src == self.leader:
            self.leader = ""

    def _second_phase(self, event: Event, may_be_retry: bool) -> None:
        """Count a request of phase 2. Its sender leads if it has run phase 2 more often than phase 1."""
        attempts = self._attempts.get(event.src)
        if attempts is None:
            return
        if may_be_retry and attempts.bodies.get(event.dst) == event.body:
            return  # the same request is sent again
        attempts.bodies[event.dst] = event.body
        attempts.second_phase[event.dst] += 1
        skipped_first_phase = attempts.second_phase[event.dst] > max(attempts.first_phase.values())
        if skipped_first_phase:
            self.leader = event.src
        elif event.src != self.leader:
            self.leader = ""
