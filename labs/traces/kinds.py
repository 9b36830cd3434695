"""The kinds of event, and one table that describes them for the terminal, the debugger, stories and pages."""

from typing import Final, Literal, NamedTuple

Kind = Literal[
    # A process. `src` is its name.
    # In the first "start" event of a run, `body` describes the solution's types of messages: see `message_shapes.py`.
    "start",  # The process begins. `text` is its role.
    "serve",  # The process now listens, and its socket file exists.
    "kill",  # The harness killed the process with SIGKILL.
    "crash",  # The process exited unexpectedly. `text` is the reason.
    "pause",
    "resume",
    "disk",  # The process used its disk. `text` describes the operation.
    "disk fault",  # The harness changed the disk, or the disk has failed.
    # The network. The event is about the link from `src` to `dst`.
    "cut",  # The socket file was deleted, so no new calls are possible.
    "join",  # The socket file exists again.
    "tap",  # From now on, a tap causes the faults that `text` describes. If `text` is empty, the tap was removed.
    "hold",  # Requests are held back.
    "release",
    # A message. All events of one call have the same `id`. `src` is always the caller, even in events about the reply.
    "request",  # `src` sends the request. `body` contains the parameters.
    "arrive",  # The request reaches `dst`. If it was duplicated, there are two such events.
    "reply",  # `dst` answers. `body` is the result, or `text` is the error.
    "return",  # The reply reaches `src`.
    "lose request",  # The request is lost on its way.
    "lose reply",
    "fail",  # `src` learns that no reply will come. `text` is the reason.
    # An operation of a client. `src` is the client. `id` is the number of the operation. Messages are numbered
    # separately.
    "call",  # `method` is get, put, append or cas. `body` contains key and value.
    "answer",  # `body` is the result.
    # Texts.
    "log",  # `src` wrote this line to its log.
    "note",  # The harness wrote the remark in `text`.
    "verdict",  # The run ended. `text` is the failure message, and `body` is a `RunVerdict`.
]

Subkind = Literal[
    "",
    # Of "tap".
    "untap",  # The tap was removed, or causes no faults from now on.
    # Of "disk fault". Without a subkind, the event is a single incident, such as a flipped bit.
    "faulty disk",  # From now on, the disk has the faults that `text` describes.
    "sound disk",
    # Of "note". The names in backticks are fields of `EventData`.
    "hold replies",  # The replies on `link` are held back.
    "release replies",
    "hold message",  # A trap holds back the request of `call` on `link`, or its reply if `is_reply`.
    "repeat message",  # The test delivers a copy of the request of `call` on `link`.
    "stop message",  # A sweep stops the request of `call` on `link`, or its reply if `is_reply`.
    "release messages",  # The messages that the sweep has stopped go on.
    "abandon episode",  # They go on early, because the test's action waits for them.
    "program step",  # Step number `count` of a program begins. Without `count`, its faults end.
    "late lock",  # A goroutine of the event's server comes `seconds` late to the Lock at `place`.
    "refused dial",  # A server in Go cannot dial over `link`, for this `reason`.
    "gap",  # A long trace leaves out `count` events here.
    "storm",  # A storm has drawn `fault`, whose effects have their own events. Without `fault`, the storm begins.
    "attack",  # An attack has caused `fault`.
]

FailReason = Literal["", "no link", "not listening", "died", "timeout", "lost", "dropped", "closed"]
"""Why a call has failed. The network loses messages, and the test drops them. Empty if the reason is unknown."""


class KindInfo(NamedTuple):
    """What a kind of event means, and how it is shown."""

    category: Literal["process", "fault", "message", "operation", "log", "note"]
    """The end of a fault is in the category "fault", too."""
    about: Literal["server", "link", "message", "operation", "run"]
    verb: str = "{text}"
    """The words after the name of the server, link or message. `{text}` stands for the event's text."""
    colour: str = ""
    """A style of the package `rich`."""
    sign: str = ""
    """The symbol on a server's line in a diagram. Only the events that change the process itself have one."""
    state: str = ""
    """The state of the server or link that this event begins."""
    ended_by: tuple[Kind | Subkind, ...] = ()
    """The events of the same server or link that end `state`."""


