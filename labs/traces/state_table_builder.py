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
from labs.support.exit_status import BadUsage
from labs.traces.event_text import NamedEvent, NamedMessage, content
from labs.traces.events import HARNESS, Event, Header, LastAnswer, RunVerdict, Subject
from labs.traces.fault_states import FaultStates
from labs.traces.field_names import with_field_names
from labs.traces.kinds import PROCESS_CHANGES
from labs.traces.message_bodies import to_json_value
from labs.traces.state_table import (
    MAX_DETAIL_LENGTH,
    NO_SUBJECT,
    PROCESS_COLUMN,
    Cell,
    Column,
    RoleKind,
    SeenCall,
    StateTable,
    printable,
    truncate_line,
)

MAX_CACHE_ENTRIES: Final = 10_000
"""Limits memory: `TableFeed` keeps at most this many open calls, and empties its cache after this many events."""


class CellChange(NamedTuple):
    """A cell has a new content. `event` is the index of the event that has shown this."""

    event: int
    row: str
    column: Column
    cell: Cell | None


class RoleChange(NamedTuple):
    """A new label for a server's line in the sequence diagram. It holds from the event with the index `event` on."""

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
            return list(map(fields_of, value))
    return to_json_value(value)


class TableFeed:
    """Passes events and answers to a table. If the lab's table raises an exception, the error replaces it."""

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
        self._states = FaultStates()
        self._labels: dict[str, tuple[RoleKind, str]] = {}
        self._shapes: list[Event] = []
        self._unnamed: list[Event] = []
        self._named = self._name_all()

    @contextmanager
    def _guard(self) -> Iterator[None]:
        """Catch any exception in the block, describe it in `problem`, and go on with an empty table.

        After an exception, the caller continues below its `with` block.
        """
        try:
            yield
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)
            foreign = [frame for frame in frames if Path(frame.filename).parent != Path(__file__).parent]
            place = foreign[-1] if foreign else frames[-1]
            self.problem = f"The lab's table has failed at {Path(place.filename).name}:{place.lineno}: {error!r}"
            self.table = StateTable()

    def _name_all(self) -> Iterator[Event]:
        """Yield events with the names of their fields. Before each `next`, put one event into `_unnamed`.

        The generator `with_field_names` caches all bodies that it has seen. To free this memory, a new generator is
        started after `MAX_CACHE_ENTRIES` events. Each new one first gets the `start` event in `_shapes`, which
        describes the messages.
        """
        while True:
            self._unnamed += self._shapes
            events = (self._unnamed.pop() for _ in range(MAX_CACHE_ENTRIES))
            yield from (each for each in with_field_names(events, self._course) if each.kind != "start")

    def _fields(self, event: Event) -> Any:
        if not isinstance(event, NamedEvent):
            self._unnamed.append(event)
            event = next(self._named)
        fields = fields_of(content(event))
        if event.kind == "request" and isinstance(fields, list):  # Go sends one struct as its only parameter
            return fields[0] if len(fields) == 1 and isinstance(fields[0], dict) else dict(enumerate(fields))
        return fields

    def see(self, event: Event) -> None:
        """Take note of the next event."""
        with self._guard():
            if event.kind in ("request", "reply", "return", "fail"):
                self._see_message(event)
            elif event.kind in PROCESS_CHANGES:
                self._see_process(event)
            elif event.kind == "log":
                self.table.logged(event.src, event.text)
            elif event.subkind == "gap":
                self._states = FaultStates()
                for server in list(self.table._rows):
                    self.table.forget(server)
                    self.table.put(server, PROCESS_COLUMN, None)
            elif event.kind == "verdict":
                for server in self.table.roles:
                    next(self.questions(server), None)  # the result is not needed: this only reveals an exception
                with suppress(msgspec.ValidationError):
                    for answer in msgspec.convert(event.body, RunVerdict).answers:
                        self.see_answer(answer)

    def _see_process(self, event: Event) -> None:
        self._states.add(0, event)
        if event.info.state == "dead":
            self._deaths[event.src] += 1
        if event.kind == "start":
            if event.body:
                self._shapes = [event]
            self.table.roles[event.src] = event.text
            self.table.forget(event.src)
        if not self._is_clerk(event.src) or self.table.row(event.src):
            self.table.put(event.src, PROCESS_COLUMN, ", ".join(self._states.of(event.target)) or None)

    def _is_clerk(self, name: str) -> bool:
        return self.table.roles.get(name, "").endswith("clerk")

    def _see_message(self, event: Event) -> None:
        if event.kind == "request":
            sent = SeenCall(event.src, event.dst, event.method, partial(self._fields, event), lambda: None)
            self._calls[event.id] = _OpenCall(sent, self._deaths[event.src])
            if len(self._calls) > MAX_CACHE_ENTRIES:
                self._calls.popitem(last=False)
            self.table.sent(sent)
            return
        pending = self._calls.pop(event.id, None)
        if pending is None:
            return
        if event.kind == "return":
            if not pending.has_failed and pending.deaths == self._deaths[event.src]:
                self.table.returned(pending.call)
        elif event.kind == "fail":
            pending.has_failed = True
            self._calls[event.id] = pending  # the request may still arrive, and the reply shows its receiver's state
        elif not event.text:  # a reply that is not an error
            call = pending.call
            pending.call = SeenCall(call.src, call.dst, call.method, lambda: call.request, partial(self._fields, event))
            self._calls[event.id] = pending
            self.table.answered(pending.call)
        elif self._is_failed_request(pending.call):  # the server's earlier answers no longer hold
            self.table.forget(event.dst)

    def _is_failed_request(self, call: SeenCall) -> bool:
        subject = self.table.failure_subject
        return (call.src, call.dst, call.method) == (HARNESS, subject.asked, subject.request)

    def questions(self, server: str) -> Iterator[Request[Any]]:
        """Yield the table's questions to a server."""
        with self._guard():
            for question in self.table.questions(server):
                if not isinstance(question, Request):
                    raise TypeError(f"questions must return requests, and {question!r} is none")
                yield question

    def see_answer(self, answer: LastAnswer) -> None:
        """Take note of the reply to a question."""
        self.asked.add(answer.server)
        with self._guard():
            method = answer.request["class"]
            self.table.answered(SeenCall(HARNESS, answer.server, method, lambda: answer.request, lambda: answer.reply))

    def take_changes(self, event: int) -> list[CellChange]:
        """Return the cells that have changed since the last call."""
        before = self.table._before
        self.table._before = {}
        changes = []
        for (row, column), old_cell in before.items():
            cell = self.table.row(row).get(column)
            if cell != old_cell:
                changes.append(CellChange(event, row, column, printable(cell)))
        return changes

    def take_roles(self, event: int) -> list[RoleChange]:
        """Return the labels that have changed since the last call."""
        labels = self.table._labels
        self.table._labels = {}
        new = {name: label for name, label in labels.items() if label != self._labels.get(name, ("", ""))}
        self._labels |= new
        roles = []
        for name, (kind, text) in new.items():
            if name in self.table.roles:
                roles.append(RoleChange(event, name, kind, truncate_line(text, MAX_DETAIL_LENGTH)))
        return roles

    def ordered(self, places: Iterable[tuple[str, Column]]) -> tuple[list[str], list[Column]]:
        """Return the rows and the columns of these cells. Servers are in the order of their starts, before clerks."""
        places = list(places)
        rows = dict.fromkeys(row for row, _ in places)
        columns = dict.fromkeys(column for _, column in places)
        row_order = sorted(dict.fromkeys([*self.table.roles, *rows]), key=self._is_clerk)
        named_columns = [each for each in columns if isinstance(each, str)]
        fact_order = dict.fromkeys([PROCESS_COLUMN, *self.table.facts, *named_columns])
        facts = [fact for fact in fact_order if fact in columns]
        numbers = sorted(each for each in columns if isinstance(each, int))
        return [name for name in row_order if name in rows], [*facts, *numbers]

    @property
    def subject_column(self) -> int | None:
        """The numbered column that the failure is about, or None."""
        subject = self.table.failure_subject
        return subject.shard if self.table.numbered_by == "shard" else subject.instance

    def involved(self, rows: Iterable[str], story: Collection[str]) -> list[str]:
        """Leave out the rows of servers that have nothing to do with a failure.

        `story` has the servers that occur in the failure's story. If it is empty, return all rows.
        """
        table = self.table
        with self._guard():
            if not story:
                return list(rows)
            return [name for name in rows if name not in table.roles or table.shows_row(name, story)]
        return []

    def group(self, row: str) -> str:
        """Return the name of a row's group, or ""."""
        with self._guard():
            return self.table.row_group(row) if row in self.table.roles else ""
        return ""

    def legend(self, shown: Collection[tuple[Column, Cell]]) -> str:
        """Return the text below a table with these cells."""
        with self._guard():
            legend = ""
            if shown:
                legend = self.table.legend or self.table.legend_for(shown)
            if not self.problem:
                sentences = [legend, self.table.why_incomplete()]
                return " ".join(sentence for sentence in sentences if sentence)
        return self.problem

    def grid(self, max_columns: int, story: Collection[str] = ()) -> Grid | None:
        """Return the current table, with at most `max_columns` numbered columns. None if there is nothing to show."""
        table = self.table
        places = ((name, column) for name in self.involved(table._rows, story) for column in table.row(name))
        rows, columns = self.ordered(places)
        if columns in ([], [PROCESS_COLUMN]):
            rows, columns = [], []
        else:
            facts = [each for each in columns if isinstance(each, str)]
            numbers = [each for each in columns if isinstance(each, int)]
            most_important = self.by_importance(rows, numbers)[:max_columns]
            columns = [*facts, *sorted(most_important)]
        cells = [[printable(table.row(name).get(column)) for column in columns] for name in rows]
        shown: list[tuple[Column, Cell]] = []
        for row in cells:
            shown += [(column, cell) for column, cell in zip(columns, row, strict=True) if cell]
        legend = self.legend(shown)
        if self.problem:
            return Grid(table.title, self.problem, [], [], [])
        return Grid(table.title, legend, rows, columns, cells) if rows or legend else None

    def by_importance(self, rows: list[str], columns: list[int]) -> list[int]:
        """Return the numbered columns that are worth showing, the most important first.

        The worst sign is a column in which final ("strong") cells differ. If the failure is about one column, return
        that column, even if it is empty, and then the first column with this sign. Otherwise the order is: the first
        column with this sign, the columns that show a value of the failure, the first column in which any cells that
        are not "faint" differ, and then the others from the newest to the oldest.
        """
        cells: dict[int, list[Cell]] = {}
        for column in columns:
            cells[column] = [row[column] for row in map(self.table.row, rows) if column in row]
        final_conflict = _first_disputed(cells, ["strong"])
        if self.subject_column is not None:
            return list(dict.fromkeys([self.subject_column, *final_conflict]))
        values = [value for value in self.table.failure_subject.values if value]
        newest_first = columns[::-1]
        with_values = [column for column in newest_first if _shows_any(cells[column], values)]
        other_conflict = _first_disputed(cells, ["strong", ""])
        return list(dict.fromkeys([*final_conflict, *with_values, *other_conflict, *newest_first]))


