"""Order exchanges so that a few lines say as much as possible: each kind once, before any kind comes twice."""

from collections.abc import Callable, Hashable, Iterable
from functools import partial

from labs.story.exchanges import Exchange, played_server
from labs.story.shortening import is_status, parts_of
from labs.story.slicing import Slice
from labs.story.topics import numbers_named
from labs.traces.events import HARNESS
from labs.traces.wording import NamedMessage, content, is_below


def varied(run: Slice, exchanges: Iterable[Exchange]) -> list[Exchange]:
    """Return the newest exchange of each kind, and then the others, newest first. Leave out mere repetitions."""
    # Of several exchanges that say the same, keep the first one if they were answered, and the last one if not.
    preferred_first = sorted(exchanges, key=lambda each: each.request.t if each.replies else -each.until)
    distinct = one_each(preferred_first, partial(_information, run))
    newest_first = sorted(distinct, key=lambda each: -each.last_event)
    newest_of_each_kind = one_each(newest_first, partial(_kind, run))
    return list(dict.fromkeys(newest_of_each_kind + newest_first))


def kinds(run: Slice, exchanges: Iterable[Exchange]) -> list[Exchange]:
    """Return only the newest exchange of each kind."""
    return one_each(varied(run, exchanges), partial(_kind, run))


def one_each(exchanges: Iterable[Exchange], key: Callable[[Exchange], Hashable]) -> list[Exchange]:
    """Return the first exchange for each key."""
    first: dict[Hashable, Exchange] = {}
    for exchange in exchanges:
        first.setdefault(key(exchange), exchange)
    return list(first.values())


def _kind(run: Slice, exchange: Exchange) -> Hashable:
    """Return a value that is equal for exchanges of the same kind.

    It has the sender, the method, the values in dispute, whether the replies said yes or no, and whether the exchange
    was unusual. All clerks count as one sender. If the test sends requests in place of the servers, the first field of
    a request names the sender.
    """
    request, values = exchange.request, run.values_in(exchange)
    if is_below(request):
        return run.groups.party(request.src), values
    sender = "" if run.is_of_a_clerk(exchange) else run.groups.party(request.src)
    if request.src == HARNESS and not run.groups.talk:
        fields = list(parts_of(content(request)).values())
        sender = repr(fields[:1])
    return sender, request.method, values, _answers(exchange), run.is_unusual(exchange)


def _information(run: Slice, exchange: Exchange) -> Hashable:
    """Return a value that is equal for exchanges that tell the reader the same."""
    request, kind = exchange.request, _kind(run, exchange)
    if played_server(request):  # the order matters: a second Ping(0) is a restart
        return exchange.index
    if is_below(request):
        return kind, frozenset(numbers_named(content(request), "instance"))
    sender = run.groups.party(request.src)
    if not exchange.replies and not run.is_unusual(exchange):
        return kind, sender
    callees = frozenset(map(run.groups.party, exchange.callees))
    replies = frozenset(repr(reply.body) for reply in exchange.replies)
    return kind, sender, callees, repr(request.body), replies, exchange.calls[0].lives


def _answers(exchange: Exchange) -> frozenset[str]:
    """Return the parts of the replies that say yes or no."""
    answers = set()
    for reply in exchange.replies:
        value = content(reply)
        name = value.name if isinstance(value, NamedMessage) else reply.text
        yes_or_no = [part for part in parts_of(value).values() if is_status(part)]
        answers.add(repr([name, *yes_or_no]))
    return frozenset(answers)
