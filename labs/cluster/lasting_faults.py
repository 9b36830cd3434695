"""The faults of links in a generated scenario. Each lasts until a later step ends it, and several may overlap.

The invariant is that of a sweep: a fault only loses, delays or repeats messages, and reads none of their fields.
"""

import asyncio
from collections import Counter
from collections.abc import Sequence
from random import Random
from typing import Final, Literal

from labs.cluster import Cluster
from labs.cluster.episode_trap import REACTION_SECONDS
from labs.cluster.traps import Message

FaultKind = Literal["partition", "cut", "lose_replies", "hold", "hold_replies", "late", "copy"]
Scope = Literal["all", "first", "later"]
"""The messages on each link that a fault hits: all, only the first, or all but the first. A cut always hits all."""
Ending = Literal["in_order", "reversed", "only_oldest", "lost"]
"""How the messages that a fault has kept arrive at its end."""

MAX_COPIES: Final = 40
"""At most this many late requests or copies arrive at the end of a fault: the oldest and the newest ones."""
SLOW_SHARE: Final = 0.15
"""The share of the kinds of message that one `SlowMessages` delays."""

_BEGINNINGS: Final[dict[FaultKind, str]] = {
    "partition": "Cut the links from {caller} to {callee}, in both directions.",
    "cut": "Cut the links from {caller} to {callee}.",
    "lose_replies": "Lose {replies} from {callee} to {caller}.",
    "hold": "Hold {requests} from {caller} to {callee}.",
    "hold_replies": "Hold {replies} from {callee} to {caller}.",
    "late": "Hold {requests} from {caller} to {callee}, and tell the caller that no reply will come.",
    "copy": "Keep a copy of {requests} from {caller} to {callee}.",
}
_SCOPES: Final[dict[Scope, str]] = {"all": "each {}", "first": "the next {}", "later": "each {} after the next one"}
_ENDINGS: Final[dict[Ending, str]] = {
    "in_order": "deliver {}",
    "reversed": "deliver {}, newest first",
    "only_oldest": "deliver only the oldest of {}",
    "lost": "drop {}",
}


def describe_fault(kind: FaultKind, caller: str, callee: str, scope: Scope) -> str:
    """Describe the beginning of a fault in a sentence."""
    requests, replies = _SCOPES[scope].format("request"), _SCOPES[scope].format("reply")
    sentence = _BEGINNINGS[kind].format(caller=caller, callee=callee, requests=requests, replies=replies)
    return sentence.replace(f"from {caller} to {callee}", f"among {caller}") if caller == callee else sentence


class Cuts:
    """Cuts links for several reasons at once. A link works again when its last reason has ended."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._links: dict[object, list[tuple[str, str]]] = {}

    def set(self, reason: object, links: Sequence[tuple[str, str]]) -> None:
        """Replace the links that are cut for this reason. Skip servers that have never started."""
        names = self._cluster.names
        before = self._links.get(reason, [])
        self._links[reason] = [(src, dst) for src, dst in links if src in names and dst in names]
        for link in self._links[reason]:
            self._cluster.cut(*link)
        for link in before:
            if not any(link in cut for cut in self._links.values()):
                self._cluster.join(*link)


class LinkFault:
    """A fault of some links, which begins when this object is made."""

    def __init__(
        self, cluster: Cluster, cuts: Cuts, kind: FaultKind, links: Sequence[tuple[str, str]], scope: Scope
    ) -> None:
        self._cluster = cluster
        self._cuts = cuts
        self._kind = kind
        self._links = set(links)
        self._scope = scope
        self._seen: Counter[tuple[str, str]] = Counter()
        self._trap = cluster.trap_if(self._catches, holds=kind != "copy")
        if kind in ("cut", "partition"):
            backwards = [(dst, src) for src, dst in links] if kind == "partition" else []
            cuts.set(self, [*links, *backwards])
            self._trap.close()

    def _catches(self, message: Message) -> bool:
        link = message.src, message.dst
        if link not in self._links or message.is_reply != self._kind.endswith("replies"):
            return False
        self._seen[link] += 1
        position = "first" if self._seen[link] == 1 else "later"
        if self._scope not in ("all", position):
            return False
        if self._kind == "late":
            message.hang_up()
        elif self._kind == "lose_replies":
            asyncio.get_running_loop().call_soon(message.drop)  # by then, the trap holds it
        return True

    def describe_end(self, number: int, ending: Ending) -> str:
        """Describe the end of the fault that step `number` has begun."""
        if not self._kept():
            return f"End the fault of step {number}."
        messages = "its copies" if self._kind == "copy" else "its messages"
        return f"End the fault of step {number}, and {_ENDINGS[ending].format(messages)}."

    async def end(self, ending: Ending) -> None:
        """End the fault, and give the servers a moment to react."""
        self._cuts.set(self, [])
        self._trap.close()
        kept = self._kept()
        arriving = {"in_order": kept, "reversed": kept[::-1], "only_oldest": kept[:1], "lost": []}[ending]
        for message in arriving:
            if self._kind == "copy":
                message.repeat()
            else:
                message.release()
            await self._cluster.sleep(REACTION_SECONDS / len(arriving))
        self._trap.drop()
        await self._cluster.sleep(REACTION_SECONDS)

    def _kept(self) -> list[Message]:
        """Return the messages that can still arrive."""
        kept = self._trap.caught if self._kind == "copy" else self._trap.held
        if self._kind in ("copy", "late") and len(kept) > MAX_COPIES:
            return kept[: MAX_COPIES // 2] + kept[-MAX_COPIES // 2 :]
        return kept


class SlowMessages:
    """Delays each message of some kinds, from when this object is made until `end`.

    A kind is a method on one link, in one direction. If all messages were slow, they would keep their usual order. But
    if only the Accepts from px-0 to px-1 are, whole agreements happen while one of them is under way.
    """

    def __init__(self, cluster: Cluster, limit: float, selection: int) -> None:
        """Each delay is at most `limit` seconds. The number `selection` alone decides which kinds are slow."""
        self.limit = limit
        self._cluster = cluster
        self._selection = selection
        self._randoms: dict[str, Random | None] = {}
        """For each kind that has been sent, the source of its delays, or None if it is not slow."""
        self._trap = cluster.trap_if(self._delay_if_slow)

    def _delay_if_slow(self, message: Message) -> bool:
        kind = f"{self._selection} {message.src} {message.dst} {message.method} {message.is_reply}"
        if kind not in self._randoms:
            self._randoms[kind] = self._cluster.random_of(kind) if Random(kind).random() < SLOW_SHARE else None
        if random := self._randoms[kind]:
            message.delay(self.limit * random.random() ** 2)  # most delays are far below the limit
        return False  # catch nothing, so that other faults still get the message

    def end(self) -> None:
        """Delay no more messages. Those that are under way still take up to `limit` seconds."""
        self._trap.close()
