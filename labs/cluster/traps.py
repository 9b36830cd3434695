"""Traps: catch a request or a reply on its way, and decide later what happens to it.

A *catcher* is a function that may take a message out of the network, and each trap has one. Both worlds offer each
message on a tapped link to the cluster's catchers. The rest of the logic is in this module, so a trap means the same
in the simulation, in real processes and in the sandbox.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Final

import msgspec

from labs.cluster.waiting import Timing
from labs.support.text import params_text
from labs.traces.kinds import Subkind

MAX_HELD_MESSAGES: Final = 2000
"""A trap or a link holds at most this many messages. Further ones are lost: a longer list would block the harness."""


class Message(ABC):
    """A request or a reply that a trap has caught."""

    def __init__(self, src: str, dst: str, method: str, is_reply: bool, call_id: int = 0) -> None:
        self._call_id = call_id
        """The id of the call in the trace, or 0 if it is not recorded."""
        self.src = src
        """The caller. A reply travels from `dst` to `src`."""
        self.dst = dst
        """The server that was called."""
        self.method = method
        """The name of the request, also for its reply."""
        self.is_reply = is_reply
        """Whether this is the reply."""
        self.is_held = False
        """Whether the message waits for `release` or `drop`."""
        self._record: RecordMessage | None = None
        """Set by the trap that has caught the message."""

    def release(self) -> None:
        """Let the message go on, if it is held. Neither a cut nor another trap stops it now.

        A request reaches its server even if that has restarted, and a reply its caller even if the server has died.
        """
        if self.is_held:
            self.is_held = False
            self._pass_on()

    def drop(self) -> None:
        """Lose the message, if it is held, and tell the caller that no reply will come."""
        if self.is_held:
            self.is_held = False
            self._lose()

    def repeat(self) -> None:
        """Deliver a copy of this request now. Nobody gets the reply to the copy. Raises `ValueError` for a reply."""
        if self.is_reply:
            raise ValueError("only a request can arrive twice: a caller ignores every reply after the first")
        self._note("repeat message")
        self._copy()

    @abstractmethod
    def hang_up(self) -> None:
        """Tell the caller that no reply will come, as after a timeout. A held request can still arrive later."""

    @abstractmethod
    def delay(self, seconds: float) -> None:
        """Let the message take this much longer. It must not have been passed on yet."""

    def hold(self) -> None:
        """Mark the message as held. The catcher that calls this must keep it."""
        self.is_held = True

    def text(self) -> str:
        """Return the fields of the message as readable text."""
        return params_text(self._encoded())

    @property
    def size(self) -> int:
        """The size of the message's fields as MessagePack, in bytes."""
        return len(memoryview(self._encoded()))

    def _note(self, subkind: Subkind) -> None:
        """Record what the test does with the message. Without this, a trace could not tell it from a random fault."""
        if self._record and self._call_id:
            self._record(self, subkind)

    @abstractmethod
    def _encoded(self) -> bytes | msgspec.Raw: ...

    @abstractmethod
    def _pass_on(self) -> None: ...

    @abstractmethod
    def _lose(self) -> None: ...

    @abstractmethod
    def _copy(self) -> None: ...


Interceptor = Callable[[Message], bool]
"""A function that is offered each message. It returns True if it takes the message out of the network."""
RecordMessage = Callable[[Message, Subkind], None]
"""A function that adds a note about a message to the trace."""


def is_caught(message: Message, catchers: list[Interceptor]) -> bool:
    """Offer a message to one catcher after the other, until one takes it."""
    for catch in tuple(catchers):  # noqa: SIM110  # `any` is slower, and a sweep calls this for each message
        if catch(message):
            return True
    return False


class Trap:
    """Catches messages until it has enough of them, or is closed. `Cluster.trap` makes one."""

    def __init__(
        self,
        timing: Timing,
        catchers: list[Interceptor],
        wants: Callable[[Message], bool],
        count: float,
        holds: bool,
        record: RecordMessage | None = None,
    ) -> None:
        self.caught: list[Message] = []
        """All messages that the trap has caught, oldest first."""
        self._timing = timing
        self._catchers = catchers
        self._wants = wants
        self._count = count
        self._holds = holds
        self._record = record
        self._returned = 0
        """The number of messages that `next` has returned."""
        self._caught_more = asyncio.Event()
        catchers.append(self._catch)

    def _catch(self, message: Message) -> bool:
        if not self._wants(message):
            return False
        message._record = self._record
        if self._holds:
            message.hold()
            message._note("hold message")
        if len(self.caught) >= MAX_HELD_MESSAGES:
            message.drop()
            return self._holds
        self.caught.append(message)
        self._caught_more.set()
        if len(self.caught) >= self._count:
            self.close()
        return self._holds

    async def next(self, within: float) -> Message | None:
        """Wait until the trap has caught a message that `next` has not returned yet, and return it.

        Return None after `within` seconds, because a correct solution need not send the message that a test expects.
        """
        if self._returned == len(self.caught):
            self._caught_more.clear()
            waiting = self._timing.spawn(self._caught_more.wait())
            try:
                await self._timing.finishes(waiting, within)
            finally:
                waiting.cancel()
        if self._returned == len(self.caught):
            return None
        self._returned += 1
        return self.caught[self._returned - 1]

    @property
    def held(self) -> list[Message]:
        """The caught messages that were neither released nor dropped."""
        return [message for message in self.caught if message.is_held]

    def close(self) -> None:
        """Catch no more messages. Those that are held stay held."""
        if self._catch in self._catchers:
            self._catchers.remove(self._catch)

    def release(self) -> None:
        """Close the trap, and release what it holds."""
        self.close()
        for message in self.caught:
            message.release()

    def drop(self) -> None:
        """Close the trap, and drop what it holds."""
        self.close()
        for message in self.caught:
            message.drop()

    def repeat(self) -> None:
        """Close the trap, and deliver a copy of each request that it has caught."""
        self.close()
        for message in self.caught:
            message.repeat()
