"""Put the segments of the processes together to the view of each row."""

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

from labs.inside.moments import SAME_TIME, Moment, Part, Row
from labs.inside.observer import MAX_PRINTS, Segment
from labs.support.text import pluralize, printable, printable_line, truncate_middle
from labs.traces.inside_record import InsideRecord, ProcessView, RowView, SourceFile, Step, StoredValue
from labs.traces.variable_text import change_texts, one_line
from labs.traces.variables import Value, changes, is_complete

MAX_CHANGES: Final = 200
"""A step lists at most this many changes."""
MAX_PRINT_LENGTH: Final = 500
VALUE_WIDTH: Final = 120
"""A longer value is shortened in a list of changes, and where the tree of variables is folded."""
MAX_LABELS: Final = 3
"""If a turn has more events of its row, such as in a broadcast, its label counts the others."""


def record_of(
    rows: Sequence[Row], segments: Mapping[str, list[Segment]], sources: Mapping[str, list[str]]
) -> InsideRecord:
    """Return the views of these rows. `sources` has the lines of the user's files, by name."""
    builder = _Builder(rows, segments, sources)
    views = [RowView(row.key, [builder.view(part) for part in row.parts], row.first) for row in rows]
    return InsideRecord(rows=views, files=builder.files, values=builder.values)


def _own_turns(moments: Sequence[Moment], segments: Sequence[Segment]) -> dict[int, list[str]]:
    """Return the indexes of the segments in which a process handles these moments, each with their labels."""
    labels = defaultdict(list)
    for moment in moments:
        then = [at for at, segment in enumerate(segments) if abs(segment.began - moment.time) <= SAME_TIME]
        exact = [at for at in then if moment.event in segments[at].events]
        for at in exact or (then if moment.label else []):  # the turns of the test's own calls have no events
            labels[at].append(moment.label)
    return dict(labels)


def _spans(segments: Sequence[Segment], start: int, end: int, own: Container[int]) -> Iterator[tuple[int, int]]:
    """Divide a range of segments into steps: each of the `own` alone, and the others together up to a restart."""
    starts = [at for at in range(start, end) if at == start or at in own or at - 1 in own or segments[at].is_start]
    return pairwise([*starts, end])


def _label(labels: Sequence[str]) -> str:
    distinct = [label for label in dict.fromkeys(labels) if label] or ["runs"]
    more = f", and {len(distinct) - MAX_LABELS} more" if len(distinct) > MAX_LABELS else ""
    return printable_line(", ".join(distinct[:MAX_LABELS]) + more)


