"""Gets, puts and appends by clerks, for the tests of all key/value services."""

import asyncio
import math
from collections.abc import Coroutine, Iterable, Sequence
from functools import partial
from typing import Any, Final

from labs.cluster import Clerk, Cluster, NotInTime
from labs.cluster.failure_subjects import about, attach
from labs.cluster.grading import expect_equal, token
from labs.support.moved_names import add_old_names
from labs.support.text import shown
from labs.traces.events import Subject

ANSWER_WITHIN: Final = 10.0
"""Seconds within which an operation must be answered if no fault prevents it."""
STALL_TIMEOUT: Final = 30.0
"""In a test that is marked `unhurried`, a service that has answered before may be silent for this many seconds."""
STARVATION_TIMEOUT: Final = 120.0
"""In such a test, one operation may take this many seconds, as long as the service answers other operations."""
A_WHILE: Final = 1.0
"""Seconds for which a test waits to see that an operation is not answered."""
A_LONG_WHILE: Final = 5.0
"""A longer wait for `Waiting.unanswered`, in seconds. Even calls with a long timeout have failed by then."""
GET_FRACTION: Final = 0.4
PUT_FRACTION: Final = 0.1
"""The mix of operations in `use_shared_keys`. The others are Appends."""
MAX_THINK_TIME: Final = 0.06
"""The longest time between two operations of `use_shared_keys`, in seconds."""


class Waiting:
    """Waits for the operations on a service. They must be answered soon.

    Only `unanswered` checks the opposite: that an operation is not answered.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    async def situation(self) -> str:
        """Describe the state of the service, such as its view, for errors about missing answers.

        Subclasses can override this method.
        """
        return ""

    async def answer[T](self, operation: Coroutine[Any, Any, T], what: str, within: float | None = None) -> T:
        """Start an operation, and `finish` it."""
        return await self.finish(self.cluster.spawn(operation), what, within)

    async def finish[T](self, task: asyncio.Task[T], what: str, within: float | None = None) -> T:
        """Return the result of an operation that has already started. Raises `NotInTime` with the text `what`.

        By default, the operation has `ANSWER_WITHIN` seconds. In an unhurried test, the wait goes on after that, until
        no clerk has answered anything for `STALL_TIMEOUT` seconds, but for at most `STARVATION_TIMEOUT` seconds. It
        does not go on if no clerk has ever answered.
        """
        cluster, began = self.cluster, self.cluster.now()
        limit = (ANSWER_WITHIN if within is None else within) * cluster.patience
        while not await cluster.finishes(task, began + limit - cluster.now()):
            if within is None and cluster.unhurried and cluster.last_answer is not None:
                stalled_after = max(0.0, cluster.last_answer - began) + STALL_TIMEOUT * cluster.patience
                new_limit = min(stalled_after, STARVATION_TIMEOUT * cluster.patience)
                if new_limit > limit:
                    limit = new_limit
                    continue
            task.cancel()
            situation = await self.situation()
            message = f"{what} was not answered within {round(limit, 2):g} s"
            if situation:
                message += f": {situation}"
            raise attach(NotInTime(message), self._request_of(task))
        return task.result()

    async def finish_after_faults(self, tasks: Iterable[asyncio.Task[Any]], within: float | None = None) -> None:
        """Call `finish` for each task. A failure names the task's clerk, and says that no fault was left."""
        for task in tasks:
            request = self._request_of(task)
            await self.finish(
                task, f"the last request of {request.asked or 'a clerk'}, after all failures had ended,", within
            )

    async def unanswered(self, task: asyncio.Task[Any], what: str, hint: str, within: float = A_WHILE) -> None:
        """Raise `AssertionError` if the operation is answered in `within` seconds. `hint` says why that is wrong."""
        if await self.cluster.finishes(task, within):
            result = "" if task.result() is None else f" with {shown(task.result())}"
            raise attach(AssertionError(f"{what} was answered{result}, though {hint}"), self._request_of(task))

    def _request_of(self, task: asyncio.Task[Any]) -> Subject:
        return self.cluster._requests.get(task, Subject())


