"""Fill a lab's `StateTable` from the events of a run, and keep its changes."""

import traceback
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from common.wire import Request
from labs.course import Course, read_course
from labs.support.usage import BadUsage
from labs.traces.bodies import plain
from labs.traces.events import HARNESS, Event, Header, LastAnswer, RunVerdict
from labs.traces.naming import named
from labs.traces.recorder import LEFT_OUT
from labs.traces.state_table import (
    LONGEST_DETAIL,
    PROCESS,
    Cell,
    Column,
    RoleKind,
    SeenCall,
    StateTable,
    cut,
    printable,
)
from labs.traces.wording import NamedEvent, NamedMessage, content

REMEMBERED: Final = 10_000
"""The number of calls that are kept while their replies may still come, and of bodies whose names are kept."""
_STATES: Final = {"kill": "dead", "crash": "dead", "pause": "paused", "resume": None, "start": None}


class Change(NamedTuple):
    """A cell has a new content. `event` is the index of the event that has shown this."""

    event: int
    row: str
    column: Column
    cell: Cell | None


class Role(NamedTuple):
    """From this event on, a server's line has this label."""

    event: int
    server: str
    kind: RoleKind
    text: str


class Grid(msgspec.Struct):
    """A table at one moment. `cells` has a list for each row, with None for what is unknown."""

    title: str
    legend: str
    rows: list[str]
    columns: list[Column]
    cells: list[list[Cell | None]]


def fields_of(value: Any) -> Any:
    """Convert a message, or the named body of one, to the form that `SeenCall` describes."""
    match value:
        case int() | None:
            return value
        case NamedMessage(name, fields):
            return {"class": name, **fields_of(fields)}
        case msgspec.Struct():
            return {"class": type(value).__name__, **fields_of(msgspec.structs.asdict(value))}
        case dict():
            return {key.lower() if isinstance(key, str) else key: fields_of(each) for key, each in value.items()}
        case list() | tuple():
            return [*map(fields_of, value)]
    return plain(value)