KINDS: Final[dict[Kind | Subkind, KindInfo]] = {
    "start": KindInfo("process", "server", "starts ({text})", "green", "▶"),
    "serve": KindInfo("process", "server", "serves", "green", "○"),
    "kill": KindInfo("fault", "server", "is killed", "red", "✕", state="dead", ended_by=("start",)),
    "crash": KindInfo("fault", "server", "crashes: {text}", "red", "✹", state="dead", ended_by=("start",)),
    "pause": KindInfo(
        "fault", "server", "is paused", "red", "‖", state="paused", ended_by=("resume", "kill", "crash", "start")
    ),
    "resume": KindInfo("fault", "server", "resumes", "green", "▸"),
    "disk": KindInfo("log", "server", "uses its disk: {text}"),
    "disk fault": KindInfo("fault", "server", "has a disk fault: {text}", "red"),
    "faulty disk": KindInfo(
        "fault",
        "server",
        "has a faulty disk: {text}",
        "red",
        state="faulty disk",
        ended_by=("faulty disk", "sound disk"),
    ),
    "sound disk": KindInfo("fault", "server", "has a disk without faults", "green"),
    "cut": KindInfo("fault", "link", "the link is cut", "red", state="cut", ended_by=("join",)),
    "join": KindInfo("fault", "link", "the link is restored", "green"),
    "tap": KindInfo("fault", "link", "from now on, {text}", "yellow", state="unreliable", ended_by=("tap", "untap")),
    "untap": KindInfo("fault", "link", "the link is reliable", "green"),
    "hold": KindInfo("fault", "link", "requests are held back", "red", state="requests held", ended_by=("release",)),
    "release": KindInfo("fault", "link", "requests are no longer held back", "green"),
    "hold replies": KindInfo(
        "fault", "link", "replies are held back", "red", state="replies held", ended_by=("release replies",)
    ),
    "release replies": KindInfo("fault", "link", "replies are no longer held back", "green"),
    "request": KindInfo("message", "message", "is sent"),
    "arrive": KindInfo("message", "message", "arrives", "dim"),
    "reply": KindInfo("message", "message", "is sent"),
    "return": KindInfo("message", "message", "arrives", "dim"),
    "lose request": KindInfo("message", "message", "is lost", "red"),
    "lose reply": KindInfo("message", "message", "is lost", "red"),
    "fail": KindInfo("message", "message", "fails: {text}", "red"),
    "call": KindInfo("operation", "operation", "is called", "cyan"),
    "answer": KindInfo("operation", "operation", "is answered", "cyan"),
    "log": KindInfo("log", "server", "writes: {text}"),
    "note": KindInfo("note", "run", colour="yellow"),
    "hold message": KindInfo("note", "run", colour="yellow"),
    "repeat message": KindInfo("note", "run", colour="yellow"),
    "stop message": KindInfo("note", "run", colour="yellow"),
    "release messages": KindInfo("note", "run", colour="yellow"),
    "abandon episode": KindInfo("note", "run", colour="yellow"),
    "program step": KindInfo("note", "run", colour="yellow"),
    "late lock": KindInfo("note", "run", colour="yellow"),
    "refused dial": KindInfo("note", "run", colour="red"),
    "gap": KindInfo("note", "run", colour="yellow"),
    "storm": KindInfo("note", "run", colour="yellow"),
    "attack": KindInfo("note", "run", colour="yellow"),
    "verdict": KindInfo("note", "run", colour="bold"),
}

MESSAGES: Final = frozenset(kind for kind, info in KINDS.items() if info.category == "message")
OPERATIONS: Final = frozenset(kind for kind, info in KINDS.items() if info.category == "operation")
FAULTS: Final = frozenset(kind for kind, info in KINDS.items() if info.category == "fault")
PROCESS_CHANGES: Final = frozenset(kind for kind, info in KINDS.items() if info.sign)
STATE_SIGNS: Final = {"running": "●"} | {
    info.state: info.sign for info in reversed(KINDS.values()) if info.state and info.sign
}
"""The symbol for each state of a process. It is that of the first kind that begins the state."""
