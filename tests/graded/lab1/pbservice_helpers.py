"""Code that the tests of the primary/backup service share: its starting state, waiting for views, and old primaries."""

import asyncio
import math
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from itertools import pairwise
from typing import Final

from viewservice_helpers import check_number

from common.protocol import PING_INTERVAL, GetView, View
from labs.testing import (
    UNRELIABLE,
    Asking,
    Clerk,
    Cluster,
    Message,
    NoStartInTime,
    NotInTime,
    about,
    check_appends,
    expect_equal,
    fixture,
    random_text,
    shown,
    token,
)

VIEW_WITHIN: Final = 5.0
"""Seconds within which the view must change after a server starts or dies, unless `Service.intervals` is set."""
A_WHILE: Final = 1.5
"""Seconds for which a test waits to see that an operation is not answered."""
MOST_CALLS: Final = 500
"""Calls per second that a server or clerk may make to another when it has nothing new to send (rule B6 of lab 1).

A loop with a pause of 10 ms makes a fifth of that.
"""
UNCHANGED: Final = "that value was read before the primary was killed, and nobody has written since"
"""The hint for a value that the former backup must have, too."""
OLD_PRIMARY: Final = "ck-old can reach only pb-1, which is no longer primary"
"""The hint for a stale Get by the first of `two_clerks`."""


