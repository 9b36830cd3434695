"""Add to each chosen call the equal calls that belong with it: the rest of its broadcast, and its repeats.

The rules of evidence choose single calls. But one Accept says little without the answers of the other replicas, and one
refusal says little if it was repeated 200 times. The added calls mostly share the line of the chosen call.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence

from labs.story.call_lists import group_by, in_order
from labs.story.call_outcomes import Call
from labs.story.trace_index import TraceIndex

CallSeries = Sequence[Call]
"""A call and its repeats."""


def round_of(run: TraceIndex, call: Call) -> list[Call]:
    """Return a call of an agreement with the nearest equal one to each other replica. Any other call stands alone."""
    if not run.is_agreement(call):
        return [call]
    by_distance = sorted(run.equal_to(call), key=lambda other: abs(other.sent_at - call.sent_at))
    return [to_replica[0] for to_replica in group_by(by_distance, lambda other: other.dst).values()]


def with_their_rounds(run: TraceIndex, calls: Sequence[Call]) -> list[Call]:
    """Add the other calls of each broadcast, so that the reader can count the votes.

    If a broadcast was repeated, show each further replica only once.

    Example:
        + sm1-0 → sm1-1: Accept(seq=0, Query(-1)) → Accepted()
          sm1-0 → sm1-2: Accept(seq=0, Query(-1)) → Accepted()
    """
    others: dict[tuple[Hashable, str], Call] = {}
    for call in in_order(calls):
        for other in round_of(run, call):
            others.setdefault((other.identity, other.dst), other)
    return [*calls, *others.values()]


def with_repeats(
    run: TraceIndex, calls: Iterable[Call], exact: Collection[Call], ongoing: Collection[Call]
) -> list[CallSeries]:
    """Return each call with its repeats. Several calls of one series give that series only once."""
    ongoing_requests = {call.identity for call in ongoing}

    def stands_alone(call: Call) -> bool:
        """Whether a call matters as a single event, so that it must not vanish in a count.

        Example:
            - the test → vs-1: GetView(), 6 times → View(0, "", "")
            + the test → vs-1: GetView() → View(0, "", "")
              vs-1 answers the test's GetView() with View(1, "", "")
        """
        if call in exact or call.is_copied or (call.held and _has_arrived(call)):
            return True
        if call.identity in ongoing_requests:  # in a hang, the count is the evidence
            return False
        return run.is_late(call) or (run.is_agreement(call) and not run.focus.is_hang)

    by_first_call = {}
    for call in calls:
        series = [call] if stands_alone(call) else _series_of(run, call, stands_alone)
        by_first_call[series[0]] = series
    return list(by_first_call.values())


def _has_arrived(call: Call) -> bool:
    """Whether the held request or reply has arrived. A series would not show when."""
    return bool(call.arrived_at if call.held == "request" else call.returned_at)


def _series_of(run: TraceIndex, call: Call, stands_alone: Callable[[Call], bool]) -> CallSeries:
    """Return a call with the equal calls to the same server before and after it, as long as they have its outcome."""
    same_link = [other for other in _possible_repeats(run, call) if other.dst == call.dst]
    place = same_link.index(call)
    earlier = _repeats(call, reversed(same_link[:place]), stands_alone)
    later = _repeats(call, same_link[place + 1 :], stands_alone)
    return [*reversed(earlier), call, *later]


def _possible_repeats(run: TraceIndex, call: Call) -> list[Call]:
    """Return the calls that can continue or end a series.

    Usually a different request in between does not end a series. But if the test plays a server, the order of its Pings
    matters: Ping(2) after Ping(0) is no repeat of an earlier Ping(2).

    Example:
          the test → vs-1: Ping("pb-2", 2) → View(2, "pb-1", "pb-2")
          the test → vs-1: Ping("pb-2", 0) → View(2, "pb-1", "pb-2")
        + the test → vs-1: Ping("pb-2", 2), 20 times → View(2, "pb-1", "pb-2")
    """
    is_played = call.speaker != call.src
    if is_played:
        return [other for other in run.by_id.values() if other.speaker == call.speaker]
    return run.equal_to(call)


def _repeats(call: Call, others: Iterable[Call], stands_alone: Callable[[Call], bool]) -> list[Call]:
    """Return the `others` up to the first one that differs from the call, in its request or in its outcome."""
    repeats = []
    for other in others:
        if stands_alone(other) or other.identity != call.identity:
            break
        if other.outcome == call.outcome:
            repeats.append(other)
        elif not other.lost:  # a lost message does not show that anything has changed
            break
    return repeats
