"""The view service: rules that the course's original tests do not check.

The servers pb-1 to pb-4 are simulated by the test: they send Pings and do nothing else.
"""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Final

from viewservice_helpers import (
    NEWEST,
    QUIET_ROUNDS,
    ROUNDS,
    Players,
    Scenario,
    check_succession,
    differs,
    expect_roles,
    expect_view,
    play,
)

from common.protocol import DEAD_PINGS, PING_INTERVAL, View
from labs.testing import Cluster, Inconclusive, about, catches, expect_equal, graded, live_memory, random_text

SUITE = "viewservice"


A_TICK: Final = PING_INTERVAL * 1.5
"""A view server checks its servers at least once in this many seconds, even if its clock is slow."""


async def play_from_view_1(cluster: Cluster, scenario: Scenario, exact: bool = False) -> None:
    """Like `play`, after the first Ping of pb-1. Only `test_late_first_ping` is about the time before that."""

    async def after_the_first_ping(players: Players) -> None:
        await players.ping("pb-1", 0)
        await scenario(players)

    await play(cluster, after_the_first_ping, exact)


@graded(part="A+", points=0.5, within=20.0, rules="A3 A7", symptom="wrong")
async def test_late_first_ping(cluster: Cluster) -> None:
    """There is no view before the first Ping, however late it comes.

    No server pings for a second. Then pb-1 must become primary of view 1. Catches: a view server that takes the missing
    primary for dead; a view server that cannot answer GetView before its first view.
    """

    async def scenario(players: Players) -> None:
        none = View(0, "", "")
        expect_view(await players.rounds({}, differs(none), QUIET_ROUNDS), none, "no server has pinged yet")
        view = await players.rounds({"pb-1": 0}, differs(none))
        expect_view(view, View(1, "pb-1", ""), "the first server to ping becomes primary of view 1")

    await play(cluster, scenario)


@graded(part="A+", points=0.5, within=30.0, rules="A2 A10", symptom="wrong")
async def test_one_tick_is_enough(cluster: Cluster) -> None:
    """One Ping and one interval are enough.

    After a single Ping by each server, the next view must follow within one tick. This applies to the first primary,
    the first backup, and a server that comes back. A death is noticed without any Ping. Catches: a view server that
    needs several Pings or ticks for one decision; a tick that never runs.
    """

    async def scenario(players: Players) -> None:
        await players.ping("pb-1", 0)
        await cluster.sleep(A_TICK)
        expect_view(await players.view(), View(1, "pb-1", ""), "a tick has passed since the first Ping of pb-1")
        await players.ping("pb-1", 1)
        await players.ping("pb-2", 0)
        await cluster.sleep(A_TICK)
        expect_view(await players.view(), View(2, "pb-1", "pb-2"), "a tick has passed since the first Ping of pb-2")
        await players.ping("pb-1", 2)
        players.silence("pb-1")
        await players.rounds({"pb-2": 2}, count=DEAD_PINGS)
        await cluster.sleep(PING_INTERVAL + A_TICK)
        expect_view(await players.view(), View(3, "pb-2", ""), "pb-1 is dead by now, even if no Ping has arrived since")
        await players.ping("pb-2", 3)
        await players.ping("pb-1", 0)
        await cluster.sleep(A_TICK)
        expect_view(await players.view(), View(4, "pb-2", "pb-1"), "a tick has passed since pb-1 came back")

    await play(cluster, scenario, exact=True)


WAITS: Final = 2 * (DEAD_PINGS + 1)
"""A view server that wakes up twice per interval sleeps at most this many times before it notices a death."""
EARLY: Final = 0.3 * PING_INTERVAL
"""Clocks are not exact, so a server may be declared dead this many seconds earlier than rule A2 says."""
LATE: Final = 0.5 * PING_INTERVAL
"""A server may be declared dead this many seconds later than rule A2 says."""


