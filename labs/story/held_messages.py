"""Evidence of the test's plan: the messages that it has held back or repeated on purpose, and their arrival.

Each of them is in the story, whatever it is about. A trap or a link may hold hundreds, such as all Pings of ten
seconds. So if a caller has more than a few that no other rule has chosen, these share two lines: one for their sending,
and one for their arrival.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from labs.story.abbreviate_messages import FULL
from labs.story.call_lists import group_by
from labs.story.call_outcomes import SIMULTANEOUS_SECONDS, Call
from labs.story.lines import DeliveryStatus, Line, MessagePath
from labs.story.message_text import message_text
from labs.story.server_groups import format_links, format_names
from labs.story.short_labels import without_names
from labs.story.trace_index import TraceIndex

MAX_SINGLE_MESSAGES: Final = 2
"""Up to this many held messages of one caller are written out. A broadcast counts as one."""
MAX_SUMMARISED_LENGTH: Final = 60
"""A request in a line that counts messages is shortened to about this many characters."""


class _Held(NamedTuple):
    """A request, a reply or a copy that the test has held back."""

    call: Call
    name: str
    src: str
    dst: str
    sent_at: int
    arrived_at: int | None


def few_held_calls(run: TraceIndex, chosen: Collection[Call]) -> list[Call]:
    """Return the held or repeated calls that are not `chosen` yet, of each caller that has only a few.

    Example:
        + pb-1 → pb-2: Forward("b", "other") → held back
          pb-1: killed
        + pb-1's Forward of 1.0030 s arrives at pb-2 → Done()
    """
    few = []
    for calls in _by_caller(run, chosen):
        if _count_messages(calls) <= MAX_SINGLE_MESSAGES:
            few += calls
    return few


def _by_caller(run: TraceIndex, left_out: Collection[Call]) -> list[list[Call]]:
    trapped = [call for call in run.calls if (call.held or call.is_copied) and call not in left_out]
    return list(group_by(trapped, lambda call: call.src_group).values())


def _count_messages(calls: Sequence[Call]) -> int:
    """Count a broadcast once, but each retry again."""
    return len(calls) - sum(_are_one_broadcast(first, second) for first, second in pairwise(calls))


def _are_one_broadcast(first: Call, second: Call) -> bool:
    is_at_once = second.request.t <= first.request.t + SIMULTANEOUS_SECONDS
    return is_at_once and first.identity == second.identity and first.dst != second.dst


def many_held_lines(run: TraceIndex, shown: Collection[Call]) -> list[Line]:
    """Return the lines that count all held or repeated calls which are not `shown` yet.

    Example:
        + px-2 → px-1: Accept (10 times), Decide (2 times) until 0.4000 s → held back
          the test → px-1: Min() → Number(10)
        + 12 held messages from px-2 arrive at px-1
    """
    lines = []
    for calls in _by_caller(run, shown):
        held = [_held_message(call) for call in calls if call.held]
        if held:
            lines.append(_sending(run, held))
        if arrived := [each for each in held if each.arrived_at]:
            lines.append(_arrival(run, arrived, _held_ones(len(arrived), len(held))))
        if copies := [_copy(call) for call in calls if call.is_copied and call.arrived_at]:
            noun = "copies" if len(copies) > 1 else "a copy"
            lines.append(_arrival(run, copies, f"{noun} of {_contents(run, copies)}"))
    return lines


def _held_message(call: Call) -> _Held:
    if call.held == "reply":
        name = f"{call.method} reply"
        return _Held(call, name, call.dst, call.src, call.replied_at or call.sent_at, call.returned_at)
    return _Held(call, call.method, call.src, call.dst, call.sent_at, min(call.arrived_at, default=None))


def _copy(call: Call) -> _Held:
    return _Held(call, call.method, call.src, call.dst, call.sent_at, call.arrived_at[-1])


def _sending(run: TraceIndex, held: Sequence[_Held]) -> Line:
    moments = [each.sent_at for each in held]
    lost = sum(each.call.lost == each.call.held for each in held)
    outcome = "held back"
    if lost:
        outcome = "dropped by the test" if lost == len(held) else f"held back, {lost} of them dropped"
    contents = _contents(run, held)
    text = f"{format_links([(each.src, each.dst) for each in held])}: {contents}{_until(run, moments)} → {outcome}"
    label = f"{without_names(contents)} → {outcome}"
    return _line(run, held, min(moments), text, label, "lost" if lost == len(held) else "held")


def _held_ones(arrived: int, held: int) -> str:
    if held == 1:
        return "the held message"
    return f"{held} held messages" if arrived == held else f"{arrived} of {held} held messages"


def _arrival(run: TraceIndex, arrived: Sequence[_Held], what: str) -> Line:
    moments = [each.arrived_at for each in arrived if each.arrived_at]
    verb = "arrive" if len(arrived) > 1 else "arrives"
    senders = format_names(sorted({each.src for each in arrived}))
    receivers = format_names(sorted({each.dst for each in arrived}))
    text = f"{what} from {senders} {verb} at {receivers}{_until(run, moments)}"
    return _line(run, arrived, min(moments), text, f"{without_names(what)} {verb}", "late")


def _contents(run: TraceIndex, held: Sequence[_Held]) -> str:
    """Count the messages of each name. If all are the same request, write it out."""
    first = held[0].call
    if all(each.call.identity == first.identity and each.name == first.method for each in held):
        counts = {message_text(run, first, first.request, MAX_SUMMARISED_LENGTH, (), FULL): len(held)}
    else:
        counts = Counter(each.name for each in held)
    return ", ".join(name if count == 1 else f"{name} ({count} times)" for name, count in counts.items())


def _until(run: TraceIndex, moments: Collection[int]) -> str:
    first, last = run.events[min(moments)].t, run.events[max(moments)].t
    return f" until {last:.4f} s" if last > first + SIMULTANEOUS_SECONDS else ""


def _line(run: TraceIndex, held: Sequence[_Held], at: int, text: str, label: str, fate: DeliveryStatus) -> Line:
    """Return a line with an arrow for each sender. If there are several, its `dst` has both ends of all messages."""
    ids = tuple(each.call.request.id for each in held)
    senders, receivers = {each.src for each in held}, {each.dst for each in held}
    line = Line(run.events[at].t, text, ids, "summary", at, label=label, fate=fate, paths=_paths(held, fate))
    if len(senders) > 1:
        return line._replace(dst=tuple(sorted(senders | receivers)))
    return line._replace(src=held[0].src, dst=tuple(sorted(receivers)))


def _paths(held: Sequence[_Held], fate: DeliveryStatus) -> tuple[MessagePath, ...]:
    """Return a path for each link. If the test has dropped all held messages on a link, these are lost."""
    paths = []
    for (src, dst), on_link in group_by(held, lambda each: (each.src, each.dst)).items():
        are_dropped = fate == "held" and all(each.call.lost == each.call.held for each in on_link)
        paths.append(MessagePath(src, dst, "lost" if are_dropped else fate))
    return tuple(paths)