def _shows_any(cells: list[Cell], values: list[str]) -> bool:
    """Whether the text of one of these cells contains one of these values."""
    return any(value in cell.text for cell in cells for value in values)


def _first_disputed(columns: dict[int, list[Cell]], marks: list[str]) -> list[int]:
    """Find the first column in which cells with these marks differ. Return a list with that column, or with none."""
    for column, cells in columns.items():
        if len({(cell.text, cell.colour) for cell in cells if cell.mark in marks}) > 1:
            return [column]
    return []


@dataclass(slots=True)
class TableHistory:
    """All changes of a table during a run. `feed` holds the table as it is at the end."""

    feed: TableFeed
    changes: list[CellChange] = field(default_factory=list)
    roles: list[RoleChange] = field(default_factory=list)

    def for_page(self, story: Collection[str] = ()) -> dict[str, Any] | None:
        """Return the data from which the report draws the table. None if it was always empty.

        The table is reduced to the columns and rows that matter for the failure. `story` has the servers that occur in
        the failure's story. The labels in "roles" are not reduced.
        """
        feed = self.feed
        changes = self._about_the_subject(story)
        rows, columns = feed.ordered((each.row, each.column) for each in changes)
        is_empty = columns in ([], [PROCESS_COLUMN])
        shown = {(each.column, each.cell) for each in changes if each.cell}
        legend = feed.legend([] if is_empty else shown)
        if is_empty and not self.roles and not legend:
            return None
        return {
            "title": feed.table.title,
            "legend": legend,
            "rows": rows,
            "columns": columns,
            "changes": changes,
            "roles": self.roles,
        }

    def _about_the_subject(self, story: Collection[str]) -> list[CellChange]:
        rows = self.feed.involved({each.row for each in self.changes}, story)
        changes = [each for each in self.changes if each.row in rows]
        if self.feed.subject_column is None:
            return changes
        all_numbers = sorted({each.column for each in changes if isinstance(each.column, int)})
        numbers = self.feed.by_importance(rows, all_numbers)
        return [each for each in changes if isinstance(each.column, str) or each.column in numbers]


def build_table_history(
    header: Header, events: Sequence[Event], course: Course | None = None, subject: Subject = NO_SUBJECT
) -> TableHistory | None:
    """Fill the lab's table from the events of a run, and return all its changes. None if the lab has no table.

    Without a `course`, look for the lab in the default course.
    """
    try:
        course = course or read_course("")
        make = course.table(header.package)
    except BadUsage:
        return None
    if make is None:
        return None
    feed = TableFeed(make, course, subject)
    history = TableHistory(feed)
    for place, event in enumerate(events):
        feed.see(event)
        if feed.table._before:
            history.changes += feed.take_changes(place)
        if feed.table._labels:
            history.roles += feed.take_roles(place)
    return TableHistory(feed) if feed.problem else history
