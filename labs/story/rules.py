"""The rules that choose the events of a story. `RULES` at the end has their order.

A story ends with the failing operation, and has the links that are cut at each of its lines. It has nothing of another
cluster. A message that names only another key, shard or instance is left out, unless a rule says why it is a cause.

Each rule offers events, the most important first. First each rule gets its share of the story. Then they take turns,
until the story is full.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby, islice
from typing import Final, NamedTuple

from labs.story import faults, remarks
from labs.story.exchanges import TOGETHER, Exchange
from labs.story.lines import Line
from labs.story.shortening import is_count, is_id, parts_of
from labs.story.slicing import Slice
from labs.story.topics import carried, numbers_named
from labs.story.variety import kinds, one_each, varied
from labs.traces.events import HARNESS, Event
from labs.traces.wording import content, is_below, said, scalars

HASTE: Final = 100
"""A server that repeats a request this often in a second should pause."""
STILL: Final = 2.5
"""A request that is repeated until this many seconds before the end of a hang is still being tried."""
MOST_OTHERS: Final = 6
"""A story has at most this many messages that do not name its subject."""
MOST_OTHER_LOGS: Final = 3

Part = Exchange | list[Line]
"""Something that a story tells as a whole, or not at all."""


def the_episode(run: Slice) -> Sequence[Part]:
    """The message that a sweep has stopped, and the one whose delay or loss decides whether the run fails."""
    calls = [(each, call) for each in run.exchanges for call in each.calls]
    stopped = [(each, call) for each, call in calls if call.is_stopped]
    turning = [each for each, call in calls if call.request.id == run.focus.turning]
    shows_its_end = any(call.is_late for _, call in stopped)
    notes = [[line] for line in remarks.notes(run.events) if line.kind == "note" or not shows_its_end]
    return [*(each for each, _ in stopped), *turning, *notes]


def faults_in_force(run: Slice) -> Sequence[Part]:
    """The servers that are dead or paused at the failure."""
    return [fault.lines for fault in _faults(run) if fault.is_in_force]


def earlier_faults(run: Slice) -> Sequence[Part]:
    """The restarts, the pauses that are over, and the faults of disks."""
    return [fault.lines for fault in _faults(run) if not fault.is_in_force]


def _faults(run: Slice) -> list[faults.Fault]:
    """Return the newest first. In a hang, any server of the cluster may be the one that is missed."""
    servers = run.servers if run.focus.is_hang else run.cast
    return faults.server_faults(run.events, servers | run.named)[::-1]


def roles(run: Slice) -> Sequence[Part]:
    """The owners of the shard. Or else the last role of the server that answered, and the changes of view or leader."""
    if run.owners:
        return [[line] for line in reversed(run.owners[1:] or run.owners)]  # each names the owner before it
    if run.has_all_messages and not run.groups.talk:  # the replies to the test show the roles
        return []
    labels = [role for role in run.roles if role.text and role.server in run.servers]
    labels = [role for role in labels if role.event < len(run.before_the_answer)]
    own = [role for role in labels if role.server == run.answerer][-1:]
    of_arbiters = [role for role in labels if len(run.groups.group(role.server)) == 1]  # such as a view service
    of_leaders = [role for role in labels if role.kind == "leads"]
    return [[line] for line in reversed(remarks.roles(run.events, sorted({*(of_arbiters or of_leaders), *own})))]


def the_failing_operation(run: Slice) -> Sequence[Part]:
    """What the client has sent for the operation, and what the servers did for it. In a crash, the last message."""
    if run.events[-1].kind == "crash":
        return _last_heard(run, run.events[-1].src)
    hasty = [each for each in run.related if _is_hasty(each) and each.request.src in run.named][:1]
    if run.focus.is_hang:
        return [*hasty, *_overdue(run), *_tries(run)[:1], *_going_on(run)[:1]]
    last = [each for each in run.attempts[-1:] if each in run.related]
    return [*hasty, *_for_the_answer(run), *last, *varied(run, filter(run.is_unusual, run.attempts))]


def _last_heard(run: Slice, server: str) -> list[Exchange]:
    heard: dict[Exchange, float] = {}
    for exchange in run.exchanges:
        for call in exchange.calls:
            if call.request.src == server and call.returned:
                heard[exchange] = max(call.returned, call.until)
            elif call.request.dst == server and call.arrived:
                heard[exchange] = max(call.until, *call.arrived)
    return sorted(heard, key=heard.__getitem__)[-1:]


def _is_hasty(exchange: Exchange) -> bool:
    return exchange.request.src != HARNESS and exchange.times >= HASTE * max(exchange.until - exchange.request.t, 1.0)


def _overdue(run: Slice) -> list[Exchange]:
    """Return the last reply that came after its clerk had given up. Prefer one for the failing operation."""
    found = [each for each in run.exchanges if run.is_of_a_clerk(each) and any(call.is_overdue for call in each.calls)]
    attempts = set(run.attempts)
    return ([each for each in found if each in attempts] or found)[-1:]


def _tries(run: Slice) -> list[Exchange]:
    """Return the kinds of the client's requests: first those with the key, and the most frequent of them first."""
    return sorted(kinds(run, run.attempts), key=lambda each: (run.topics[each] == "neither", -each.times))


