"""The changes of role that a reader needs to follow the evidence: who leads, and which group owns the shard."""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from common.protocol import Query
from labs.course import Course
from labs.story.call_outcomes import Call
from labs.story.lines import Line
from labs.story.relevance import configurations
from labs.story.trace_index import TraceIndex
from labs.traces.event_text import content
from labs.traces.events import Event
from labs.traces.state_table_builder import RoleChange, build_table_history


class _Handover(NamedTuple):
    """A configuration that gives a shard to another group. `event` is the first message that contains it."""

    event: int
    number: int
    old: int
    new: int


def role_lines(run: TraceIndex, course: Course | None, calls: Collection[Call]) -> list[Line]:
    """Return the lines about roles for a story with these calls. Leaders come from the lab's state table."""
    if run.subject.view is not None or run.subject.request == Query.__name__:  # the compared answers show the roles
        return []
    if run.subject.shard is not None:
        began = min([*run.focus.compared, *(call.sent_at for call in calls)], default=0)
        return list(_owner_lines(run.events, run.subject.shard, began))
    table = build_table_history(run.header, run.events, course)
    roles = [role for role in table.roles if role.text and role.server in run.servers] if table else []
    of_single_servers = [role for role in roles if len(run.groups.group(role.server)) == 1]  # such as a view service
    for role in of_single_servers[-1:]:
        if any(call.dst == role.server and (call.replied_at or 0) >= role.event for call in calls):
            return []  # a reply in the story shows the same
    newest = of_single_servers[-1:] or [role for role in roles if role.kind == "leads"][-1:]
    return [_line(run, role) for role in newest]


def _line(run: TraceIndex, role: RoleChange) -> Line:
    text = f"{role.server}: {role.text}"
    return Line(run.events[role.event].t, text, event=role.event, dst=(role.server,), label=role.text)


def _owner_lines(events: Sequence[Event], shard: int, began: int) -> Iterator[Line]:
    """Yield the shard's first move after the index `began`, and its last one."""
    handovers = _handovers(events, shard)
    first = [each for each in handovers[1:-1] if began <= each.event <= handovers[-1].event][:1]
    for handover in first + handovers[-1:]:
        receiver = f"group {handover.new}" if handover.new else "no group"
        text = f"configuration {handover.number} gives shard {shard} to {receiver}"
        if first and handover not in first and handovers[-2] not in first:
            text += ", after other moves"
        elif handover.old:
            text += f"; {handover.old} had it"
        yield Line(events[handover.event].t, text, event=handover.event)


def _handovers(events: Sequence[Event], shard: int) -> list[_Handover]:
    """Return the changes of a shard's owner, as far as messages show them, in the order of their configurations."""
    first_seen: dict[int, tuple[int, int]] = {}
    searched = set()
    for index, event in enumerate(events):
        body = content(event)
        if event.kind in ("request", "reply") and id(body) not in searched:  # equal bodies are one object
            searched.add(id(body))
            for number, groups in configurations(body):
                if shard < len(groups):
                    first_seen.setdefault(number, (index, groups[shard]))
    handovers = []
    owner = 0
    for number, (index, group) in sorted(first_seen.items()):
        if group != owner:
            handovers.append(_Handover(index, number, owner, group))
            owner = group
    return handovers