@graded(part="A+", points=0.5, within=30.0, rules="A2", symptom="wrong")
async def test_death_after_five_intervals(cluster: Cluster) -> None:
    """A silent server is dead after five intervals, no earlier and no later.

    The test measures the time from the primary's last Ping until the view changes. It should be 0.5 to 0.6 s, because
    the view server may check only once per interval. The test accepts 0.47 to 0.65 s. It repeats this for a backup
    whose last Ping comes shortly before such a check, and shortly after one. Then an idle server dies just after the
    primary, so that it becomes backup before its death is noticed. This server must also leave the view in time. If the
    machine is too busy to measure these times, the result is inconclusive.
    """
    earliest = cluster.parameters.get("earliest_death", DEAD_PINGS * PING_INTERVAL)  # a course may allow less
    latest = (DEAD_PINGS + 1) * PING_INTERVAL

    async def primary_dies(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        await players.wait(PING_INTERVAL * cluster.random.random())  # The last Ping may come at any time.
        await expect_death(players, "pb-1", before.viewnum, differs(before), earliest, latest)
        for offset in (0.7 * PING_INTERVAL, 0.1 * PING_INTERVAL):
            checked = cluster.now()  # The view server has just noticed a death, so it has just checked its servers.
            before = await players.reach({"pb-2": NEWEST, "pb-1": NEWEST}, "pb-2", "pb-1")
            await players.wait((checked + offset - cluster.now()) % PING_INTERVAL)
            await expect_death(players, "pb-1", before.viewnum, differs(before), earliest, latest)

    async def next_backup_dies(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum, "pb-3": 0}, count=2)
        await players.ping("pb-1", before.viewnum)
        players.silence("pb-1")
        await players.wait(PING_INTERVAL / 2)
        # This takes one interval longer: the view in which pb-3 is backup must be acknowledged before it can change.
        await expect_death(
            players, "pb-3", 0, lambda view: (view.primary, view.backup) == ("pb-2", ""), 0.0, latest + PING_INTERVAL
        )

    with catches(wrong="a view server that counts only four complete intervals, or six, or more."):
        await play_from_view_1(cluster, primary_dies, exact=True)
    with catches(wrong="a view server that counts a new backup as alive without a Ping."):
        await play_from_view_1(cluster, next_backup_dies, exact=True)


async def expect_death(
    players: Players, name: str, viewnum: int, is_without: Callable[[View], bool], earliest: float, latest: float
) -> None:
    """Let this server send its last Ping, and check how soon it leaves the view. Meanwhile, pb-2 keeps pinging."""
    cluster = players.cluster
    last_sent = cluster.now()
    await players.ping(name, viewnum)
    last_arrived = cluster.now()
    players.silence(name)
    asked = last_arrived
    for look in range(500):
        if look % 5 == 0:
            await players.ping("pb-2", NEWEST)
        previously_asked, asked = asked, cluster.now()
        if is_without(await players.view()):
            break
        await players.wait(PING_INTERVAL / 10)
    # The previous reply still had this server in the view, so its death was noticed between the last two replies.
    at_most, at_least = cluster.now() - last_sent, previously_asked - last_arrived
    if at_most < earliest - EARLY:
        raise AssertionError(
            f"the view changed {at_most:.2f} s after the last Ping of {name}, expected {earliest:.2f} s or more"
        )
    if at_least > latest + LATE:
        what = f"{name} was still in the view {at_least:.2f} s after its last Ping, expected {latest:.2f} s at most"
        late = players.late / players.waits
        if at_least <= latest + LATE + WAITS * late:
            raise Inconclusive(f"{what}, but the machine was busy: the test's own waits were {late:.3f} s too long")
        raise AssertionError(what)


