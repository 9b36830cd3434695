"""Evidence of a wrong view: the Pings from which the view service has computed it.

A view service knows only which servers ping it, and with which view number. So the story has the last Ping of each
server before the view in dispute first appeared in a reply, each different Ping since then, and the last restart.
The Pings may come from real servers, or from the test, which plays them.
"""

from collections.abc import Sequence
from itertools import groupby, pairwise
from typing import Final

from labs.story.call_lists import group_by, in_order, last_of_each, without_none
from labs.story.call_outcomes import Call
from labs.story.relevance import numbers_named
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content
from labs.traces.events import HARNESS

MAX_PINGS: Final = 6
"""A story has at most this many Pings from before a wrong view, and as many from after it."""


def pings_around_view(run: TraceIndex) -> list[Call]:
    """Return the Pings that explain the view in dispute."""
    calls = [call for call in run.calls if call.dst == run.subject.asked]
    pings = [call for call in calls if call.src in run.servers or call.speaker != call.src]
    appeared_at = _first_appearance(run, calls)
    before = _last_of_each_server([call for call in pings if call.sent_at < appeared_at])
    since = _different_pings([call for call in pings if call.sent_at >= appeared_at])
    chosen = [*before, *since]
    return [*chosen, *_answered_otherwise(pings, chosen), *without_none(_last_played_restart(pings))]


def _first_appearance(run: TraceIndex, calls: Sequence[Call]) -> int:
    """Return the index of the first call whose reply has the view in dispute, or else that of the failure."""
    for call in calls:
        if call.reply and run.subject.view in numbers_named(content(call.reply), "view"):
            return call.sent_at
    return run.focus.end


def _last_of_each_server(pings: Sequence[Call]) -> list[Call]:
    """Return each server's last Ping. They show who was alive, and who had acknowledged the view before.

    Example:
        + the test → vs-1: Ping("pb-1", 1), 8 times → View(1, "pb-1", "")
          the test → vs-1: Ping("pb-1", 1) → View(2, "pb-1", "")
          vs-1 answers the test's GetView() with View(2, "pb-1", "")
    """
    return last_of_each(pings, lambda call: call.speaker)[-MAX_PINGS:]


def _different_pings(pings: Sequence[Call]) -> list[Call]:
    """Return the last of each run of equal Pings of a server. They show why the view should have changed or stayed.

    Example:
          the test → vs-1: Ping("pb-2", 0) → View(2, "pb-1", "pb-2")
        + the test → vs-1: Ping("pb-1", 2), 16 times → View(2, "pb-1", "pb-2")
        + the test → vs-1: Ping("pb-2", 2) → View(2, "pb-1", "pb-2")
          vs-1 answers the test's GetView() with View(2, "pb-1", "pb-2")
    """
    different = []
    for of_server in group_by(pings, lambda call: call.speaker).values():
        for _, equal in groupby(of_server, key=lambda call: call.identity):
            *_, last = equal
            different.append(last)
    return in_order(different)[-MAX_PINGS:]


def _answered_otherwise(pings: Sequence[Call], chosen: Sequence[Call]) -> list[Call]:
    """Return each Ping that a `chosen` one repeats, if it got another reply. The request alone does not explain that.

    Example:
        + the test → vs-1: Ping("pb-1", 0) → View(1, "pb-1", "")
          the test → vs-1: Ping("pb-1", 0) → View(1, "", "")
    """
    found = []
    for of_server in group_by(pings, lambda call: call.speaker).values():
        for earlier, later in pairwise(of_server):
            is_repeated = later in chosen and later.identity == earlier.identity
            if is_repeated and earlier.reply and later.reply and earlier.reply.body != later.reply.body:
                found.append(earlier)
    return found


def _last_played_restart(pings: Sequence[Call]) -> Call | None:
    """Return the last Ping with which the test has played a restart: number 0, after a higher number.

    No real server has restarted, so the story has no line of a fault for it. Its effect may show many views later.

    Example:
        + the test → vs-1: Ping("pb-1", 0) → View(3, "pb-2", "")
          the test → vs-1: Ping("pb-1", 4), 2 times → View(4, "pb-2", "pb-1")
          vs-1 answers the test's GetView() with View(5, "pb-2", "")
    """
    previous_numbers: dict[str, int] = {}
    restart = None
    for call in pings:
        number = max(numbers_named(content(call.request), "view"), default=0)
        if call.src == HARNESS and number == 0 and previous_numbers.get(call.speaker, 0) > 0:
            restart = call
        previous_numbers[call.speaker] = number
    return restart
