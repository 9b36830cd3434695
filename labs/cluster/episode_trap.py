"""Recognize the steps of a sweep among the messages, and stop the step of one episode.

A *step* is a kind of message, such as the first Put from a clerk to the primary. While the step is stopped, the test
runs a *meanwhile*, such as a restart of the primary. A server *stalls* if all messages between it and the other
replicas of its group are held back. `episodes.py` lists the kinds of trap.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from labs.cluster import Cluster
from labs.cluster.episodes import Episode, Step, shell_safe_word
from labs.cluster.traps import Message

REACTION_SECONDS: Final = 0.01
"""Seconds that a server gets to react to a message, before the next ones arrive."""
REVERSED_RELEASE_SECONDS: Final = 0.1
"""Seconds over which `release_newest_first` spreads its requests, so that few of them overtake each other."""
BLOCKED_AFTER_SECONDS: Final = 1.0
"""If a sweep's action or a server's start takes this many seconds, we assume that it waits for a stopped message."""


class Roles(Protocol):
    """The methods of a `Stage` that name the roles and groups of its servers."""

    def role(self, name: str) -> str:
        """Return the name that a server or a clerk has in episodes, such as "the primary"."""

    def callee_role(self, caller: str, callee: str) -> str:
        """Return the name that `callee` has in episodes when `caller` calls it."""

    def group(self, name: str) -> Sequence[str]:
        """Return all replicas of a server's group."""


class StepCounter:
    """Numbers the messages of each kind on each link."""

    def __init__(self, roles: Roles) -> None:
        self._roles = roles
        self._counts: Counter[tuple[str, str, str, bool]] = Counter()

    def step_of(self, message: Message) -> Step | None:
        """Count a message, and return its step. Return None if its caller or its callee has no role."""
        caller = self._roles.role(message.src)
        callee = self._roles.callee_role(message.src, message.dst)
        if not (caller and callee):
            return None
        method = shell_safe_word(message.method)
        key = message.src, message.dst, method, message.is_reply
        self._counts[key] += 1
        return Step(shell_safe_word(caller), shell_safe_word(callee), method, message.is_reply, self._counts[key])


class EpisodeTrap:
    """The trap of one episode.

    When the episode's step comes, the trap calls `on_step`. The arguments are the step's message and the name of the
    server that stalls, which is "" if no server does.
    """

    def __init__(
        self, cluster: Cluster, roles: Roles, episode: Episode, on_step: Callable[[Message, str], None]
    ) -> None:
        self.triggered = asyncio.Event()
        """Set when the step has come."""
        self.is_released = False
        self._cluster = cluster
        self._roles = roles
        self._episode = episode
        self._on_step = on_step
        self._counter = StepCounter(roles)
        self._step: Message | None = None
        self._stalled = ""
        self._trap = cluster.trap_if(self._catches, holds=episode.trap != "copied")

    async def release(self) -> None:
        """Let the held messages go on: first those of the step, then other replies, and last the other requests.

        These requests come last because they could tell a server what has changed in the meantime.
        """
        self.is_released = True
        if not self._trap.held:
            self.repeat()
        step_messages = [message for message in self._trap.held if self._is_like_the_step(message)]
        other_replies = [message for message in self._trap.held if message.is_reply and message not in step_messages]
        for messages in (step_messages, other_replies):
            for message in messages:
                message.release()
            await self._cluster.sleep(REACTION_SECONDS if messages else 0)
        self._trap.release()

    async def release_newest_first(self) -> None:
        """Let the held requests arrive in reverse order, and then the replies.

        A stalled replica then learns the end of its log first. When the gap closes, it applies many entries at once.
        """
        requests = [message for message in self._trap.held if not message.is_reply]
        for message in reversed(requests):
            message.release()
            await self._cluster.sleep(REVERSED_RELEASE_SECONDS / len(requests))
        await self.release()

    def give_up(self) -> None:
        """Release all messages at once."""
        self.is_released = True
        self._trap.release()

    def drop(self) -> None:
        """Lose the stopped messages, and stop no others."""
        self._trap.drop()

    def repeat(self) -> None:
        """If the episode's trap is "late" or "copied", deliver the caught requests once more."""
        if self._episode.trap in ("late", "copied"):
            self._trap.repeat()

    def _catches(self, message: Message) -> bool:
        if not self._wants(message) or self._blocks_a_start(message):
            return False
        if self._episode.trap in ("lost", "late"):
            message.hang_up()
        return True

    def _wants(self, message: Message) -> bool:
        """Whether the episode stops this message. It stops the step, and then similar messages or those of a stall."""
        if self._step is None:
            self._look_for_the_step(message)
        if self._step is None:
            return False
        if self._stalled:
            if self._stalled not in (message.src, message.dst):
                return False
            group = self._roles.group(self._stalled)
            return message.src in group and message.dst in group
        if not (self._is_like_the_step(message) and self._has_the_callee(message)):
            return False
        if self._episode.trap in ("late", "copied"):  # retries must get through, or else nothing could move on
            return all(each.dst != message.dst for each in self._trap.caught)
        return True

    def _look_for_the_step(self, message: Message) -> None:
        """Count a message. If it is the step of the episode, let the episode begin."""
        step = self._counter.step_of(message)
        if step is None:
            return
        wanted = self._episode.step
        equal_except_for_callee = step._replace(callee=wanted.callee) == wanted
        if not (equal_except_for_callee and self._has_the_callee(message)):
            return
        self._step = message
        self._stalled = stalled_server(self._episode.trap, message.src, message.dst) or ""
        self._on_step(message, self._stalled)
        self.triggered.set()

    def _is_like_the_step(self, message: Message) -> bool:
        """Whether a message has the step's caller, method and direction.

        This is true for the step itself, for a retry, and for the same request to another server.
        """
        step = self._step
        return step is not None and _kind(message) == _kind(step)

    def _has_the_callee(self, message: Message) -> bool:
        """Whether the callee of this message is the one that the episode names.

        `callee_role` may have one name for several roles. In `--episode`, the user may also name just one of them.
        """
        roles = self._roles.callee_role(message.src, message.dst), self._roles.role(message.dst)
        return self._episode.step.callee in map(shell_safe_word, roles)

    def _blocks_a_start(self, message: Message) -> bool:
        """Whether this message must go on, because its caller is still starting and has taken too long.

        A meanwhile may start a server, and this server may call others before it serves. The harness cannot tell these
        calls from calls just after the start, so at first it stops them like any others. If the server still does not
        serve after `BLOCKED_AFTER_SECONDS` seconds, this method releases them.
        """
        cluster = self._cluster
        began = cluster.starting.get(message.src)
        if began is None or not cluster.episode_triggered:
            return False
        seconds_left = began + BLOCKED_AFTER_SECONDS * cluster.patience - cluster.now()

        async def release_later() -> None:
            await cluster.sleep(seconds_left)
            if cluster.starting.get(message.src) == began:
                message.release()

        if seconds_left > 0:
            cluster.spawn(release_later())
        return seconds_left <= 0


def stalled_server(trap: str, caller: str, callee: str) -> str | None:
    """Return the server that stalls in an episode with this trap, or None if no server does."""
    if trap == "caller_stalls":
        return caller
    if trap == "callee_stalls":
        return callee
    return None


def _kind(message: Message) -> tuple[str, str, bool]:
    return message.src, message.method, message.is_reply
