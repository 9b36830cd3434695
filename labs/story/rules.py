"""The rules that choose the events of a story. `RULES` at the end has their order.

Whatever the rules choose, a story ends with the failing operation, and shows which links are cut at each of its lines.
It leaves out other clusters. It also leaves out messages that name only another key, shard or instance, unless a rule
has a special reason to show one.

Each rule is a function that offers parts for the story, the most important first. In the first round, each rule adds
as many parts as its `share` in `RULES` allows. Then the rules add one part each in turn, until the story is full.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from labs.story import faults, remarks
from labs.story.exchanges import TOGETHER, Exchange
from labs.story.lines import Line
from labs.story.shortening import is_count, is_id, parts_of
from labs.story.slicing import Slice
from labs.story.topics import carried, numbers_named
from labs.story.variety import kinds, one_each, varied
from labs.traces.events import HARNESS, Event
from labs.traces.wording import content, format_value, is_below, scalars

HASTE: Final = 100
"""A server that repeats a request this often in a second is hasty: it should pause between its tries."""
RECENT_SECONDS: Final = 2.5
"""A repeated request counts as still going on if it was last seen within this many seconds of the end of a hang."""
MOST_OTHERS: Final = 6
"""A story has at most this many messages that do not name its subject."""
MOST_OTHER_LOGS: Final = 3
"""If the trace has all messages, a story has at most this many lines of logs that do not name its subject."""

Part = Exchange | list[Line]
"""Something that a story tells as a whole, or not at all."""


def the_episode(run: Slice) -> Sequence[Part]:
    """The message that a sweep has stopped, and the message whose delay or loss decides whether the run fails.

    The rule also offers the notes about a gap in the trace, and the note that the episode's fault has ended. It omits
    the note about the fault if the stopped message arrives late, because that arrival already shows the fault's end.
    """
    stopped: list[Exchange] = []
    turning: list[Exchange] = []
    shows_end_of_fault = False
    for exchange in run.exchanges:
        for call in exchange.calls:
            if call.is_stopped:
                stopped.append(exchange)
            if call.is_stopped and call.is_late:
                shows_end_of_fault = True
            if call.request.id == run.focus.turning:
                turning.append(exchange)
    notes = list(remarks.notes(run.events))
    if shows_end_of_fault:
        notes = [line for line in notes if line.kind == "note"]  # the line about the fault's end has another kind
    note_parts = [[line] for line in notes]
    return [*stopped, *turning, *note_parts]


def faults_in_force(run: Slice) -> Sequence[Part]:
    """The servers that are dead or paused at the failure."""
    return [fault.lines for fault in _faults(run) if fault.is_in_force]


def earlier_faults(run: Slice) -> Sequence[Part]:
    """The restarts, the pauses that are over, and the faults of disks."""
    return [fault.lines for fault in _faults(run) if not fault.is_in_force]


def _faults(run: Slice) -> list[faults.Fault]:
    """Return the faults of the story's servers, newest first.

    In a hang, include all servers of the cluster, because the story's servers may be waiting for any of them.
    """
    servers = run.servers if run.focus.is_hang else run.cast
    return faults.server_faults(run.events, servers | run.named)[::-1]


def roles(run: Slice) -> Sequence[Part]:
    """The groups that have owned the subject's shard.

    If there are none: the changes of view or leader, and the last role of the server that gave the wrong answer.
    """
    if run.owners:
        # Each line also names the previous owner, so the first line is only needed if there is no other.
        owners = run.owners[1:] or run.owners
        return [[line] for line in reversed(owners)]
    if run.has_all_messages and not run.groups.talk:  # the replies to the test show the roles
        return []
    # Each item of `run.roles` says that a server takes on a new role at some event.
    changes = [role for role in run.roles if role.text and role.server in run.servers]
    changes = [role for role in changes if role.event < len(run.before_the_answer)]
    last_of_answerer = [role for role in changes if role.server == run.answerer][-1:]
    of_single_servers = [role for role in changes if len(run.groups.group(role.server)) == 1]  # such as a view service
    of_leaders = [role for role in changes if role.kind == "leads"]
    of_view_or_leader = of_single_servers or of_leaders
    lines = remarks.roles(run.events, sorted(set(of_view_or_leader + last_of_answerer)))
    return [[line] for line in reversed(lines)]


def the_failing_operation(run: Slice) -> Sequence[Part]:
    """The requests that the client and the servers have sent for the failing operation.

    If a server has crashed: the last message that reached it.
    """
    if run.events[-1].kind == "crash":
        return _last_heard(run, run.events[-1].src)
    hasty = [each for each in run.related if _is_hasty(each) and each.request.src in run.named][:1]
    if run.focus.is_hang:
        return [*hasty, *_overdue(run), *_tries(run)[:1], *_going_on(run)[:1]]
    last = [each for each in run.attempts[-1:] if each in run.related]
    unusual = [each for each in run.attempts if run.is_unusual(each)]
    return [*hasty, *_for_the_answer(run), *last, *varied(run, unusual)]


def _last_heard(run: Slice, server: str) -> list[Exchange]:
    """Return the last exchange in which a request or a reply has reached this server."""
    heard_at: dict[Exchange, float] = {}
    for exchange in run.exchanges:
        for call in exchange.calls:
            if call.request.src == server and call.returned:
                heard_at[exchange] = max(call.returned, call.until)
            elif call.request.dst == server and call.arrived:
                heard_at[exchange] = max(call.until, *call.arrived)
    return sorted(heard_at, key=lambda exchange: heard_at[exchange])[-1:]


def _is_hasty(exchange: Exchange) -> bool:
    seconds = max(exchange.until - exchange.request.t, 1.0)
    return exchange.request.src != HARNESS and exchange.times >= HASTE * seconds


def _overdue(run: Slice) -> list[Exchange]:
    """Return the last exchange whose reply came after its clerk had given up. Prefer one of the failing operation."""
    of_clerks = [each for each in run.exchanges if run.is_of_a_clerk(each)]
    overdue = [each for each in of_clerks if any(call.is_overdue for call in each.calls)]
    attempts = set(run.attempts)
    overdue_attempts = [each for each in overdue if each in attempts]
    return (overdue_attempts or overdue)[-1:]


def _tries(run: Slice) -> list[Exchange]:
    """Return one request of each kind that the client has sent for the failing operation.

    Those that name a key, shard or the like come first. Apart from that, the most frequent come first.
    """
    return sorted(kinds(run, run.attempts), key=lambda each: (_has_no_topic(run, each), -each.times))


def _has_no_topic(run: Slice, exchange: Exchange) -> bool:
    """Whether an exchange names no value in dispute, key, shard or the like. A Ping is an example."""
    return run.topics[exchange] == "neither"


def _going_on(run: Slice) -> list[Exchange]:
    """Return the requests that servers still repeat at the end, or that still have no reply.

    An answered request without a topic, such as a Ping, counts only if the failing client waits for its sender.
    """
    waited_for = set(run.named)
    for attempt in run.attempts:
        if attempt.replies:
            waited_for.update(attempt.callees)
    ongoing = []
    for exchange in run.related:
        if exchange.request.src not in run.cast:
            continue
        is_repeated = exchange.times > 1 and exchange.until >= run.events[-1].t - RECENT_SECONDS
        if _has_no_topic(run, exchange) and exchange.replies:
            goes_on = is_repeated and exchange.request.src in waited_for and not is_below(exchange.request)
        else:
            have_all_calls_ended = all(call.reply or call.failure or call.lost for call in exchange.calls)
            goes_on = is_repeated or not have_all_calls_ended
        if goes_on:
            ongoing.append(exchange)
    return kinds(run, ongoing)


def _for_the_answer(run: Slice) -> list[Exchange]:
    """Return the last request that the answering server has sent while it prepared the wrong answer.

    A periodic request, such as a Ping, counts only if it was sent right after the client's request arrived. A later one
    has nothing to do with the client's request.
    """
    if run.answered_call is None:
        return []
    asked_at = run.answered_call.arrived[0]
    sent = [each for each in run.related if each.request.src == run.answerer and each.until >= asked_at]
    sent = [each for each in sent if each.request.method not in run.polls or each.until <= asked_at + TOGETHER]
    return run.worth_a_line(sent)[-1:]


def disputed_values(run: Slice) -> Iterable[Part]:
    """The messages that contain a value in dispute. Proposals and the clients' requests come first."""
    with_value = varied(run, run.about("value"))
    if run.focus.is_hang and run.attempts:
        # Other rules already show the client's own requests. So offer only messages with other methods, such as those
        # with which the servers try to agree on the value.
        tried = {each.request.method for each in run.attempts}
        with_other_method = [each for each in with_value if each.request.method not in tried]
        yield from with_other_method[:2]
        return
    for proposal in _proposals(run):
        yield proposal
        yield from _earlier_round(run, proposal)
    of_clients = [each for each in with_value if each.request.src not in run.groups.servers]
    clients_with_messages = {each.request.src for each in of_clients}
    writes = remarks.writes(run.events, run.subject)  # in these lines, `dst` holds the client that wrote
    writes_without_messages = [line for line in writes if clients_with_messages.isdisjoint(line.dst)]
    for line in writes_without_messages[-2:]:
        yield [line]
    unusual = [each for each in of_clients if run.is_unusual(each)]
    yield from unusual[:1]
    yield from one_each(of_clients, run.values_in)
    yield from _between_retries(run, of_clients)
    for exchange in with_value:
        yield exchange
        yield from _earlier_round(run, exchange)