@graded(part="A+", points=1, within=20.0, rules="A4 A11", symptom="wrong")
async def test_promotion_and_recruiting_in_one_view(cluster: Cluster) -> None:
    """The new primary and the new backup come in one view.

    pb-3 is idle when the primary dies. The very next view must have pb-2 as primary and pb-3 as backup. Two Pings of
    pb-3 get lost just when the death is noticed. Catches: a view server that ignores or forgets idle servers while
    there is a backup, or that adds the new backup one view too late.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum, "pb-3": 0}, count=3)
        await players.ping("pb-1", before.viewnum)
        players.silence("pb-1")
        both = {"pb-2": before.viewnum, "pb-3": 0}
        view = await players.rounds(both, differs(before), count=DEAD_PINGS - 1)
        for pinging, count in (({"pb-2": before.viewnum}, 2), (both, ROUNDS)):
            if view == before:
                view = await players.rounds(pinging, differs(before), count)
        expect_view(view, View(before.viewnum + 1, "pb-2", "pb-3"), "pb-3 was alive and idle when pb-1 died")

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1, within=20.0, rules="A1 A4 A11", symptom="wrong")
async def test_restarted_primary_becomes_backup_at_once(cluster: Cluster) -> None:
    """When the primary restarts, it and its backup change places in one view.

    The primary sends Ping(0): it is alive but has lost its data. The very next view must have it as backup. In a second
    scenario, the primary restarts before the backup has pinged the current view number. The backup must become primary
    as soon as it sends this number.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        view = await players.rounds({"pb-1": 0, "pb-2": before.viewnum}, differs(before))
        expect_view(
            view, View(before.viewnum + 1, "pb-2", "pb-1"), "pb-1 sent Ping(0): it has restarted, so it is idle now"
        )

    async def backup_is_late(players: Players) -> None:
        view = await players.reach({"pb-1": NEWEST}, "pb-1", "")
        before = await players.rounds({"pb-2": 0, "pb-1": view.viewnum}, differs(view))
        await players.ping("pb-1", before.viewnum)
        await players.ping("pb-1", 0)
        view = await players.rounds({"pb-1": 0, "pb-2": before.viewnum}, lambda view: view.primary == "pb-2")
        expect_equal(
            "GetView().primary", view.primary, "pb-2", f"pb-1 has restarted, and pb-2 has sent Ping({before.viewnum})"
        )

    with catches(
        wrong="a view server that keeps the restarted primary, or that leaves it out of the view until its next Ping."
    ):
        await play_from_view_1(cluster, scenario)
    with catches(wrong="a view server that forgets the restart if the backup cannot become primary at once."):
        await play_from_view_1(cluster, backup_is_late)