class TableFeed:
    """Passes events and answers to a table. If the lab's code raises an exception, the table shows only that."""

    def __init__(self, make: Callable[[], StateTable], course: Course | None = None) -> None:
        self.problem = ""
        self.asked: set[str] = set()
        """The servers that have answered a question."""
        self.table = StateTable()
        with self._guard():
            self.table = make()
        self._course = course
        self._calls: OrderedDict[int, SeenCall] = OrderedDict()
        self._labels: dict[str, tuple[RoleKind, str]] = {}
        self._shapes: list[Event] = []
        self._unnamed: list[Event] = []
        self._named = self._name_all()

    @contextmanager
    def _guard(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            places = traceback.extract_tb(error.__traceback__)
            place = max(reversed(places), key=lambda each: Path(each.filename).parent != Path(__file__).parent)
            self.problem = f"The lab's table has failed at {Path(place.filename).name}:{place.lineno}: {error!r}"
            self.table = StateTable()

    def _name_all(self) -> Iterator[Event]:
        """Name each event that is put into `_unnamed`. Begin anew now and then, because `named` keeps all bodies."""
        while True:
            self._unnamed += self._shapes
            events = (self._unnamed.pop() for _ in range(REMEMBERED))
            yield from (each for each in named(events, self._course) if each.kind != "start")

    def _fields(self, event: Event) -> Any:
        if not isinstance(event, NamedEvent):
            self._unnamed.append(event)
            event = next(self._named)
        found = fields_of(content(event))
        if event.kind == "request" and isinstance(found, list):  # Go sends one struct as its only parameter
            return found[0] if len(found) == 1 and isinstance(found[0], dict) else dict(enumerate(found))
        return found

    def see(self, event: Event) -> None:
        """Take note of the next event."""
        with self._guard():
            if event.kind in ("request", "reply", "return"):
                self._see_message(event)
            elif event.kind in _STATES:
                self._see_process(event)
            elif event.kind == "log":
                self.table.logged(event.src, event.text)
            elif event.kind == "note" and LEFT_OUT in event.text:
                for server in list(self.table._rows):
                    self.table.forget(server)
                    self.table.put(server, PROCESS, None)
            elif event.kind == "verdict":
                for server in self.table.roles:
                    next(self.questions(server), None)  # only to show a mistake in them
                with suppress(msgspec.ValidationError):
                    for answer in msgspec.convert(event.body, RunVerdict).answers:
                        self.hear(answer)

    def _see_process(self, event: Event) -> None:
        if event.kind == "start":
            self._shapes = [event] if event.body else self._shapes
            self.table.roles[event.src] = event.text
            self.table.forget(event.src)
        if not self.table.roles.get(event.src, "").endswith("clerk") or self.table.row(event.src):
            self.table.put(event.src, PROCESS, _STATES[event.kind])

    def _see_message(self, event: Event) -> None:
        if event.kind == "request":
            sent = SeenCall(event.src, event.dst, event.method, partial(self._fields, event), lambda: None)
            self._calls[event.id] = sent
            if len(self._calls) > REMEMBERED:
                self._calls.popitem(last=False)
            self.table.sent(sent)
        elif (call := self._calls.pop(event.id, None)) is None:
            return
        elif event.kind == "return":
            self.table.returned(call)
        elif not event.text:
            answered = SeenCall(call.src, call.dst, call.method, lambda: call.request, partial(self._fields, event))
            self._calls[event.id] = answered
            self.table.answered(answered)

    def questions(self, server: str) -> Iterator[Request[Any]]:
        """Yield the table's questions to a server."""
        with self._guard():
            for question in self.table.questions(server):
                if not isinstance(question, Request):
                    raise TypeError(f"questions must return requests, and {question!r} is none")
                yield question

    def hear(self, answer: LastAnswer) -> None:
        """Take note of the reply to a question."""
        self.asked.add(answer.server)
        with self._guard():
            method = answer.request["class"]
            self.table.answered(SeenCall(HARNESS, answer.server, method, lambda: answer.request, lambda: answer.reply))

    def take_changes(self, event: int) -> list[Change]:
        """Return the cells that have changed since the last call."""
        before, self.table._before = self.table._before, {}
        cells = ((row, column, self.table.row(row).get(column)) for row, column in before)
        return [Change(event, row, at, printable(cell)) for row, at, cell in cells if cell != before[row, at]]

    def take_roles(self, event: int) -> list[Role]:
        """Return the labels that have changed since the last call."""
        labels, self.table._labels = self.table._labels, {}
        new = {name: label for name, label in labels.items() if label != self._labels.get(name, ("", ""))}
        self._labels |= new
        known = self.table.roles
        return [
            Role(event, name, kind, cut(text, LONGEST_DETAIL)) for name, (kind, text) in new.items() if name in known
        ]

    def ordered(self, places: Iterable[tuple[str, Column]]) -> tuple[list[str], list[Column]]:
        """Return the rows and the columns of these cells. Servers are in the order of their starts, before clerks."""
        places, roles = list(places), self.table.roles
        rows, columns = dict.fromkeys(row for row, _ in places), dict.fromkeys(column for _, column in places)
        names = sorted(dict.fromkeys([*roles, *rows]), key=lambda name: roles.get(name, "").endswith("clerk"))
        facts = dict.fromkeys([PROCESS, *self.table.facts, *(each for each in columns if isinstance(each, str))])
        numbers = sorted(each for each in columns if isinstance(each, int))
        return [name for name in names if name in rows], [*(each for each in facts if each in columns), *numbers]

    def grid(self, most: int) -> Grid | None:
        """Return the table as it is now, with at most `most` numbered columns. None if nothing is known."""
        table = self.table
        if self.problem:
            return Grid(table.title, self.problem, [], [], [])
        rows, columns = self.ordered((name, column) for name, row in table._rows.items() for column in row)
        if columns in ([], [PROCESS]):
            return None
        numbers = [each for each in columns if isinstance(each, int)]
        kept = [*dict.fromkeys([*self._disputed(numbers), *reversed(numbers)])][:most]
        columns = [each for each in columns if isinstance(each, str) or each in kept]
        cells = [[printable(table.row(name).get(column)) for column in columns] for name in rows]
        return Grid(table.title, table.legend, rows, columns, cells)

    def _disputed(self, columns: list[int]) -> Iterator[int]:
        """Yield the first column in which final cells differ, and the first in which any cells do."""
        for marks in (["strong"], ["strong", ""]):
            for column in columns:
                cells = (row[column] for row in self.table._rows.values() if column in row)
                if len({(cell.text, cell.colour) for cell in cells if cell.mark in marks}) > 1:
                    yield column
                    break


@dataclass(slots=True)
class TableHistory:
    """A table through the time of a run. `feed` has its state at the end."""

    feed: TableFeed
    changes: list[Change] = field(default_factory=list)
    roles: list[Role] = field(default_factory=list)

    def changed_by(self) -> dict[int, list[Change]]:
        """Return the changes by the index of their event."""
        found: dict[int, list[Change]] = {}
        for change in self.changes:
            found.setdefault(change.event, []).append(change)
        return found

    def for_page(self) -> dict[str, Any] | None:
        """Return the data from which the report draws the table. None if it was always empty."""
        rows, columns = self.feed.ordered((each.row, each.column) for each in self.changes)
        if columns in ([], [PROCESS]) and not self.roles and not self.feed.problem:
            return None
        words = {"title": self.feed.table.title, "legend": self.feed.problem or self.feed.table.legend}
        return {**words, "rows": rows, "columns": columns, "changes": self.changes, "roles": self.roles}


def follow(header: Header, events: Sequence[Event], course: Course | None = None) -> TableHistory | None:
    """Return the table of a run through time, or None if its lab has none in this course or the default one."""
    try:
        course = course or read_course("")
        make = course.table(header.package)
    except BadUsage:
        return None
    if make is None:
        return None
    history = TableHistory(feed := TableFeed(make, course))
    for place, event in enumerate(events):
        feed.see(event)
        if feed.table._before:
            history.changes += feed.take_changes(place)
        if feed.table._labels:
            history.roles += feed.take_roles(place)
    return TableHistory(feed) if feed.problem else history
