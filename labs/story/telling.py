"""Tell in a few lines how a run came to its failure.

Every line repeats recorded events. Only their choice is a guess:

* The story ends at the failure: a wrong answer, the end of a server, or else the end of the test.
* Lines are chosen one by one, the heaviest first. `relevance` weighs the messages, and `circumstances` the rest.
* When a message is chosen, its causes gain weight, and other messages of its kind lose some.
* The messages of the layer below the lab share one line, unless they stand out.
"""

import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from labs.course import Course
from labs.story.circumstances import circumstances, last_line, roles
from labs.story.exchanges import Exchange
from labs.story.lines import Line, Narrator
from labs.story.relevance import Relevance
from labs.story.subject import Subject, subject_of
from labs.support.text import visible
from labs.traces import events as events_
from labs.traces.events import Event, Header
from labs.traces.naming import named_run
from labs.traces.tables import follow
from labs.traces.wording import is_below

LINES: Final = 26
"""A story has at most this many rows."""
SAME_KIND: Final = 1.5
"""The weight that an exchange loses when another one of its kind is chosen."""
SAME_TOPIC: Final = 0.5
"""The weight that a line loses when another one with its method or topic is chosen."""
ENOUGH: Final = 12
LIGHT: Final = 3.0
"""Once a story has `ENOUGH` rows, lines that weigh less than this are left out."""


class Story(NamedTuple):
    """How a run came to its failure."""

    rows: list[str]
    calls: list[int]
    """The ids of the calls that the rows describe, in order. Of a repeated request, only the first is listed."""
    end: float
    """The time of the failure."""
    lines: Sequence[Line] = ()
    subject: events_.Subject = events_.Subject()
    """What the story is about."""
    servers: frozenset[str] = frozenset()
    """The servers and clerks that take part in it. All others are bystanders."""


def tell(header: Header, events: Sequence[Event], course: Course | None = None) -> list[str]:
    """Return the rows of the story of a failed run."""
    return story_of(header, events, course).rows


def story_of(header: Header, events: Sequence[Event], course: Course | None = None) -> Story:
    """Return the story of a failed run. It has no rows if the run passed, or if the trace lacks messages."""
    verdict = events[-1] if events and events[-1].kind == "verdict" else None
    if verdict is None or not verdict.text or not header.complete:
        return Story([], [], events[-1].t if events else 0.0)
    events = named_run(events, course)
    subject = subject_of(events, verdict)
    end = subject.answer.t if subject.answer is not None else verdict.t
    before = [event for event in events if event.t <= end]
    table = follow(header, before, course)
    relevance = Relevance(before, subject, verdict.text, table)
    topics = [*circumstances(before, subject, end), roles(before, table.roles if table else ())]
    folded = _folded(before)
    lines = _chosen(relevance, topics, subject, last_line(before, subject, end), LINES - len(folded))
    if len(lines) == 1 and subject.answer is None:
        return Story([], [], end)
    return Story(_rows(lines) + folded, sorted({call for line in lines for call in line.calls}), end, lines)


def _chosen(relevance: Relevance, topics: list[list[Line]], subject: Subject, last: Line, room: int) -> list[Line]:
    """Add lines in the order of their importance, until three of them have not fitted."""
    chosen: list[Exchange | Line] = [last]
    lines, misfits = [last], 0
    for candidate, weight in _by_importance(relevance, topics):
        if misfits == 3 or (weight < LIGHT and len(_rows(lines)) >= ENOUGH):
            break
        longer = _worded([*chosen, candidate], relevance, subject)
        if len(_rows(longer)) <= room:
            chosen.append(candidate)
            lines = longer
        else:
            misfits += 1
    roomy = _worded(chosen, relevance, subject, is_roomy=True)
    return roomy if len(_rows(roomy)) <= room else lines


def _by_importance(relevance: Relevance, topics: list[list[Line]]) -> Iterator[tuple[Exchange | Line, float]]:
    """Yield all that may be told, with its weight. Of two that weigh the same, the later one comes first."""
    topic: dict[Exchange | Line, object] = {line: at for at, lines in enumerate(topics) for line in lines}
    topic.update((each, each.request.method) for each in relevance.weights)
    told: Counter[object] = Counter()
    gains: dict[Exchange, float] = {}

    def weight(each: Exchange | Line) -> float:
        loss = SAME_TOPIC * told[topic[each]]
        if isinstance(each, Line):
            return each.weight - 1.5 * loss
        return relevance.weights[each] + gains.get(each, 0) - loss - SAME_KIND * told[relevance.kinds[each]]

    while topic:
        best = max(reversed(topic), key=weight)
        yield best, weight(best)
        told[topic.pop(best)] += 1
        if isinstance(best, Exchange):
            told[relevance.kinds[best]] += 1 + is_below(best.request)
            for cause, gain in relevance.causes(best):
                gains[cause] = max(gain, gains.get(cause, 0))


def _worded(
    chosen: Sequence[Exchange | Line], relevance: Relevance, subject: Subject, is_roomy: bool = False
) -> list[Line]:
    exchanges = sorted((each for each in chosen if isinstance(each, Exchange)), key=lambda each: each.request.id)
    lines = [each for each in reversed(chosen) if isinstance(each, Line)]  # the failure was chosen first
    narrator = Narrator(subject, exchanges, [line.time for line in lines])
    told = [line for each in exchanges for line in narrator.lines(each, relevance.setbacks.get(each), is_roomy)]
    # Sorting keeps this order at equal times: a fault or an arrival, and then the request that it causes.
    return [*sorted([*lines[:-1], *told], key=lambda line: line.time), lines[-1]]


def _rows(lines: Iterable[Line]) -> list[str]:
    return [row for line in lines for row in line.rows()]


def _folded(events: Iterable[Event]) -> list[str]:
    """Return a row that stands for the messages of the layer below, if there are any."""
    counts = Counter(event.method for event in events if event.kind == "request" and is_below(event))
    methods = textwrap.shorten(visible(", ".join(method for method, _ in counts.most_common())), 36, placeholder=" …")
    return [f"{'':11}(the report has {counts.total()} calls of the layer below: {methods})"] if counts else []
