"""The primary/backup service as the stage of a sweep, and all that can happen while a step is stopped."""

import math
from types import MappingProxyType
from typing import Final, Self

from pbservice_helpers import VIEW_WITHIN, Service

from common.protocol import DEAD_PINGS, PING_INTERVAL, GetView, Ping, View
from labs.testing import (
    ANSWER_WITHIN,
    Clerk,
    Cluster,
    Episode,
    NoStartInTime,
    NotInTime,
    Routine,
    StoreStage,
    about,
    fixture,
)

KEY: Final = "k"
OTHER_KEY: Final = "other"
NEW_KEY: Final = "new"
SOON: Final = 1.5 * PING_INTERVAL
"""Seconds to wait for an answer that the stopped step may prevent."""
DEAD_WITHIN: Final = (DEAD_PINGS + 2) * PING_INTERVAL
TRANSFER_WITHIN: Final = 3.0
"""Seconds within which a backup must have the data (rule B5)."""


async def two_servers_are_silent(service: Service) -> bool:
    """Watch the Pings for as long as it takes to notice a death. Return whether two running servers have sent none."""
    cluster = service.cluster
    running = [name for name in service.servers if cluster.running(name)]
    pings = cluster.trap(running, "vs", count=math.inf, holds=False)
    await cluster.sleep(DEAD_WITHIN)
    pings.close()
    return len(set(running) - {ping.src for ping in pings.caught}) >= 2


