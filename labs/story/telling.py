"""Tell in a few lines how a run came to its failure. `rules` says which events may be told, and in which order."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from labs.course import Course
from labs.story.exchanges import TOGETHER, Exchange
from labs.story.focus import focus_of
from labs.story.lines import Line, rows_of
from labs.story.narrator import ROOMY, TIGHT, Narrator
from labs.story.rules import RULES, Part, Rule
from labs.story.slicing import Slice
from labs.support.garbage import no_collection
from labs.support.text import shown, visible
from labs.traces.events import HARNESS, Event, Header, Subject
from labs.traces.naming import named_run
from labs.traces.tables import follow

ROWS: Final = 18
"""A story has at most this many rows, so that the whole failure fits a screen."""
ROWS_OF_A_HANG: Final = 16
"""The story of a hang is shorter, because its screen also shows where each server waits."""
MOST_MISFITS: Final = 4
"""A story counts as full when this many parts were rejected because they did not fit into its remaining rows."""
LONGEST_KEY: Final = 40
"""A heading shows at most this many characters of a key."""


class Story(NamedTuple):
    """How a run came to its failure."""

    end: float
    """The time of the failure."""
    lines: Sequence[Line] = ()
    subject: Subject = Subject()
    is_complete: bool = True
    """Whether the trace has all messages between servers."""

    @property
    def rows(self) -> list[str]:
        """The lines for the terminal."""
        return rows_of(self.lines)

    @property
    def servers(self) -> frozenset[str]:
        """The servers and clerks that take part. All others are bystanders. Empty if that is not known."""
        if not self.is_complete:  # then nobody is known to be a bystander
            return frozenset()
        names = {name for line in self.lines for name in (line.src, *line.dst)}
        return frozenset({*names, *self.subject.servers} - {"", HARNESS})

    @property
    def heading(self) -> str:
        """The words above the story. They name its subject."""
        subject = name_of_subject(self.subject)
        heading = f"What happened to {subject}" if subject else "What happened"
        return heading if self.is_complete else f"{heading}, as far as messages were recorded"


def name_of_subject(subject: Subject) -> str:
    """Return the key, shard, instance or view of a failure in words. Empty if it has none."""
    if subject.key:
        key = f"key {visible(shown(subject.key[:LONGEST_KEY]))}"
        return key if subject.shard is None else f"{key} of shard {subject.shard}"
    numbers = {"shard": subject.shard, "instance": subject.instance, "view": subject.view}
    for name, number in numbers.items():
        if number is not None:
            return f"{name} {number}"
    return ""


@no_collection()  # a long trace becomes millions of objects, and the collector would visit them again and again
def story_of(header: Header, events: Sequence[Event], course: Course | None = None) -> Story:
    """Return the story of a failed run. It has no lines if there is nothing to tell."""
    if not events or events[-1].kind != "verdict" or not events[-1].text:
        return Story(events[-1].t if events else 0.0)
    events = named_run(events, course)
    focus = focus_of(events)
    table = follow(header, events[: focus.end + 1], course)
    run = Slice(header, events, focus, table.roles if table else ())
    lines = _Draft(run, ROWS_OF_A_HANG if focus.is_hang else ROWS).filled()
    if len(lines) == 1 and focus.asked is None:
        lines = []
    return Story(events[focus.end].t, lines, focus.subject, header.complete)


class _Draft:
    """A story that is being written: the parts that are chosen so far. It may have at most `room` rows."""

    def __init__(self, run: Slice, room: int) -> None:
        self._run = run
        self._room = room
        self._parts: list[Part] = []
        self._roomy: set[Exchange] = set()
        """The exchanges whose messages are shown at greater length, because rows were left over."""

    def filled(self) -> list[Line]:
        """Add the parts that fit. Use the rows that are left to show more of the messages between servers."""
        lines = self._lines()
        misfits = 0
        for part in _in_order(self._run):
            self._parts.append(part)
            longer = self._lines()
            if self._rows_left(longer) >= 0:
                lines = longer
            else:
                self._parts.pop()
                misfits += 1
            if misfits == MOST_MISFITS or self._rows_left(lines) == 0:
                break
        for part in self._parts:
            if isinstance(part, Exchange) and self._rows_left(lines) != 0:
                self._roomy.add(part)
                longer = self._lines()
                if self._rows_left(longer) >= 0:
                    lines = longer
                else:
                    self._roomy.remove(part)
        return lines

    def _rows_left(self, lines: Sequence[Line]) -> int:
        return self._room - sum(len(line.wrapped()) for line in lines)

    def _lines(self) -> list[Line]:
        run = self._run
        exchanges: list[Exchange] = []
        others: list[Line] = []
        for part in self._parts:
            if isinstance(part, Exchange):
                exchanges.append(part)
            else:
                others += part
        exchanges.sort(key=lambda exchange: exchange.request.id)
        narrator = Narrator(run.subject, exchanges, [*others, run.last_line])
        messages: list[Line] = []
        for exchange in exchanges:
            sizes = ROOMY if exchange in self._roomy else TIGHT
            messages += narrator.lines(exchange, run.setbacks.get(exchange), sizes)
        lines = [line for line in messages if not _is_the_answer(line, run.last_line)] + others
        lines += run.link_faults([*lines, run.last_line], exchanges)
        lines.sort(key=_position)
        return [*lines, run.last_line]


def _position(line: Line) -> tuple[int, bool]:
    """Return the key by which lines are sorted: their event. At the same event, a line about a role comes first."""
    is_role = line.kind == "note" and bool(line.label)
    return line.event, not is_role


def _is_the_answer(line: Line, last: Line) -> bool:
    """Whether a line only announces the arrival of the reply that the last line describes."""
    return line.fate == "late" and (line.src, line.dst) == (last.src, last.dst) and last.time <= line.time + TOGETHER


def _in_order(run: Slice) -> Iterator[Part]:
    """Yield the share of each rule, and then one more part of each in turn. No part comes twice."""
    offered: list[Part] = []

    def new_parts(rule: Rule) -> Iterator[Part]:
        return (part for part in rule.offer(run) if part not in offered)

    offers = [new_parts(rule) for rule in RULES]
    shares = [rule.share for rule in RULES]
    while True:
        offered_before = len(offered)
        for parts, share in zip(offers, shares, strict=True):
            for part in islice(parts, share):
                offered.append(part)
                yield part
        if len(offered) == offered_before:
            return
        shares = [1] * len(RULES)
