"""The links between servers: their state, and the faults that a test causes. Each world applies these faults."""

import math
from abc import abstractmethod
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from itertools import permutations, product
from typing import Any, Final

import msgspec

from labs.cluster.errors import ForbiddenReply
from labs.cluster.failure_subjects import about
from labs.cluster.faults import NONE, OBSERVE_ONLY, Faults, Slowdown
from labs.cluster.recording import Recording
from labs.cluster.traps import MAX_HELD_MESSAGES, Interceptor, Message, Trap
from labs.traces.events import EventData
from labs.traces.kinds import Subkind
from labs.traces.recorder import Recorder

CUT_SETTLE_SECONDS: Final = 0.05
"""Seconds in which the calls that were in progress at a cut usually end."""
RECONNECT_STEP_SECONDS: Final = 0.05
"""Seconds between the two steps of `Cluster.reconnect`."""

ReplyCheck = Callable[[str, str | None, bytes | msgspec.Raw], None]
"""A function that checks a reply. It gets the caller's name, the error and the encoded result.

It raises `ForbiddenReply` if the reply is not allowed.
"""


class Link(msgspec.Struct, frozen=True):
    """The state of the one-way link from one server to another."""

    up: bool = True
    """Whether the socket file exists, so that new calls can start."""
    tap: Faults | None = None
    """The probabilities of the faults that the tap on this link causes, or None if there is no tap."""
    held: bool = False
    """Whether the tap holds back every request until the link is released."""


class Held(msgspec.Struct):
    """A request or a reply that a link holds back."""

    number: int
    """The number of the message on this link, counted from 1 over the whole run."""
    method: str
    params: str
    """The parameters, or the fields of the reply, as readable text."""
    is_reply: bool = False


