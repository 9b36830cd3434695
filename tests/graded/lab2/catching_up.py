"""Find out whether a server that was cut off catches up by itself.

A request would make it catch up. So the tests watch the other servers: they can forget the instances that it has missed
only after it has applied them.
"""

from collections.abc import Awaitable, Callable, Sequence

from paxosrsm_helpers import CATCH_UP_WITHIN

from labs.testing import ANSWER_WITHIN, Cluster, NotInTime


async def catches_up(
    cluster: Cluster,
    lagging: str,
    others: Sequence[str],
    have_forgotten: Callable[[], Awaitable[bool]],
    agree: Callable[[], Awaitable[None]],
) -> bool:
    """Return whether the others forget what `lagging` has missed, although it gets no request.

    Min needs to grow only while there are new agreements. So if the others forget nothing while they are idle, `agree`
    sends each of them some requests. Meanwhile `lagging` cannot call them. Otherwise it could pass by fetching the old
    instances as soon as it hears of a new one.
    """

    async def forget_within(seconds: float) -> bool:
        try:
            await cluster.until(have_forgotten, seconds, "the others to forget", every=0.2)
        except NotInTime:
            return False
        return True

    if await forget_within(CATCH_UP_WITHIN + ANSWER_WITHIN):
        return True
    for name in others:
        cluster.cut(lagging, name)
    await agree()
    is_forgotten = await forget_within(ANSWER_WITHIN)
    for name in others:
        cluster.join(lagging, name)
    return is_forgotten