def _proposals(run: Slice) -> Iterator[Exchange]:
    """For each disputed value of an instance, yield the last answered request that proposes it.

    If some of these requests were slow, held back or overtaken, choose among those only.

    Solutions name their methods freely. So the method of the first request with the value is taken to be the one that
    proposes, such as Accept. The proposals end when another method carries the value, such as Decided.
    """
    if run.subject.instance is None:
        return
    requests = [each for each in run.about("value") if each.request.src in run.groups.servers]
    for value in run.subject.values:
        sent = [each for each in requests if value in carried(each.request, run.subject)]
        answered = []
        for exchange in sent:
            if exchange.request.method != sent[0].request.method:
                break
            if exchange.replies:
                answered.append(exchange)
        delayed = [each for each in answered if any(call.arrives_late for call in each.calls)]
        yield from (delayed or answered)[-1:]


def _between_retries(run: Slice, requests: Sequence[Exchange]) -> list[Exchange]:
    """Return the last message that moves another shard while a client retries a request whose reply was lost.

    The message must contain an id from the client's request. Then it carries a table of executed requests, which
    decides whether the retry is executed again.
    """
    with_lost_reply = [each for each in requests if any(call.lost == "reply" for call in each.calls)]
    if not with_lost_reply:
        return []
    retried = with_lost_reply[0]
    last_try = max(each.until for each in requests if each.request.src == retried.request.src)
    ids = [str(value) for _, value in scalars(content(retried.request)) if is_id(value)]
    moves = [each for each in run.about("other") if each.replies and retried.request.t < each.request.t < last_try]
    moves = [each for each in run.worth_a_line(moves) if numbers_named(content(each.request), "shard")]
    for move in reversed(moves):
        text = format_value(content(move.request))
        if any(client_id in text for client_id in ids):
            return [move]
    return []