class Service(Asking):
    """A view server, its key/value servers, and clerks."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.servers: list[str] = []
        self.intervals: int | None = None
        """If set, a change of the view may take this many ping intervals instead of `VIEW_WITHIN` seconds."""
        self._clerks: set[str] = set()
        self._probes = 0
        self._settled: View | None = None
        """The last view that the test has waited for until its servers were ready."""

    @classmethod
    @fixture
    async def start(
        cls,
        cluster: Cluster,
        servers: int,
        second_backup: bool = False,
        unreliable: bool = False,
        intervals: int | None = None,
    ) -> Service:
        """Start a view server and this many servers. pb-1 becomes primary, pb-2 backup, and any others stay idle.

        Returns when the primary has acknowledged the view, and the backup knows it. With `second_backup`, pb-2 then
        dies once and restarts, see `replace_backup`. With `unreliable`, messages get lost from the start.
        """
        service = cls(cluster)
        service.intervals = intervals
        await service.start_view_server()
        try:
            for _ in range(servers):
                await service.add_server()
                if unreliable:
                    service.make_unreliable()
                if len(service.servers) <= 2:
                    await service.until_view("pb-1", "pb-2" if len(service.servers) == 2 else "")
                if len(service.servers) == 2 and second_backup:
                    await service.replace_backup(await service.clerk("probe-0"))
            view = service._settled = service.real(await service.view())
            await cluster.gather(*(service._until_pinged(name) for name in (view.primary, view.backup) if name))
            if view.backup and not cluster.parameters.get("acknowledges_at_once", True):
                await service.until_acknowledged(view)
                cluster.untap("vs")
        except NotInTime as error:
            raise NoStartInTime(str(error)) from None
        return service

    async def start_view_server(self) -> None:
        """Start the view server vs."""
        await self.cluster.start("viewserver", "vs")

    async def add_server(self) -> str:
        """Start one more server and return its name."""
        name = f"pb-{len(self.servers) + 1}"
        self.servers.append(name)
        await self.cluster.start("pbserver", name, viewserver="vs")
        return name

    async def clerk(self, name: str) -> Clerk:
        """Start a clerk."""
        self._clerks.add(name)
        return await self.cluster.clerk(name, viewserver="vs")

    async def check_new_service(self) -> None:
        """Check that a second service, with one server, stores a value.

        A test calls this if its own service need not answer any more. Servers that never answer must not pass it.
        """
        await self.cluster.start("viewserver", "new-vs")
        await self.cluster.start("pbserver", "new-pb", viewserver="new-vs")
        ck = await self.cluster.clerk("new-ck", viewserver="new-vs")
        await self.put(ck, "new", "1")
        await self.check(ck, "new", "1", "this is a new service, in which nothing has failed")

    # --- views -------------------------------------------------------------------------------------------------------

    async def view(self) -> View:
        """Return the current view of the view server. Raises `AssertionError` if such a view is impossible."""
        view = await self.cluster.call("vs", GetView())
        with about_view(view):
            check_number("GetView()", view)
            if view.backup and view.primary in ("", view.backup):
                with about(rules="A4"):
                    raise AssertionError(
                        f"GetView() gave {view}, but a view with a backup needs another server as primary"
                    )
        return view

    def real(self, view: View) -> View:
        """Return the view, so that a test can act on its servers. Raises `AssertionError` if they do not exist."""
        for name in filter(None, (view.primary, view.backup)):
            if name == "vs" or name in self._clerks or name not in self.cluster.names:
                with about_view(view):
                    raise AssertionError(f"GetView() gave {view}, but there is no key/value server named {name!r}")
        return view

    async def situation(self) -> str:
        """Return the current view as text."""
        return str(await self.cluster.call("vs", GetView()))

    async def until(self, condition: Callable[[View], bool], what: str) -> View:
        """Wait for a view that meets the condition, and return it. `what` describes the condition in error messages."""
        view = await self.view()

        async def holds() -> bool:
            nonlocal view
            view = await self.view()
            return condition(view)

        if self.intervals is None:
            try:
                await self.cluster.until(holds, VIEW_WITHIN, lambda: f"{what} (the view is {view})", PING_INTERVAL / 2)
            except NotInTime:
                with self._about_overdue(view):
                    raise
            return view
        # On a busy machine, the test's intervals are too long, just like those of the view server.
        intervals = round(self.intervals * max(1.0, self.cluster.patience))
        for _ in range(intervals):
            if condition(view):
                return view
            await self.cluster.sleep(PING_INTERVAL)
            view = await self.view()
        if not condition(view):
            with self._about_overdue(view):
                raise NotInTime(f"waited {intervals} ping intervals for this: {what} (the view is {view})")
        return view

    def _about_overdue(self, view: View) -> AbstractContextManager[None]:
        """Like `about_view`, if this view should have ended. The rules for the servers' Pings come first."""
        if self._has_dropped_a_healthy_server(view):
            rules = "B12 A1"
        elif view.backup:  # it takes over only with the data
            rules = "B11 B5 A1 A5 A4"
        else:
            rules = "A1 B12 A5 A4" if view.primary else "A1 A3"
        return about(asked="vs", request="GetView", view=view.viewnum, rules=rules)

    def _has_dropped_a_healthy_server(self, view: View) -> bool:
        """Whether a server has lost its role since the last settled view, although its Pings could arrive."""
        if self._settled is None or not self._settled.primary:
            return False
        if self._settled.primary != view.primary and self._can_ping(self._settled.primary):
            return True
        return self._settled.backup not in ("", view.primary, view.backup) and self._can_ping(self._settled.backup)

    def _can_ping(self, name: str) -> bool:
        cluster = self.cluster
        if not cluster.running(name) or name in cluster.restarted or cluster.faults_of(name):
            return False
        link = cluster.link(name, "vs")
        return link.up and not link.held

    async def until_view(self, primary: str, backup: str) -> View:
        """Wait for a view with this primary and this backup. An empty string means that there is none."""
        with about(servers=[name for name in (primary, backup) if name]):
            return await self.until(
                lambda view: (view.primary, view.backup) == (primary, backup),
                f"{primary} to be primary with {backup or 'no server'} as backup",
            )

    async def until_backup(self) -> View:
        """Wait for a view that has both a primary and a backup."""
        return self.real(await self.until(lambda view: bool(view.backup), "a view with a primary and a backup"))

    def idle_in(self, view: View) -> str:
        """Return the first server that is not in this view. The service must have at least three servers."""
        return next(name for name in self.servers if name not in (view.primary, view.backup))

    async def until_replaced(self, before: View, when: str) -> View:
        """Wait for a view after `before` that has both a primary and a backup."""
        what = f"a new primary and backup {when}"
        return self.real(await self.until(lambda view: view.viewnum > before.viewnum and bool(view.backup), what))

    async def _until_pinged(self, name: str) -> None:
        """Wait until a server has had the time to learn of the current view, and to acknowledge it.

        It learns of the view from the reply to its first Ping. Its second Ping acknowledges the view. It sends the
        third Ping only after the second was answered.
        """
        with about(rules="B12 A1"):
            await self.cluster.until_sent(name, "vs", 3, VIEW_WITHIN)

    async def until_acknowledged(self, view: View) -> None:
        """Wait until the primary has acknowledged the view. Give up after `VIEW_WITHIN`."""
        cluster = self.cluster
        cluster.tap("vs", sources=[view.primary])
        pings = cluster.trap_if(lambda message: acknowledges(message, view), holds=False)
        await pings.next(VIEW_WITHIN)
        pings.close()
        await cluster.sleep(PING_INTERVAL / 10)  # until this Ping has arrived

    async def settle(self) -> None:
        """Wait until primary and backup have acknowledged the current view, and the backup has the data.

        A test cannot see the end of a transfer. So it puts a value, which the primary answers only when its backup has
        the data. It uses a new clerk, because an old clerk might first ask a server that is no longer primary.
        """
        view = self.real(await self.until(lambda view: bool(view.primary), "a view with a primary"))
        await self._until_pinged(view.primary)
        self._probes += 1
        probe = await self.clerk(f"probe-{self._probes}")
        await self.put(probe, "settled", str(self._probes))
        await self.cluster.kill(probe.name)
        if view.backup:
            await self._until_pinged(view.backup)
        self._settled = view

    async def replace_backup(self, ck: Clerk) -> None:
        """Kill pb-2, the backup, check that pb-1 has the data, and restart pb-2."""
        await self.cluster.until_sent("pb-1", "vs", 2, VIEW_WITHIN)  # the reply to the first Ping names the backup
        await self.put(ck, "both", "1")
        await self.cluster.kill("pb-2")
        await self.until_view("pb-1", "")
        await self.check(ck, "both", "1", "that Put was answered, and then only pb-2, the backup, was killed")
        await self.cluster.restart("pb-2")
        await self.until_view("pb-1", "pb-2")

    async def use_without_view_service(self, ck: Clerk, writer: Clerk | None = None) -> None:
        """Check that `ck` can put and get while the view service is paused. It reads a value that `writer` has put.

        The pause is so short that no server seems dead. On a busy machine the requests may take longer than the pause,
        so the test tries several times.
        """
        value = random_text(self.cluster, 8)
        await self.put(writer or ck, "before", value)
        await self.check(ck, "before", value)  # the clerk learns which server is primary

        async def put_and_get() -> None:
            await self.put(ck, "paused", ck.name)
            await self.check(ck, "before", value, "it was written before the view service was paused")

        for _ in range(10):
            self.cluster.pause("vs")
            requests = self.cluster.spawn(put_and_get())
            answered = await self.cluster.finishes(requests, 2 * PING_INTERVAL)
            self.cluster.resume("vs")
            await requests
            if answered:
                return
        with about(servers=[ck.name, "vs"]):
            raise AssertionError(
                f"in ten tries, {ck.name} never finished a Put and a Get while the view service was paused: "
                f"clerks and servers must not wait for it"
            )

    async def expect_no_answer_alone(self, ck: Clerk, seconds: float = A_WHILE) -> None:
        """Check that the primary answers no Put while it and its backup hear nothing from each other.

        Without rule B12, a primary that waits for its backup may stop pinging, and be replaced. The next primary may
        then answer. In any case, the value must be there afterwards.
        """
        cluster = self.cluster
        before = await self.until_backup()
        pair = [before.primary, before.backup]
        for name in pair:
            cluster.tap(name, sources=pair)
        replies = cluster.trap(ck.name, pair, replies=True, count=math.inf, holds=False)
        await cluster.sleep(PING_INTERVAL)  # until calls that do not pass these taps have ended
        with cluster.silence(pair):
            put = cluster.spawn(ck.put("alone", "1"))
            answered = await cluster.finishes(put, seconds)
            replies.close()
            after = await self.view()
        for name in pair:
            cluster.untap(name)
        what = f'Put("alone", "1") by {ck.name}'
        await self.finish(put, what)
        if not answered:
            return
        with about(asked=ck.name, key="alone", servers=pair):
            if not replies.caught:
                raise AssertionError(f"{what} ended, although neither {pair[0]} nor {pair[1]} had replied")
            server = replies.caught[-1].dst
            if after == before and server == before.primary:
                raise AssertionError(f"{server}, the primary, answered a Put that its backup could not confirm")
            if after == before:
                with about(rules="B4"):
                    raise AssertionError(
                        f"{server}, the backup, answered {what}, but only the primary may answer clerks"
                    )
            await self.check(ck, "alone", "1", f"{server} answered that Put while it could not reach the other server")
            if cluster.parameters.get("timeouts", True):
                with about(rules="B12 A1"):
                    raise AssertionError(
                        f"{server} answered {what} in view {after.viewnum}, expected view {before.viewnum} to stay: "
                        "both servers could reach the view service"
                    )

    async def kill_primary(self, name: str = "", after_put: bool = True) -> View:
        """Kill the primary, wait until its backup has become primary, and return that view.

        If `name` is given, this server must be the primary. A view that has only just begun cannot survive its primary.
        So with `after_put`, this first calls `settle`, unless the test has already waited for the view in that way.
        """
        before = await self.until(
            lambda view: name in ("", view.primary) and bool(view.backup),
            f"{name or 'a server'} to be primary with a backup",
        )
        if after_put and before != self._settled:
            await self.settle()
        await self.cluster.kill(self.real(before).primary)
        with about(servers=[before.primary, before.backup]):
            return await self.until(
                lambda view: view.primary == before.backup,
                f"{before.backup}, the backup, to become primary after {before.primary} was killed",
            )

    async def kill_any_primary(self) -> None:
        """Like `kill_primary` without a name."""
        await self.kill_primary()

    async def crash(self, name: str, before: View, at_once: bool) -> None:
        """Kill a server in the view `before`, wait until the next view has settled, and restart the server.

        If `at_once` is true, the server restarts before the view server can notice its death.
        """
        await self.cluster.kill(name)
        if at_once:
            await self.cluster.restart(name)
        if at_once and name == before.backup:  # Other tests check that a new view announces this restart.
            await self._until_pinged(name)
            await self.until_backup()  # without rule A11, a view without a backup may come first
        elif name in (before.primary, before.backup):
            part = "primary" if name == before.primary else "backup"
            fate = "killed and restarted" if at_once else "killed"
            await self.until_replaced(before, f"after {name}, the {part}, was {fate}")
        await self.settle()
        if not at_once:
            await self.cluster.restart(name)
            await self.cluster.sleep(3 * PING_INTERVAL)

    # --- faults ------------------------------------------------------------------------------------------------------

    def make_unreliable(self) -> None:
        """From now on, let some requests to the servers and some of their replies get lost."""
        for name in self.servers:
            self.cluster.tap(name, UNRELIABLE)

    def corner(self, ck: Clerk, server: str = "") -> None:
        """Cut the clerk off from all servers, except from `server` if it is given."""
        for name in self.cluster.names:
            if name not in (ck.name, server):
                self.cluster.cut(ck.name, name)


