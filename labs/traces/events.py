"""The file format of traces, the same for real processes and the simulation.

A trace is a file of JSON lines. The first line is a `Header`. Each other line is an `Event`, in order of time.
"""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from labs.support import compressed
from labs.support.gc_tuning import gc_disabled
from labs.support.moved_names import add_old_names
from labs.traces.kinds import KINDS, FailReason, KindInfo, Subkind
from labs.traces.kinds import Kind as Kind
from labs.traces.legacy import parse_event_text

VERSION: Final = 1
"""The version of the format. It is increased when a field is removed or gets another meaning."""
FILE: Final = "trace.jsonl"
"""The name of the trace in the folder of a test."""
RERUN_FOLDER: Final = "recorded"
"""A failed test runs again to record all messages. The files of the second run are in this subfolder."""
SIMPLER_FOLDER: Final = "simplest"
"""A simulated failure runs again with fewer faults. The files of that run are in this subfolder, below its seed."""
TIME_DIGITS: Final = 6
"""Times are saved with this many digits after the point, so in whole microseconds."""
TIME_RESOLUTION: Final = 10.0**-TIME_DIGITS
"""A saved time differs from the exact one by less than this."""

HARNESS: Final = "the harness"
"""The `src` of calls that the test makes itself. Faults do not affect these calls. No server can have this name."""

Symptom = Literal["wrong", "hang", "stop", ""]
"""How a run fails: a check finds something wrong, a wait runs out of time, or a server stops. "" is none of these."""


class LastAnswer(msgspec.Struct):
    """A question of the lab's state table, and a server's reply. Both are in the form that `SeenCall` describes."""

    server: str
    request: Any
    reply: Any