def _going_on(run: Slice) -> list[Exchange]:
    """Return the requests that servers still repeat at the end, or that still have no reply.

    A poll that gets its replies counts only if the failing client waits for that server.
    """
    waited_for = {name for each in run.attempts if each.replies for name in each.callees} | run.named
    found = []
    for each in (each for each in run.related if each.request.src in run.cast):
        is_repeated = each.times > 1 and each.until >= run.events[-1].t - STILL
        if run.topics[each] == "neither" and each.replies:
            goes_on = is_repeated and each.request.src in waited_for and not is_below(each.request)
        else:
            goes_on = is_repeated or any(not (call.reply or call.failure or call.lost) for call in each.calls)
        if goes_on:
            found.append(each)
    return kinds(run, found)


def _for_the_answer(run: Slice) -> list[Exchange]:
    """Return the last request that the answering server has sent while it prepared the wrong answer.

    A poll counts only if it was sent at once. Otherwise it has just fallen into that time.
    """
    if run.answered_call is None:
        return []
    asked = run.answered_call.arrived[0]
    sent = [each for each in run.related if each.request.src == run.answerer and each.until >= asked]
    sent = [each for each in sent if each.request.method not in run.polls or each.until <= asked + TOGETHER]
    return run.worth_a_line(sent)[-1:]


def disputed_values(run: Slice) -> Iterable[Part]:
    """The proposals or the clients' requests with a value in dispute, and then all other messages with these values."""
    found = varied(run, run.about("value"))
    if run.focus.is_hang and run.attempts:  # the tries have shown the request, but not whether it was agreed on
        tried = {each.request.method for each in run.attempts}
        yield from [each for each in found if each.request.method not in tried][:2]
        return
    for proposal in _proposals(run):
        yield from [proposal, *_earlier_round(run, proposal)]
    of_clients = [each for each in found if each.request.src not in run.groups.servers]
    writers = {each.request.src for each in of_clients}
    yield from [[line] for line in remarks.writes(run.events, run.subject) if writers.isdisjoint(line.dst)][-2:]
    yield from [each for each in of_clients if run.is_unusual(each)][:1]
    yield from one_each(of_clients, run.values_in)
    yield from _between_retries(run, of_clients)
    for exchange in found:
        yield from [exchange, *_earlier_round(run, exchange)]


def _proposals(run: Slice) -> Iterator[Exchange]:
    """For each value of an instance, yield the last request with it before one of another kind has announced it.

    Prefer one that has arrived late.
    """
    requests = [each for each in run.about("value") if each.request.src in run.groups.servers]
    for value in run.subject.values if run.subject.instance is not None else ():
        sent = [each for each in requests if value in carried(each.request, run.subject)]
        for _, proposals in islice(groupby(sent, key=lambda each: each.request.method), 1):
            answered = [each for each in proposals if each.replies]
            late = [each for each in answered if any(call.arrives_late for call in each.calls)]
            yield from (late or answered)[-1:]


def _between_retries(run: Slice, requests: Sequence[Exchange]) -> list[Exchange]:
    """Return the last message about another shard that names a client, between two tries of its disputed request.

    Such a message carries a table of executed requests, which decides what becomes of the retry.
    """
    retried = next((each for each in requests if any(call.lost == "reply" for call in each.calls)), None)
    if retried is None:
        return []
    last_try = max(each.until for each in requests if each.request.src == retried.request.src)
    ids = [str(value) for _, value in scalars(content(retried.request)) if is_id(value)]
    moves = [each for each in run.about("other") if each.replies and retried.request.t < each.request.t < last_try]
    moves = [each for each in run.worth_a_line(moves) if numbers_named(content(each.request), "shard")]
    return [each for each in moves if any(one in said(content(each.request)) for one in ids)][-1:]


def _earlier_round(run: Slice, exchange: Exchange) -> list[Exchange]:
    """Return the sender's previous request of another kind, if it has the same number: the phase 1 of a ballot."""
    request = exchange.request
    if request.src not in run.groups.servers or is_below(request) or run.subject.key:
        return []
    for each in reversed(run.related):
        other = each.request
        if other.src == request.src and other.t < request.t and other.method != request.method:
            is_same_round = _numbers(other) & _numbers(request) and other.method not in run.polls
            return [each] if is_same_round and each.replies else []
    return []


def _numbers(message: Event) -> set[tuple[str, int]]:
    body = content(message)
    fields = parts_of(body[0] if isinstance(body, list) and len(body) == 1 else body)
    return {(str(name).lower(), value) for name, value in fields.items() if is_count(value) and value > 0}


def copies_of_the_data(run: Slice) -> Sequence[Part]:
    """The messages between servers that move the key's data without a value in dispute, or to another group."""
    found = [each for each in run.worth_a_line(run.about("data")) if each.request.src in run.groups.servers]
    if run.subject.shard is not None:
        found += [each for each in run.worth_a_line(run.about("value")) if _is_a_handover(run, each)]
    return varied(run, (each for each in found if each.replies))