def acknowledges(message: Message, view: View) -> bool:
    """Whether this message is a Ping by the primary of the view, with the number of the view."""
    if (message.src, message.method) != (view.primary, "Ping") or message.is_reply:
        return False
    return message.text().endswith(f", {view.viewnum}")


def about_view(view: View) -> AbstractContextManager[None]:
    """Like `about`, for a failure that is about the latest reply to GetView."""
    return about(asked="vs", request="GetView", view=view.viewnum)


def expect_value(ck: Clerk, key: str, came: str, expected: str, hint: str = "") -> None:
    """Check `came`, the answer to the clerk's latest Get of this key."""
    with about(asked=ck.name, key=key):
        expect_equal(f'Get("{key}") by {ck.name}', came, expected, hint)


def expect_tokens(ck: Clerk, key: str, came: str, counts: Sequence[int]) -> None:
    """Like `expect_value`, for a value in which client i has appended `counts[i]` tokens. See `check_appends`."""
    with about(asked=ck.name, key=key):
        check_appends(f'Get("{key}") by {ck.name}', came, counts)


def expect_letters(ck: Clerk, key: str, came: str, letters: str, hint: str) -> None:
    """Like `expect_value`, for a value that consists of these letters in any order."""
    if sorted(came) != sorted(letters):
        expected = " and ".join(map(shown, letters))
        wrong = [letter for letter in letters if came.count(letter) != 1]
        with about(asked=ck.name, key=key, values=wrong or [came]):
            raise AssertionError(f'Get("{key}") by {ck.name} gave {shown(came)}, expected {expected} once each: {hint}')