class Subject(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a failure is about. Tests state it with `labs.testing.about`. An empty field is unknown."""

    asked: str = ""
    """The clerk or server whose latest answer to the test is wrong or missing."""
    request: str = ""
    """The name of the request that the test sent to `asked`. Empty for a Get, Put or Append of a clerk."""
    key: str = ""
    shard: int | None = None
    instance: int | None = None
    view: int | None = None
    servers: tuple[str, ...] = ()
    """Other servers that the failure names."""
    values: tuple[str, ...] = ()
    """The values that the failure is about, such as a wrong result and the expected one."""
    sent: float | None = None
    """The time at which the test sent the failing request. None if that was its latest request to `asked`."""
    rules: tuple[str, ...] = ()
    """The rules of the assignment that the check enforces, if it names them itself."""
    operations: tuple[int, ...] = ()
    """The ids of the clerks' operations that the check has compared, the one with the wrong answer first."""
    requests: tuple[int, ...] = ()
    """The same for the test's own requests, such as Status or Query."""
    is_computation: bool = False
    """Whether `requests` are the input and the output of a wrong computation. Then no message or fault explains it."""
    is_memory: bool = False
    """Whether a server uses too much memory. Then the message has its largest collections, and there is no story."""
    is_busy: bool = False
    """Whether the run was stopped because the first of `servers` is in an endless loop."""


class RandomFault(msgspec.Struct, frozen=True, omit_defaults=True):
    """A random fault or delay that the search for a simpler run has kept."""

    time: float
    text: str
    """The fault as a clause, such as `Transfer from pb-1 to pb-2 is lost`."""
    call: int = 0
    """The id of the call that the fault has hit. 0 if it is no fault of a message."""
    is_needed: bool = False
    """Whether the test was run with all other choices but without this one, and has passed."""


class RunVerdict(msgspec.Struct, omit_defaults=True):
    """How a run ended. This is the body of the last event."""

    status: str
    """One of the values of `labs.scoring.results.Status`."""
    where: str = ""
    """The line of the test that failed, as `at file:line: text`."""
    proof: list[int] = []
    """The ids of the operations that prove that the history is not linearizable."""
    decisive_fault: str = msgspec.field(default="", name="parting")
    """Earlier releases wrote no `faults`, but this sentence about a fault without which the run passes."""
    decisive_call_id: int = msgspec.field(default=0, name="turning")
    """The id of the call that `decisive_fault` is about, or 0."""
    answers: list[LastAnswer] = []
    """The servers' replies to the state table's questions, which are asked after the test."""
    subject: Subject = Subject()
    """What the failure is about, as far as the test has stated it."""
    symptom: Symptom = ""
    catches: str | None = None
    """A hint on which mistakes cause this failure. None in traces of earlier releases: see `Header.catches` there."""
    faults: list[RandomFault] = []
    """The random faults that the search for a simpler run has kept, in order of time. Empty without a search."""
    rules: list[str] = []
    """The rules that the failed check is about, the most specific first, one line for each."""
    digest: str = ""
    """In the simulation, a checksum of the failed run. A repetition with the same digest is the same run."""

    # The names that these fields had in earlier releases.
    parting = property(lambda self: self.decisive_fault)
    turning = property(lambda self: self.decisive_call_id)


class EventData(msgspec.Struct, frozen=True, omit_defaults=True):
    """The facts in an event's text, for programs. `Subkind` says which fields are used."""

    link: tuple[str, str] | None = None
    """The caller and the server that it calls."""
    call: int = 0
    is_reply: bool = False
    seconds: float = 0.0
    place: str = ""
    count: int = 0
    fault: str = ""
    reason: FailReason = ""
    """In a "fail" event, why no reply will come. In a "refused dial", why it was refused."""


NO_DATA: Final = EventData()


class Event(msgspec.Struct, omit_defaults=True):
    """One event of a run. The kind decides which fields are used."""

    t: float
    """Seconds since the run began. In the simulation this is virtual time."""
    kind: Kind
    src: str = ""
    dst: str = ""
    id: int = 0
    method: str = ""
    body: Any = None
    """A JSON value. Binary data is text if it is UTF-8, otherwise {"hex": "…"}."""
    text: str = ""
    subkind: Subkind = ""
    """Tells apart events of one kind that have different meanings."""
    data: EventData = NO_DATA

    @property
    def exact_kind(self) -> Kind | Subkind:
        """The subkind if there is one, and otherwise the kind."""
        return self.subkind or self.kind

    @property
    def info(self) -> KindInfo:
        """The event's row in the table of kinds."""
        return KINDS[self.subkind or self.kind]

    @property
    def target(self) -> tuple[str, ...]:
        """The server that the event is about, or the two ends of the link. Empty for all other events."""
        about = self.info.about
        if about == "link":
            return self.data.link or (self.src, self.dst)
        return (self.src,) if about == "server" else ()


class Header(msgspec.Struct, omit_defaults=True, kw_only=True):
    """Describes the run that was recorded."""

    trace: int = msgspec.field(default_factory=lambda: VERSION)
    """The version of the format.

    `omit_defaults` would leave a plain default out of the file. With this factory, the version is always written.
    """
    world: Literal["process", "sim"]
    package: str
    """The lab's package, such as `lab1_pbservice`."""
    test: str = ""
    """The name of the test function."""
    title: str = ""
    suite: str = ""
    seed: int = 0
    replay: str = ""
    """The command that repeats this run."""
    catches: str = ""
    """The mistakes that the test is meant to catch."""
    complete: bool = True
    """Whether the trace has every message between servers. Real processes record them only on links with a tap."""
    go: str = ""
    """If servers in Go were simulated, the version of Go. The seed repeats the run only with this version."""


class UnreadableTrace(ValueError):
    """The file is not a trace of this version. The text names the file, the line and the problem."""


def has_gap(events: Iterable[Event]) -> bool:
    """Whether a trace leaves out the middle of its run."""
    return any(event.subkind == "gap" for event in events)


def write(path: Path, header: Header, events: Iterable[Event]) -> None:
    """Save a trace."""
    encoder = msgspec.json.Encoder()
    path.write_bytes(encoder.encode(header) + b"\n" + encoder.encode_lines(list(events)))


def append(path: Path, event: Event) -> None:
    """Add the last event to a saved trace."""
    event.t = round(event.t, TIME_DIGITS)
    with path.open("ab") as file:
        file.write(msgspec.json.encode(event) + b"\n")


@gc_disabled()
def read(path: Path) -> tuple[Header, list[Event]]:
    """Return a saved trace. Raises `UnreadableTrace` and `OSError`."""
    lines = compressed.read(path).splitlines()
    if not lines:
        raise UnreadableTrace(f"{path} is not a trace: the file is empty")
    return _header(path, lines[0]), list(read_lines(path, lines[1:]))


def header_and_last_event(path: Path) -> tuple[Header, Event | None]:
    """Return the header and the last event of a saved trace. Raises `UnreadableTrace` and `OSError`."""
    first, _, others = compressed.read(path).partition(b"\n")
    header = _header(path, first)
    _, _, last = others.rstrip().rpartition(b"\n")
    if not last:
        return header, None
    number = others.count(b"\n") + 1
    return header, _decode(path, number, last, msgspec.json.Decoder(Event))


def _header(path: Path, line: bytes) -> Header:
    header = _decode(path, 1, line, msgspec.json.Decoder(Header))
    if header.trace != VERSION:
        raise UnreadableTrace(f"{path} is a trace of version {header.trace}, but only version {VERSION} can be read")
    return header


def read_lines(path: Path, lines: Iterable[bytes]) -> Iterator[Event]:
    """Decode the lines after the first. Raises `UnreadableTrace`."""
    decoder = msgspec.json.Decoder(Event)
    return upgraded(_decode(path, number, line, decoder) for number, line in enumerate(lines, 2))


def upgraded(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events. Those of an old trace get the `subkind` and `data` that their texts state."""
    last_sent: Event | None = None
    for event in events:
        if event.kind in ("request", "reply") and event.src != HARNESS:
            last_sent = event
        elif not event.subkind and not event.data.reason:
            event.subkind, facts = parse_event_text(event.kind, event.text)
            if event.subkind == "stop message" and last_sent:  # this note follows the message that was stopped
                link = last_sent.src, last_sent.dst
                event.data = EventData(link=link, call=last_sent.id, is_reply=last_sent.kind == "reply")
            elif facts:
                event.data = EventData(**facts)
        yield event


def _decode[T](path: Path, number: int, line: bytes, decoder: msgspec.json.Decoder[T]) -> T:
    try:
        return decoder.decode(line)
    except msgspec.DecodeError as error:
        raise UnreadableTrace(
            f"{path} is not a trace. Line {number} is not a valid {decoder.type.__name__}: {error}"
        ) from None


add_old_names(globals())