def the_subject(run: Slice) -> Sequence[Part]:
    """The messages that name the shard, instance or view, and one or two that have the key with another value.

    Those without a reply come last. For a shard, so do a Move and the messages inside a group.
    """
    numbered = varied(run, run.worth_a_line(run.about("number")))
    numbered.sort(
        key=lambda each: not each.replies or (run.subject.shard is not None and not _is_a_handover(run, each))
    )
    keyed = [] if run.focus.is_hang else varied(run, run.worth_a_line(run.about("key")))
    unusual = [each for each in keyed if run.is_unusual(each)]
    return [*unusual[:1], *numbered, *keyed[:1]]


def _is_a_handover(run: Slice, exchange: Exchange) -> bool:
    sender = exchange.request.src
    return sender in run.groups.servers and run.groups.group(sender).isdisjoint(exchange.callees)


def what_did_not_happen(run: Slice) -> Sequence[Part]:
    """In a hang, the requests that have stopped. Otherwise, the writes that never reached the server that answered."""
    if not run.has_all_messages:
        return []
    if run.focus.is_hang:
        return [[line] for line in remarks.silence(run.events, run.cast)]
    return [[line] for line in remarks.missing(run.events, run.focus, run.answerer)] if run.answerer else []


def more_tries(run: Slice) -> Sequence[Part]:
    """In a hang, what else the client and the servers keep sending."""
    return [*_tries(run), *_going_on(run)] if run.focus.is_hang else []


def other_messages(run: Slice) -> Sequence[Part]:
    """A few messages without a topic between the story's servers, such as a transfer that lacks the key.

    Routine ones count only if they are unusual, or the first of a server that has restarted. If no server calls another
    one, the test's own requests are all there is.
    """
    found = run.worth_a_line(run.about("neither"))
    if not run.groups.talk:
        return varied(run, found)
    changes = [] if run.owners else [each for each in found if each.is_a_change]
    found = [each for each in found if each.request.src in run.cast and not run.cast.isdisjoint(each.callees)]
    if run.subject.key:  # then requests to a whole group are agreements on other operations
        agreements = {each.request.method for each in run.exchanges if len(each.calls) > 1}
        found = [each for each in found if each.request.method not in agreements]
    unusual = varied(run, filter(run.is_unusual, found))[:2]
    restarted = [each for each in found if each.calls[0].lives[0] > 1 and each.replies]
    first_words = one_each(restarted, lambda each: (each.request.src, each.calls[0].lives[0]))[-1:]
    others = [each for each in found if each.request.method not in run.routine]
    slow = [] if run.subject.key else _slow_change(run)
    return [*slow, *unusual, *first_words, *varied(run, [*others, *changes])][:MOST_OTHERS]


def _slow_change(run: Slice) -> list[Exchange]:
    """Return the last change of the test that took long, such as a Join, and what its clerk has tried for it."""
    slow = [each for each in run.related if each.is_a_change and each.calls[0].returns_late]
    for change in [each for each in slow if each.request.dst not in run.groups.servers][-1:]:
        call = change.calls[0]
        sent = [each for each in run.exchanges if each.request.src == call.request.dst and run.is_of_a_clerk(each)]
        if tries := [each for each in sent if call.request.t <= each.request.t <= call.returned]:
            return [change, *varied(run, tries)[:3]]
    return []


def logs(run: Slice) -> Sequence[Part]:
    """What the servers wrote about the subject, and then the last lines of those that the failure names.

    If the trace lacks messages, the logs of all servers stand in for them.
    """
    roles_at = {(role.server, run.events[role.event].t) for role in run.roles}
    servers = run.cast | run.named if run.has_all_messages else run.servers | run.named
    lines = {line.text.partition(" ")[2]: line for line in remarks.logs(run.before_the_answer, servers)}
    newest_first = sorted(lines.values(), key=lambda line: -line.event)
    topics = [(remarks.topic_of_log(line.text, run.subject), line) for line in newest_first]
    named = [line for topic, line in topics if topic in ("value", "number")]
    others = [line for topic, line in topics if topic == "neither"]
    if run.has_all_messages:
        others = [line for line in others if line.dst[0] in (run.named & run.servers or run.cast)][:MOST_OTHER_LOGS]
    last_words = {line.dst: line for line in reversed(others)}.values()
    return [[line] for line in (*named, *last_words, *others) if (line.dst[0], line.time) not in roles_at]


class Rule(NamedTuple):
    """A rule, and how many of its parts it gets before the next rule's turn."""

    offer: Callable[[Slice], Iterable[Part]]
    share: int


RULES: Final = (
    Rule(the_episode, 3),
    Rule(faults_in_force, 3),
    Rule(roles, 3),
    Rule(earlier_faults, 2),
    Rule(the_failing_operation, 3),
    Rule(copies_of_the_data, 1),
    Rule(disputed_values, 4),
    Rule(the_subject, 3),
    Rule(what_did_not_happen, 1),
    Rule(more_tries, 2),
    Rule(other_messages, 2),
    Rule(logs, 1),
)
