"""The changes of role that a reader needs to follow the evidence: who leads, and which group owns the shard.

With shards, the story has at most two moves of the subject's shard. Otherwise it has one line: the last view of a view
service, or else the last new leader. It has none if its other lines already show the roles.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from common.protocol import Query
from labs.course import Course
from labs.story.call_lists import first_of, last_of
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
        return _owner_lines(run.events, run.subject.shard, began)
    role = _newest_role(run, course, calls)
    return [] if role is None else [_line(run, role)]


def _newest_role(run: TraceIndex, course: Course | None, calls: Collection[Call]) -> RoleChange | None:
    """Return the last change at a coordinator, such as a view service. Without one, return the last new leader.

    Return None if one of the story's `calls` has got a reply from the coordinator since, which shows the same.

    Example:
        + vs: view 3: primary pb-2, backup none
          ck-new → pb-2: Put("a", "111") → Done()
          ck-old gets "1" from pb-1 for Get("a")
    """
    table = build_table_history(run.header, run.events, course)
    if not table:
        return None
    roles = [role for role in table.roles if role.text and role.server in run.servers]
    of_coordinator = last_of(role for role in roles if len(run.groups.group(role.server)) == 1)
    if of_coordinator is None:
        return last_of(role for role in roles if role.kind == "leads")
    for call in calls:
        if call.dst == of_coordinator.server and (call.replied_at or 0) >= of_coordinator.event:
            return None
    return of_coordinator


def _line(run: TraceIndex, role: RoleChange) -> Line:
    text = f"{role.server}: {role.text}"
    return Line(run.events[role.event].t, text, event=role.event, dst=(role.server,), label=role.text)


def _owner_lines(events: Sequence[Event], shard: int, began: int) -> list[Line]:
    """Return the shard's first move since the story `began`, and its last one.

    The first shows where the written value had to go, and the last shows who must answer at the end.

    Example:
        + configuration 3 gives shard 0 to group 101; 100 had it
          ck-2 gets "old" from kv-100-1 for Get("2")
    """
    handovers = _handovers(events, shard)
    if not handovers:
        return []
    last = handovers[-1]
    moves_between = handovers[1:-1]  # the very first handover moves no data
    first = first_of(move for move in moves_between if began <= move.event <= last.event)
    if first is None:
        return [_owner_line(events, shard, last)]
    return [_owner_line(events, shard, first), _owner_line(events, shard, last, skips_moves=first != moves_between[-1])]


def _owner_line(events: Sequence[Event], shard: int, handover: _Handover, skips_moves: bool = False) -> Line:
    receiver = f"group {handover.new}" if handover.new else "no group"
    text = f"configuration {handover.number} gives shard {shard} to {receiver}"
    if skips_moves:
        text += ", after other moves"
    elif handover.old:
        text += f"; {handover.old} had it"
    return Line(events[handover.event].t, text, event=handover.event)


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