def expect_longer(ck: Clerk, key: str, came: str, before: str) -> None:
    """Like `expect_value`, for a key that only gets Appends. The value must begin with the one that was read before."""
    with about(asked=ck.name, key=key):
        what = f'Get("{key}") by {ck.name}, up to the length of its previous value,'
        expect_equal(what, came[: len(before)], before, "it read that before, and Appends only add to the end")


async def count_calls(cluster: Cluster, seconds: float, *links: tuple[str, str]) -> list[float]:
    """Count calls for this many seconds, and return the calls per second on each link."""
    before = [cluster.calls(dst, src) for src, dst in links]
    began = cluster.now()
    await cluster.sleep(seconds)
    return [
        (cluster.calls(dst, src) - old) / (cluster.now() - began) for old, (src, dst) in zip(before, links, strict=True)
    ]


async def expect_pauses(cluster: Cluster, links: list[tuple[str, str]], when: str) -> None:
    """Watch these tapped links for a second, and check that no caller retries without a pause.

    If calls are slow, as in the simulation, even a loop without a pause stays below `MOST_CALLS`. So a busy caller must
    also be quiet for 1 / `MOST_CALLS` seconds at least once in five calls.
    """
    times: dict[str, list[float]] = {src: [] for src, _ in links}

    def note_time(message: Message) -> bool:
        if (message.src, message.dst) in links:
            times[message.src].append(cluster.now())
        return False

    watching = cluster.trap_if(note_time, holds=False)
    rates = dict(zip(links, await count_calls(cluster, 1.0, *links), strict=True))
    watching.close()
    for (src, dst), rate in rates.items():
        calls = sum(rates[link] for link in links if link[0] == src)
        pauses = sum(later - earlier >= 1 / MOST_CALLS for earlier, later in pairwise(times[src]))
        what = f"{src} called {dst} {math.ceil(rate)} times a second {when}"
        with about(servers=[src, dst]):
            if rate > MOST_CALLS:
                raise AssertionError(f"{what}, expected {MOST_CALLS} at most: {src} has to pause before it tries again")
            if rate > MOST_CALLS / 5 and pauses < calls / 5:
                raise AssertionError(f"{what}, one call right after the other: it has to pause before it tries again")


