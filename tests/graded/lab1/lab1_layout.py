"""Lab 1 in `lab up`: its clusters, and the commands for views."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, cast

import lab1_experiments as experiments
from lab1_live_helpers import NOBODY, PlayedServer, until_replicated, until_view

from common.protocol import PING_INTERVAL, GetView, Ping, View
from common.wire import Request
from labs.layout import (
    BadCommand,
    ClusterPicture,
    Launch,
    Layout,
    Observed,
    Observer,
    SeenServer,
    TypedCommand,
    clerks,
    command,
    literal,
    variable,
)

LAB1: Final = "Views"


class ViewObserver(Observer):
    """Follows the views of the view service."""

    def __init__(self) -> None:
        self.views: list[tuple[float, View]] = []
        """All views so far, each with the time at which it was seen."""
        self.current: View | None = None
        self.players: dict[str, PlayedServer] = {}

    def questions(self, role: str) -> Sequence[Request[Any]]:
        # The table asks the same, but the manifests of earlier releases use this layout without a table.
        return [GetView()] if role == "viewserver" else []

    def update(self, now: float, observed: Mapping[str, Observed]) -> None:
        self.current = view = observed["vs"].answers.get("GetView")
        if view is not None and (not self.views or self.views[-1][1] != view):
            self.views.append((now, view))

    def describe(self, picture: ClusterPicture, observed: Mapping[str, Observed]) -> None:
        view = observed["vs"].answers.get("GetView")
        for server in picture.servers:
            server.above = server.role == "viewserver"
            if view is not None and server.above:
                server.duty = f"view {view.viewnum}"
                server.detail = f"primary {view.primary or NOBODY}, backup {view.backup or NOBODY}"
                picture.headline = f"{server.duty}: {server.detail}"
            elif view is not None and not server.is_clerk:
                server.duty = _duty(server, view, picture)

    def choices(self, servers: list[str]) -> dict[str, list[str]]:
        return {"PRIMARY": servers, "BACKUP": [*servers, NOBODY], "NAME": list(self.players)}

    def until(self) -> list[str]:
        view = self.current
        return [] if view is None else ["until", "view", view.primary or NOBODY, view.backup or NOBODY]

    def close(self) -> None:
        for player in self.players.values():
            player.abandon()


def _duty(server: SeenServer, view: View, picture: ClusterPicture) -> str:
    """Return the role of a server in the current view, or else the older role that it has last heard of."""
    duty = {view.backup: "backup", view.primary: "primary"}.get(server.name, "idle")
    if server.state == "dead":
        return "" if duty == "idle" else duty
    known = _row(picture, server.name)
    for role in ("primary", "backup"):
        if duty == "idle" and known.get(role) == server.name and known["view"] != str(view.viewnum):
            return f"believes it is {role} (view {known['view']})"
    return duty


def _row(picture: ClusterPicture, name: str) -> dict[str | int, str]:
    """Return the texts in a server's row of the state table, which has the newest view that has reached it."""
    table = picture.table
    if table is None or name not in table.rows:
        return {}
    cells = zip(table.columns, table.cells[table.rows.index(name)], strict=True)
    return {column: cell.text for column, cell in cells if cell}


def _observer(words: TypedCommand) -> ViewObserver:
    return cast(ViewObserver, words.session.shape.observer)


def _wanted(words: TypedCommand) -> list[str]:
    return ["" if words[which] == NOBODY else words[which] for which in ("PRIMARY", "BACKUP")]


@command(
    "add",
    "Servers",
    "add",
    in_test=lambda words: f'await cluster.start("pbserver", "{words.entry.said.split()[0]}", viewserver="vs")',
)
async def add(words: TypedCommand) -> str:
    """Start one more server.

    The new server is idle at first. When the service needs a new backup, an idle server becomes the backup and
    receives all data.
    """
    session = words.session
    name = f"pb-{sum(start.role == 'pbserver' for start in session.starts.values()) + 1}"
    await session.start(Launch("pbserver", name, {"viewserver": "vs"}))
    return f"{name} is running"