class Asking(Waiting):
    """Operations on a key/value service."""

    async def get(self, ck: Clerk, key: str) -> str:
        """Do a Get that must be answered soon."""
        return await self.answer(ck.get(key), f"Get({shown(key)}) by {ck.name}")

    async def put(self, ck: Clerk, key: str, value: str) -> None:
        """Do a Put that must be answered soon."""
        await self.answer(ck.put(key, value), f"Put({shown(key)}, …) by {ck.name}")

    async def append(self, ck: Clerk, key: str, value: str) -> None:
        """Do an Append that must be answered soon."""
        await self.answer(ck.append(key, value), f"Append({shown(key)}, …) by {ck.name}")

    async def check(self, ck: Clerk, key: str, expected: str, hint: str = "") -> None:
        """Do a Get that must be answered soon, with the value `expected`."""
        with about(asked=ck.name, key=key):
            expect_equal(f"Get({shown(key)}) by {ck.name}", await self.get(ck, key), expected, hint)

    async def check_same(self, clerks: Sequence[Clerk], key: str) -> str:
        """Do a Get with each clerk in turn. All must get the same value, since nobody writes in the meantime."""
        value = await self.get(clerks[0], key)
        for ck in clerks[1:]:
            await self.check(ck, key, value, f"{clerks[0].name} got that value a moment before")
        return value

    async def check_late_copies(
        self, ck: Clerk, other: Clerk, servers: Sequence[str], key: str, only_newest: bool = False
    ) -> None:
        """Check that late copies of a clerk's requests to these servers do not undo a Put by the `other` clerk.

        If a server fails to record a request, the clerk's next one hides that. So each kind of request is once the
        newest: a Put that changes nothing, a Get, and an Append. With `only_newest`, no earlier request is copied.
        """
        get, put = partial(self.get, ck, key), partial(self.put, ck, key, "old")
        append = partial(self.append, ck, key, "+")
        for newest in put, get, append:
            requests = self.cluster.trap(ck.name, servers, count=math.inf, holds=False)
            for operation in get, append, put:
                await operation()
            first_copied = len(requests.caught) if only_newest else 0
            await newest()
            requests.close()
            await self.put(other, key, "new")
            copies = requests.caught[first_copied:]
            for request in copies:
                request.repeat()
                await self.cluster.sleep(A_WHILE / 5 / len(copies))  # so that they arrive in this order
            hint = f"since that Put, the servers have only got copies of requests that {ck.name} had finished before it"
            with about(servers=[ck.name]):
                await self.check(other, key, "new", hint)


async def append_tokens(ck: Clerk, client: int, key: str, count: int) -> None:
    """Append the tokens 0 to count - 1 of a client."""
    for number in range(count):
        await ck.append(key, token(client, number))


async def use_shared_keys(ck: Clerk, over: asyncio.Event, keys: Sequence[str] = "abc") -> None:
    """Read and write keys that other clerks use too, until `over` is set, but at least once."""
    cluster = ck.cluster
    random = cluster.random
    number = 0

    def draw() -> list[str]:
        key = random.choice(keys)
        roll = random.random()
        if roll < GET_FRACTION:
            return ["get", key]
        if roll < GET_FRACTION + PUT_FRACTION:
            return ["put", key]
        return ["append", key]

    while number == 0 or not over.is_set():
        number += 1
        operation: list[str] = cluster.choose(ck.name, draw, [])
        match operation:
            case ["get", key]:
                await ck.get(key)
            case ["put", key]:
                await ck.put(key, f"{ck.name}:{number} ")
            case ["append", key]:
                await ck.append(key, f"{ck.name}:{number} ")
        await cluster.sleep(random.uniform(0.0, MAX_THINK_TIME))


add_old_names(globals())