async def concurrent_appends(cluster: Cluster, service: Service, clients: int, count: int) -> None:
    """Let several clerks append at the same time. Then both replicas must have each token once, in the same order."""
    clerks = [await service.clerk(f"ck-{number}") for number in range(clients)]

    async def append(ck: Clerk, client: int) -> None:
        for number in range(count):
            await service.append(ck, "k", token(client, number))

    await cluster.gather(*(append(ck, client) for client, ck in enumerate(clerks)))
    reader = await service.clerk("reader")
    value = await service.get(reader, "k")
    expect_tokens(reader, "k", value, [count] * clients)
    await service.kill_primary("pb-1")
    from_backup = await service.get(reader, "k")
    expect_tokens(reader, "k", from_backup, [count] * clients)
    expect_value(reader, "k", from_backup, value, UNCHANGED)


async def crash_and_restart(service: Service, over: asyncio.Event, at_once: bool = False) -> None:
    """Crash and restart servers one at a time, then set `over`.

    The primary and the backup crash twice each, an idle server once. The next server crashes only when the view has
    settled. If `at_once` is true, a server restarts before the view server can notice its death.
    """
    cluster = service.cluster
    parts = ["primary", "primary", "backup", "backup", "idle"]
    cluster.random.shuffle(parts)
    await service.settle()  # if the primary is the first to crash, its backup must have the data by then
    for part in parts:
        before = await service.until_backup()
        players = {"primary": before.primary, "backup": before.backup, "idle": service.idle_in(before)}
        await service.crash(players[part], before, at_once)
    over.set()


