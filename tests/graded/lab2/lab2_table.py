"""The state table of lab 2: Paxos instances by peers.

Each solution has its own messages between peers. They count only if they have the usual names, and leave no doubt.
"""

import re
from collections.abc import Collection, Iterator
from typing import Any, Final

from common.protocol import GetApplied, Max, Min, Status
from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable

PREPARES: Final = re.compile(r"prepare(args|req|request)?", re.IGNORECASE)
ACCEPTS: Final = re.compile(r"accept(args|req|request)?", re.IGNORECASE)
DECIDES: Final = re.compile(r"(decided?|decision|learn|chosen|commit)(args|req|request)?", re.IGNORECASE)
ID: Final = re.compile(r"[0-9a-f-]{16,}")
INSTANCE: Final = ("seq", "instance", "slot")
VALUE: Final = ("value", "v", "val")
BALLOT: Final = ("ballot", "n", "num", "number", "pnum", "proposal", "proposalnum", "proposal_number", "proposalnumber")
PROMISED: Final = ("promised", "n_p", "np")
AGREES: Final = ("ok", "accepted", "granted", "promised", "success")
"""The boolean fields of a reply that are true in a vote."""
OBJECTS: Final = ("reject", "rejected", "refused", "decided", "forgotten")
"""The boolean fields that are false in a vote."""
VERDICT: Final = ("ok", "success", "err", "error", "reply", "response", "result", "status", "vote")
"""The fields that may have a verdict in words."""
YES: Final = ("ok", "accepted", "acceptok", "promise", "promised", "prepareok")
ASKED: Final = 12
"""A peer is asked for this many of its newest instances."""
KEPT: Final = 200
"""A row has at most this many cells."""
FORGOTTEN: Final = Cell("forgotten", mark="faint")
PENDING: Final = Cell("pending")


class Instances(StateTable):
    """The value that each peer has accepted or learned in each instance, and its ballots in that of a failure."""

    title = "Paxos instances"
    facts = ("min", "max", "applied", "promised", "accepted")

    def __init__(self) -> None:
        super().__init__()
        self._proposed: dict[tuple[int, str], Any] = {}
        """The values of the newest Accepts, by instance and ballot."""

    def questions(self, server: str) -> Iterator[Request[Any]]:
        role = self.roles[server]
        if role == "rsm":
            yield GetApplied()
        elif not role.endswith("clerk"):
            yield from (Max(), Min())
        if role == "paxos":
            highest = max(self.number(server, "max"), self.number(server, "min") - 1)  # Max() may have fallen
            newest = range(max(0, highest - ASKED + 1), highest + 1)
            yield from map(Status, newest)
            if (seq := self.failure_subject.instance) is not None and seq not in newest:
                yield Status(seq)

    def row_group(self, server: str) -> str:
        """Return the cluster of a peer. The tests call its peers px-0, px-1, and so on."""
        return "" if self.roles.get(server, "clerk").endswith("clerk") else server.rpartition("-")[0] or "peers"

    def shows_row(self, server: str, story: Collection[str]) -> bool:
        """Show all peers of the cluster that has failed, because majorities matter."""
        named = (self.failure_subject.asked, *self.failure_subject.servers)
        peers = [*filter(self.row_group, named)] or [*filter(self.row_group, story)]
        return not peers or super().shows_row(server, peers)

    def legend_for(self, shown: Collection[tuple[str | int, Cell]]) -> str:
        marks = {cell.mark for column, cell in shown if isinstance(column, int) and cell != PENDING}
        parts = []
        if "strong" in marks:
            parts.append("* decided.")
        if "" in marks:
            parts.append("No star: last seen accepted.")
        if any(column in ("promised", "accepted") for column, _ in shown):
            parts.append("Each ballot is from the last Prepare or Accept that the peer agreed to.")
        return " ".join(parts)

    def sent(self, call: SeenCall) -> None:
        if column := self._ballot_column(call):
            self.put(call.src, column, None)  # a proposer may vote for itself without a message
        if ACCEPTS.fullmatch(call.method):
            for seq, value in _values(call.request):
                self._proposed[seq, str(call.request.get("ballot"))] = value
                if len(self._proposed) > KEPT:
                    del self._proposed[next(iter(self._proposed))]
        for seq, value in self._decisions(call):
            self._show(call.src, seq, value, is_decided=True)

    def answered(self, call: SeenCall) -> None:
        if call.src not in self.roles:
            self._told_the_test(call)
            return
        if (column := self._ballot_column(call)) and _is_vote(call):
            self.put(call.dst, column, _ballot(call.request))
        if ACCEPTS.fullmatch(call.method):
            if not _is_vote(call):
                return
            for seq, value in _values(call.request):
                self._show(call.dst, seq, value, is_decided=False)
        for seq, value in self._decisions(call):
            if not isinstance(missing := _field(call.reply, ("missing",)), list) or seq not in missing:
                self._show(call.dst, seq, value, is_decided=True)

    def returned(self, call: SeenCall) -> None:
        for seq, value in _pairs(call.reply, "values") if call.method == "Learn" else ():
            self._show(call.src, seq, value, is_decided=True)

    def _ballot_column(self, call: SeenCall) -> str:
        """Return the column that a vote for this request fills. Empty if it is not about the failure's instance."""
        seq = self.failure_subject.instance
        if seq is None or call.src not in self.roles:
            return ""
        if PREPARES.fullmatch(call.method):
            first = _field(call.request, ("first",))  # one Prepare may be for all instances from this one on
            is_covered = isinstance(first, int) and first <= seq
            return "promised" if is_covered or _field(call.request, INSTANCE) == seq else ""
        return "accepted" if ACCEPTS.fullmatch(call.method) and _field(call.request, INSTANCE) == seq else ""

    def _decisions(self, call: SeenCall) -> Iterator[tuple[int, Any]]:
        """Yield the decisions that a request announces, with their values or with the ballots of earlier Accepts."""
        if DECIDES.fullmatch(call.method):
            yield from _values(call.request)
        elif not ACCEPTS.fullmatch(call.method):
            return
        for seq, ballot in _pairs(call.request, "news"):
            if (seq, str(ballot)) in self._proposed:
                yield seq, self._proposed[seq, str(ballot)]

    def _told_the_test(self, call: SeenCall) -> None:
        peer, row = call.dst, self.row(call.dst)
        match call.method, call.request, call.reply:
            case "Status", {"seq": int(seq)}, {"class": "Decided", "value": value}:
                self.put(peer, seq, _cell(value, is_decided=True))
            case "Status", {"seq": int(seq)}, {"class": "Forgotten"}:
                self.put(peer, seq, FORGOTTEN)
            case "Status", {"seq": int(seq)}, {"class": "Pending"} if seq not in row or row[seq].mark:
                self.put(peer, seq, PENDING)
            case "Max", _, {"seq": int(seq)}:
                self.put(peer, "max", seq)
            case "Min", _, {"seq": int(seq)}:
                self.put(peer, "min", seq)
                for old in [at for at, cell in row.items() if isinstance(at, int) and at < seq and not cell.mark]:
                    self.put(peer, old, None)  # it was decided and forgotten since
            case "GetApplied", _, {"operations": list(operations)}:
                is_cut = bool(operations) and str(operations[-1]).startswith("… (")
                self.put(peer, "applied", None if is_cut else len(operations))

    def _show(self, peer: str, seq: int, value: Any, is_decided: bool) -> None:
        if peer not in self.roles or self.row(peer).get(seq, Cell("")).mark:  # decided or forgotten
            return
        self.put(peer, seq, _cell(value, is_decided))
        if seq > self.number(peer, "max"):
            self.put(peer, "max", None)
        if len(self.row(peer)) > KEPT:
            others = (each for each in self.row(peer) if each != self.failure_subject.instance)
            self.put(peer, next(each for each in others if isinstance(each, int)), None)


