"""Check that the answers of the shard masters are linearizable, without asking for any older configuration.

Each group is a register: a Join writes its servers, a Leave erases them, and a Query reads all groups. After the last
Join or Leave, each shard is a register, too, which a Move writes. How a Join or Leave divides the shards plays no part.
So a mistake in rules A2, A3 or A6 does not fail the tests of replication.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from itertools import combinations

from shardmaster_helpers import Asked, Masters, expect_config

from common.protocol import Config, Join, Leave, Move, Query
from labs.testing import Operation, about, contradiction, safety_check

Answer = tuple[Asked, Config]
"""A Query for the newest configuration, and its answer."""


async def check_masters(masters: Masters, restarted: Collection[str] = ()) -> None:
    """Ask each running master for the newest configuration, and `check_answers`. A `restarted` one need not answer."""
    for number, name in enumerate(masters.names):
        if name in restarted:
            await masters.query_restarted(number)
        elif masters.cluster.running(name):
            await (await masters.clerk_at(number)).query()
    check_answers(masters.asked)


@safety_check()
def check_answers(asked: Sequence[Asked]) -> None:
    """Check that each change took effect once, between its start and its answer, as far as the Queries show.

    A group that joins again must have the same servers as before, and a Move must name an existing group.
    """
    answers = [(one, one.config) for one in asked if one.config is not None and one.request != Query(one.config.num)]
    accesses = [*_accesses_to_groups(asked, answers), *_accesses_to_shards(asked, answers)]
    requests = {id(operation): one for one, operation in accesses}
    if operations := contradiction(operation for _, operation in accesses):
        wrong, *others = operations
        if not others:  # no change has written this value, but it may be a shard's first owner
            others = [each for _, each in accesses if each.key == wrong.key and each.op == "put"]
        query, proof = requests[id(wrong)], [requests[id(each)] for each in others]
        lines = [f"{_in_words(query, wrong)}, which " + ("contradicts these:" if others else "no change explains")]
        lines += [_in_words(requests[id(each)], each) for each in sorted(others, key=lambda each: each.call)]
        rules = "A4 A5 A9" if wrong.key.startswith("shard") else "A5 A9 A10"
        shards = [one.request.shard for one in proof if isinstance(one.request, Move)]
        with query.about(*proof, *_source_of(wrong, accesses)), about(rules=rules, shard=min(shards, default=None)):
            raise AssertionError("\n".join(lines))
    for earlier, later in combinations(answers, 2):
        _check_numbers(earlier, later)


def _source_of(read: Operation, accesses: Sequence[tuple[Asked, Operation]]) -> list[Asked]:
    """Return the latest change whose effect a read shows, if there is one. It may have been executed twice."""
    wanted = "put", read.key, read.result
    changes = [one for one, each in accesses if (each.op, each.key, each.value) == wanted]
    return [one for one in changes if read.return_ is None or one.start < read.return_][-1:]


def _accesses_to_groups(asked: Sequence[Asked], answers: Sequence[Answer]) -> Iterator[tuple[Asked, Operation]]:
    gids = {gid for _, config in answers for gid in config.groups}
    for one in asked:
        if isinstance(one.request, Join | Leave):
            gids.add(one.request.gid)
            servers = str(one.request.servers) if isinstance(one.request, Join) else ""
            yield one, _write(one, f"group {one.request.gid}", servers)
    for one, config in answers:
        for gid in sorted(gids):
            yield one, _read(one, f"group {gid}", str(config.groups.get(gid, "")))


def _accesses_to_shards(asked: Sequence[Asked], answers: Sequence[Answer]) -> Iterator[tuple[Asked, Operation]]:
    """A shard's first owner is unknown, so its reads count only after the answer to one of its Moves."""
    divided = max((one.end for one in asked if isinstance(one.request, Join | Leave)), default=0.0)
    known_since: dict[int, float] = {}
    for one in asked:
        if isinstance(one.request, Move):
            shard = one.request.shard
            yield one, _write(one, f"shard {shard}", f"group {one.request.gid}")
            if one.start >= divided:
                known_since[shard] = min(one.end, known_since.get(shard, math.inf))
    for one, config in answers:
        for shard, since in known_since.items():
            if one.start >= since:
                yield one, _read(one, f"shard {shard}", f"group {config.shards[shard]}")


def _write(one: Asked, register: str, value: str) -> Operation:
    return Operation(one.by, "put", register, value, call=one.start, return_=None if one.end == math.inf else one.end)


def _read(one: Asked, register: str, value: str) -> Operation:
    return Operation(one.by, "get", register, result=value, call=one.start, return_=one.end)


def _in_words(one: Asked, operation: Operation) -> str:
    times = f"from {one.start:.3f} s, not answered" if one.end == math.inf else f"{one.start:.3f} s to {one.end:.3f} s"
    if one.config is None:
        return f"{one} ({times})"
    content = f"with {operation.key} at {operation.result}" if operation.result else f"without {operation.key}"
    return f"{one} ({times}) gave configuration {one.config.num} {content}"


def _check_numbers(earlier: Answer, later: Answer) -> None:
    (first, old), (then, new) = earlier, later
    if old.num == new.num and old.groups != new.groups:
        with then.about(first), about(rules="A2 A5 A10"):
            expect_config(str(then), new, old, f"{first} gave that")
    if first.end < then.start and new.num < old.num:
        with then.about(first), about(rules="A5"):
            raise AssertionError(f"{then} gave configuration {new.num}, after {first} had given {old.num}")
