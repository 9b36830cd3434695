"""Recognise the protocol by which a group of replicas agrees, although a solution names its methods freely.

Replicas that agree send each request to all others. A primary and its backup also belong to one group, but they talk
in pairs. So a cluster has such a protocol if one of its servers regularly broadcasts within its group.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from labs.story.call_lists import group_by
from labs.story.call_outcomes import SIMULTANEOUS_SECONDS, Call
from labs.story.server_groups import stem
from labs.traces.events import HARNESS, Event

MIN_BROADCAST_SHARE: Final = 1 / 3
"""A server broadcasts a method if at least this share of its calls continue a broadcast.

In the smallest group, of three, a broadcast has two calls, so every second call continues one. The limit is lower than
a half because retries go to single servers.
"""


def agreement_methods(calls: Sequence[Call], events: Sequence[Event]) -> set[str]:
    """If the servers of a group broadcast to each other, return the methods that are used only within groups."""
    inside = [call for call in calls if stem(call.src) == stem(call.dst)]
    by_caller_and_method = group_by(inside, lambda call: (call.src, call.method))
    if not any(_are_broadcasts(same, events) for same in by_caller_and_method.values()):
        return set()
    outside = [call for call in calls if stem(call.src) != stem(call.dst) and call.src != HARNESS]
    return {call.method for call in inside} - {call.method for call in outside}


def _are_broadcasts(calls: Sequence[Call], events: Sequence[Event]) -> bool:
    """Whether a server broadcasts a method. `calls` are all its calls of that method."""
    continued = sum(_continues_broadcast(first, second, events) for first, second in pairwise(calls))
    return continued / len(calls) >= MIN_BROADCAST_SHARE


def _continues_broadcast(first: Call, second: Call, events: Sequence[Event]) -> bool:
    """Whether two calls go to different servers at once, or an equal one follows as soon as the first has ended.

    The second form is a solution that asks its peers in a plain loop.
    """
    if first.dst == second.dst:
        return False
    if first.identity != second.identity:
        return second.request.t <= first.request.t + SIMULTANEOUS_SECONDS
    end_of_first = first.failure or events[first.returned_at or first.sent_at]
    return second.request.t <= end_of_first.t + SIMULTANEOUS_SECONDS
