"""Recognise and stop the messages between a primary and its backup, whatever the solution calls them."""

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Final

from pbservice_helpers import Service

from common.protocol import PING_INTERVAL, Ping
from labs.testing import Cluster, Message, NotInTime, Trap

TRANSFER_WITHIN: Final = 3.0
"""A new backup must get a few megabytes within this many seconds, even if no clerk sends a request."""

LARGE: Final = 100_000
"""Characters in a random value by whose size a test recognises the messages of a transfer."""
MEDIUM: Final = 20_000
"""The same for the messages that forward one operation."""

BOTH_WAYS: Final = (("pb-1", "pb-2"), ("pb-2", "pb-1"))
"""The links between primary and backup. A primary may send its data to the backup, or the backup may ask for it."""


def travels(message: Message, sender: str, receiver: str) -> bool:
    """Whether a message goes from `sender` to `receiver`. It is a reply if the receiver has asked for it."""
    return (message.src, message.dst) == ((receiver, sender) if message.is_reply else (sender, receiver))


def carries(message: Message, characters: int) -> bool:
    """Whether a message is large enough for a random value of this length, even if that is compressed."""
    return message.size >= characters / 3


def is_data(message: Message) -> bool:
    """Whether this is a request or a reply between two servers that carries a `LARGE` value."""
    return message.src.startswith("pb-") and carries(message, LARGE)


def is_forward(message: Message) -> bool:
    """Like `is_data`, for a message that has only a `MEDIUM` value."""
    return message.src.startswith("pb-") and carries(message, MEDIUM) and not is_data(message)


def lose_if(cluster: Cluster, is_lost: Callable[[Message], bool]) -> Trap:
    """Lose these messages on all tapped links, until the trap is closed. Their calls fail at once."""

    async def lose(message: Message) -> None:
        message.drop()

    def is_caught(message: Message) -> bool:
        if not is_lost(message):
            return False
        cluster.spawn(lose(message))  # it runs when the trap holds the message
        return True

    return cluster.trap_if(is_caught)


async def release_in_order(cluster: Cluster, messages: Sequence[Message]) -> None:
    """Let these held messages arrive one after the other, within half an interval."""
    for message in messages:
        message.release()
        await cluster.sleep(PING_INTERVAL / 2 / len(messages))


def survives_slow_transfers(cluster: Cluster) -> bool:
    """Whether the course has rules B11 and B12. Without one of them, a slow transfer may stop the service."""
    return bool(cluster.parameters.get("acknowledges_at_once", True) and cluster.parameters.get("timeouts", True))


def slow_transfer(cluster: Cluster) -> AbstractContextManager[None]:
    """Return a context that ends without a failure if the service stops, in a course that allows this."""
    return nullcontext() if survives_slow_transfers(cluster) else suppress(NotInTime)


async def add_tapped_server(service: Service, primary: str) -> None:
    """Start the next server, with taps on its links to and from the primary, and wait until it is backup."""
    service.cluster.tap(primary)
    name = await service.add_server()
    service.cluster.tap(name)
    await service.until_view(primary, name)


async def keep_pinging(cluster: Cluster, ping: Ping) -> None:
    """Let a late copy of this Ping reach the view service once per interval, forever."""
    while True:
        await cluster.call("vs", ping)
        await cluster.sleep(PING_INTERVAL)