def _earlier_round(run: Slice, exchange: Exchange) -> list[Exchange]:
    """Return the request that has prepared this one, such as the Prepare before an Accept, if there is one.

    That is the sender's previous request with another method. It must have a reply, and share a number with this
    request, such as the ballot.
    """
    request = exchange.request
    if request.src not in run.groups.servers or is_below(request) or run.subject.key:
        return []
    for earlier in reversed(run.related):
        other = earlier.request
        if other.src == request.src and other.t < request.t and other.method != request.method:
            is_same_round = _numbers(other) & _numbers(request) and other.method not in run.polls
            return [earlier] if is_same_round and earlier.replies else []
    return []


def _numbers(message: Event) -> set[tuple[str, int]]:
    """Return the positive numbers of a message, each with the name of its field."""
    body = content(message)
    fields = parts_of(body[0] if isinstance(body, list) and len(body) == 1 else body)
    return {(str(name).lower(), value) for name, value in fields.items() if is_count(value) and value > 0}


def copies_of_the_data(run: Slice) -> Sequence[Part]:
    """The messages between servers that copy the key's data but lack the values in dispute.

    Also the messages that hand a value in dispute to another group.
    """
    copies = [each for each in run.worth_a_line(run.about("data")) if each.request.src in run.groups.servers]
    if run.subject.shard is not None:
        copies += [each for each in run.worth_a_line(run.about("value")) if _is_a_handover(run, each)]
    return varied(run, (each for each in copies if each.replies))


def the_subject(run: Slice) -> Sequence[Part]:
    """The messages that name the shard, instance or view, and one or two that have the key with another value.

    The messages that name the shard, instance or view are sorted: those with a reply come first. If the subject has a
    shard, a message must also go from a server to another group to come first. A Move, for example, does not.
    """

    def comes_last(exchange: Exchange) -> bool:
        if not exchange.replies:
            return True
        return run.subject.shard is not None and not _is_a_handover(run, exchange)

    numbered = sorted(varied(run, run.worth_a_line(run.about("number"))), key=comes_last)
    keyed = [] if run.focus.is_hang else varied(run, run.worth_a_line(run.about("key")))
    unusual = [each for each in keyed if run.is_unusual(each)]
    return [*unusual[:1], *numbered, *keyed[:1]]