async def two_clerks(cluster: Cluster, servers: int, second_backup: bool = False) -> tuple[Service, Clerk, Clerk]:
    """Start a service that holds a=1, and two clerks.

    ck-old believes that pb-1 is primary, and can reach only pb-1. ck-new is for the time after pb-1 was replaced, and
    cannot reach pb-1. It may have asked for the view when it was made, and without a timeout it would wait for pb-1
    forever.
    """
    service = await Service.start(cluster, servers, second_backup)
    ck_old, ck_new = await service.clerk("ck-old"), await service.clerk("ck-new")
    await service.put(ck_old, "a", "1")
    await service.check(ck_old, "a", "1")
    service.corner(ck_old, "pb-1")
    cluster.cut("ck-new", "pb-1")
    return service, ck_old, ck_new


async def clerk_of_old_primary(service: Service, number: int = 2) -> Clerk:
    """Start another clerk like the first of `two_clerks`."""
    ck = await service.clerk(f"ck-old-{number}")
    await service.check(ck, "a", "1")
    service.corner(ck, "pb-1")
    return ck


async def ask_for_a_new_key(service: Service, ck_old: Clerk, ck_new: Clerk) -> None:
    """Write a key that pb-1 has never had, and send pb-1 a Get of it. The check of the history judges any answer."""
    await service.put(ck_new, "new", "1")
    service.cluster.spawn(ck_old.get("new"))
    await service.cluster.sleep(PING_INTERVAL / 10)


async def not_stale(cluster: Cluster, get: asyncio.Task[str], stale: str, hint: str, within: float = A_WHILE) -> None:
    """Raise `AssertionError` if a Get at an old primary returns the stale value. An unanswered Get is correct, too."""
    if await cluster.finishes(get, within) and get.result() == stale:
        with about(asked="ck-old", key="a", values=[stale], rules="B3 B4"):
            raise AssertionError(f'Get("a") by ck-old gave "{stale}", which had been overwritten: {hint}')


async def delayed_get(cluster: Cluster) -> tuple[Service, asyncio.Task[str]]:
    """Return a service and a delayed Get.

    The Get reaches pb-1 after pb-2 has become primary and a=111 was written there.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cluster.hold("ck-old", "pb-1")
    cluster.cut("pb-1", "vs")
    await service.until(lambda view: view.primary == "pb-2", "pb-2 to be primary after pb-1 was cut off from vs")
    get = cluster.spawn(ck_old.get("a"))
    await service.put(ck_new, "a", "111")
    await service.check(ck_new, "a", "111")
    cluster.release("ck-old", "pb-1")
    return service, get
