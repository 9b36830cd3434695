"""`lab trace`: print a trace, follow one that is still being written, or export it for other programs."""

import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final, get_args

import msgspec
from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.support.paths import runs_folder, short
from labs.support.text import visible
from labs.support.usage import PASSED, BadUsage, discard
from labs.traces import perfetto, shiviz
from labs.traces.causality import future, past
from labs.traces.events import FILE, Event, Header, Kind, Unreadable, read, read_lines
from labs.traces.filters import KINDS, EventSelector, TraceFilter
from labs.traces.naming import named
from labs.traces.wording import BACK, what

LOOK_EVERY: Final = 0.2
"""Seconds between two checks for new events, when following a trace."""
STYLES: Final = {
    **dict.fromkeys(("lose request", "lose reply", "fail", "kill", "crash", "cut", "pause", "hold"), "red"),
    **dict.fromkeys(("join", "release", "resume", "start", "serve"), "green"),
    **dict.fromkeys(("call", "answer"), "cyan"),
    **dict.fromkeys(("arrive", "return"), "dim"),
    **dict.fromkeys(("tap", "note"), "yellow"),
    "verdict": "bold",
}
LONGEST_NAME: Final = 24
"""The column of names is as wide as the longest name, but at most this wide."""


@dataclass(frozen=True, slots=True)
class TraceOptions:
    """The arguments of `lab trace`."""

    place: str
    wish: TraceFilter = field(default_factory=TraceFilter)
    follow: bool = False
    causes: int | None = None
    effects: int | None = None
    shiviz: Path | None = None
    perfetto: Path | None = None
    course: Course | None = None
    """Its messages give the names to a trace of an earlier release."""


def run(options: TraceOptions) -> int:
    """Print or export a trace. Return the exit status. Raises `BadUsage`."""
    try:
        return _run(options)
    except BrokenPipeError:  # such as `lab trace … | head`; without `discard`, Python would report an error at its exit
        discard(sys.stdout.fileno())
        return PASSED


def _run(options: TraceOptions) -> int:
    if options.follow and (options.causes, options.effects, options.shiviz, options.perfetto) != (None,) * 4:
        raise BadUsage("--follow cannot be used with --causes, --effects, --shiviz or --perfetto")
    known = {*KINDS, *get_args(Kind)}
    for kind in options.wish.kinds:
        if kind not in known:
            raise BadUsage(f"there is no kind of event {kind!r}. Choose one of {', '.join(sorted(known))}.")
    console = Console(highlight=False, markup=False, soft_wrap=True)
    files = _files(options.place)
    if len(files) > 1 and not options.follow:
        _list(console, files)
        return PASSED
    if options.follow:
        newest = max(files, key=lambda file: file.stat().st_mtime)
        _print(console, _followed(newest, options), [])
        return PASSED
    header, events = _read(files[0])
    chosen = _related(options, list(named(events, options.course)))
    selected = list(EventSelector(options.wish).of(chosen))
    for export, file in ((options.shiviz, "shiviz"), (options.perfetto, "perfetto")):
        if export is not None:
            _export(file, header, selected, export)
            console.print(f"{len(selected)} events in {short(export)}")
    if options.shiviz is None and options.perfetto is None:
        _print(console, selected, selected)
    return PASSED


def _files(place: str) -> list[Path]:
    """Return the traces in `place`: a file, a folder, or the name of a run."""
    found = next((each for each in (Path(place), runs_folder() / place) if each.exists()), None)
    if found is None:
        raise BadUsage(f"there is no {place}. Name a trace, a folder, or a run in {short(runs_folder())}.")
    files = sorted(found.resolve().rglob(FILE)) if found.is_dir() else [found]
    if not files:
        raise BadUsage(f"there is no {FILE} in {short(found)}")
    return files