class Links(Recording):
    """The part of a `Cluster` that connects its servers."""

    def __init__(self, recorder: Recorder | None) -> None:
        super().__init__(recorder)
        self.names: list[str] = []
        """Every server and clerk that was ever started, in the order of their first start."""
        self._links: dict[tuple[str, str], Link] = {}
        self._clerks: dict[str, Collection[str] | None] = {}
        """For each clerk, the servers that it knows, or None if it finds its servers by itself."""
        self._taps: dict[str, Faults] = {}
        """For each tapped server, the probabilities of faults on all links to it.

        They also apply to servers that are started later.
        """
        self._usual_tap: Faults | None = None
        """The faults on a new link to a server that is not in `_taps`. None means that it gets no tap."""
        self._catchers: list[Interceptor] = []
        """The functions that may stop a message. Each message on a tapped link is offered to them in turn."""
        self._traps: list[Trap] = []
        self._holding: set[tuple[str, str, bool]] = set()
        """The links that hold messages back, each with True for replies or False for requests."""
        self._held: dict[tuple[str, str], dict[int, tuple[Held, Message]]] = {}
        """For each link, the messages that it holds now, by their number."""
        self._held_ever: Counter[tuple[str, str]] = Counter()
        """For each link, how many messages it has held since the run began."""
        self._restricted: dict[str, ReplyCheck] = {}
        """For each server that was given to `restrict`, the function that checks its replies."""
        self._forbidden = ""
        """A message about the first reply that was not allowed."""

    def _add_links(self, name: str) -> None:
        """Add the links between a new server and all others."""
        others = list(self.names)
        self.names.append(name)
        for other in (*others, name):
            for src, dst in ((name, other), (other, name)):
                up = self.may_call(src, dst)
                tap = self._taps.get(dst, self._usual_tap) if up and src != dst else None
                link = Link(up, tap)
                self._links[src, dst] = link
                self._record_link(src, dst, Link(up), link)

    def may_call(self, src: str, dst: str) -> bool:
        """Whether src can call dst while no link is cut. Nobody but the harness can call a clerk.

        A clerk whose arguments contain `servers` can call only these. Partitions only separate servers. So if servers
        could call clerks, or clerks each other, a clerk could keep all data and answer from any side of a partition.
        """
        if src == dst:
            return True
        if dst in self._clerks or src in self._restricted:
            return False
        known_servers = self._clerks.get(src)
        return known_servers is None or dst in known_servers

    def restrict(self, name: str, check: ReplyCheck) -> None:
        """Let a server call nobody, and check all its replies to servers and clerks. Call this before it starts."""
        self._restricted[name] = check

    def _check_reply(self, src: str, dst: str, error: str | None, result: bytes | msgspec.Raw) -> None:
        """Check a reply of dst to src. Only note a forbidden reply, so that `check` can raise it in the test."""
        if dst in self._restricted and not self._forbidden:
            try:
                self._restricted[dst](src, error, result)
            except ForbiddenReply as forbidden:
                self._forbidden = str(forbidden)

    def link(self, src: str, dst: str) -> Link:
        """Return the state of a link."""
        return self._links[src, dst]

    def cut(self, src: str, dst: str) -> None:
        """Cut the link from src to dst: src cannot start new calls to dst. The other direction is not affected.

        Calls that have already begun go on, and get their replies. Held requests stay held. If no information at all
        may cross the cut, use `lose_replies_at_cuts`.
        """
        self._change(src, dst, up=False)

    def lose_replies_at_cuts(self) -> None:
        """Let a call fail if its link is cut when the reply is sent. Call this before the servers start.

        Otherwise a server can keep a request waiting until it has news (a long poll), and answer across a cut.
        """

        def lose(message: Message) -> bool:
            is_lost = message.is_reply and not self.link(message.src, message.dst).up
            if is_lost:
                message.hold()
                message.drop()
            return is_lost

        self.tap_everything()
        self._catchers.append(lose)

    def join(self, src: str, dst: str) -> None:
        """Let src call dst again."""
        self._change(src, dst, up=True)

    def partition(self, *groups: Iterable[str]) -> None:
        """Join the links within each group, and cut those between the groups. Links of other servers do not change."""
        parts = [list(group) for group in groups]
        for number, part in enumerate(parts):
            for src in part:
                for other_number, other_part in enumerate(parts):
                    for dst in other_part:
                        self._change(src, dst, up=number == other_number)

    async def cut_off(self, name: str, group: Collection[str]) -> None:
        """Cut all links between a server and the others of its group. Wait a moment for the calls in progress."""
        self.partition([name], [other for other in group if other != name])
        await self.sleep(CUT_SETTLE_SECONDS)

    async def reconnect(self, name: str, group: Collection[str]) -> None:
        """Connect a server that was cut off with its group again, first only the links from it, then those to it.

        Until the second step, the others cannot tell it what it has missed. So if it does not ask them, it uses its old
        data.
        """
        for other in group:
            self.join(name, other)
        await self.sleep(RECONNECT_STEP_SECONDS)
        self.partition(group)

    def heal(self) -> None:
        """Restore every link that was cut. Taps stay in place."""
        for (src, dst), link in list(self._links.items()):
            if not link.up:
                self._change(src, dst, up=True)

    def deafen(self, name: str) -> None:
        """Cut every link to `name`, even the link from itself. It can still call other servers."""
        for src in self.names:
            self._change(src, name, up=False)

    def undeafen(self, name: str) -> None:
        """Let every server call `name` again."""
        for src in self.names:
            self._change(src, name, up=True)

    def tap(self, dst: str, faults: Faults = NONE, sources: Iterable[str] | None = None) -> None:
        """Put a tap (a proxy) on the links from `sources` to `dst`, and let it cause these `faults`.

        If `sources` is None, tap the links from all servers, even from servers that are started later. Taps count
        requests, even if they cause no faults. A server's link to itself is never tapped.
        """
        if sources is None:
            self._taps[dst] = faults
            sources = self.names
        for src in sources:
            if src != dst:
                self._change(src, dst, tap=faults)

    def tap_everything(self) -> None:
        """Put a tap without faults on the links of all servers and clerks that start from now on."""
        self._usual_tap = OBSERVE_ONLY

    def untap(self, dst: str) -> None:
        """Remove the taps from the links to `dst`, and release what they hold. The counts of the taps are kept."""
        self._taps.pop(dst, None)
        for src in self.names:
            if src != dst:
                self._change(src, dst, tap=None)

    def hold(self, src: str, dst: str) -> None:
        """Hold back all new requests from src to dst until `release`, even if src or dst dies in the meantime."""
        self._change(src, dst, tap=self._links[src, dst].tap or NONE, held=True)

    def hold_replies(self, src: str, dst: str) -> None:
        """Let new requests from src to dst arrive, but hold back their replies until `release`."""
        self._change(src, dst, tap=self._links[src, dst].tap or NONE)
        self._set_holding(src, dst, replies=True, holds=True)

    def holds_replies(self, src: str, dst: str) -> bool:
        """Whether the replies to requests from src to dst are held back."""
        return (src, dst, True) in self._holding

    def release(self, src: str, dst: str) -> None:
        """Let the held requests and replies of a link arrive, and hold back no further ones."""
        self._change(src, dst, held=False)
        self._set_holding(src, dst, replies=True, holds=False)

    def trap(
        self,
        src: str | Iterable[str],
        dst: str | Iterable[str],
        method: str = "",
        replies: bool = False,
        count: float = 1,
        holds: bool = True,
    ) -> Trap:
        """Catch the next request from `src` to `dst`, or the next reply to one. Both can be several servers.

        `method` is the name of the request; by default, any will do. The trap catches `count` messages, which may be
        `math.inf`. If `holds` is false, they go on at once, and the test can wait for them or repeat them later.

        The links get taps. A reply is caught only if its request has passed a tap, so tap a link before its first call
        if a server may keep that call waiting. If a message matches several traps, the oldest one holds it.

        Caught messages stay in memory until the test ends. If those of one link have more than 256 MB, real processes
        lose all further requests on it.
        """
        callers = [src] if isinstance(src, str) else src
        callees = [dst] if isinstance(dst, str) else dst
        links = dict.fromkeys(product(callers, callees))  # a set with a fixed order
        for caller, callee in links:
            if caller != callee:
                self._change(caller, callee, tap=self._links[caller, callee].tap or NONE)

        def wants(message: Message) -> bool:
            if message.is_reply != replies or (message.src, message.dst) not in links:
                return False
            return method in ("", message.method)

        return self.trap_if(wants, count, holds)

    def trap_if(self, wants: Callable[[Message], bool], count: float = math.inf, holds: bool = True) -> Trap:
        """Like `trap`, for the messages on all tapped links for which `wants` is true."""
        trap = Trap(self, self._catchers, wants, count, holds, self._record_trapped)
        self._traps.append(trap)
        return trap

    def _record_trapped(self, message: Message, subkind: Subkind) -> None:
        what = f"{message.method} from {message.src} to {message.dst}"
        if message.is_reply:
            what = f"the reply to {what}"
        text = f"the test holds back {what}" if subkind == "hold message" else f"the test repeats {what}"
        data = EventData(link=(message.src, message.dst), call=message._call_id, is_reply=message.is_reply)
        self.record("note", "", text=text, subkind=subkind, data=data)

    @contextmanager
    def silence(self, servers: Sequence[str]) -> Iterator[None]:
        """Let these servers hear nothing from each other until the end of the `with` block.

        Their requests are held back, and arrive afterwards. Replies to earlier requests are lost, if these requests
        went through a tap. Otherwise two servers could still talk, by answering requests that they had kept waiting.
        """
        links = list(permutations(servers, 2))
        for src, dst in links:
            self.hold(src, dst)
            self._slow_down(src, dst, Slowdown(is_over=True))
        try:
            yield
        finally:
            for src, dst in links:
                self._slow_down(src, dst, None)
                self.release(src, dst)

    @asynccontextmanager
    async def slowly(self, operation: Coroutine[Any, Any, Any], servers: Sequence[str]) -> AsyncIterator[str]:
        """Carry out an operation, while each message between these servers takes at least 10 ms.

        When the operation is done, the messages that have not arrived yet are lost, and so are all further ones until
        the end of the `async with` block. So a test can stop a server before it can tell the others anything else. The
        value of the `async with` is the server that has sent the most requests. If there is a leader, this is it.
        """
        old_taps = {(src, dst): self.link(src, dst).tap for src, dst in product(servers, servers) if src != dst}
        slowdown = Slowdown()
        for link, tap in old_taps.items():
            self._change(*link, tap=tap or NONE)
            self._slow_down(*link, slowdown)
        before = self.calls_among(servers)
        try:
            await operation
            slowdown.is_over = True
            yield self.busiest(before)
            await self.sleep(slowdown.delay)  # until the taps have read everything that a dead server has sent
        finally:
            for link, tap in old_taps.items():
                self._slow_down(*link, None)
                self._change(*link, tap=tap)

    @abstractmethod
    def _slow_down(self, src: str, dst: str, slowdown: Slowdown | None) -> None:
        """Begin or end a slowdown of the requests from src to dst, and of the replies to them. The link has a tap."""

    def held(self, src: str, dst: str) -> list[Held]:
        """Return the messages that `hold` and `hold_replies` keep on a link, oldest first."""
        return [held for held, _ in self._held.get((src, dst), {}).values()]

    def all_held(self) -> list[Message]:
        """Return the messages that all links and traps hold."""
        messages = []
        for held_on_link in self._held.values():
            messages += [message for _, message in held_on_link.values()]
        for trap in self._traps:
            messages += trap.held
        return messages

    def deliver(self, src: str, dst: str, number: int) -> None:
        """Let one held message arrive, even before older ones. Raises `ValueError` if there is no such message.

        The faults of the tap can still affect a request.
        """
        self._take(src, dst, number).release()

    def drop(self, src: str, dst: str, number: int) -> None:
        """Drop one held message, and tell `src` that no reply will come. Raises `ValueError` as `deliver` does."""
        self._take(src, dst, number).drop()

    def _take(self, src: str, dst: str, number: int) -> Message:
        """Remove a message from those that a link holds, and return it. Raises `ValueError` if it is not held."""
        held = self._held.get((src, dst), {})
        if number not in held:
            numbers = ", ".join(map(str, held)) or "none"
            raise ValueError(f"message {number} is not held from {src} to {dst}. Held messages: {numbers}.")
        _, message = held.pop(number)
        return message

    def _set_holding(self, src: str, dst: str, replies: bool, holds: bool) -> None:
        """Let a link begin to hold messages back or, if `holds` is false, release them.

        `replies` says whether this applies to the link's replies or to its requests.
        """
        key = src, dst, replies
        was_holding = key in self._holding
        if holds == was_holding:
            return
        # `_hold_back` is a catcher only while some link holds messages, because the network is faster without catchers.
        if self._holding:
            self._catchers.remove(self._hold_back)
        if holds:
            self._holding.add(key)
        else:
            self._holding.remove(key)
        if self._holding:
            self._catchers.insert(0, self._hold_back)
        if replies:
            state = "held back" if holds else "released"
            subkind: Subkind = "hold replies" if holds else "release replies"
            text = f"the replies of {dst} to {src} are {state}"
            self.record("note", "", text=text, subkind=subkind, data=EventData(link=(src, dst)))
        for held in self.held(src, dst):
            if held.is_reply == replies:
                self.deliver(src, dst, held.number)

    def _hold_back(self, message: Message) -> bool:
        """The catcher for `hold` and `hold_replies`. Return whether it takes the message."""
        link = message.src, message.dst
        if (*link, message.is_reply) not in self._holding:
            return False
        message.hold()
        held = self._held.setdefault(link, {})
        if len(held) >= MAX_HELD_MESSAGES:
            message.drop()
            return True
        self._held_ever[link] += 1
        number = self._held_ever[link]
        held[number] = Held(number, message.method, message.text(), message.is_reply), message
        return True

    @abstractmethod
    def calls(self, dst: str, src: str = "") -> int:
        """Return how many requests the taps on links to `dst` have counted since the start, including lost ones.

        Count requests from all servers and clerks, or only from `src`.
        """

    @abstractmethod
    def bytes_to(self, dst: str, src: str = "") -> int:
        """Return the size of the requests that `calls` counts: their fields as MessagePack, in bytes."""

    def calls_among(self, servers: Sequence[str]) -> dict[str, int]:
        """Return for each of these servers how many requests it has sent to the others, as counted by the taps."""
        return {name: sum(self.calls(other, name) for other in servers if other != name) for name in servers}

    def busiest(self, before: dict[str, int]) -> str:
        """Return the server that has sent the most requests since `calls_among` returned `before`."""
        now = self.calls_among(list(before))
        return max(now, key=lambda name: now[name] - before[name])

    async def until_sent(self, src: str, dst: str, count: int, within: float) -> None:
        """Wait until `src` has sent `count` more requests to `dst`. Raises `NotInTime`."""
        tap = self.link(src, dst).tap
        self._change(src, dst, tap=tap or NONE)
        before = self.calls(dst, src)
        what = f"{count} more requests from {src} to {dst}"
        try:
            with about(servers=[src, dst]):
                await self.until(lambda: self.calls(dst, src) >= before + count, within, what)
        finally:
            self._change(src, dst, tap=tap)

    def _link_from(self, name: str) -> None:
        """Give a server its links to the others, before its code runs."""
        for other in self.names:
            if other != name:
                self._relink(name, other)

    def _relink_all(self, name: str) -> None:
        for other in self.names:
            if other != name:
                self._relink(name, other)
                self._relink(other, name)

    def _change(self, src: str, dst: str, **changes: Any) -> None:
        """Set some fields of a `Link`, and apply the new state. Do nothing if `may_call` forbids this link."""
        old = self._links[src, dst]
        new = msgspec.structs.replace(old, **changes)
        if new.tap is None:  # without a tap, nothing can hold requests back
            new = Link(new.up)
        if new != old and self.may_call(src, dst):
            self._links[src, dst] = new
            self._record_link(src, dst, old, new)
            self._relink(src, dst)
            self._set_holding(src, dst, replies=False, holds=new.held)
            if new.tap is None:
                self._set_holding(src, dst, replies=True, holds=False)

    @abstractmethod
    def _relink(self, src: str, dst: str) -> None:
        """Apply the state `self.link(src, dst)` to the real or simulated network."""

    def _record_link(self, src: str, dst: str, old: Link, new: Link) -> None:
        if self.recorder is None:
            return
        if new.up != old.up:
            self.record("join" if new.up else "cut", src, dst)
        if new.tap != old.tap:
            text = "" if new.tap is None else new.tap.in_words()
            is_reliable = new.tap is None or new.tap._is_harmless
            self.record("tap", src, dst, text=text, subkind="untap" if is_reliable else "")
        if new.held != old.held:
            self.record("hold" if new.held else "release", src, dst)
