"""The commands for a live cluster. Their docstrings are the help texts.

When a session is saved as a test, the Python code `in_test` replaces the command.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from common.host import CallFailed
from common.protocol import (
    PING_INTERVAL,
    Decided,
    DoneUpTo,
    Forgotten,
    GetApplied,
    Join,
    Leave,
    Move,
    Number,
    Ping,
    Query,
    Status,
    Submit,
)
from common.protocol import Start as Propose
from labs import linearizability
from labs.cluster import NotInTime, stuck
from labs.cluster.disks import SOUND, DiskFaults
from labs.cluster.faults import EVIL, UNRELIABLE, Faults
from labs.linearizability.phrases import describe
from labs.live.actors import NOBODY, PlayedServer, Stream, held_request, until_replicated, until_settled, until_view
from labs.live.cluster_state import SeenServer, config_text, odds_text
from labs.live.command_table import KEY_VALUE, PAXOS, SESSION, SHARDED, VIEWS, TypedCommand, command, known
from labs.live.layouts import FIRST_CLERKS, MASTER_CLERK, MASTERS, Start
from labs.live.live_session import LiveSession
from labs.prompt.grammar import Arguments, BadCommand
from labs.support.text import shown

LOG_LINES: Final = 20
SHOWN_HISTORY: Final = 20
SHOWN_INSTANCES: Final = 12
"""How many of the newest instances are shown."""
ANSWERED_WITHIN: Final = 20.0
"""How long `until answered` waits, in seconds."""
LONGEST_WAIT: Final = 600.0

# --- operations ------------------------------------------------------------------------------------------------------

OPERATIONS: Final = "Operations"


@command("put KEY VALUE [by CLERK]", OPERATIONS, "put a hello", suites=KEY_VALUE)
async def put(words: TypedCommand) -> str:
    """Set KEY to VALUE.

    The clerk is a process, too. It asks the servers until one of them answers. If you do not name a CLERK, ck-1 sends
    the request.
    """
    return await words.session.operate(
        words.entry, words.get("CLERK", FIRST_CLERKS[0]), "put", words["KEY"], words["VALUE"]
    )


@command("get KEY [by CLERK]", OPERATIONS, "get a by ck-2", suites=KEY_VALUE)
async def get(words: TypedCommand) -> str:
    """Show the value of KEY.

    If a key was never written, its value is the empty string. No clerk may ever read an older value after a newer one.
    """
    return await words.session.operate(words.entry, words.get("CLERK", FIRST_CLERKS[0]), "get", words["KEY"], None)


@command("append KEY VALUE [by CLERK]", OPERATIONS, "append a x", suites=KEY_VALUE)
async def append(words: TypedCommand) -> str:
    """Add VALUE to the end of the value of KEY.

    If an append is executed twice, the value shows it. If a put is executed twice, the value is the same as after one
    put.
    """
    return await words.session.operate(
        words.entry, words.get("CLERK", FIRST_CLERKS[0]), "append", words["KEY"], words["VALUE"]
    )


@command(
    "stream KEY [by CLERK]",
    OPERATIONS,
    "stream log by ck-2",
    suites=KEY_VALUE,
    in_test="stream_{clerk_} = Stream({clerk_}, {KEY!r})",
)
async def stream(words: TypedCommand) -> str:
    """Let a clerk append to KEY again and again, until you `stop` it.

    Meanwhile, kill a server or cut a link. `stop` then says how long the clerk had to wait for an answer.
    """
    session = words.session
    name = words.get("CLERK", FIRST_CLERKS[0])
    ck = await session.free_clerk(name)
    session.streams[name] = Stream(ck, words["KEY"])
    return f"{name} appends to {words['KEY']} until you type: stop {name}"


@command("stop [CLERK]", OPERATIONS, "stop ck-2", suites=KEY_VALUE, in_test="await stream_{clerk_}.stop()")
async def stop(words: TypedCommand) -> str:
    """Stop a stream, and show its longest wait for an answer.

    After a failure, clients have to wait for a timeout, an election, or a new view. The longest wait shows how long
    this took.
    """
    session = words.session
    names = [words["CLERK"]] if "CLERK" in words.arguments else list(session.streams)
    if not names or names[0] not in session.streams:
        raise BadCommand(f"name a clerk with a stream. There are: {', '.join(session.streams) or 'none'}")
    told = []
    for name in names:
        stream = session.streams.pop(name)
        count = await stream.stop()
        told.append(
            f"{name} appended {count} times to {stream.key}. Its longest wait for an answer was {stream.longest:.3f} s"
        )
    return "\n".join(told)


@command("expect KEY VALUE [by CLERK]", OPERATIONS, 'expect a "hello"', suites=KEY_VALUE)
async def expect(words: TypedCommand) -> str:
    """Get KEY, and fail unless it has this VALUE.

    Use `expect` to check a value in a script. If the value is different, the script stops here.
    """
    said = await get(words)
    operation = words.entry.operation
    assert operation is not None
    if not words.entry.awaited:
        raise NotInTime(f"expected {shown(words['VALUE'])}: {said}")
    if operation.result != words["VALUE"]:
        raise BadCommand(f"expected {shown(words['VALUE'])}, got {shown(operation.result)}")
    return f"as expected: {said}"


@command("history [KEY]", OPERATIONS, "history a", suites=KEY_VALUE, recorded=False)
async def history(words: TypedCommand) -> str:
    """List the latest operations and their answers.

    Only this list decides whether a service is correct: the operations of clients, their answers, and the times.
    """
    key = words.get("KEY", "")
    found = [each for each in words.session.cluster.history if not key or each.key == key]
    lines = [
        describe(each) + (f" gave {shown(each.result)}" if each.result is not None else "")
        for each in found[-SHOWN_HISTORY:]
    ]
    left_out = [f"… {len(found) - len(lines)} before"] if len(found) > len(lines) else []
    return "\n".join([*left_out, *lines]) or "there are no operations yet"


@command("check", OPERATIONS, "check", suites=KEY_VALUE, recorded=False)
async def check(words: TypedCommand) -> str:
    """Check whether all answers so far are linearizable.

    Answers are linearizable if a single server that does one operation at a time could have given them.
    """
    if words.session.shape.keeps_data:
        raise BadCommand("with --data, this is impossible: other sessions and programs may have written values, too")
    operations = list(words.session.cluster.history)
    verdict = await asyncio.to_thread(linearizability.check, operations)
    count = f"{len(operations)} operations"
    if verdict.ok:
        return f"linearizable ({count})"
    return f"not linearizable ({count}): {verdict.explanation}" if verdict.ok is False else verdict.explanation


# --- servers ---------------------------------------------------------------------------------------------------------

SERVERS: Final = "Servers"


@command("status", SERVERS, "status", recorded=False)
async def status(words: TypedCommand) -> str:
    """Show all servers and clerks, and the links that are cut, held or tapped.

    Servers report their state. The leader is found by counting who sends the most requests.
    """
    await words.session.look()
    seen = words.session.picture()
    width = max(len(server.name) for server in seen.servers)
    lines = [seen.headline, *(f"  {server.name:{width}}  {described(server)}" for server in seen.servers)]
    broken = [
        f"{link.src} → {link.dst}: "
        + ", ".join(
            filter(None, ["" if link.up else "cut", f"holds {len(link.held)}" if link.holds else "", link.odds])
        )
        for link in seen.links
        if not link.up or link.holds or link.odds
    ]
    return "\n".join([*lines, *(["links:"] * bool(broken)), *(f"  {line}" for line in broken)])


def described(server: SeenServer) -> str:
    """Describe a server in one line."""
    state = "" if server.state == "running" else server.state
    return ", ".join(filter(None, [state, "deaf" * server.deaf, server.duty or server.role, server.detail]))


@command("kill SERVER", SERVERS, "kill pb-1", in_test="await cluster.kill({SERVER!r})")
async def kill(words: TypedCommand) -> str:
    """Kill a process, as a power failure would.

    It gets a SIGKILL and loses its memory. If it has a disk, it can also lose data that it did not sync. Which servers
    notice the failure, and how soon?
    """
    name = words.server()
    if not words.session.cluster.running(name):
        raise BadCommand(f"{name} is dead already")
    await words.session.cluster.kill(name)
    words.session.paused.discard(name)
    return f"{name} is dead"


@command("restart SERVER", SERVERS, "restart pb-1", in_test="await cluster.restart({SERVER!r})")
async def restart(words: TypedCommand) -> str:
    """Start a dead process again, with an empty memory.

    The new process has no data, unless it has a disk and uses it. May it vote? May it answer clients?
    """
    name = words.server()
    cluster = words.session.cluster
    cluster.bury()
    if cluster.running(name):
        raise BadCommand(f"{name} is running. Kill it first")
    await cluster.restart(name)
    has_disk = name in cluster.disks or words.session.shape.keeps_data
    return f"{name} is running again, {'with its disk' if has_disk else 'without its data'}"


DISK_FAULTS: Final = {
    "slow": DiskFaults(delay=1.0),
    "full": DiskFaults(capacity=0),
    "failing": DiskFaults(sync_fails=True),
    "sound": SOUND,
}
"""The states that the command `disk` can give to a disk at any time."""


@command("disk SERVER STATE", SERVERS, "disk kv-0 slow", in_test="cluster.{disk}")
async def disk(words: TypedCommand) -> str:
    """Make a server's disk slow, full, failing or sound. If the server is dead, its disk can also be lost or damaged.

    A slow disk needs one more second for each sync. On a failing disk, every sync fails: what should the server do? If
    the disk is lost, the server starts again with an empty disk, and has forgotten its promises: may it vote?
    """
    name, state = words.server(), words["STATE"]
    cluster = words.session.cluster
    if name not in cluster.disks:
        raise BadCommand(f"{name} has no simulated disk. `lab up LAB --disks` gives each server one")
    if state in DISK_FAULTS:
        cluster.disturb_disk(name, DISK_FAULTS[state])
    elif state not in ("lost", "damaged"):
        raise BadCommand(f"a disk cannot be {shown(state)}. Choose one of {', '.join(DISK_FAULTS)}, lost, damaged")
    elif cluster.running(name):
        raise BadCommand(f"{name} is running. Kill it first")
    elif state == "lost":
        cluster.lose_disk(name)
    else:
        cluster.flip_bit(name)
    return f"the disk of {name} is {state}"


@command("pause SERVER", SERVERS, "pause pb-1", in_test="cluster.pause({SERVER!r})")
async def pause(words: TypedCommand) -> str:
    """Freeze a process. It keeps its memory.

    It gets a SIGSTOP. The others think it is dead, but later it continues as if nothing had happened. That makes it
    more dangerous than a dead server.
    """
    name = _running(words)
    words.session.cluster.pause(name)
    words.session.paused.add(name)
    return f"{name} is paused"


@command("resume SERVER", SERVERS, "resume pb-1", in_test="cluster.resume({SERVER!r})")
async def resume(words: TypedCommand) -> str:
    """Let a frozen process continue.

    Send it a request at once, before it learns what has happened. For example, some clerk may still consider this
    server the primary. Let this clerk do `get a`.
    """
    name = _running(words)
    words.session.cluster.resume(name)
    words.session.paused.discard(name)
    return f"{name} continues"


@command(
    "add", SERVERS, "add", suites=("pbservice",), in_test='await cluster.start("pbserver", {added!r}, viewserver="vs")'
)
async def add(words: TypedCommand) -> str:
    """Start one more server.

    The new server is a spare at first. When the service needs a new backup, the spare becomes the backup and receives
    all data.
    """
    session = words.session
    name = f"pb-{sum(start.role == 'pbserver' for start in session.starts.values()) + 1}"
    await session.start(Start("pbserver", name, {"viewserver": "vs"}))
    return f"{name} is running"


@command("log SERVER [LINES]", SERVERS, "log pb-2 5", recorded=False)
async def log(words: TypedCommand) -> str:
    """Show the end of a server's log.

    The harness also writes to the log: it notes when the server was started, killed or paused.
    """
    name = words.server()
    count = words.number("LINES", 1, LOG_LINES)
    lines = words.session.cluster.log(name).splitlines()
    return "\n".join(lines[-count:]) or f"{name} has written nothing"


@command("memory", SERVERS, "memory", recorded=False)
async def memory(words: TypedCommand) -> str:
    """Show how much memory each process uses for itself.

    Put a value of a megabyte, and see which servers keep it. Does any server keep it forever?
    """
    session = words.session
    names = [name for name in session.starts if session.cluster.running(name)]
    width = max(map(len, names), default=0)
    lines = [f"{name:{width}}  {session.cluster.memory(name) / 1024**2:6.1f} MiB" for name in names]
    return session.cluster.remark or "\n".join(lines)


@command("stuck", SERVERS, "stuck", recorded=False)
async def stuck_(words: TypedCommand) -> str:
    """Show what each server is waiting for, and where in its code.

    The list contains the calls without an answer, and the line of code at which each task is waiting.
    """
    return await stuck.describe(words.session.cluster)


# --- the network -----------------------------------------------------------------------------------------------------

NETWORK: Final = "Network"


@command("cut SRC DST", NETWORK, "cut pb-1 vs", in_test="cluster.cut({SRC!r}, {DST!r})")
async def cut(words: TypedCommand) -> str:
    """Cut the link from SRC to DST.

    DST can still call SRC. The link is the socket file net/SRC/DST. `cut` deletes this file, so SRC cannot start new
    calls.
    """
    src, dst = _pair(words)
    words.session.cluster.cut(src, dst)
    return f"{src} cannot call {dst}" + (f"; {dst} can still call {src}" if _is_up(words, dst, src) else "")


@command("join SRC DST", NETWORK, "join pb-1 vs", in_test="cluster.join({SRC!r}, {DST!r})")
async def join_link(words: TypedCommand) -> str:
    """Restore the link from SRC to DST.

    The socket file is created again, so the next call works.
    """
    src, dst = _pair(words)
    words.session.cluster.join(src, dst)
    return f"{src} can call {dst}"


@command("partition NAMES...", NETWORK, "partition kv-0 kv-1 | kv-2 ck-1", in_test="cluster.partition({groups})")
async def partition(words: TypedCommand) -> str:
    """Separate the servers into parts that cannot reach each other.

    Which part can still answer clients? Which part must not answer, and how do its servers notice this? Clerks that you
    do not name reach all parts.
    """
    parts = parts_of(words.arguments["NAMES"])
    for name in (each for part in parts for each in part):
        known(words.session, name)
    if len(parts) < 2:
        raise BadCommand("name at least two parts, with | between them, as in: partition a b | c")
    words.session.cluster.partition(*parts)
    return " and ".join("{" + ", ".join(part) + "}" for part in parts) + " cannot reach each other"


@command(
    "isolate SERVER",
    NETWORK,
    "isolate kv-0",
    in_test="for other in cluster.names:\n"
    "    if other != {SERVER!r}:\n"
    "        cluster.partition([{SERVER!r}], [other])",
)
async def isolate(words: TypedCommand) -> str:
    """Cut all links from and to a server.

    The server cannot know whether it is cut off, or whether all others are dead.
    """
    name = words.server()
    for other in words.session.starts:
        if other != name:
            words.session.cluster.partition([name], [other])
    return f"{name} is alone"


@command("heal", NETWORK, "heal", in_test="cluster.heal()")
async def heal(words: TypedCommand) -> str:
    """Restore all links. Taps stay.

    Now every operation should be answered sooner or later. This property is called liveness.
    """
    words.session.cluster.heal()
    return "all links are up"


@command("deafen SERVER", NETWORK, "deafen kv-0", in_test="cluster.deafen({SERVER!r})")
async def deafen(words: TypedCommand) -> str:
    """Cut all links to a server, but none from it.

    The server's own socket file is deleted. It can still send: a primary that nobody can reach continues to ping.
    """
    name = words.server()
    words.session.cluster.deafen(name)
    return f"nobody can call {name}"


@command("undeafen SERVER", NETWORK, "undeafen kv-0", in_test="cluster.undeafen({SERVER!r})")
async def undeafen(words: TypedCommand) -> str:
    """Let everybody call the server again.

    It has missed all requests since `deafen`. How does it catch up?
    """
    name = words.server()
    words.session.cluster.undeafen(name)
    return f"{name} can be called"


@command(
    "tap DST [from SRC] ODDS...",
    NETWORK,
    "tap pb-1 loss=10% reply-loss=20% delay=0.05",
    in_test="cluster.tap({DST!r}, {faults}{sources})",
)
async def tap(words: TypedCommand) -> str:
    """Lose, delay, duplicate or reorder requests to DST from now on.

    If you name SRC, only requests from SRC are affected. ODDS are loss=N%, reply-loss=N%, duplicate=N%, reorder=N%,
    delay=SECONDS and silent; or `unreliable`, as in MIT 6.824, or `evil`. The caller cannot tell a lost request from a
    lost reply. But if only the reply was lost, the request was executed.
    """
    faults = read_odds(words.arguments["ODDS"])
    dst = words.server("DST")
    sources = [words.server("SRC")] if "SRC" in words.arguments else None
    words.session.cluster.tap(dst, faults, sources)
    return f"requests from {sources[0] if sources else 'anybody'} to {dst}: {odds_text(faults) or 'no faults'}"


@command("untap DST [from SRC]", NETWORK, "untap pb-1", in_test="cluster.{untap}")
async def untap(words: TypedCommand) -> str:
    """Stop the faults that `tap` causes for requests to DST, and release held requests.

    If you name SRC, only the faults for requests from SRC stop. Lost requests stay lost, unless the caller sends them
    again.
    """
    dst = words.server("DST")
    sources = [words.server("SRC")] if "SRC" in words.arguments else None
    cluster = words.session.cluster
    for src in sources or [name for name in words.session.starts if name != dst]:
        cluster.release(src, dst)
    if sources is None:
        cluster.untap(dst)
    else:
        cluster.tap(dst, sources=sources)
    return f"requests to {dst} have no faults any more"


@command("hold SRC DST", NETWORK, "hold pb-1 pb-2", in_test="cluster.hold({SRC!r}, {DST!r})")
async def hold(words: TypedCommand) -> str:
    """Hold back every request from SRC to DST.

    Change the cluster meanwhile, and then let one of the requests arrive late.
    """
    src, dst = _pair(words)
    words.session.cluster.hold(src, dst)
    return f"requests from {src} to {dst} are held back. `held` lists them"


@command("release SRC DST", NETWORK, "release pb-1 pb-2", in_test="cluster.release({SRC!r}, {DST!r})")
async def release(words: TypedCommand) -> str:
    """Let all held requests from SRC to DST arrive.

    They are old, and the cluster may have changed. Does DST notice that?
    """
    src, dst = _pair(words)
    count = len(words.session.cluster.held(src, dst))
    words.session.cluster.release(src, dst)
    return f"{count} requests are sent from {src} to {dst}"


@command("held", NETWORK, "held", recorded=False)
async def held(words: TypedCommand) -> str:
    """List the requests that are held.

    Each request has a number. Use this number with `deliver` and `drop`.
    """
    return (
        "\n".join(
            f"{link.src} → {link.dst}  {each.number}: {each.method}({each.params})"
            for link in words.session.picture().links
            for each in link.held
        )
        or "nothing is held"
    )


@command(
    "deliver SRC DST NUMBER",
    NETWORK,
    "deliver pb-1 pb-2 1",
    in_test="await held_request(cluster, {SRC!r}, {DST!r}, {NUMBER})\ncluster.deliver({SRC!r}, {DST!r}, {NUMBER})",
)
async def deliver(words: TypedCommand) -> str:
    """Let one of the held requests arrive.

    You can choose any order.
    """
    src, dst = _pair(words)
    return await _one_held(words, lambda number: words.session.cluster.deliver(src, dst, number), "is sent")


@command(
    "drop SRC DST NUMBER",
    NETWORK,
    "drop pb-1 pb-2 1",
    in_test="await held_request(cluster, {SRC!r}, {DST!r}, {NUMBER})\ncluster.drop({SRC!r}, {DST!r}, {NUMBER})",
)
async def drop(words: TypedCommand) -> str:
    """Lose one of the held requests.

    The caller learns that no reply will come. It cannot know whether the request or the reply was lost.
    """
    src, dst = _pair(words)
    return await _one_held(words, lambda number: words.session.cluster.drop(src, dst, number), "is lost")


async def _one_held(words: TypedCommand, do: Callable[[int], None], becomes: str) -> str:
    number = words.number("NUMBER", 1)
    src, dst = _pair(words)
    if words.session.cluster.link(src, dst).held:
        await held_request(words.session.cluster, src, dst, number)  # in a script, the request may not be there yet
    try:
        do(number)
    except ValueError as error:
        raise BadCommand(str(error)) from None
    return f"request {number} {becomes}"


# --- lab 1 -----------------------------------------------------------------------------------------------------------

LAB1: Final = "Views"


@command("views", LAB1, "views", suites=VIEWS, recorded=False)
async def views(words: TypedCommand) -> str:
    """List all views so far.

    The view can only change after its primary has acknowledged it. When did the view service have to wait for this
    acknowledgement?
    """
    await words.session.look()
    return "\n".join(
        f"{when:8.3f} s  view {view.viewnum}: primary {view.primary or NOBODY}, backup {view.backup or NOBODY}"
        for when, view in words.session.views
    )


@command(
    "until view PRIMARY BACKUP",
    LAB1,
    "until view pb-2 pb-3",
    suites=VIEWS,
    in_test="await until_view(cluster, {PRIMARY!r}, {BACKUP!r})",
)
async def until_view_(words: TypedCommand) -> str:
    """Wait for a view with this primary and this backup, or `nobody`.

    The view service considers a server dead after five ping intervals without a ping.
    """
    primary, backup = ("" if words[which] == NOBODY else words[which] for which in ("PRIMARY", "BACKUP"))
    began = words.session.cluster.now()
    await until_view(words.session.cluster, primary, backup)
    return f"it came after {words.session.cluster.now() - began:.2f} s"


@command("until replicated", LAB1, "until replicated", suites=("pbservice",), in_test="await until_replicated(cluster)")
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
    suites=("viewservice",),
    in_test='await cluster.call("vs", Ping({NAME!r}, {viewnum}))',
)
async def ping(words: TypedCommand) -> str:
    """Send a Ping as the server NAME, and show the view in the answer.

    VIEWNUM is the view that NAME knows. 0 means that it has just started.
    """
    viewnum = words.number("VIEWNUM")
    cluster = words.session.cluster
    return str(await cluster.call("vs", Ping(words["NAME"], viewnum), timeout=1.0 * cluster.patience))


@command("alive NAME", LAB1, "alive a", suites=("viewservice",), in_test="{player} = PlayedServer(cluster, {NAME!r})")
async def alive(words: TypedCommand) -> str:
    """Let a server NAME ping ten times a second from now on.

    It does nothing else. The first server that pings becomes the primary, and the second becomes the backup.
    """
    session, name = words.session, words["NAME"]
    if name in session.players:
        raise BadCommand(f"{name} is already sending pings")
    session.players[name] = PlayedServer(session.cluster, name)
    await session.cluster.sleep(2 * PING_INTERVAL)
    return f"{name} sends pings, and got {session.players[name].view}"


@command("silence NAME", LAB1, "silence a", suites=("viewservice",), in_test="{player}.abandon()")
async def silence(words: TypedCommand) -> str:
    """Stop the pings of NAME.

    Half a second later the view service considers it dead. If it comes back, it begins with VIEWNUM 0, because it has
    lost all its data.
    """
    player = words.session.players.pop(words["NAME"], None)
    if player is None:
        raise BadCommand(f"name a server that sends pings. There are: {', '.join(words.session.players) or 'none'}")
    player.abandon()
    return f"{words['NAME']} sends no more pings"


# --- lab 2 -----------------------------------------------------------------------------------------------------------

LAB2: Final = "Paxos"


@command("instances", LAB2, "instances", suites=PAXOS, recorded=False)
async def instances(words: TypedCommand) -> str:
    """Show which instances each server knows.

    A server forgets an instance when all peers are done with it.
    """
    session = words.session
    await session.look()
    lines = []
    for server in session.picture().servers:
        if server.is_clerk or server.role == "shardkv":
            continue
        knows = "instance" in server.detail or "applied" in server.detail
        lines.append(
            f"{server.name}: {server.detail if knows else 'does not report its instances'}"
            + (f", {server.state}" if server.state != "running" else "")
        )
    if session.shape.suite.name == "paxos":
        lines += await _instance_table(session)
    return "\n".join(lines)


async def _instance_table(session: LiveSession) -> list[str]:
    """Show the newest instances with their state at each peer."""
    peers = [name for name in session.servers if session.cluster.running(name) and name not in session.paused]
    highest = max((_seq(session, name) for name in peers), default=-1)

    async def say(name: str, seq: int) -> str:
        try:
            answer = await session.cluster.peek(name, Status(seq), timeout=1.0 * session.cluster.patience)
        except CallFailed:
            return "?"
        match answer:
            case Decided(value):
                return shown(value)
            case Forgotten():
                return "forgotten"
        return "-"

    lines = []
    for seq in range(max(0, highest - SHOWN_INSTANCES + 1), highest + 1):
        told = await asyncio.gather(*(say(name, seq) for name in peers))
        lines.append(f"{seq:4}  " + "  ".join(f"{name} {each}" for name, each in zip(peers, told, strict=True)))
    return lines


def _seq(session: LiveSession, name: str) -> int:
    highest = session.observed(name).answers.get("Max")
    return highest.seq if isinstance(highest, Number) else -1


@command(
    "propose SEQ VALUE at SERVER",
    LAB2,
    "propose 0 blue at px-0",
    suites=("paxos",),
    in_test="await cluster.call({SERVER!r}, Start({SEQ}, {VALUE!r}))",
)
async def propose(words: TypedCommand) -> str:
    """Let a peer propose a VALUE for instance SEQ. The request is Start(SEQ, VALUE).

    At the same time, propose a different value at another peer. One of the two values wins, and all peers agree on it.
    """
    await words.session.cluster.call(words.server(), Propose(words.number("SEQ"), words["VALUE"]))
    return f"{words['SERVER']} proposes {shown(words['VALUE'])} for instance {words['SEQ']}: see `instances`"


@command(
    "done SEQ at SERVER",
    LAB2,
    "done 3 at px-0",
    suites=("paxos",),
    in_test="await cluster.call({SERVER!r}, DoneUpTo({SEQ}))",
)
async def done(words: TypedCommand) -> str:
    """Tell a peer that the application is done with all instances up to SEQ.

    A peer forgets an instance only when it knows that all peers are done with it.
    """
    await words.session.cluster.call(words.server(), DoneUpTo(words.number("SEQ")))
    return f"{words['SERVER']} is done up to {words['SEQ']}"


@command(
    "submit OPERATION at SERVER",
    LAB2,
    "submit one at rsm-0",
    suites=("paxosrsm",),
    in_test="await cluster.call({SERVER!r}, Submit({OPERATION!r}))",
)
async def submit(words: TypedCommand) -> str:
    """Give a replica an operation, and wait until it has applied it.

    All replicas apply the same operations in the same order. `applied` shows them.
    """
    cluster = words.session.cluster
    place = await cluster.call(words.server(), Submit(words["OPERATION"]), timeout=5.0 * cluster.patience)
    return f"it has place {place.index}"


@command("applied", LAB2, "applied", suites=("paxosrsm",), recorded=False)
async def applied(words: TypedCommand) -> str:
    """Show the operations that each replica has applied.

    One replica may be behind another, but both must apply the operations in the same order.
    """
    cluster = words.session.cluster
    lines = []
    for name in words.session.servers:
        try:
            said = await cluster.peek(name, GetApplied(), timeout=1.0 * cluster.patience)
            lines.append(f"{name}: {' '.join(said.operations[-SHOWN_HISTORY:]) or '(nothing)'}")
        except CallFailed:
            lines.append(f"{name}: does not answer")
    return "\n".join(lines)


# --- lab 3 -----------------------------------------------------------------------------------------------------------

LAB3: Final = "Shards"


@command(
    "join GROUP [with SERVERS...]",
    LAB3,
    "join 101",
    suites=SHARDED,
    in_test='await cluster.call("mck", Join({GROUP}, {servers!r}))',
)
async def join_group(words: TypedCommand) -> str:
    """Add a group, which receives its share of the shards.

    As few shards as possible move. Watch them with `shards`.
    """
    gid = words.number("GROUP", 1)
    return await _change(words, Join(gid, group_servers(words.session.shape.groups, gid, words.arguments)))


@command("leave GROUP", LAB3, "leave 101", suites=SHARDED, in_test='await cluster.call("mck", Leave({GROUP}))')
async def leave(words: TypedCommand) -> str:
    """Remove a group. The other groups receive its shards.

    The group must keep the data until the other groups have certainly received it.
    """
    return await _change(words, Leave(words.number("GROUP", 1)))


@command(
    "move SHARD GROUP", LAB3, "move 3 101", suites=SHARDED, in_test='await cluster.call("mck", Move({SHARD}, {GROUP}))'
)
async def move(words: TypedCommand) -> str:
    """Move a shard to a group.

    Only this shard moves, even if one group then has many more shards than the others.
    """
    return await _change(words, Move(words.number("SHARD"), words.number("GROUP", 1)))


async def _change(words: TypedCommand, change: Join | Leave | Move) -> str:
    before = words.session.config or await words.session.newest_config()
    try:
        await words.session.ask_masters(change)
        config = await words.session.newest_config()
    except CallFailed:
        raise CallFailed(
            f"the masters have not answered. {MASTER_CLERK} must be able to reach a majority of the {MASTERS} masters,"
            " and they must reach each other. It keeps trying"
        ) from None
    return "nothing has changed" if config.num == before.num else config_text(config)


@command("configurations", LAB3, "configurations", suites=SHARDED, recorded=False)
async def configurations(words: TypedCommand) -> str:
    """List the configurations, oldest first.

    A configuration never changes. `join`, `leave` and `move` each make a new configuration. The groups adopt the
    configurations one after the other.
    """
    newest = await words.session.newest_config()
    first = max(0, newest.num - SHOWN_HISTORY + 1)
    configs = [await words.session.ask_masters(Query(num)) for num in range(first, newest.num)]
    return "\n".join(config_text(config) for config in [*configs, newest])


@command("shards", LAB3, "shards", suites=("shardkv",), recorded=False)
async def shards(words: TypedCommand) -> str:
    """Show which group owns each shard, and the shard's state at each group.

    The states are serving, arriving, leaving and gone. Two groups must never serve the same shard.
    """
    session = words.session
    await session.look()
    lines = ["shard  owner  " + "  ".join(f"{f'group {gid}':16}" for gid in session.shape.groups)]
    for shard, owner, told in session.picture().shards:
        cells = [
            " ".join(dict.fromkeys(f"{told[name][0]}/{told[name][1]}" for name in names if name in told)) or "?"
            for names in session.shape.groups.values()
        ]
        lines.append(f"{shard:5}  {owner or '-':>5}  " + "  ".join(f"{cell:16}" for cell in cells))
    return "\n".join([*lines, "(state/keys; several entries if the servers of a group differ)"])


@command(
    "until settled", LAB3, "until settled", suites=("shardkv",), in_test="await until_settled(cluster, {all_groups})"
)
async def until_settled_(words: TypedCommand) -> str:
    """Wait until the newest configuration is carried out.

    Then every shard is served by its owner, and no other group still has the shard's data.
    """
    began = words.session.cluster.now()
    await words.session.newest_config()
    await until_settled(words.session.cluster, words.session.shape.groups)
    return f"it took {words.session.cluster.now() - began:.2f} s"


# --- the session -----------------------------------------------------------------------------------------------------


@command("wait SECONDS", SESSION, "wait 1", in_test="await cluster.sleep({SECONDS})")
async def wait(words: TypedCommand) -> str:
    """Wait for this many seconds.

    This is useful in scripts.
    """
    try:
        seconds = float(words["SECONDS"])
    except ValueError:
        seconds = -1.0
    if not 0 <= seconds <= LONGEST_WAIT:
        raise BadCommand(f"SECONDS must be a number from 0 to {LONGEST_WAIT:g}, not {words['SECONDS']!r}")
    await words.session.cluster.sleep(seconds)
    return ""


@command("until answered", SESSION, "until answered", suites=KEY_VALUE)
async def until_answered(words: TypedCommand) -> str:
    """Wait until all operations are answered, except those of streams.

    This is useful in scripts. For example, every operation should be answered after `heal`.
    """
    session = words.session
    within = ANSWERED_WITHIN * session.cluster.patience
    began = session.cluster.now()
    while session.pending:
        if session.cluster.now() - began > within:
            raise NotInTime(
                f"waited {within:g} s for an answer to {', '.join(map(describe, session.pending.values()))}"
            )
        await session.cluster.sleep(0.02)
    return "everything is answered"


# --- arguments -------------------------------------------------------------------------------------------------------


def parts_of(names: list[str]) -> list[list[str]]:
    """Split a list of names at each `|`."""
    parts: list[list[str]] = [[]]
    for name in names:
        if name == "|":
            parts.append([])
        else:
            parts[-1].append(name)
    return [part for part in parts if part]


_ODDS: Final = {"loss": "request_lost", "reply-loss": "reply_lost", "duplicate": "duplicate", "reorder": "reorder"}
MOST_DELAY: Final = 60.0


def read_odds(words: list[str]) -> Faults:
    """Read the faults that `tap` should cause. Raises `BadCommand`."""
    faults = Faults()
    for word in words:
        name, _, value = word.partition("=")
        if word in ("unreliable", "evil"):
            faults = UNRELIABLE if word == "unreliable" else EVIL
        elif word == "silent":
            faults = replace(faults, silent=True)
        elif name == "delay":
            faults = replace(faults, delay=_fraction(value, word, MOST_DELAY))
        elif name in _ODDS:
            share = value.removesuffix("%")
            most = 100.0 if share != value else 1.0
            odds: dict[str, Any] = {_ODDS[name]: _fraction(share, word, most) / most}
            faults = replace(faults, **odds)
        else:
            raise BadCommand(
                f"{shown(word)} is not a fault. Use {', '.join(f'{each}=N%' for each in _ODDS)}, delay=SECONDS, silent,"
                " unreliable or evil"
            )
    return faults


def _fraction(text: str, word: str, most: float) -> float:
    try:
        number = float(text)
    except ValueError:
        number = -1.0
    if not 0 <= number <= most:
        raise BadCommand(f"the number in {shown(word)} must be from 0 to {most:g}")
    return number


def group_servers(groups: Mapping[int, list[str]], gid: int, arguments: Arguments) -> list[str]:
    """Return the servers of a group that joins. If there are none in this cluster, make up names."""
    return arguments.get("SERVERS") or groups.get(gid) or [f"g{gid}-{number}" for number in range(3)]


def _running(words: TypedCommand) -> str:
    name = words.server()
    if not words.session.cluster.running(name):
        raise BadCommand(f"{name} is dead")
    return name


def _pair(words: TypedCommand) -> tuple[str, str]:
    src, dst = words.server("SRC"), words.server("DST")
    if src == dst:
        raise BadCommand(f"SRC and DST are both {src}. To cut all links to a server, use: deafen {src}")
    if not words.session.cluster.may_call(src, dst):
        raise BadCommand(f"there is no link from {src} to {dst}: nobody can call a clerk")
    return src, dst


def _is_up(words: TypedCommand, src: str, dst: str) -> bool:
    return words.session.cluster.link(src, dst).up
