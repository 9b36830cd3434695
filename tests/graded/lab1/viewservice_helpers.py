"""Code that the tests of the view service share: simulated servers that only send Pings.

On a busy machine the test may send a Ping late, and the view server then rightly declares that server dead. Such a
failure does not count (labs/machine/load_monitor.py). But a late reply to a Ping does not prove that the machine is
busy: a wrong view server could answer late on purpose.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from itertools import pairwise
from typing import Final, NoReturn

from common.protocol import PING_INTERVAL, GetView, Ping, View
from labs.testing import Cluster, Inconclusive, NoStart, about, expect_equal

ATTEMPTS: Final = 3
"""How often a scenario that measures times may be tried."""
ROUNDS: Final = 20
"""While a test prepares its view, and in added tests that measure no time, a change may take this many intervals."""
QUIET_ROUNDS: Final = 10
"""For this many ping intervals, a test checks that something does not happen. The view service needs half of this time
to notice a death."""
NEWEST: Final = -1
"""In a Ping, this stands for the newest view number that the server knows, or 0 if it has just started."""


class Players:
    """The simulated servers of a test, and the views that the view server has returned to them."""

    def __init__(self, cluster: Cluster, viewserver: str) -> None:
        self.cluster = cluster
        self.viewserver = viewserver
        self.waits = 0
        self.late = 0.0
        """`waits` is how often the test has waited.

        `late` is the total time by which these waits were too long, in seconds.
        """
        self.views: list[View] = []
        """The views that were seen, in order. A view that was seen several times in a row is listed once."""
        self._current: list[View] = []
        """All replies to GetView, in order."""
        self._told: dict[str, int] = {}

    async def ping(self, me: str, viewnum: int) -> View:
        """Send one Ping and return the view in the reply."""
        if viewnum == NEWEST:
            viewnum = self._told.get(me, 0)
        view = self._seen(await self.cluster.call(self.viewserver, Ping(me, viewnum)), "Ping")
        self._told[me] = view.viewnum
        return view

    async def view(self) -> View:
        """Return the current view. Asking for it does not count as a Ping."""
        view = self._seen(await self.cluster.call(self.viewserver, GetView()), "GetView")
        self._current.append(view)
        return view

    def _seen(self, view: View, request: str) -> View:
        with about(asked=self.viewserver, request=request, answers=[view]):
            check_number("The view service", view)
        if not self.views or self.views[-1] != view:
            self.views.append(view)
        return view

    def last_change(self) -> list[View]:
        """Return the last reply to GetView, and the replies in which the newest two views were first seen."""
        return [*self._current[-1:], *reversed(self.views[-2:])]

    def check_order(self) -> None:
        """Raise `AssertionError` unless each new view that GetView returned has a higher number than the one before.

        Tests ask until they get the view that they expect. So without this check, a view server could pass by guessing.
        """
        for earlier, later in pairwise(self._current):
            if later != earlier and later.viewnum <= earlier.viewnum:
                with about(view=later.viewnum, rules="A3 A5", answers=[later, earlier]):
                    raise AssertionError(
                        f"GetView() gave {earlier} and then {later}, but a new view needs a higher number"
                    )

    async def wait(self, seconds: float) -> None:
        """Wait, and record how much longer this took because the machine was busy with other programs."""
        late = await self.cluster.timed_sleep(seconds)
        self.waits += 1
        self.late += late

    def silence(self, *names: str) -> None:
        """Let these servers die. If they ping again later, they no longer know any view."""
        for name in names:
            self._told.pop(name, None)

    async def rounds(
        self, numbers: Mapping[str, int], until: Callable[[View], bool] | None = None, count: int = ROUNDS
    ) -> View:
        """Let each server in `numbers` send a Ping with its view number once per interval. Return the newest view.

        Stop after `count` intervals, or earlier if `until` accepts a view.
        """
        await self.view()
        for _ in range(count):
            for me, number in numbers.items():
                await self.ping(me, number)
            view = await self.view()
            if until is not None and until(view):
                return view
            await self.wait(PING_INTERVAL)
        return await self.view()

    async def reach(self, numbers: Mapping[str, int], primary: str, backup: str) -> View:
        """Ping until the view has this primary and backup. Let both acknowledge the view, and return it."""
        view = await self.rounds(numbers, lambda view: (view.primary, view.backup) == (primary, backup))
        if (view.primary, view.backup) != (primary, backup):
            raise NoStart(
                f"after {ROUNDS} rounds of Pings by {', '.join(numbers)} the view "
                f"is {view}, expected primary {primary!r} and backup {backup!r}"
            )
        for me in (primary, backup):
            if me:
                await self.ping(me, view.viewnum)
        return view

    async def pair(self, primary: str = "ck1", backup: str = "ck2") -> View:
        """Return an acknowledged view with these servers. Tests written for earlier releases rely on the defaults."""
        await self.reach({primary: NEWEST}, primary, "")
        return await self.reach({primary: NEWEST, backup: NEWEST}, primary, backup)


Scenario = Callable[[Players], Awaitable[None]]


async def play(cluster: Cluster, scenario: Scenario, exact: bool = False) -> None:
    """Run a scenario on a new view server.

    Set `exact` for a scenario that measures times. On a busy machine such a scenario can fail for no reason, so it has
    several attempts and needs to pass only once.

    Unless the scenario says otherwise, a failure is about the last reply to GetView.
    """
    attempts = ATTEMPTS if exact and cluster.world == "process" else 1
    for attempt in range(1, attempts + 1):
        started = sum(name.startswith("vs-") for name in cluster.names)
        players = Players(cluster, f"vs-{started + 1}")
        await cluster.start("viewserver", players.viewserver)
        try:
            with about_newest_view(players):
                await scenario(players)
                players.check_order()
            return
        except AssertionError, Inconclusive:
            if attempt == attempts:
                raise
        await cluster.kill(players.viewserver)


@contextmanager
def about_newest_view(players: Players) -> Iterator[None]:
    """Say that a failure in this `with` block is about the last reply to GetView."""
    try:
        yield
    except AssertionError, Inconclusive:
        newest = players.views[-1].viewnum if players.views else None
        with about(asked=players.viewserver, request="GetView", view=newest, answers=players.last_change()):
            raise


def check_succession(earlier: View, later: View, acknowledged: set[int], context: str = "") -> None:
    """Raise `AssertionError` unless `later` may directly follow `earlier`. `context` ends the message."""
    check_turn(earlier, later, acknowledged, context)
    if earlier.viewnum and (not later.primary or later.primary not in (earlier.primary, earlier.backup)):
        holders = " and ".join(filter(None, (earlier.primary, earlier.backup))) or "a server of that view"
        _reject(earlier, later, "A6", f"but only {holders} can have the data{context}")
    if later.primary == later.backup:
        _reject(earlier, later, "A3 A4", f"but one server cannot be both primary and backup{context}")


def check_turn(earlier: View, later: View, acknowledged: set[int], context: str = "") -> None:
    """Like `check_succession`, but check only the number of `later`, and that `earlier` was acknowledged."""
    number = earlier.viewnum
    if later.viewnum == number:
        role = "primary" if later.primary != earlier.primary else "backup"
        _reject(earlier, later, "A3 A5", f"so view {number} changed its {role} under the same number{context}")
    if later.viewnum != number + 1:
        _reject(earlier, later, "A3 A5", f"expected number {number + 1}: views are numbered without gaps{context}")
    if number not in acknowledged:
        primary = earlier.primary or "its primary"
        _reject(earlier, later, "A5", f"but {primary} never sent Ping({number}) to acknowledge it{context}")


def _reject(earlier: View, later: View, rules: str, problem: str) -> NoReturn:
    with about(rules=rules, answers=[later, earlier]):
        raise AssertionError(f"{earlier} was followed by {later}, {problem}")


def check_number(what: str, view: View) -> None:
    """Raise `AssertionError` if the number of this view is negative, or if no test could cause so many views."""
    if not 0 <= view.viewnum < 2**62:
        with about(rules="A3 A5"):
            raise AssertionError(f"{what} gave {view}, but views are numbered 0, 1, 2 and so on")


def differs(view: View) -> Callable[[View], bool]:
    """Return a condition that is true for each view with a different number than `view`."""
    return lambda other: other.viewnum != view.viewnum


def expect_view(came: View, expected: View, hint: str) -> None:
    """Raise `AssertionError` unless the current view, `came`, is exactly the expected one."""
    expect_equal("GetView()", came, expected, hint)


def expect_roles(came: View, primary: str, backup: str, hint: str) -> None:
    """Like `expect_view`, but the view may have any number."""
    if (came.primary, came.backup) != (primary, backup):
        expected = f"{primary} as primary and {backup or 'no server'} as backup"
        raise AssertionError(f"GetView() gave {came}, expected {expected}: {hint}")