@command("views", LAB1, "views", recorded=False)
async def views(words: TypedCommand) -> str:
    """List all views so far.

    The view can only change after its primary has acknowledged it. When did the view service have to wait for this
    acknowledgement?
    """
    await words.session.look()
    return "\n".join(
        f"{when:8.3f} s  view {view.viewnum}: primary {view.primary or NOBODY}, backup {view.backup or NOBODY}"
        for when, view in _observer(words).views
    )


@command(
    "until view PRIMARY BACKUP",
    LAB1,
    "until view pb-2 pb-3",
    in_test=lambda words: f"await until_view(cluster, {', '.join(map(literal, _wanted(words)))})",
    uses=[until_view],
)
async def until_view_(words: TypedCommand) -> str:
    """Wait for a view with this primary and this backup, or `nobody`.

    The view service considers a server dead after five ping intervals without a ping.
    """
    primary, backup = _wanted(words)
    began = words.session.cluster.now()
    await until_view(words.session.cluster, primary, backup)
    return f"it came after {words.session.cluster.now() - began:.2f} s"


@command(
    "until replicated", LAB1, "until replicated", in_test="await until_replicated(cluster)", uses=[until_replicated]
)
async def until_replicated_(words: TypedCommand) -> str:
    """Wait until the backup has the data of the primary.

    If the primary dies before that, no server can replace it.
    """
    began = words.session.cluster.now()
    await until_replicated(words.session.cluster)
    return f"it took {words.session.cluster.now() - began:.2f} s"


@command(
    "ping NAME [VIEWNUM]",
    LAB1,
    "ping a 0",
    in_test=lambda words: f'await cluster.call("vs", Ping({literal(words["NAME"])}, {words.number("VIEWNUM")}))',
)
async def ping(words: TypedCommand) -> str:
    """Send a Ping as the server NAME, and show the view in the answer.

    VIEWNUM is the view that NAME knows. 0 means that it has just started.
    """
    viewnum = words.number("VIEWNUM")
    cluster = words.session.cluster
    return str(await cluster.call("vs", Ping(words["NAME"], viewnum), timeout=1.0 * cluster.patience))


@command(
    "alive NAME",
    LAB1,
    "alive a",
    in_test=lambda words: f"player_{variable(words['NAME'])} = PlayedServer(cluster, {literal(words['NAME'])})",
    uses=[PlayedServer],
)
async def alive(words: TypedCommand) -> str:
    """Let a server NAME ping ten times a second from now on.

    It does nothing else. The first server that pings becomes the primary, and the second becomes the backup.
    """
    session, name = words.session, words["NAME"]
    if name in _observer(words).players:
        raise BadCommand(f"{name} is already sending pings")
    _observer(words).players[name] = PlayedServer(session.cluster, name)
    await session.cluster.sleep(2 * PING_INTERVAL)
    return f"{name} sends pings, and got {_observer(words).players[name].view}"


@command("silence NAME", LAB1, "silence a", in_test=lambda words: f"player_{variable(words['NAME'])}.abandon()")
async def silence(words: TypedCommand) -> str:
    """Stop the pings of NAME.

    Half a second later the view service considers it dead. If it comes back, it begins with VIEWNUM 0, because it has
    lost all its data.
    """
    player = _observer(words).players.pop(words["NAME"], None)
    if player is None:
        raise BadCommand(f"name a server that sends pings. There are: {', '.join(_observer(words).players) or 'none'}")
    player.abandon()
    return f"{words['NAME']} sends no more pings"


def viewservice() -> Layout:
    """Start only the view service."""
    commands = [views, until_view_, ping, alive, silence]
    return Layout([Launch("viewserver", "vs")], commands, experiments.VIEWSERVICE, ViewObserver())


def pbservice(servers: int = 3) -> Layout:
    """Start the view service, and then the primary, the backup and the idle servers."""
    known = {"viewserver": "vs"}
    opening: list[Launch | str] = [Launch("viewserver", "vs")]
    for number in range(1, servers + 1):
        opening.append(Launch("pbserver", f"pb-{number}", known))
        opening += [f"until view pb-1 {NOBODY if number == 1 else 'pb-2'}"] if number <= 2 else []
    opening += ["until replicated", *clerks(known)]
    commands = [add, views, until_view_, until_replicated_]
    return Layout(opening, commands, experiments.PBSERVICE, ViewObserver(), clerk=known)


LAYOUTS: Final = {"viewservice": viewservice, "pbservice": pbservice}