def _read(file: Path) -> tuple[Header, list[Event]]:
    try:
        return read(file)
    except Unreadable as error:
        raise BadUsage(str(error)) from None
    except OSError as error:
        raise BadUsage(f"cannot read {file}: {error.strerror}") from None


def _related(options: TraceOptions, events: list[Event]) -> list[Event]:
    """Return the events. `--causes` keeps only the causes of a message, and `--effects` only the effects of one."""
    wanted = set(range(len(events)))
    for number, related, origin in ((options.causes, past, "causes"), (options.effects, future, "effects")):
        if number is not None:
            place = next((at for at, each in enumerate(events) if each.dst and each.id == number), None)
            if place is None:
                raise BadUsage(f"--{origin}: there is no message #{number} in this trace")
            wanted &= related(events, place)
    return [events[place] for place in sorted(wanted)]


def _export(format_: str, header: Header, events: list[Event], file: Path) -> None:
    try:
        if format_ == "shiviz":
            shiviz.write(events, file)
        else:
            perfetto.write(header, events, file)
    except OSError as error:
        raise BadUsage(f"cannot write {file}: {error.strerror}") from None


# --- many traces -----------------------------------------------------------------------------------------------------


def _list(console: Console, files: list[Path]) -> None:
    """Print one line for each trace: its path and how the run ended."""
    names = [short(file) for file in files]
    for name, file in zip(names, files, strict=True):
        console.print(f"{name:{max(map(len, names))}}  {_verdict(file)}")
    console.print(f"{len(files)} traces. Name one of them to see it.")


def _verdict(file: Path) -> str:
    last = file.read_bytes().rstrip(b"\n").rpartition(b"\n")[2]
    with suppress(msgspec.DecodeError):
        event = msgspec.json.decode(last, type=Event)
        if event.kind == "verdict":
            return str(event.body.get("status", ""))
    return "without a verdict"


# --- as text ---------------------------------------------------------------------------------------------------------


def _print(console: Console, events: Iterable[Event], known: list[Event]) -> None:
    """Print events as they arrive.

    The `known` events determine the width of the columns. If the trace still grows, `known` is empty.
    """
    names = [len(name) for event in known for name in (event.src, event.dst)]
    width = min(LONGEST_NAME, max(names, default=len("the harness")))
    number = max((len(_number(event)) for event in known), default=5)
    for event in events:
        text = line(event, width, number)
        if console.is_terminal:
            console.print(Text(text, STYLES.get(event.kind, "")))
        else:  # 15 times faster
            console.file.write(f"{text}\n")
        if not known:  # the trace is being followed, so show each event at once
            console.file.flush()


def line(event: Event, width: int, number: int) -> str:
    """Return the line for one event: time, number, source, destination, kind and details."""
    arrow = " " if not event.dst else "←" if event.kind in BACK else "→"
    who = f"{visible(event.src):{width}} {arrow} {visible(event.dst):{width}}"
    return f"{event.t:11.6f}  {_number(event):>{number}}  {who}  {event.kind:12} {what(event)}".rstrip()


def _number(event: Event) -> str:
    """Return the number of a message as #7, and that of an operation as o7."""
    return f"{'#' if event.dst else 'o'}{event.id}" if event.id else ""


def _followed(file: Path, options: TraceOptions) -> Iterator[Event]:
    """Yield the events of a trace as they are written, until its verdict."""
    selection = EventSelector(options.wish)
    with file.open("rb") as lines:
        _ = next(_grown(lines))
        for each in named(read_lines(file, _grown(lines)), options.course):
            selection.learn(each)
            if selection.fits(each):
                yield each
            if each.kind == "verdict":
                return


def _grown(lines: IO[bytes]) -> Iterator[bytes]:
    """Yield the lines of a file, and wait for new ones at its end."""
    rest = b""
    while True:
        rest += lines.readline()
        if rest.endswith(b"\n"):
            yield rest
            rest = b""
        else:
            time.sleep(LOOK_EVERY)