def _field(record: Any, names: tuple[str, ...]) -> Any:
    return next((record[name] for name in names if name in record), None) if isinstance(record, dict) else None


def _is_vote(call: SeenCall) -> bool:
    """Whether the reply to a Prepare or an Accept says yes, and has no field that could mean no."""
    reply = call.reply
    if not isinstance(reply, dict):
        return reply is True
    verdicts = [*_verdicts(reply)]
    if verdicts:
        return all(verdicts)
    # Only the name of its class is left. Such a reply may still refuse, by naming another ballot than the request.
    has_other_ballot = _field(reply, PROMISED + BALLOT) not in (None, _field(call.request, BALLOT))
    name = str(reply.get("class")).lower()
    has_numeric_verdict = isinstance(reply.get(name), int)  # as in Accepted(accepted=0)
    return name in YES and not has_other_ballot and not has_numeric_verdict


def _verdicts(reply: dict[Any, Any]) -> Iterator[bool]:
    """Yield True for each field that says yes, and False for each that says no or has an unknown meaning."""
    for name, value in reply.items():
        if value is False and name in OBJECTS:
            continue
        if isinstance(value, bool):
            yield value and name in AGREES
        elif name in VERDICT and value not in ("", None):
            yield str(value).lower() in YES


def _ballot(request: Any) -> Cell | None:
    """Return the ballot of a request. None unless exactly one field has the name of a ballot."""
    match [request[name] for name in BALLOT if name in request]:
        case [ballot] if "… (" not in str(ballot):
            parts = [*map(str, _parts(ballot))]
            return Cell(parts[0] if len(parts) == 1 else f"({', '.join(parts)})")
    return None


def _pairs(record: Any, name: str) -> Iterator[tuple[int, Any]]:
    for pair in pairs if isinstance(pairs := _field(record, (name,)), list) else ():
        match pair:
            case [int(seq), value] if "… (" not in str(value):
                yield seq, value


def _values(request: Any) -> Iterator[tuple[int, Any]]:
    """Yield the instances of a request with their values."""
    if isinstance(seq := _field(request, INSTANCE), int) and (value := _field(request, VALUE)) is not None:
        yield seq, value
    yield from _pairs(request, "values")


def _cell(value: Any, is_decided: bool) -> Cell:
    """Show the texts in a value, as in `put a 1`. Its ids and numbers are in the detail and the colour."""
    parts = [*_parts(value)]
    detail = " ".join(map(str, parts))
    text = " ".join(each for each in parts if isinstance(each, str) and each and not ID.fullmatch(each))
    return Cell(text or detail or '""', sum(map(ord, detail[:80])), "strong" if is_decided else "", detail)


def _parts(value: Any) -> Iterator[Any]:
    if isinstance(value, dict):
        value = [each for key, each in value.items() if key != "class"]
    if isinstance(value, list):
        for each in value:
            yield from _parts(each)
    else:
        yield value


TABLE: Final = Instances
