"""`lab trace`: print a trace, follow one that is still being written, or export it for other programs."""

import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from io import BufferedIOBase
from pathlib import Path
from typing import Final, get_args

import msgspec
from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.support import compressed
from labs.support.exit_status import EXIT_PASSED, BadUsage, redirect_to_devnull
from labs.support.paths import display_path, runs_folder
from labs.support.run_folders import locate
from labs.support.text import printable_line
from labs.traces import deferred, perfetto, shiviz, story_traces
from labs.traces.causality import causal_future, causal_past
from labs.traces.event_text import REPLY_KINDS, memory_sizes, summary
from labs.traces.events import FILE, HARNESS, Event, Header, Kind, UnreadableTrace, read, read_lines
from labs.traces.field_names import with_field_names
from labs.traces.filters import KIND_GROUPS, EventSelector, TraceFilter

POLL_INTERVAL: Final = 0.2
"""Seconds between two checks for new events, when following a trace."""
MAX_NAME_WIDTH: Final = 24
"""The column of names is as wide as the longest name, but at most this wide."""
NUMBER_WIDTH: Final = 5
"""The width of the column of numbers, if the events are not known in advance."""


@dataclass(frozen=True, slots=True)
class TraceOptions:
    """The arguments of `lab trace`."""

    place: str | None
    """None stands for the failure that `lab test` has shown last."""
    conditions: TraceFilter = field(default_factory=TraceFilter)
    follow: bool = False
    causes: int | None = None
    effects: int | None = None
    shiviz: Path | None = None
    perfetto: Path | None = None
    course: Course | None = None
    """The course whose message classes give the names of fields, if the trace is too old to contain these names."""
    record: Callable[[Path], None] | None = None
    """Records a deferred trace, given the path that it will have."""


def run(options: TraceOptions) -> int:
    """Print or export a trace. Return the exit status. Raises `BadUsage`."""
    try:
        return _run(options)
    except BrokenPipeError:
        # The reader has gone, as in `lab trace … | head`. Without `redirect_to_devnull`, Python would report an error
        # at its exit.
        redirect_to_devnull(sys.stdout.fileno())
        return EXIT_PASSED


def _run(options: TraceOptions) -> int:
    need_whole_trace = (options.causes, options.effects, options.shiviz, options.perfetto)
    if options.follow and any(option is not None for option in need_whole_trace):
        raise BadUsage("--follow cannot be used with --causes, --effects, --shiviz or --perfetto")
    known = {*KIND_GROUPS, *get_args(Kind)}
    for kind in options.conditions.kinds:
        if kind not in known:
            raise BadUsage(f"there is no kind of event {kind!r}. Choose one of {', '.join(sorted(known))}.")
    console = Console(highlight=False, markup=False, soft_wrap=True)
    files = [story_traces.shown_trace()] if options.place is None else _files(options.place)
    if len(files) > 1 and not options.follow:
        _list(console, files)
        return EXIT_PASSED
    files = [file for file in files if file.exists()] or files[:1]
    if options.record and deferred.folders_in(files[0]):
        options.record(files[0])
    if options.follow:
        newest = max(files, key=lambda file: file.stat().st_mtime)
        if newest.suffix == compressed.SUFFIX:  # it does not grow, so refuse it now if it is damaged
            _read(newest)
        _print(console, _followed(newest, options), [])
        return EXIT_PASSED
    header, events = _read(files[0])
    chosen = _related(options, list(with_field_names(events, options.course)))
    selected = list(EventSelector(options.conditions).of(chosen))
    for format_, file in (("shiviz", options.shiviz), ("perfetto", options.perfetto)):
        if file is not None:
            _export(format_, header, selected, file)
            console.print(f"{len(selected)} events in {display_path(file)}")
    if options.shiviz is None and options.perfetto is None:
        _print(console, selected, selected)
    return EXIT_PASSED


def _files(place: str) -> list[Path]:
    """Return the traces in `place`: a file, a folder, or the name of a run. Those that are deferred do not exist."""
    path = locate(Path(place))
    if path.name == FILE and deferred.is_deferred(path.parent):
        return [path]
    if not path.exists():
        path = locate(runs_folder() / place)
    if not path.exists():
        raise BadUsage(f"there is no {place}. Name a trace, a folder, or a run in {display_path(runs_folder())}.")
    files = compressed.find(path.resolve(), FILE) if path.is_dir() else [path]
    files = sorted([*files, *(folder / FILE for folder in deferred.folders_in(path))])
    if not files:
        raise BadUsage(f"there is no {FILE} in {display_path(path)}")
    return story_traces.one_for_each_failure(files)


