"""The commands that show, kill, pause and restart servers."""

from typing import Final

from labs.cluster import hang_report
from labs.cluster.disks import NO_DISK_FAULTS, DiskFaults
from labs.live.cluster_state import SeenLink, SeenServer
from labs.live.command_table import TypedCommand, command
from labs.live.python_literals import changed_fields, literal
from labs.repl.grammar import BadCommand
from labs.support.text import shown

LOG_LINES: Final = 20
"""By default, the command `log` shows this many lines."""
SERVERS_TOPIC: Final = "Servers"
"""The heading in the help for the commands of this module."""


@command("status", SERVERS_TOPIC, "status", recorded=False)
async def status(words: TypedCommand) -> str:
    """Show all servers and clerks, and the links that are cut, held or tapped.

    Servers report their state. A leader is a server that sends Accepts without a new Prepare for each. Basic Paxos has
    none.
    """
    await words.session.look()
    picture = words.session.picture()
    width = max(len(server.name) for server in picture.servers)
    lines = [picture.headline]
    lines += [f"  {server.name:{width}}  {described(server)}" for server in picture.servers]
    faulty_links = [link for link in picture.links if _link_faults(link)]
    if faulty_links:
        lines.append("links:")
        lines += [f"  {link.src} → {link.dst}: {_link_faults(link)}" for link in faulty_links]
    return "\n".join(lines)


def _link_faults(link: SeenLink) -> str:
    """Describe the faults of a link. Empty if it has none."""
    faults = []
    if not link.up:
        faults.append("cut")
    if link.holds:
        faults.append(f"holds {len(link.held)}")
    if link.odds:
        faults.append(link.odds)
    return ", ".join(faults)


def described(server: SeenServer) -> str:
    """Describe a server in one line."""
    parts: list[str] = []
    if server.state != "running":
        parts.append(server.state)
    if server.deaf:
        parts.append("deaf")
    parts.append(server.duty or server.role)
    if server.detail:
        parts.append(server.detail)
    return ", ".join(parts)


@command("kill SERVER", SERVERS_TOPIC, "kill $A", in_test="await cluster.kill({SERVER!r})")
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


@command("restart SERVER", SERVERS_TOPIC, "restart $A", in_test="await cluster.restart({SERVER!r})")
async def restart(words: TypedCommand) -> str:
    """Start a dead process again, with an empty memory.

    The new process has no data, unless it has a disk and uses it. May it vote? May it answer clients?
    """
    name = words.server()
    cluster = words.session.cluster
    cluster.reap()  # a server that has just exited unexpectedly now counts as dead
    if cluster.running(name):
        raise BadCommand(f"{name} is running. Kill it first")
    await cluster.restart(name)
    if name in cluster.disks or words.session.shape.keeps_data:
        return f"{name} is running again, with its disk"
    return f"{name} is running again, without its data"


DISK_FAULTS: Final = {
    "slow": DiskFaults(delay=1.0),
    "full": DiskFaults(capacity=0),
    "failing": DiskFaults(sync_fails=True),
    "sound": NO_DISK_FAULTS,
}
"""The states that the command `disk` can give to a disk at any time."""


def _disk_code(words: TypedCommand) -> str:
    """Return the code of the command `disk` in a saved test."""
    server, state = literal(words["SERVER"]), words["STATE"]
    if state in DISK_FAULTS:
        return f"cluster.disturb_disk({server}, {changed_fields(DISK_FAULTS[state], NO_DISK_FAULTS)})"
    if state == "lost":
        return f"cluster.lose_disk({server})"
    return f"cluster.flip_bit({server})"


@command("disk SERVER STATE", SERVERS_TOPIC, "disk $A slow", in_test=_disk_code)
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


@command("pause SERVER", SERVERS_TOPIC, "pause $A", in_test="cluster.pause({SERVER!r})")
async def pause(words: TypedCommand) -> str:
    """Freeze a process. It keeps its memory.

    It gets a SIGSTOP. The others think it is dead, but later it continues as if nothing had happened. That makes it
    more dangerous than a dead server.
    """
    name = _running_server(words)
    words.session.cluster.pause(name)
    words.session.paused.add(name)
    return f"{name} is paused"


@command("resume SERVER", SERVERS_TOPIC, "resume $A", in_test="cluster.resume({SERVER!r})")
async def resume(words: TypedCommand) -> str:
    """Let a frozen process continue.

    Send it a request at once, before it learns what has happened. For example, some clerk may still consider this
    server the primary. Let this clerk do `get a`.
    """
    name = _running_server(words)
    words.session.cluster.resume(name)
    words.session.paused.discard(name)
    return f"{name} continues"


@command("log SERVER [LINES]", SERVERS_TOPIC, "log $A 5", recorded=False)
async def log(words: TypedCommand) -> str:
    """Show the end of a server's log.

    The harness also writes to the log: it notes when the server was started, killed or paused.
    """
    name = words.server()
    count = words.number("LINES", least=1, otherwise=LOG_LINES)
    lines = words.session.cluster.log(name).splitlines()
    return "\n".join(lines[-count:]) or f"{name} has written nothing"


@command("memory", SERVERS_TOPIC, "memory", recorded=False)
async def memory(words: TypedCommand) -> str:
    """Show how much memory each process uses for itself.

    Put a value of a megabyte, and see which servers keep it. Does any server keep it forever?
    """
    session = words.session
    names = [name for name in session.starts if session.cluster.running(name)]
    width = max(map(len, names), default=0)
    lines = [f"{name:{width}}  {session.cluster.memory(name) / 1024**2:6.1f} MiB" for name in names]
    # If this system cannot measure memory, the cluster now has a remark that says so.
    return session.cluster.remark or "\n".join(lines)


@command("stuck", SERVERS_TOPIC, "stuck", recorded=False)
async def stuck_(words: TypedCommand) -> str:
    """Show what each server is waiting for, and where in its code.

    The list contains the calls without an answer, and the line of code at which each task is waiting.
    """
    return await hang_report.describe(words.session.cluster)


def _running_server(words: TypedCommand) -> str:
    """Return the argument SERVER. Raises `BadCommand` if this server is dead."""
    name = words.server()
    if not words.session.cluster.running(name):
        raise BadCommand(f"{name} is dead")
    return name


COMMANDS: Final = (status, kill, restart, disk, pause, resume, log, memory, stuck_)
