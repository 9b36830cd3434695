"""The commands that cut links, and that lose, delay or hold back messages."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from labs.cluster import Held
from labs.cluster.background_tasks import held_request
from labs.cluster.faults import EVIL, UNRELIABLE, Faults
from labs.live.cluster_state import describe_faults
from labs.live.command_table import TypedCommand, command, require_known_name
from labs.live.python_literals import changed_fields, literal
from labs.repl.grammar import BadCommand
from labs.support.text import shown

NETWORK_TOPIC: Final = "Network"
"""The heading in the help for the commands of this module."""


@command("cut SRC DST", NETWORK_TOPIC, "cut $B $A", in_test="cluster.cut({SRC!r}, {DST!r})")
async def cut(words: TypedCommand) -> str:
    """Cut the link from SRC to DST.

    DST can still call SRC. The link is the socket file net/SRC/DST. `cut` deletes this file, so SRC cannot start new
    calls.
    """
    src, dst = _pair(words)
    words.session.cluster.cut(src, dst)
    if words.session.cluster.link(dst, src).up:
        return f"{src} cannot call {dst}; {dst} can still call {src}"
    return f"{src} cannot call {dst}"


@command("join SRC DST", NETWORK_TOPIC, "join $B $A", in_test="cluster.join({SRC!r}, {DST!r})")
async def join_link(words: TypedCommand) -> str:
    """Restore the link from SRC to DST.

    The socket file is created again, so the next call works.
    """
    src, dst = _pair(words)
    words.session.cluster.join(src, dst)
    return f"{src} can call {dst}"


def _partition_code(words: TypedCommand) -> str:
    """Return the code of `partition` in a saved test."""
    parts = [literal(part) for part in parts_of(words.arguments["NAMES"])]
    return f"cluster.partition({', '.join(parts)})"


@command("partition NAMES...", NETWORK_TOPIC, "partition $A | $B", in_test=_partition_code)
async def partition(words: TypedCommand) -> str:
    """Separate the servers into parts that cannot reach each other.

    Which part can still answer clients? Which part must not answer, and how do its servers notice this? Clerks that you
    do not name reach all parts.
    """
    parts = parts_of(words.arguments["NAMES"])
    for part in parts:
        for name in part:
            require_known_name(words.session, name)  # raises `BadCommand` for an unknown name
    if len(parts) < 2:
        raise BadCommand("name at least two parts, with | between them, as in: partition a b | c")
    words.session.cluster.partition(*parts)
    in_braces = ["{" + ", ".join(part) + "}" for part in parts]
    return " and ".join(in_braces) + " cannot reach each other"


@command(
    "isolate SERVER",
    NETWORK_TOPIC,
    "isolate $A",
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


@command("heal", NETWORK_TOPIC, "heal", in_test="cluster.heal()")
async def heal(words: TypedCommand) -> str:
    """Restore all links. Taps stay.

    Now every operation should be answered sooner or later. This property is called liveness.
    """
    words.session.cluster.heal()
    return "all links are up"


@command("deafen SERVER", NETWORK_TOPIC, "deafen $A", in_test="cluster.deafen({SERVER!r})")
async def deafen(words: TypedCommand) -> str:
    """Cut all links to a server, but none from it.

    The server's own socket file is deleted. It can still send: a primary that nobody can reach continues to ping.
    """
    name = words.server()
    words.session.cluster.deafen(name)
    return f"nobody can call {name}"


@command("undeafen SERVER", NETWORK_TOPIC, "undeafen $A", in_test="cluster.undeafen({SERVER!r})")
async def undeafen(words: TypedCommand) -> str:
    """Let everybody call the server again.

    It has missed all requests since `deafen`. How does it catch up?
    """
    name = words.server()
    words.session.cluster.undeafen(name)
    return f"{name} can be called"


def _tap_code(words: TypedCommand) -> str:
    """Return the code of `tap` or `untap` in a saved test. Only `tap` has FAULTS."""
    dst = literal(words["DST"])
    faults = _faults_code(parse_faults(words.arguments.get("FAULTS", [])))
    if "SRC" in words.arguments:
        return f"cluster.tap({dst}, {faults}, {literal([words['SRC']])})"
    if "FAULTS" in words.arguments:
        return f"cluster.tap({dst}, {faults})"
    return f"cluster.untap({dst})"


def _faults_code(faults: Faults) -> str:
    if faults == UNRELIABLE:
        return "UNRELIABLE"
    if faults == EVIL:
        return "EVIL"
    return changed_fields(faults, Faults())


@command("tap DST [from SRC] FAULTS...", NETWORK_TOPIC, "tap $A loss=10% reply-loss=20% delay=0.05", in_test=_tap_code)
async def tap(words: TypedCommand) -> str:
    """Lose, delay, duplicate or reorder requests to DST from now on.

    If you name SRC, only requests from SRC are affected. FAULTS are loss=N%, reply-loss=N%, duplicate=N%, reorder=N%,
    delay=SECONDS and silent; or `unreliable`, as in MIT 6.824, or `evil`. The caller cannot tell a lost request from a
    lost reply. But if only the reply was lost, the request was executed.
    """
    faults = parse_faults(words.arguments["FAULTS"])
    dst = words.server("DST")
    sources = [words.server("SRC")] if "SRC" in words.arguments else None
    words.session.cluster.tap(dst, faults, sources)
    sender = sources[0] if sources else "anybody"
    description = describe_faults(faults) or "no faults"
    return f"requests from {sender} to {dst}: {description}"


@command("untap DST [from SRC]", NETWORK_TOPIC, "untap $A", in_test=_tap_code)
async def untap(words: TypedCommand) -> str:
    """Stop the faults that `tap` causes for requests to DST, and release held requests.

    If you name SRC, only the faults for requests from SRC stop. Lost requests stay lost, unless the caller sends them
    again.
    """
    dst = words.server("DST")
    cluster = words.session.cluster
    if "SRC" in words.arguments:
        src = words.server("SRC")
        cluster.release(src, dst)
        cluster.tap(dst, sources=[src])  # a tap without faults replaces the old one
    else:
        for src in words.session.starts:
            if src != dst:
                cluster.release(src, dst)
        cluster.untap(dst)
    return f"requests to {dst} have no faults any more"


@command("hold SRC DST", NETWORK_TOPIC, "hold $B $A", in_test="cluster.hold({SRC!r}, {DST!r})")
async def hold(words: TypedCommand) -> str:
    """Hold back every request from SRC to DST.

    Change the cluster meanwhile, and then let one of the requests arrive late.
    """
    src, dst = _pair(words)
    words.session.cluster.hold(src, dst)
    return f"requests from {src} to {dst} are held back. `held` lists them"


@command("hold-replies SRC DST", NETWORK_TOPIC, "hold-replies $A $B", in_test="cluster.hold_replies({SRC!r}, {DST!r})")
async def hold_replies(words: TypedCommand) -> str:
    """Let requests from SRC to DST arrive, but hold back the replies.

    DST has done its part, and SRC still waits. Change the cluster, and then let a reply arrive. Does SRC look again at
    what it knew before the call?
    """
    src, dst = _pair(words)
    words.session.cluster.hold_replies(src, dst)
    return f"the replies of {dst} to {src} are held back. `held` lists them"


@command("release SRC DST", NETWORK_TOPIC, "release $B $A", in_test="cluster.release({SRC!r}, {DST!r})")
async def release(words: TypedCommand) -> str:
    """Let all held requests from SRC to DST arrive, and all held replies to such requests.

    They are old, and the cluster may have changed. Does DST notice that?
    """
    src, dst = _pair(words)
    messages = words.session.cluster.held(src, dst)
    requests = sum(not message.is_reply for message in messages)
    replies = len(messages) - requests
    words.session.cluster.release(src, dst)
    lines = []
    if requests or not replies:
        amount = "1 request is" if requests == 1 else f"{requests} requests are"
        lines.append(f"{amount} sent from {src} to {dst}")
    if replies:
        amount = "1 reply is" if replies == 1 else f"{replies} replies are"
        lines.append(f"{amount} sent from {dst} to {src}")
    return ", and ".join(lines)


@command("held", NETWORK_TOPIC, "held", recorded=False)
async def held(words: TypedCommand) -> str:
    """List the requests and replies that are held.

    Each has a number. Use this number with `deliver` and `drop`.
    """
    lines = []
    for link in words.session.picture().links:
        lines += [f"{link.src} → {link.dst}  {message.number}: {_held_text(message)}" for message in link.held]
    return "\n".join(lines) or "nothing is held"


def _held_text(held: Held) -> str:
    return f"the reply to {held.method}: {held.params}" if held.is_reply else f"{held.method}({held.params})"


@command(
    "deliver SRC DST NUMBER",
    NETWORK_TOPIC,
    "deliver $B $A 1",
    in_test="await held_request(cluster, {SRC!r}, {DST!r}, {NUMBER})\ncluster.deliver({SRC!r}, {DST!r}, {NUMBER})",
)
async def deliver(words: TypedCommand) -> str:
    """Let one of the held requests or replies arrive.

    You can choose any order.
    """
    return await _deliver_or_drop(words, words.session.cluster.deliver, "is sent")


@command(
    "drop SRC DST NUMBER",
    NETWORK_TOPIC,
    "drop $B $A 1",
    in_test="await held_request(cluster, {SRC!r}, {DST!r}, {NUMBER})\ncluster.drop({SRC!r}, {DST!r}, {NUMBER})",
)
async def drop(words: TypedCommand) -> str:
    """Lose one of the held requests or replies.

    The caller learns that no reply will come. It cannot know whether the request or the reply was lost.
    """
    return await _deliver_or_drop(words, words.session.cluster.drop, "is lost")


async def _deliver_or_drop(words: TypedCommand, action: Callable[[str, str, int], None], outcome: str) -> str:
    """Apply `action` to the held message that the command names. The answer for the user ends with `outcome`."""
    src, dst = _pair(words)
    number = words.number("NUMBER", least=1)
    cluster = words.session.cluster
    if cluster.link(src, dst).held or cluster.holds_replies(src, dst):
        await held_request(cluster, src, dst, number)  # in a script, the message may not have been sent yet
    is_reply = any(each.is_reply for each in cluster.held(src, dst) if each.number == number)
    try:
        action(src, dst, number)
    except ValueError as error:
        raise BadCommand(str(error)) from None
    kind = "reply" if is_reply else "request"
    return f"{kind} {number} {outcome}"


def parts_of(names: list[str]) -> list[list[str]]:
    """Split a list of names at each `|`."""
    parts: list[list[str]] = [[]]
    for name in names:
        if name == "|":
            parts.append([])
        else:
            parts[-1].append(name)
    return [part for part in parts if part]


_PROBABILITY_FIELDS: Final = {
    "loss": "request_lost",
    "reply-loss": "reply_lost",
    "duplicate": "duplicate",
    "reorder": "reorder",
}
"""The field of `Faults` for each probability that the user can set."""
MAX_DELAY: Final = 60.0
"""The longest delay that the user can set, in seconds."""


def parse_faults(words: list[str]) -> Faults:
    """Read the faults that `tap` should cause. Raises `BadCommand`."""
    faults = Faults()
    for word in words:
        name, _, value = word.partition("=")
        if word in ("unreliable", "evil"):
            faults = UNRELIABLE if word == "unreliable" else EVIL
        elif word == "silent":
            faults = replace(faults, silent=True)
        elif name == "delay":
            faults = replace(faults, delay=_read_number(value, word, MAX_DELAY))
        elif name in _PROBABILITY_FIELDS:
            scale = 100.0 if value.endswith("%") else 1.0
            probability = _read_number(value.removesuffix("%"), word, scale) / scale
            change: dict[str, Any] = {_PROBABILITY_FIELDS[name]: probability}
            faults = replace(faults, **change)
        else:
            choices = ", ".join(f"{each}=N%" for each in _PROBABILITY_FIELDS)
            raise BadCommand(f"{shown(word)} is not a fault. Use {choices}, delay=SECONDS, silent, unreliable or evil")
    return faults


def _read_number(text: str, word: str, limit: float) -> float:
    """Read a number from 0 to `limit`. `word` is the whole argument, for the error message. Raises `BadCommand`."""
    try:
        number = float(text)
    except ValueError:
        number = -1.0  # refused below
    if not 0 <= number <= limit:
        raise BadCommand(f"the number in {shown(word)} must be from 0 to {limit:g}")
    return number


def _pair(words: TypedCommand) -> tuple[str, str]:
    """Return the arguments SRC and DST. Raises `BadCommand` unless a link can lead from SRC to DST."""
    src, dst = words.server("SRC"), words.server("DST")
    if src == dst:
        raise BadCommand(f"SRC and DST are both {src}. To cut all links to a server, use: deafen {src}")
    if not words.session.cluster.may_call(src, dst):
        raise BadCommand(f"there is no link from {src} to {dst}: nobody can call a clerk")
    return src, dst


COMMANDS: Final = (
    cut,
    join_link,
    partition,
    isolate,
    heal,
    deafen,
    undeafen,
    tap,
    untap,
    hold,
    hold_replies,
    release,
    held,
    deliver,
    drop,
)
