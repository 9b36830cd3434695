"""Code that the tests of the primary/backup service share: its starting state, waiting for views, and old primaries."""

import asyncio
from collections.abc import Callable
from typing import Final

from common.protocol import PING_INTERVAL, GetView, View
from labs.cluster import Clerk, Cluster, NotInTime
from labs.cluster.cluster import CLOSED_WITHIN
from labs.cluster.faults import UNRELIABLE
from labs.cluster.grading import check_appends, expect_equal, random_text
from labs.cluster.operations import Asking, append_tokens
from labs.services.views import Views

VIEW_WITHIN: Final = 5.0
"""Seconds within which the view must change after a server starts or dies. The original tests allowed 1 to 1.5."""
A_WHILE: Final = 1.5
"""Seconds for which a test waits to see that an operation is not answered."""


class Service(Asking):
    """A view server, its key/value servers, and clerks."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.servers: list[str] = []
        self._views = Views(cluster)
        self._probes = 0
        self._settled = ""
        self._loses_messages = False

    @classmethod
    async def start(cls, cluster: Cluster, servers: int, second_backup: bool = False) -> "Service":
        """Start a view server and this many servers. pb-1 becomes primary, pb-2 backup, and any others stay idle.

        Returns when the primary and the backup have acknowledged the view and both have the data. With `second_backup`,
        pb-2 dies once and restarts, and meanwhile the primary must have the data.
        """
        service = cls(cluster)
        await service.start_view_server()
        try:
            ck = await service.clerk("probe-0")
            for _ in range(servers):
                await service.add_server()
                if len(service.servers) <= 2:
                    await service.until_view("pb-1", "pb-2" if len(service.servers) == 2 else "")
                if len(service.servers) == 2 and second_backup:
                    await service.replace_backup(ck)
            await service.settle()
            writer = await service.clerk("probe-writer")
            await service.use_without_view_service(ck, writer)
            await cluster.kill(writer.name)
            if servers > 1:
                await service.expect_no_answer_alone(ck)
            await cluster.kill(ck.name)
        except NotInTime as error:
            raise NotInTime(f"could not reach the starting state: {error}") from None
        return service

    async def start_view_server(self) -> None:
        """Start the view server vs. It can call nobody, and may only reply with the current view."""
        self.cluster.restrict("vs", self._views.check_reply)
        await self.cluster.start("viewserver", "vs")

    async def add_server(self) -> str:
        """Start one more server and return its name."""
        name = f"pb-{len(self.servers) + 1}"
        self.servers.append(name)
        await self.cluster.start("pbserver", name, viewserver="vs")
        return name

    async def clerk(self, name: str) -> Clerk:
        """Start a clerk."""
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
        """Return the current view of the view server."""
        view = await self.cluster.call("vs", GetView())
        self._views.check(view)
        return view

    async def situation(self) -> str:
        """Return the current view as text."""
        return str(await self.view())

    async def until(self, condition: Callable[[View], bool], what: str) -> View:
        """Wait for a view that meets the condition, and return it. `what` describes the condition in error messages."""
        view = await self.view()

        async def holds() -> bool:
            nonlocal view
            view = await self.view()
            return condition(view)

        await self.cluster.until(holds, VIEW_WITHIN, lambda: f"{what} (the view is {view})")
        return view

    async def until_view(self, primary: str, backup: str) -> View:
        """Wait for a view with this primary and this backup. An empty string means that there is none."""
        return await self.until(
            lambda view: (view.primary, view.backup) == (primary, backup),
            f"{primary} to be primary with {backup or 'no server'} as backup",
        )

    async def until_replaced(self, before: View, when: str) -> View:
        """Wait for a view after `before` that has both a primary and a backup."""
        return await self.until(
            lambda view: view.viewnum > before.viewnum and bool(view.backup), f"a new primary and backup {when}"
        )

    async def settle(self) -> None:
        """Wait until primary and backup have acknowledged the current view, and the backup has the data.

        A primary learns of the view from the reply to its first Ping. Its second Ping acknowledges the view. It sends
        the third Ping only after the second was answered, so the test waits for the third. Then it puts a value,
        because the primary answers this only when its backup has the data. It uses a new clerk, because an old clerk
        might first ask a server that is no longer primary.
        """
        view = await self.view()
        await self.cluster.until_sent(view.primary, "vs", 3, VIEW_WITHIN)
        self._probes += 1
        probe = await self.clerk(f"probe-{self._probes}")
        self._settled = str(self._probes)
        await self.put(probe, "settled", self._settled)
        await self.cluster.kill(probe.name)
        if view.backup:
            await self.cluster.until_sent(view.backup, "vs", 3, VIEW_WITHIN)

    async def replace_backup(self, ck: Clerk) -> None:
        """Kill pb-2, the backup, check that pb-1 has the data, and restart pb-2."""
        await self.cluster.until_sent("pb-1", "vs", 2, VIEW_WITHIN)  # the reply to the first Ping names the backup
        await self.put(ck, "both", "1")
        await self.cluster.kill("pb-2")
        await self.until_view("pb-1", "")
        await self.check(ck, "both", "1", "pb-2, the backup, is dead, but pb-1, the primary, must have all data, too")
        await self.cluster.restart("pb-2")
        await self.until_view("pb-1", "pb-2")

    async def use_without_view_service(self, ck: Clerk, writer: Clerk | None = None) -> None:
        """Check that requests are answered while the view service is paused: the servers must have the data themselves.

        They also read a random key that the test has written. The pause is too short for the view service to miss any
        Pings. On a busy machine the requests may take longer than the pause, so the test tries several times.

        `writer` changes a value just before the pause, so that `ck` cannot answer from its own memory.
        """
        await self.check(ck, "settled", self._settled)  # the clerk learns which server is primary
        written = [each.key for each in self.cluster.history if each.op != "get" and "probe" not in each.client]
        short = [key for key in written if len(key) < 1000]  # on a busy machine, a long key always takes too long
        key = self.cluster.random.choice(short or ["settled"])

        async def put_and_get() -> str:
            await ck.put("paused", ck.name)
            await ck.get(key)
            return await ck.get("settled")

        for _ in range(10):
            if writer is not None:
                self._settled = random_text(self.cluster, 8)
                await self.put(writer, "settled", self._settled)
            self.cluster.pause("vs")
            requests = self.cluster.spawn(put_and_get())
            answered = await self.cluster.finishes(requests, 2 * PING_INTERVAL)
            self.cluster.resume("vs")
            value = await self.finish(requests, f'Put("paused", …) and Get("settled") by {ck.name}')
            expect_equal('Get("settled") while the view service was paused', value, self._settled)
            if answered:
                return
        raise AssertionError(
            "no Put and Get were answered while the view service was paused: the servers must have the data themselves"
        )

    async def expect_no_answer_alone(self, ck: Clerk, seconds: float = A_WHILE) -> None:
        """Check that a Put is not answered while the primary and its backup hear nothing from each other.

        At first, the primary cannot reach the view service either. Its calls to the backup end with a timeout, which it
        must not take for a confirmation.
        """
        view = await self.view()
        pair = [view.primary, view.backup]
        for name in pair:
            self.cluster.tap(name, sources=pair)
        await self.cluster.sleep(PING_INTERVAL)  # the sandbox closes the old connections
        with self.cluster.silence(pair):
            self.cluster.pause("vs")
            put = self.cluster.spawn(ck.put("paused", "alone"))
            await self.cluster.finishes(put, PING_INTERVAL)
            self.cluster.resume("vs")
            answered = await self.cluster.finishes(put, seconds)
        for name in pair:
            self.cluster.untap(name)
        await self.finish(put, f'Put("paused", …) by {ck.name}')
        if answered:
            raise AssertionError(
                f"{view.primary}, the primary, answered a Put that its backup could not confirm: a timeout is no "
                f"confirmation"
            )

    async def kill_primary(self, name: str, after_put: bool = True) -> None:
        """Kill the primary, and wait until its backup has become primary.

        `name` is the server that must be the primary now. With `after_put`, it is killed as soon as it has answered a
        Put, and its backup must have the value. The backup must also have older data.
        """
        before = await self.until(
            lambda view: view.primary == name and view.backup not in ("", name), f"{name} to be primary with a backup"
        )
        self._probes += 1
        ck = await self.clerk(f"probe-{self._probes}")
        if after_put:
            await self._put_and_kill(before, ck)
        else:
            await self.cluster.kill(name)
        await self.until(
            lambda view: view.primary == before.backup,
            f"{before.backup}, the backup, to become primary after {name} was killed",
        )
        if after_put:
            await self.cluster.restart(ck.name)
            hint = f"{name} had answered that Put, so {before.backup} should have had it by then"
            await self.check(ck, "the last", ck.name, hint)
        if not self._loses_messages:
            await self.use_without_view_service(ck)
        await self.cluster.kill(ck.name)

    async def _put_and_kill(self, view: View, ck: Clerk) -> None:
        """Kill the primary as soon as it has answered a Put by this clerk. Kill the clerk, too.

        During the Put, the view service is cut off from these two and from the backup. So nobody but the backup can
        have the value afterwards. The messages that the primary has just sent are lost. All this lasts for such a short
        time that the view service takes nobody for dead. On a busy machine the Put may take longer, so the test tries
        several times.
        """
        primary, pair = view.primary, (view.primary, view.backup)
        self.cluster.tap(primary, sources=[ck.name])  # without faults, because a retry may need the view service
        if not self._loses_messages:
            for name in self.servers:  # now, because new taps close the old connections
                self.cluster.tap(name, sources=self.servers)
        await self.put(ck, "the last", "")  # so that the clerk knows the primary, and the primary connects again

        cut_off = False

        async def put_and_kill() -> bool:
            async with self.cluster.slowly(ck.put("the last", ck.name), self.servers):
                in_time = cut_off or self._loses_messages  # with retries, a Put can take longer
                if in_time:
                    await self.cluster.kill(primary)
            return in_time

        for name in pair:
            self.cluster.cut("vs", name)
        await self.cluster.sleep(3 * PING_INTERVAL)  # earlier calls are answered now
        for _ in range(10):
            await self.cluster.until_sent(view.backup, "vs", 1, VIEW_WITHIN)  # so that it is missed as late as possible
            # Both waits share a deadline. On a busy machine, their delays would add up until the backup seems dead.
            deadline = self.cluster.now() + CLOSED_WITHIN + 2 * PING_INTERVAL
            for name in (*pair, ck.name):
                self.cluster.cut(name, "vs")
            await self.cluster.sleep(CLOSED_WITHIN)
            cut_off = True
            killing = self.cluster.spawn(put_and_kill())
            await self.cluster.finishes(killing, deadline - self.cluster.now())
            cut_off = False
            for name in (*pair, ck.name):
                self.cluster.join(name, "vs")
            if await self.finish(killing, f'Put("the last", …) by {ck.name}'):
                for name in pair:
                    self.cluster.join("vs", name)
                await self.cluster.kill(ck.name)
                return
            await self.cluster.sleep(2 * PING_INTERVAL)
        raise AssertionError(
            f"{primary}, the primary, answered no Put while the view service could not be reached for a moment"
        )

    async def kill_any_primary(self) -> None:
        """Like `kill_primary`, if the test cannot know which server is the primary.

        The view server then chooses which server dies, so it could protect the only one that has the data. That would
        be pb-1, the first primary. So pb-1 crashes first, unless it has died before or is about to be killed.
        """
        view = await self.until(lambda view: bool(view.backup), "a primary with a backup")
        if view.primary != "pb-1" and self.cluster.running("pb-1") and "pb-1" not in self.cluster.restarted:
            await self.crash("pb-1", view, at_once=True)
            view = await self.view()
        await self.kill_primary(view.primary)

    async def crash(self, name: str, before: View, at_once: bool) -> None:
        """Kill a server in the view `before`, wait until the next view has settled, and restart the server.

        If `at_once` is true, the server restarts before the view server can notice its death.
        """
        if name == before.primary and not at_once:
            await self.kill_primary(name)
        else:
            await self.cluster.kill(name)
        if at_once:
            await self.cluster.restart(name)
        if name in (before.primary, before.backup):
            part = "primary" if name == before.primary else "backup"
            await self.until_replaced(before, f"after {name}, the {part}, was killed{' and restarted' * at_once}")
        await self.settle()
        if not at_once:
            await self.cluster.restart(name)
            await self.cluster.sleep(3 * PING_INTERVAL)

    # --- faults ------------------------------------------------------------------------------------------------------

    def make_unreliable(self) -> None:
        """From now on, let some requests to the servers and some of their replies get lost."""
        self._loses_messages = True
        for name in self.servers:
            self.cluster.tap(name, UNRELIABLE)

    def corner(self, ck: Clerk, server: str = "") -> None:
        """Cut the clerk off from all servers, except from `server` if it is given."""
        for name in self.cluster.names:
            if name not in (ck.name, server):
                self.cluster.cut(ck.name, name)


async def concurrent_appends(cluster: Cluster, service: Service, clients: int, count: int) -> None:
    """Let several clerks append at the same time. Then both replicas must have each token once, in the same order."""
    clerks = [await service.clerk(f"ck-{number}") for number in range(clients)]
    await cluster.gather(*(append_tokens(ck, client, "k", count) for client, ck in enumerate(clerks)))
    value = await service.get(clerks[0], "k")
    check_appends('Get("k") from pb-1', value, [count] * clients)
    await service.kill_primary("pb-1")
    from_backup = await service.get(clerks[0], "k")
    check_appends('Get("k") from pb-2 after pb-1 was killed', from_backup, [count] * clients)
    expect_equal('Get("k") from pb-2', from_backup, value, "pb-1 had that, and both must execute in the same order")


async def crash_and_restart(service: Service, over: asyncio.Event, at_once: bool = False) -> None:
    """Crash and restart servers one at a time, then set `over`.

    The primary and the backup crash twice each, an idle server once. The next server crashes only when the view has
    settled. If `at_once` is true, a server restarts before the view server can notice its death.
    """
    cluster = service.cluster
    parts = ["primary", "primary", "backup", "backup", "idle"]
    cluster.random.shuffle(parts)
    for part in parts:
        before = await service.view()
        players = {"primary": before.primary, "backup": before.backup}
        players["idle"] = next(name for name in service.servers if name not in players.values())
        await service.crash(players[part], before, at_once)
    if "pb-1" not in cluster.restarted:  # the view server has protected it, see `kill_any_primary`
        await service.crash("pb-1", await service.view(), at_once)
    over.set()


async def two_clerks(cluster: Cluster, servers: int, second_backup: bool = False) -> tuple[Service, Clerk, Clerk]:
    """Start a service that holds a=1, and two clerks.

    ck-old believes that pb-1 is primary, and can reach only pb-1. ck-new has not sent any request yet.
    """
    service = await Service.start(cluster, servers, second_backup)
    ck_old, ck_new = await service.clerk("ck-old"), await service.clerk("ck-new")
    await service.put(ck_old, "a", "1")
    await service.check(ck_old, "a", "1")
    await service.use_without_view_service(ck_old)
    service.corner(ck_old, "pb-1")
    return service, ck_old, ck_new


async def not_stale(cluster: Cluster, get: "asyncio.Task[str]", stale: str, hint: str) -> None:
    """Raise `AssertionError` if a Get at an old primary returns the stale value. An unanswered Get is correct, too."""
    if await cluster.finishes(get, A_WHILE) and get.result() == stale:
        raise AssertionError(f'Get("a") by ck-old gave "{stale}", which had been overwritten: {hint}')


async def delayed_get(cluster: Cluster) -> tuple[Service, "asyncio.Task[str]"]:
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