def _read(file: Path) -> tuple[Header, list[Event]]:
    try:
        return read(file)
    except UnreadableTrace as error:
        raise BadUsage(str(error)) from None
    except OSError as error:
        raise BadUsage(f"cannot read {file}: {error.strerror}") from None


def _related(options: TraceOptions, events: list[Event]) -> list[Event]:
    """Return the events. `--causes` keeps only the causes of a message, and `--effects` only the effects of one."""
    wanted = set(range(len(events)))
    if options.causes is not None:
        wanted &= causal_past(events, _find_message(events, options.causes, "--causes"))
    if options.effects is not None:
        wanted &= causal_future(events, _find_message(events, options.effects, "--effects"))
    return [events[place] for place in sorted(wanted)]


def _find_message(events: list[Event], number: int, option: str) -> int:
    """Return the index of the first event of the message with this number. Raises `BadUsage`."""
    for place, event in enumerate(events):
        if event.dst and event.id == number:
            return place
    raise BadUsage(f"{option}: there is no message #{number} in this trace")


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
    """Print one line for each trace: its path and how the run ended. A deferred trace has its folder's path."""
    names = [display_path(file if file.exists() else file.parent) for file in files]
    width = max(map(len, names))
    for name, file in zip(names, files, strict=True):
        console.print(f"{name:{width}}  {_verdict(file)}")
    console.print(f"{len(files)} traces. Name one of them to see it.")


def _verdict(file: Path) -> str:
    if not file.exists():
        return "failed (not traced yet)"
    with suppress(OSError, msgspec.DecodeError):
        _, _, last = compressed.read(file).rstrip(b"\n").rpartition(b"\n")
        event = msgspec.json.decode(last, type=Event)
        if event.kind == "verdict":
            return str(event.body.get("status", ""))
    return "without a verdict"


# --- as text ---------------------------------------------------------------------------------------------------------


def _print(console: Console, events: Iterable[Event], known: list[Event]) -> None:
    """Print events as they arrive.

    The `known` events determine the width of the columns. If the trace still grows, `known` is empty.
    """
    name_lengths = [len(name) for event in known for name in (event.src, event.dst)]
    width = min(MAX_NAME_WIDTH, max(name_lengths, default=len(HARNESS)))
    number_width = max((len(_number(event)) for event in known), default=NUMBER_WIDTH)
    for event in events:
        text = line(event, width, number_width)
        if console.is_terminal:
            console.print(Text(text, event.info.colour))
        else:  # without colours, a plain write is enough, and it is 15 times faster
            console.file.write(f"{text}\n")
        if not known:  # the trace is being followed, so show each event at once
            console.file.flush()


def line(event: Event, width: int, number_width: int) -> str:
    """Return the line for one event: time, number, source, destination, kind and details."""
    if not event.dst:
        arrow = " "
    elif event.kind in REPLY_KINDS:
        arrow = "←"
    else:
        arrow = "→"
    link = f"{printable_line(event.src):{width}} {arrow} {printable_line(event.dst):{width}}"
    text = f"{event.t:11.6f}  {_number(event):>{number_width}}  {link}  {event.kind:12} {summary(event)}".rstrip()
    return "\n".join([text, *map(printable_line, memory_sizes(event).splitlines())])


def _number(event: Event) -> str:
    """Return the number of a message as #7, and that of an operation as o7."""
    if not event.id:
        return ""
    return f"#{event.id}" if event.dst else f"o{event.id}"


def _followed(file: Path, options: TraceOptions) -> Iterator[Event]:
    """Yield the events of a trace as they are written, until its verdict."""
    selector = EventSelector(options.conditions)
    with compressed.reading(file) as lines:
        next(_growing_lines(lines))  # skip the header
        for event in with_field_names(read_lines(file, _growing_lines(lines)), options.course):
            selector.learn(event)
            if selector.fits(event):
                yield event
            if event.kind == "verdict":
                return


def _growing_lines(lines: BufferedIOBase) -> Iterator[bytes]:
    """Yield the lines of a file, and wait for new ones at its end."""
    rest = b""
    while True:
        rest += lines.readline()
        if rest.endswith(b"\n"):
            yield rest
            rest = b""
        else:
            time.sleep(POLL_INTERVAL)