@graded(part="A+", points=1, within=20.0, rules="A4", symptom="wrong")
async def test_restarted_backup_is_announced(cluster: Cluster) -> None:
    """A restarted backup is announced by a new view.

    The backup sends Ping(0), because it has lost its data. The primary cannot learn of this without a new view.
    Catches: a view server that keeps the view, so that the backup never gets the data again.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        await players.ping("pb-2", 0)
        alive = {"pb-1": NEWEST, "pb-2": NEWEST}
        view = await players.rounds(alive, lambda view: view.viewnum > before.viewnum and view.backup == "pb-2")
        with about(rules="A4 A1"):
            expect_roles(view, "pb-1", "pb-2", "pb-2 has restarted and is alive")
            if view.viewnum == before.viewnum:
                raise AssertionError(
                    f"GetView() still gave {view} after pb-2 sent Ping(0), expected a new view: pb-2 has lost its data"
                )

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1, within=20.0, rules="A4 A5 A6", symptom="wrong")
async def test_restarted_lone_primary(cluster: Cluster) -> None:
    """Nobody takes the place of a lone primary that restarts.

    pb-1 is the only server in the view. It restarts, dies, and restarts again, while pb-2 is idle. pb-1 has lost its
    data, and pb-2 never had any. Catches: a view server that removes pb-1 from the view, or that goes on although pb-1
    has not acknowledged the current view.
    """

    async def scenario(players: Players) -> None:
        await players.reach({"pb-1": NEWEST}, "pb-1", "")
        await players.ping("pb-1", 0)
        players.silence("pb-1")
        await players.rounds({"pb-2": 0}, count=QUIET_ROUNDS)
        await players.rounds({"pb-1": 0, "pb-2": 0}, count=QUIET_ROUNDS // 2)
        stays_primary(players, "pb-1")

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1, within=20.0, rules="A4 A6", symptom="wrong")
async def test_dead_lone_primary(cluster: Cluster) -> None:
    """Nobody takes the place of a lone primary that dies.

    pb-2 starts long after pb-1 died. Catches: a view server that removes or replaces a dead primary although there is
    no backup.
    """

    async def scenario(players: Players) -> None:
        await players.reach({"pb-1": NEWEST}, "pb-1", "")
        players.silence("pb-1")
        await cluster.sleep(QUIET_ROUNDS * PING_INTERVAL)
        await players.rounds({"pb-2": NEWEST}, count=QUIET_ROUNDS)
        stays_primary(players, "pb-1")

    await play_from_view_1(cluster, scenario)


def stays_primary(players: Players, name: str) -> None:
    """Raise `AssertionError` unless this server was primary in every view. A course may allow views without one."""
    allowed = (name, "") if players.cluster.parameters.get("restart_may_empty_view", False) else (name,)
    for earlier, view in zip([None, *players.views], players.views, strict=False):
        if view.viewnum > 0 and view.primary not in allowed:
            rule = "no other server may be primary" if "" in allowed else "it must stay primary"
            with about(view=view.viewnum, answers=[view, earlier]):
                raise AssertionError(f"the view service gave {view}, but only {name} ever had the data, so {rule}")


@graded(part="A+", points=1, within=20.0, rules="A5", symptom="wrong")
async def test_first_view_waits_too(cluster: Cluster) -> None:
    """The very first view waits for its acknowledgement, too.

    pb-1 becomes primary of view 1 and dies before it sends Ping(1), while pb-2 is idle. View 1 must then stay forever.
    Looks for: a view server that treats view 1 differently from the others.
    """

    async def scenario(players: Players) -> None:
        view = await players.rounds({"pb-1": 0}, lambda view: view.primary == "pb-1")
        expect_view(view, View(1, "pb-1", ""), "pb-1 was the first to ping, and has only ever sent Ping(0)")
        players.silence("pb-1")
        after = await players.rounds({"pb-2": 0}, differs(view), count=QUIET_ROUNDS)
        expect_view(after, view, "pb-1 died before it sent Ping(1), so view 1 must stay")

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1.5, within=20.0, rules="A5", symptom="wrong")
async def test_old_number_is_no_acknowledgement(cluster: Cluster) -> None:
    """Only the primary's Ping with the current number acknowledges a view.

    The primary keeps pinging the previous view's number, and its backup dies: the view must stay. Once the primary
    pings the current number, the dead backup must leave the view. Looks for: a view server that accepts any Ping by
    the primary as an acknowledgement.
    """

    async def scenario(players: Players) -> None:
        before = await players.reach({"pb-1": NEWEST}, "pb-1", "")
        view = await players.rounds({"pb-1": before.viewnum, "pb-2": 0}, differs(before))
        expect_view(view, View(before.viewnum + 1, "pb-1", "pb-2"), "an idle server becomes backup where there is none")
        players.silence("pb-2")
        after = await players.rounds({"pb-1": before.viewnum}, differs(view), count=QUIET_ROUNDS)
        expect_view(
            after, view, f"pb-1 only sent Ping({before.viewnum}), so it has not acknowledged view {view.viewnum}"
        )
        after = await players.rounds({"pb-1": view.viewnum}, differs(view))
        expect_view(after, View(view.viewnum + 1, "pb-1", ""), f"pb-1 sent Ping({view.viewnum}), and pb-2 is dead")

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1.5, within=20.0, rules="A4 A8 B11", symptom="wrong")
async def test_backup_without_the_data(cluster: Cluster) -> None:
    """A backup that does not have the data does not become primary.

    One Ping of the backup contains the number of the current view, but its later Pings contain an older number. Then
    the primary falls silent. Catches: a view server that ignores the numbers in the backup's Pings, or remembers the
    highest number instead of the newest.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        waiting = {"pb-1": before.viewnum, "pb-2": before.viewnum - 1}
        await players.rounds(waiting, count=3)
        players.silence("pb-1")
        view = await players.rounds({"pb-2": before.viewnum - 1}, differs(before), count=QUIET_ROUNDS)
        expect_view(
            view, before, f"pb-1 is dead, and pb-2 sends Ping({before.viewnum - 1}), so it does not have the data"
        )
        view = await players.rounds({"pb-2": before.viewnum}, differs(before))
        expect_view(
            view, View(before.viewnum + 1, "pb-2", ""), f"pb-2 now sends Ping({before.viewnum}), and pb-1 is dead"
        )

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1, within=20.0, rules="A2 A4 A11", symptom="wrong")
async def test_dead_idle_server_is_not_recruited(cluster: Cluster) -> None:
    """A dead server does not become backup.

    Two servers are idle. One of them dies, and later the backup dies, too. The idle server that is alive must become
    backup. Catches: a view server that does not notice when an idle server dies.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        alive = {"pb-1": before.viewnum, "pb-2": before.viewnum}
        await players.rounds({**alive, "pb-3": 0, "pb-4": 0}, count=3)
        players.silence("pb-3")
        await players.rounds({**alive, "pb-4": 0}, count=QUIET_ROUNDS)
        players.silence("pb-2")
        view = await players.rounds({"pb-1": before.viewnum, "pb-4": 0}, differs(before))
        expect_view(view, View(before.viewnum + 1, "pb-1", "pb-4"), "pb-2 and pb-3 are dead, pb-4 is alive and idle")

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=0.5, within=30.0, rules="A2 A4", symptom="wrong")
async def test_died_together(cluster: Cluster) -> None:
    """An idle server that died with the backup does not take its place.

    pb-3, which is idle, stops pinging shortly before pb-2 does. Rule A2 leaves some time for noticing a death. The gap
    is one interval longer than this time, so the death of pb-3 must be noticed first. Catches: a view server that
    notices the death of an idle server too late, or never.
    """
    earliest = cluster.parameters.get("earliest_death", DEAD_PINGS * PING_INTERVAL)
    latest = (DEAD_PINGS + 1) * PING_INTERVAL
    gap = round((latest - earliest) / PING_INTERVAL) + 1

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum, "pb-3": 0}, count=3)
        await players.ping("pb-3", before.viewnum)
        await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum}, count=gap)
        await players.ping("pb-2", before.viewnum)
        players.silence("pb-2", "pb-3")
        view = await players.rounds({"pb-1": before.viewnum}, differs(before))
        expect_view(
            view, View(before.viewnum + 1, "pb-1", ""), "pb-3 stopped pinging before pb-2 did, so it is dead, too"
        )

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=0.5, within=30.0, rules="A9", symptom="wrong")
async def test_dead_servers_are_forgotten(cluster: Cluster) -> None:
    """Dead servers are forgotten.

    Five servers with very long names ping once and then die. A second later, the view service must have freed the
    memory for them. A process can grow for other reasons, too, so the test fails only if that happens ten times in a
    row. Catches: a table of servers that only grows.
    """
    # With longer names, a view server that prints its state at each tick would exceed the grader's limit on output.
    length = 10_000 if cluster.world == "sim" else 100_000
    allowed = 3 * length

    async def scenario(players: Players) -> None:
        name = players.viewserver
        await players.pair("pb-1", "pb-2")
        used = await live_memory(cluster, [name])
        for _ in range(10):
            for _ in range(5):
                await players.ping(random_text(cluster, length), 0)
            await players.rounds({"pb-1": NEWEST, "pb-2": NEWEST}, count=QUIET_ROUNDS)
            before, used = used, await live_memory(cluster, [name])
            if used[name] - before[name] <= allowed:
                return
        with about(servers=[name], memory=cluster.describe_memory(name)):
            raise AssertionError(
                f"the view service grew by more than {allowed:,} bytes whenever five servers with names of "
                f"{length:,} letters pinged once and died: it must forget dead servers"
            )

    await play_from_view_1(cluster, scenario)


@graded(part="A+", points=1, within=20.0, rules="A8 A7", symptom="wrong")
async def test_views_are_stable(cluster: Cluster) -> None:
    """The view does not change while all servers ping.

    A primary pings alone, and then with a backup and an idle server. Each phase lasts three times as long as it takes
    to notice a death. Some old Pings arrive late. Catches: a view server that changes the view because there is no
    backup, because of an idle server's Ping(0), or because of a Ping with an older number.
    """

    async def scenario(players: Players) -> None:
        alone = await players.reach({"pb-1": NEWEST}, "pb-1", "")
        view = await players.rounds({"pb-1": NEWEST}, differs(alone), count=3 * DEAD_PINGS)
        expect_view(view, alone, "no server has come or gone")
        before = await players.pair("pb-1", "pb-2")
        numbers = {"pb-1": before.viewnum, "pb-2": before.viewnum - 1, "pb-3": 0}
        view = await players.rounds(numbers, differs(before), count=3 * DEAD_PINGS)
        expect_view(view, before, "all three servers are alive, and neither of the two in the view has restarted")
        for late in ("pb-1", "pb-2"):
            await players.ping(late, before.viewnum)
            await players.ping(late, before.viewnum - 1)
            view = await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum, "pb-3": 0}, count=2)
            expect_view(view, before, f"an old Ping of {late} arrived late, which does not mean that {late} restarted")
        for number in (before.viewnum, 0):
            view = await players.rounds({"pb-1": before.viewnum, "pb-2": before.viewnum, "pb-3": number}, count=2)
        expect_view(view, before, "pb-3 has restarted, but it is idle")

    await play_from_view_1(cluster, scenario)


class Lives:
    """Servers that start, stop pinging, come back and restart at random, but never in a way that loses the data.

    The primary or the backup loses its memory only while the other server has the data and pings. After that, neither
    of them fails again until a later view is acknowledged. So the view service can always continue once all servers are
    back.
    """

    def __init__(self, players: Players, names: Sequence[str]) -> None:
        self.players = players
        self.random = players.cluster.random
        self.known: dict[str, int | None] = dict.fromkeys(names, 0)
        """The newest view number that each server knows and sends in its Pings, or None if the server is dead."""
        self.silent: set[str] = set()
        """Servers that are alive but whose Pings are lost."""
        self.acknowledged = {0}
        self._has_data: dict[str, int] = {}
        """For each server that has the data: the number of the newest view in which it certainly had the data."""
        self._mourned = -1
        """The last view in which the primary or the backup lost its memory."""

    @property
    def view(self) -> View:
        """The newest view that the view server has returned."""
        return self.players.views[-1]

    def draw(self) -> list[str]:
        """Choose at random what happens next, and to which server. An empty list means that nothing happens."""
        if self.random.random() < 0.4:
            return []
        return [self.random.choice(["silence", "silence", "die", "restart"]), self.random.choice(list(self.known))]

    def strike(self, what: str, name: str) -> None:
        """Let this event happen to a server, unless data could be lost. A silent or dead server comes back instead."""
        if name in self.silent:
            self.silent.discard(name)
        elif self.known[name] is None:
            self.known[name] = 0
        elif self._is_dispensable(name, forgets=what != "silence"):
            self.players.silence(name)
            self._has_data.pop(name, None)
            if what == "silence":
                self.silent.add(name)
            else:
                self.known[name] = None if what == "die" else 0
                if name in (self.view.primary, self.view.backup):
                    self._mourned = self.view.viewnum

    def _is_dispensable(self, name: str, forgets: bool) -> bool:
        view = self.view
        if name not in (view.primary, view.backup):
            return True
        if self._mourned >= max(self.acknowledged):
            return False
        other = view.backup if name == view.primary else view.primary
        return not forgets or (view.viewnum in self.acknowledged and self._has_data.get(other) == view.viewnum)

    async def ping(self) -> None:
        """Let each server that is alive and not silent send a Ping with the newest view number that it knows."""
        for name, number in self.known.items():
            if number is not None and name not in self.silent:
                if number == self.view.viewnum and name == self.view.primary:
                    self.acknowledged.add(number)
                view = await self.players.ping(name, number)
                if number == view.viewnum and number in self.acknowledged and name in (view.primary, view.backup):
                    self._has_data[name] = number
                self.known[name] = view.viewnum

    def recover(self) -> None:
        """Bring all servers back."""
        self.silent.clear()
        self.known = {name: number or 0 for name, number in self.known.items()}


@graded(part="A+", points=0.5, within=60.0, rules="A4 A5 A6")
async def test_random_lives(cluster: Cluster) -> None:
    """Each view follows from the one before, and in the end there are a primary and a backup.

    Four servers start, restart and fall silent at random, but never in a way that loses the data. Then all of them
    recover. View numbers must start at 0 and go up by one. A view may change only after its primary has acknowledged
    it. Each new primary must have been primary or backup before. Looks for: views that break one of these rules; a view
    service that gets stuck forever.
    """

    async def scenario(players: Players) -> None:
        players.views.append(View(0, "", ""))
        lives = Lives(players, ["pb-1", "pb-2", "pb-3", "pb-4"])
        for _ in range(40):
            blow: list[str] = cluster.choose("lives", lives.draw, [])
            if blow:
                what, name = blow
                lives.strike(what, name.replace("ck", "pb-"))  # stored runs of earlier releases have ck1 to ck4
            await lives.ping()
            await cluster.sleep(PING_INTERVAL)
        views = len(players.views)
        lives.recover()
        for _ in range(ROUNDS):
            await lives.ping()
            await cluster.sleep(PING_INTERVAL)
        for earlier, later in pairwise(players.views):
            with about(view=later.viewnum):
                check_succession(earlier, later, lives.acknowledged)
        view = await players.view()
        if not (view.primary and view.backup and view.viewnum in lives.acknowledged):
            raise AssertionError(
                f"GetView() gave {view} after all servers had pinged for {ROUNDS} intervals, expected an acknowledged "
                "view with a primary and a backup"
            )
        replaced = sum(later.primary == earlier.backup != "" for earlier, later in pairwise(players.views))
        cluster.sometimes("a backup takes its primary's place", replaced > 0)
        cluster.sometimes("a view changes when all have recovered", len(players.views) > views)
        cluster.sometimes("five views come and go", players.views[-1].viewnum > 5)

    await play(cluster, scenario)
