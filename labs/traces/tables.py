"""Fill a lab's `StateTable` from the events of a run, and keep its changes."""

import traceback
from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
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
from labs.traces.events import HARNESS, Event, Header, LastAnswer, RunVerdict, Subject
from labs.traces.naming import named
from labs.traces.recorder import LEFT_OUT
from labs.traces.state_table import (
    LONGEST_DETAIL,
    NO_SUBJECT,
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


class CellChange(NamedTuple):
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


@dataclass(slots=True)
class _OpenCall:
    """A call whose reply may still come."""

    call: SeenCall
    deaths: int
    """How often the caller had died before it sent the request."""
    has_failed: bool = False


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

    def __init__(
        self, make: Callable[[], StateTable], course: Course | None = None, subject: Subject = NO_SUBJECT
    ) -> None:
        self.problem = ""
        self.asked: set[str] = set()
        """The servers that have answered a question."""
        self.table = StateTable()
        with self._guard():
            self.table = make()
        self.table.failure_subject = subject
        self._course = course
        self._calls: OrderedDict[int, _OpenCall] = OrderedDict()
        self._deaths: Counter[str] = Counter()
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
            if event.kind in ("request", "reply", "return", "fail"):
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
        if _STATES[event.kind] == "dead":
            self._deaths[event.src] += 1
        if event.kind == "start":
            self._shapes = [event] if event.body else self._shapes
            self.table.roles[event.src] = event.text
            self.table.forget(event.src)
        if not self.table.roles.get(event.src, "").endswith("clerk") or self.table.row(event.src):
            self.table.put(event.src, PROCESS, _STATES[event.kind])

    def _see_message(self, event: Event) -> None:
        if event.kind == "request":
            sent = SeenCall(event.src, event.dst, event.method, partial(self._fields, event), lambda: None)
            self._calls[event.id] = _OpenCall(sent, self._deaths[event.src])
            if len(self._calls) > REMEMBERED:
                self._calls.popitem(last=False)
            self.table.sent(sent)
        elif (pending := self._calls.pop(event.id, None)) is None:
            return
        elif event.kind == "return":
            if not pending.has_failed and pending.deaths == self._deaths[event.src]:
                self.table.returned(pending.call)
        elif event.kind == "fail":
            pending.has_failed = True
            self._calls[event.id] = pending  # the request may still arrive, and the reply shows its receiver's state
        elif not event.text:
            call = pending.call
            pending.call = SeenCall(call.src, call.dst, call.method, lambda: call.request, partial(self._fields, event))
            self._calls[event.id] = pending
            self.table.answered(pending.call)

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

    def take_changes(self, event: int) -> list[CellChange]:
        """Return the cells that have changed since the last call."""
        before, self.table._before = self.table._before, {}
        cells = ((row, column, self.table.row(row).get(column)) for row, column in before)
        return [CellChange(event, row, at, printable(cell)) for row, at, cell in cells if cell != before[row, at]]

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

    @property
    def subject_column(self) -> int | None:
        """The numbered column that the failure is about, or None."""
        subject = self.table.failure_subject
        return subject.shard if self.table.numbered_by == "shard" else subject.instance

    def involved(self, rows: Iterable[str], story: Collection[str]) -> list[str]:
        """Return the rows without those of bystanders. If `story` names no servers, there are no bystanders."""
        table = self.table
        with self._guard():
            return [name for name in rows if not story or name not in table.roles or table.shows_row(name, story)]
        return []

    def group(self, row: str) -> str:
        """Return the name of a row's group, or ""."""
        with self._guard():
            return self.table.row_group(row) if row in self.table.roles else ""
        return ""

    def legend(self, shown: Collection[tuple[Column, Cell]]) -> str:
        """Return the text below a table with these cells."""
        with self._guard():
            legend = (self.table.legend or self.table.legend_for(shown)) if shown else ""
            return self.problem or " ".join(filter(None, [legend, self.table.why_incomplete()]))
        return self.problem

    def grid(self, most: int, story: Collection[str] = ()) -> Grid | None:
        """Return the table as it is now, with at most `most` numbered columns. None if there is nothing to show."""
        table = self.table
        places = ((name, column) for name in self.involved(table._rows, story) for column in table.row(name))
        rows, columns = self.ordered(places)
        if columns in ([], [PROCESS]):
            rows, columns = [], []
        else:
            numbers = self.by_importance(rows, [each for each in columns if isinstance(each, int)])[:most]
            columns = [*(each for each in columns if isinstance(each, str)), *sorted(numbers)]
        cells = [[printable(table.row(name).get(column)) for column in columns] for name in rows]
        legend = self.legend([(at, cell) for row in cells for at, cell in zip(columns, row, strict=True) if cell])
        if self.problem:
            return Grid(table.title, self.problem, [], [], [])
        return Grid(table.title, legend, rows, columns, cells) if rows or legend else None

    def by_importance(self, rows: list[str], columns: list[int]) -> list[int]:
        """Return the numbered columns that are worth showing, the most important first.

        If the failure is about one column, that one comes first, even if it is empty. Only a column in which final
        cells differ can follow. Otherwise the order is: disagreements, the values in dispute, the newest columns.
        """
        cells = {at: [row[at] for row in map(self.table.row, rows) if at in row] for at in columns}
        conflict = _first_disputed(cells, ["strong"])
        if self.subject_column is not None:
            return [*dict.fromkeys([self.subject_column, *conflict])]
        values = [value for value in self.table.failure_subject.values if value]
        named = [at for at in reversed(columns) if any(value in cell.text for cell in cells[at] for value in values)]
        return [*dict.fromkeys([*conflict, *named, *_first_disputed(cells, ["strong", ""]), *reversed(columns)])]


def _first_disputed(columns: dict[int, list[Cell]], marks: list[str]) -> list[int]:
    """Return the first column in which cells with these marks differ. Empty if there is none."""
    for column, cells in columns.items():
        if len({(cell.text, cell.colour) for cell in cells if cell.mark in marks}) > 1:
            return [column]
    return []


@dataclass(slots=True)
class TableHistory:
    """A table through the time of a run. `feed` has its state at the end."""

    feed: TableFeed
    changes: list[CellChange] = field(default_factory=list)
    roles: list[Role] = field(default_factory=list)

    def changed_by(self) -> dict[int, list[CellChange]]:
        """Return the changes by the index of their event."""
        found: dict[int, list[CellChange]] = {}
        for change in self.changes:
            found.setdefault(change.event, []).append(change)
        return found

    def for_page(self, story: Collection[str] = ()) -> dict[str, Any] | None:
        """Return the data from which the report draws the table. None if it was always empty.

        The table keeps to the failure's column and the servers of its `story`. The labels are those of all servers.
        """
        feed = self.feed
        changes = self._about_the_subject(story)
        rows, columns = feed.ordered((each.row, each.column) for each in changes)
        is_empty = columns in ([], [PROCESS])
        legend = feed.legend([] if is_empty else {(each.column, each.cell) for each in changes if each.cell})
        if is_empty and not self.roles and not legend:
            return None
        words = {"title": feed.table.title, "legend": legend}
        return {**words, "rows": rows, "columns": columns, "changes": changes, "roles": self.roles}

    def _about_the_subject(self, story: Collection[str]) -> list[CellChange]:
        rows = self.feed.involved({each.row for each in self.changes}, story)
        changes = [each for each in self.changes if each.row in rows]
        if self.feed.subject_column is None:
            return changes
        numbers = self.feed.by_importance(
            rows, sorted({each.column for each in changes if isinstance(each.column, int)})
        )
        return [each for each in changes if isinstance(each.column, str) or each.column in numbers]


def follow(
    header: Header, events: Sequence[Event], course: Course | None = None, subject: Subject = NO_SUBJECT
) -> TableHistory | None:
    """Return the table of a run through time, or None if its lab has none in this course or the default one."""
    try:
        course = course or read_course("")
        make = course.table(header.package)
    except BadUsage:
        return None
    if make is None:
        return None
    history = TableHistory(feed := TableFeed(make, course, subject))
    for place, event in enumerate(events):
        feed.see(event)
        if feed.table._before:
            history.changes += feed.take_changes(place)
        if feed.table._labels:
            history.roles += feed.take_roles(place)
    return TableHistory(feed) if feed.problem else history