class Pair(StoreStage):
    """The view server vs, the servers pb-1 to pb-3, and three clerks. The steps of the clerk ck-1 are swept."""

    ck: Clerk
    writer: Clerk
    reader: Clerk
    second_reader: Clerk | None = None
    episode_rules = MappingProxyType(
        {
            "the_clerks_go_on": "B2 B3 B9",
            "the_primary_is_replaced_without_knowing": "B3 B4 B9",
            "the_primary_is_replaced_and_its_backup_is_backup_again": "B3 B4 B9",
            "the_primary_is_replaced_and_hears_of_it": "B3 B8 B9",
            "primary_and_backup_swap_roles": "B4 B5 B9",
            "primary_and_backup_swap_roles_twice": "B5 B9",
            "the_backup_is_replaced": "B3 B5 B9",
            "the_backup_leaves_and_returns": "B5 B8 B9",
            "the_backup_restarts": "B5 B9 B11",
            "the_primary_restarts": "B2 B5 B9",
            "ten_seconds_pass": "B2 B3 B6",
            "the_caller_is_cut_off_for_ten_seconds": "B2 B3 B6",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "the_primary_is_replaced_without_knowing": "lost",
            "the_primary_is_replaced_and_its_backup_is_backup_again": "lost",
            "the_backup_is_replaced": "lost",
            "the_backup_leaves_and_returns": "lost",
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
        }
    )

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.service = Service(cluster)
        self.is_steady = True
        """Whether the action leaves the view as it is."""
        self._has_copies = cluster.parameters.get("copies_between_servers", True)
        """Whether the course has rule B13."""
        self._has_copied_requests = cluster.parameters.get("late_copies_of_requests", True)
        self._has_timeouts = cluster.parameters.get("timeouts", True)
        """Whether the course has rule B12."""
        self._was_harmed = False
        self._settled: View | None = None

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster, backup: bool = True) -> Self:
        """Start pb-1, by default with pb-2 as its backup, and write both keys. Only `writer` knows no primary yet."""
        stage = cls(cluster)
        await stage.service.start_view_server()
        clerks = await cluster.gather(*map(stage.service.clerk, ("ck-1", "writer", "reader")))
        stage.ck, stage.writer, stage.reader = clerks
        try:
            await stage._add_server("pb-1", "")
            if backup:
                await stage._add_server("pb-1", "pb-2")
            await stage._settle()
            for ck, key in (stage.reader, OTHER_KEY), (stage.ck, KEY):
                await stage.write(ck, key)
            await stage.finish_all()
            if backup:
                await stage._until_pinged("pb-2", 1)  # it reports that it has the data
                if not cluster.parameters.get("acknowledges_at_once", True):
                    await stage._until_pinged("pb-1", 2)
        except NotInTime as error:
            raise NoStartInTime(str(error)) from None
        return stage

    @fixture
    async def add_second_reader(self) -> None:
        """Start a clerk that knows pb-1. It will ask for a key that is first written while the step is stopped."""
        self.second_reader = await self.service.clerk("reader-2")
        await self.service.get(self.second_reader, OTHER_KEY)

    def role(self, name: str) -> str:
        return "" if name in ("writer", "reader", "reader-2") else name

    def weight(self, episode: Episode, is_routine: bool) -> float:
        step = episode.step
        if episode.trap == "copied" and not self._may_copy(step.caller):
            return 0
        if episode.trap == "late" and not (self._has_timeouts or self._may_copy(step.caller)):
            return 0  # a caller without a timeout waits for a slow request, so its retry cannot overtake that request
        if step.callee == "vs":
            return 0.1 if self.is_steady else 0.3
        if episode.is_outage and step.number == 1 and step.is_reply == (step.caller == "ck-1"):
            return 100.0  # it does most harm if the clerk's request was executed, or if the backup has got nothing
        if step.caller == "ck-1":
            return 0.1 if episode.trap == "held" or not self.is_steady else 0.6
        return 1.0 / step.number

    def repeat(self) -> None:
        if self.caught and self._may_copy(self.caught.src):
            super().repeat()

    def _may_copy(self, caller: str) -> bool:
        """Whether the course allows a late copy of a request by this server or clerk."""
        return bool(self._has_copied_requests if caller == "ck-1" else self._has_copies)

    async def situation(self) -> str:
        return await self.service.situation()

    @property
    def meanwhiles(self) -> list[Routine]:
        """All that can happen while a step is stopped."""
        routines: list[Routine] = [
            self.the_clerks_go_on,
            self.the_primary_is_replaced_without_knowing,
            self.the_primary_is_replaced_and_hears_of_it,
            self.the_primary_is_replaced_and_its_backup_is_backup_again,
            self.primary_and_backup_swap_roles,
            self.primary_and_backup_swap_roles_twice,
            self.the_backup_is_replaced,
            self.the_backup_leaves_and_returns,
            self.the_backup_restarts,
            self.the_primary_restarts,
        ]
        need_a_copied_ping = (
            self.the_primary_is_replaced_and_its_backup_is_backup_again,
            self.primary_and_backup_swap_roles,
            self.primary_and_backup_swap_roles_twice,
        )
        return [each for each in routines if self._has_copies or each not in need_a_copied_ping]

    # --- actions -----------------------------------------------------------------------------------------------------

    async def add_backup(self) -> None:
        """Start pb-2."""
        self.is_steady, self.repeats = False, 2
        await self.service.add_server()

    async def restart_primary(self) -> None:
        """Restart pb-1, so that pb-2 becomes primary, and pb-1 its backup. ck-1 begins a Put."""
        self.is_steady, self.repeats = False, 2
        await self._restart("pb-1")
        await self.write(self.ck, KEY, put=True)

    async def until_replicated(self) -> None:
        """Let ck-1 append in the new view, and wait until the backup has reported that it has the data.

        It is a race whether the primary knows its backup at the first Append. So two more follow, when it does.
        """
        await self._until_pinged((await self._view()).primary, 1)
        await self.write(self.ck, KEY)
        await self.finish_all()
        await self._until_pinged((await self._view()).backup, 2)
        for _ in range(self.repeats):
            await self.write(self.ck, KEY)
            await self.finish_all()

    async def append_after_the_transfer(self) -> None:
        """Give the new backup a few Pings to get the data. Then let ck-1 append."""
        await self._until_pinged("pb-2", 4)
        await self.write(self.ck, KEY)
        await self.finish_all()

    # --- meanwhile ---------------------------------------------------------------------------------------------------

    async def the_clerks_go_on(self) -> None:
        """Let ck-1 repeat its request if it still waits, and let all clerks write and read.

        Catches: a retry or a late message that is executed again; a primary that answers before its backup has
        confirmed.
        """
        await self._retry()
        await self._write_and_read()
        if await self.is_answered(self.ck.name, SOON):
            await self.read(self.ck, KEY, SOON)
            await self.write(self.ck, OTHER_KEY, SOON)

    async def the_primary_is_replaced_without_knowing(self) -> None:
        """Cut the primary off from the view service. Then write and read.

        Catches: an old primary that answers without its backup's confirmation; a server that obeys a message from an
        older view.
        """
        await self._cut_off((await self._view()).primary)
        await self._write_and_read()

    async def the_primary_is_replaced_and_its_backup_is_backup_again(self) -> None:
        """Replace the primary, and write. Then let the new primary and its new backup swap roles.

        Catches: an old primary that answers alone; a backup that obeys the primary of an older view.
        """
        await self.service.add_server()
        await self._cut_off((await self._view()).primary)
        await self._settle(SOON)
        await self.write(self.writer, KEY, SOON)
        await self._until_pinged((await self._view()).backup, 2, SOON)
        await self.primary_and_backup_swap_roles()

    async def the_primary_is_replaced_and_hears_of_it(self) -> None:
        """Replace the primary and begin a write. Then let the old primary learn of the new view.

        Catches: a server that waits for a reply, and then goes on with the view or the data from before.
        """
        await self.service.add_server()
        old = (await self._view()).primary
        await self._cut_off(old)
        await self.write(self.writer, KEY)
        self.cluster.join(old, "vs")
        await self._until_pinged(old, 1, SOON)

    async def primary_and_backup_swap_roles(self) -> None:
        """Let a late Ping(0) make the backup primary, and the primary its backup. Then write and read.

        Catches: a server that still uses state, or obeys a message, from its time as primary or backup.
        """
        await self._swap()
        await self._write_and_read()

    async def primary_and_backup_swap_roles_twice(self) -> None:
        """Swap the roles twice, so that a later view has the same primary and backup.

        Catches: a message or a reply from an older view that counts because the same servers are primary and backup
        again.
        """
        await self.primary_and_backup_swap_roles()
        await self._settle(2 * SOON)
        await self.primary_and_backup_swap_roles()

    async def the_backup_is_replaced(self) -> None:
        """Start another server, and cut the backup off from the view service. Then write and read.

        Catches: a reply of the old backup that counts for the new one; an operation that the new backup never gets.
        """
        await self.service.add_server()
        await self._cut_off((await self._view()).backup)
        await self._write_and_read()

    async def the_backup_leaves_and_returns(self) -> None:
        """Write while the backup is out of the view. Then let it return, and write and read.

        Catches: old data that replaces newer data; a backup that returns and does not get all data again.
        """
        view = await self._view()
        await self._cut_off(view.backup)
        await self.write(self.writer, KEY, SOON)
        self.cluster.heal()
        await self._settle(SOON)
        await self._write_and_read()

    async def the_backup_restarts(self) -> None:
        """Restart the backup. Then write and read.

        Catches: a message or a reply from before the restart that still counts; a restarted backup that does not get
        all data again.
        """
        await self._restart((await self._view()).backup)
        await self._until_pinged((await self._view()).primary, 1, SOON)
        await self._write_and_read()

    async def the_primary_restarts(self) -> None:
        """Let ck-1 repeat its request if it still waits, and restart the primary. Then write and read.

        Catches: a backup that takes over without all operations or their duplicate table; a message from before the
        restart that still counts.
        """
        await self._retry()
        view = await self._view()
        if view.viewnum > 1 or self.cluster.parameters.get("restarts_in_view_1", True):
            await self._restart(view.primary)
        await self._write_and_read()

    async def go_on(self) -> None:
        await self._write_and_read()

    # --- afterwards --------------------------------------------------------------------------------------------------

    async def check(self) -> None:
        """End all faults. Read at the primary, restart it, and read at its backup.

        A restart or a late Ping during a change of the view can stop the service for good (rules A4 and A5). Then only
        wrong answers count.
        """
        await self.heal()
        self.abandon("reader-2")
        stops_pings = self.caught is not None and self.caught.dst == "vs"
        may_stop = (self._was_harmed and (stops_pings or not self.is_steady)) or (stops_pings and not self.is_steady)
        if await self._read_all(may_stop):
            await self._settle(2 * SOON)
            self.repeat()
            if (view := await self._view()).backup:
                await self._restart(view.primary)
                await self._until_pinged(view.backup, 1, SOON)
                self.repeat()
                await self._read_all(may_stop=True)
        self.abandon()

    async def check_after_a_long_time(self) -> None:
        """Like `check`. But if messages between the servers were stopped, the backup must then be able to take over."""
        if self.caught is None or not {self.caught.src, self.caught.dst} <= {"pb-1", "pb-2"}:
            await self.check()
            return
        await self.heal()
        if not await self._read_all(may_stop=False):
            self.abandon()
            return
        await self.cluster.sleep(TRANSFER_WITHIN * self.cluster.patience)
        self.repeat()
        if (view := await self._view()).backup:
            await self.cluster.kill(view.primary)
            await self._read_all(may_stop=False)

    async def _read_all(self, may_stop: bool) -> bool:
        """Wait for all open operations, and read both keys. Return whether all was answered."""
        for key in KEY, OTHER_KEY, "":
            if not may_stop:
                if await self._is_excused_deadlock():
                    return False
                await self.finish_all()
            for ck in self.ck, self.writer, self.reader:
                if not await self.is_answered(ck.name, 2 * DEAD_WITHIN):
                    return False
            if key:
                await self.read(self.reader, key)
        return True

    async def _is_excused_deadlock(self) -> bool:
        """Whether an operation waits while two servers have stopped pinging, in a course without rule B12.

        There, a server may do nothing else during a call, and needs no timeout. An old primary and the new one may
        call each other at the same moment, and then both wait forever.
        """
        if self._has_timeouts:
            return False
        for ck in self.ck, self.writer, self.reader:
            if not await self.is_answered(ck.name, TRANSFER_WITHIN):
                return await two_servers_are_silent(self.service)
        return False

    # --- steps -------------------------------------------------------------------------------------------------------

    async def _view(self) -> View:
        return self.service.real(await self.cluster.peek("vs", GetView(), ANSWER_WITHIN))

    async def _add_server(self, primary: str, backup: str) -> None:
        """Start the next server, and wait for this view."""

        async def has_come() -> bool:
            view = await self._view()
            return (view.primary, view.backup) == (primary, backup)

        await self.service.add_server()
        what = f"{primary} to be primary with {backup or 'no server'} as backup"
        with about(servers=["vs", *self.service.servers], rules="A1 B12 A5 A3"):
            await self.cluster.until(has_come, VIEW_WITHIN, what, 0.01)

    async def _until_pinged(self, name: str, count: int, within: float = VIEW_WITHIN) -> None:
        """Wait for the replies to the next Pings of a server, but only `within` seconds for each."""
        replies = self.cluster.trap([name] if name else [], "vs", replies=True, count=count, holds=False)
        for _ in range(count):
            if await replies.next(within) is None:
                break
        replies.close()
        await self.cluster.sleep(PING_INTERVAL / 20)

    async def _settle(self, within: float = VIEW_WITHIN) -> None:
        """If the view is new or is about to get a backup, give its primary the time to learn and acknowledge it."""
        for _ in range(2):
            view = await self._view()
            if view != self._settled or (not view.backup and len(self.service.servers) > 1):
                self._settled = view
                await self._until_pinged(view.primary, 2, within)

    async def _retry(self) -> None:
        """If ck-1 still waits for an answer, let it repeat its request."""
        self.hang_up(self.ck.name)
        await self.is_answered(self.ck.name, SOON)

    async def _write_and_read(self) -> None:
        """Write with a clerk that finds the primary. Then read with one that may still ask an old primary."""
        await self.write(self.writer, KEY, 2 * SOON)
        await self.read(self.reader, KEY, SOON / 5)
        if self.second_reader and await self.write(self.writer, NEW_KEY, SOON):
            await self.read(self.second_reader, NEW_KEY, SOON / 5)

    async def _cut_off(self, name: str) -> None:
        """Cut a server off from the view service, and wait until it has left the view, if it can."""
        if name:
            self.cluster.cut(name, "vs")
            end = self.cluster.now() + DEAD_WITHIN
            while name in ((view := await self._view()).primary, view.backup) and self.cluster.now() < end:
                await self.cluster.sleep(PING_INTERVAL / 5)

    async def _swap(self) -> None:
        """Let a late Ping(0) of the primary arrive, which looks like a restart. Wait until both servers know of it."""
        view = await self._view()
        self._was_harmed = True
        await self.cluster.call("vs", Ping(view.primary, 0))
        await self.cluster.gather(*(self._until_pinged(name, 1, SOON) for name in (view.primary, view.backup)))

    async def _restart(self, name: str) -> None:
        if name:
            self._was_harmed = self.caught is not None
            await self.cluster.kill(name)
            await self.cluster.restart(name)