def _is_a_handover(run: Slice, exchange: Exchange) -> bool:
    """Whether a server has sent the request to another group."""
    sender = exchange.request.src
    return sender in run.groups.servers and run.groups.group(sender).isdisjoint(exchange.callees)


def what_did_not_happen(run: Slice) -> Sequence[Part]:
    """In a hang, the requests that have stopped. Otherwise, the writes that never reached the server that answered."""
    if not run.has_all_messages:
        return []
    if run.focus.is_hang:
        return [[line] for line in remarks.silence(run.events, run.cast)]
    if not run.answerer:
        return []
    return [[line] for line in remarks.missing(run.events, run.focus, run.answerer)]


def more_tries(run: Slice) -> Sequence[Part]:
    """In a hang, what else the client and the servers keep sending."""
    return [*_tries(run), *_going_on(run)] if run.focus.is_hang else []


def other_messages(run: Slice) -> Sequence[Part]:
    """A few messages without a topic between the story's servers, such as a transfer that lacks the key.

    A routine message, such as a heartbeat, counts only if it is unusual, or if it is the first of a server that has
    restarted. If no server calls another one, offer the test's own requests, because there is nothing else to show.
    """
    candidates = run.worth_a_line(run.about("neither"))
    if not run.groups.talk:
        return varied(run, candidates)
    changes = [] if run.owners else [each for each in candidates if each.is_a_change]
    candidates = [each for each in candidates if each.request.src in run.cast and not run.cast.isdisjoint(each.callees)]
    if run.subject.key:  # then requests to a whole group are agreements on other operations
        agreements = {each.request.method for each in run.exchanges if len(each.calls) > 1}
        candidates = [each for each in candidates if each.request.method not in agreements]
    unusual = varied(run, [each for each in candidates if run.is_unusual(each)])
    of_restarted = [each for each in candidates if _starts_of_sender(each) > 1 and each.replies]
    first_after_restart = one_each(of_restarted, lambda each: (each.request.src, _starts_of_sender(each)))
    others = [each for each in candidates if each.request.method not in run.routine]
    slow = [] if run.subject.key else _slow_change(run)
    parts = slow + unusual[:2] + first_after_restart[-1:] + varied(run, others + changes)
    return parts[:MOST_OTHERS]


def _starts_of_sender(exchange: Exchange) -> int:
    """Return how often the sender had been started when it sent the request. More than 1 means a restart."""
    starts, _ = exchange.calls[0].lives
    return starts


def _slow_change(run: Slice) -> list[Exchange]:
    """Return the test's last slow request for a change, such as a Join, and the requests that its clerk sent for it."""
    slow = [each for each in run.related if each.is_a_change and each.calls[0].returns_late]
    through_a_clerk = [each for each in slow if each.request.dst not in run.groups.servers]
    if not through_a_clerk:
        return []
    change = through_a_clerk[-1]
    call = change.calls[0]
    sent = [each for each in run.exchanges if each.request.src == call.request.dst and run.is_of_a_clerk(each)]
    tries = [each for each in sent if call.request.t <= each.request.t <= call.returned]
    return [change, *varied(run, tries)[:3]] if tries else []


def logs(run: Slice) -> Sequence[Part]:
    """The log entries about the subject, and then the last entries of the servers that the failure names.

    If the trace lacks messages, use the logs of all servers instead of the missing messages.
    """
    roles_at = {(role.server, run.events[role.event].t) for role in run.roles}
    servers = run.cast if run.has_all_messages else run.servers
    last_by_text: dict[str, Line] = {}
    for line in remarks.logs(run.before_the_answer, servers | run.named):
        _server, _, text = line.text.partition(" ")
        last_by_text[text] = line
    newest_first = sorted(last_by_text.values(), key=lambda line: -line.event)
    topics = [(remarks.topic_of_log(line.text, run.subject), line) for line in newest_first]
    named = [line for topic, line in topics if topic in ("value", "number")]
    others = [line for topic, line in topics if topic == "neither"]
    if run.has_all_messages:
        writers = (run.named & run.servers) or run.cast
        others = [line for line in others if line.dst[0] in writers][:MOST_OTHER_LOGS]
    last_of_each_server = {}
    for line in reversed(others):  # from old to new, so a server's newer line replaces its older one
        last_of_each_server[line.dst] = line
    lines = [*named, *last_of_each_server.values(), *others]
    return [[line] for line in lines if (line.dst[0], line.time) not in roles_at]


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