class _Builder:
    """Makes views, and collects the files and values to which they refer."""

    def __init__(
        self, rows: Sequence[Row], segments: Mapping[str, list[Segment]], sources: Mapping[str, list[str]]
    ) -> None:
        self._segments = segments
        self._sources = sources
        self._told: defaultdict[str, set[int]] = defaultdict(set)
        """For each process, the segments that some row owns."""
        for row in rows:
            for part in row.parts:
                self._told[part.name].update(_own_turns(part.moments, segments.get(part.name, [])))
        self.files: list[SourceFile] = []
        self.values: list[StoredValue] = []
        self._file_indexes: dict[str, int] = {}
        self._value_indexes: dict[int, int] = {}
        """The index in `values` of each value, by its `id`."""
        self._partly_read: dict[int, list[str]] = {}
        """The variables of each state that a reader has not read in full, by its `id`."""

    def view(self, part: Part) -> ProcessView:
        """Return the row's own turns, the time between them, and the time since the process's previous row."""
        segments = self._segments.get(part.name, [])
        own = _own_turns(part.moments, segments)
        until = max(moment.time for moment in part.moments) + SAME_TIME
        end = max(own) + 1 if own else sum(segment.ended <= until for segment in segments)
        first = min(own, default=end)
        since = max((at + 1 for at in self._told[part.name] if at < first), default=0)
        if not own and end:  # if it has not run since its previous row, show where it has stopped
            since = min(since, end - 1)
        steps = []
        for start, stop in _spans(segments, since, end, own):
            label = _label(own[start]) if start in own else "earlier" if start < first else "meanwhile"
            steps.append(self._step(label, start in own, segments, start, stop))
        if not end:
            return ProcessView(part.name, steps, self._state("it has not run yet"))
        last = segments[end - 1]
        has_died = part.died_at is not None and last.began <= part.died_at + SAME_TIME
        note = f"It has died at {part.died_at:.4f} s. These are its variables from before." if has_died else ""
        return ProcessView(part.name, steps, self._state(last.state), note)

    def _step(self, label: str, is_own: bool, segments: Sequence[Segment], start: int, end: int) -> Step:
        merged = segments[start:end]
        places = dict.fromkeys(place for segment in merged for place in segment.lines)
        after = merged[-1].state
        changed, notes = self._changes(segments, start, after)
        if merged[0].is_start:
            verb = "restarts" if start else "starts"
            label = f"{verb}, {label}" if is_own else f"{label}, {verb}"
        prints = [line for segment in merged for line in segment.prints][-MAX_PRINTS:]
        if left_out := sum(segment.printed for segment in merged) - len(prints):
            notes.append(f"Left out: the first {pluralize(left_out, 'printed line')}.")
        return Step(
            label,
            is_own,
            merged[0].began,
            merged[-1].ended,
            [(self._file(name), line) for name, line in places],
            changed,
            [printable_line(truncate_middle(line, MAX_PRINT_LENGTH).replace("\n…\n", " … ")) for line in prints],
            notes,
            self._state(after),
        )

    def _file(self, name: str) -> int:
        if name not in self._file_indexes:
            self._file_indexes[name] = len(self.files)
            self.files.append(SourceFile(printable_line(name), [printable(line) for line in self._sources[name]]))
        return self._file_indexes[name]

    def _state(self, state: Value | str) -> int | str:
        return f"The variables are missing, because {state}." if isinstance(state, str) else self._stored(state)

    def _stored(self, value: Value) -> int:
        if id(value) not in self._value_indexes:
            parts = [
                printable_line(part.text) if part.kind == "scalar" else self._stored(part)
                for part in value.parts.values()
            ]
            summary, keys = printable_line(one_line(value, VALUE_WIDTH)), list(map(printable_line, value.parts))
            self._value_indexes[id(value)] = len(self.values)
            self.values.append(StoredValue(summary, value.kind, value.size, keys, parts))
        return self._value_indexes[id(value)]

    def _changes(
        self, segments: Sequence[Segment], start: int, after: Value | str
    ) -> tuple[list[tuple[str, str, str]], list[str]]:
        """Return the changes from the beginning of a segment to a later state, and sentences on what is missing."""
        if segments[start].is_start:
            return [], ["This is a new process, so all its variables are new."]
        before = segments[start - 1].state
        if isinstance(before, str) or isinstance(after, str):
            return [], [f"The changes are missing, because {after if isinstance(after, str) else before}."]
        found = list(changes(before, after))
        texts = []
        for change in found[:MAX_CHANGES]:
            old, new = change_texts(change, VALUE_WIDTH)
            texts.append((printable_line(change.path), printable_line(old), printable_line(new)))
        notes = [f"Left out: {pluralize(len(found) - MAX_CHANGES, 'more change')}."] if found[MAX_CHANGES:] else []
        if names := dict.fromkeys(self._too_large(before) + self._too_large(after)):
            notes.append(f"Changes may be missing, because only a part was read of {printable_line(', '.join(names))}.")
        return texts, notes

    def _too_large(self, state: Value) -> list[str]:
        if id(state) not in self._partly_read:
            self._partly_read[id(state)] = [name for name, part in state.parts.items() if not is_complete(part)]
        return self._partly_read[id(state)]
