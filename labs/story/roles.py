"""The changes of role that a reader needs to follow the evidence: who leads, and which group owns the shard."""

from collections.abc import Collection, Sequence
from typing import Final

from labs.story.calls import Call
from labs.story.lines import Line
from labs.story.slicing import Slice
from labs.story.topics import configurations
from labs.traces.events import Event
from labs.traces.tables import Role
from labs.traces.wording import content

MAX_OWNERS: Final = 3
"""A story has at most this many changes of a shard's owner, the last ones."""


def role_lines(run: Slice, roles: Sequence[Role], calls: Collection[Call]) -> list[Line]:
    """Return the lines about roles for a story with these calls. `roles` come from the lab's state table."""
    if run.subject.shard is not None:
        callees = {call.dst for call in calls if run.topic(call) == "subject"}
        lines = _owners(run.events, run.subject.shard, run.groups.with_their_groups(callees))
        began = min([*run.focus.compared, *(call.sent_at for call in calls)], default=0)
        return [line for line in lines[1:] if line.event >= began][-MAX_OWNERS:] or lines[-1:]
    roles = [role for role in roles if role.text and role.server in run.servers]
    of_single_servers = [role for role in roles if len(run.groups.group(role.server)) == 1]  # such as a view service
    for role in of_single_servers[-1:]:
        if any(call.dst == role.server and (call.replied_at or 0) >= role.event for call in calls):
            return []  # a reply in the story shows the same
    newest = of_single_servers[-1:] or [role for role in roles if role.kind == "leads"][-1:]
    if run.subject.view is not None:
        return []
    return [_line(run, role) for role in newest]


def _line(run: Slice, role: Role) -> Line:
    text = f"{role.server}: {role.text}"
    return Line(run.events[role.event].t, text, event=role.event, dst=(role.server,), label=role.text)


def _owners(events: Sequence[Event], shard: int, servers: Collection[str]) -> list[Line]:
    """Return a line for each configuration that gives this shard to another group.

    The line stands at the first message that contains the configuration.

    `servers` may be stuck in an old configuration. Then the later changes have not concerned them, and only the last of
    these changes gets a line.
    """
    first_seen: dict[int, tuple[int, int]] = {}
    configurations_by_body: dict[int, list[tuple[int, list[int]]]] = {}
    newest_at_servers = 0
    for index, event in enumerate(events):
        if event.kind not in ("request", "reply"):
            continue
        body = content(event)
        if id(body) not in configurations_by_body:  # equal bodies are one object, so search each only once
            configurations_by_body[id(body)] = [
                (number, groups) for number, groups in configurations(body) if shard < len(groups)
            ]
        for number, groups in configurations_by_body[id(body)]:
            first_seen.setdefault(number, (index, groups[shard]))
            if event.src in servers or event.dst in servers:
                newest_at_servers = max(newest_at_servers, number)
    changes = _changes_of_owner(events, shard, first_seen)
    if not newest_at_servers:
        return list(changes.values())
    return [line for number, line in changes.items() if number <= newest_at_servers or number == max(changes)]


def _changes_of_owner(events: Sequence[Event], shard: int, first_seen: dict[int, tuple[int, int]]) -> dict[int, Line]:
    """Return a line for each change of the shard's owner, by the number of the configuration.

    For each configuration, `first_seen` has the index of the first event that shows it, and the owner of the shard.
    """
    lines = {}
    owner = earlier_owner = shown_owner = 0
    for number, (index, group) in sorted(first_seen.items()):
        if group != owner:
            earlier_owner, owner = owner, group
        is_outdated = any(later > number and at < index for later, (at, _) in first_seen.items())
        if owner != shown_owner and not is_outdated:
            receiver = f"group {owner}" if owner else "no group"
            text = f"configuration {number} gives shard {shard} to {receiver}"
            if earlier_owner:
                text += f"; {earlier_owner} had it"
            lines[number] = Line(events[index].t, text, event=index)
            shown_owner = owner
    return lines
