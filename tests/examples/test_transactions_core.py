"""Test the state machine of the lab on transactions, without servers."""

import sys
from random import Random
from unittest.mock import patch

import msgspec
import pytest

from common.protocol import Config, Done
from labs.course import inherited_course

with patch.object(sys, "path", [str(inherited_course().known["transactions"].solution), *sys.path]):
    from transactions.core import Attempt, Group
    from transactions.messages import (
        Decide,
        Execute,
        Finish,
        Given,
        NextConfig,
        Refused,
        Reminded,
        Result,
        TxForget,
        TxPrepare,
    )
    from transactions.shards import Store

SERVERS = {1: ["one"], 2: ["two"]}


@pytest.fixture
def groups():
    """Two groups. The first has the keys a and c, the second b and d. Each key has itself as its value."""
    both = Group(Store(1)), Group(Store(2))
    for group, keys in zip(both, (["a", "c"], ["b", "d"]), strict=True):
        group.apply(NextConfig(Config(1, [2, 1], SERVERS)))
        assert group.apply(Execute(-1, 1, "put", keys, keys)) == Result({})
    return both


def test_a_shard_moves_after_the_decision_and_takes_the_executed_operation_along(groups):
    one, two = groups
    swap = Execute(7, 1, "swap", ["b", "a"], [])
    attempt = one.apply(swap)
    for group in groups:
        group.apply(NextConfig(Config(2, [2, 2], SERVERS)))
    assert not one.ready_to_move()
    assert one.apply(TxPrepare(2, 0, ["c"])) == Refused()
    one.apply(Decide(attempt.number, two.apply(TxPrepare(1, attempt.number, ["b"])).values))
    [give] = one.ready_to_move()
    assert two.apply(give) == Done()
    one.apply(Given(give.num, give.shard))
    two.apply(one.decision(attempt, *attempt.participants))
    assert two.apply(swap) == Result({})
    assert two.store.read(["a", "b"]) == {"a": "b", "b": "a"}


def test_the_data_outlasts_a_configuration_without_groups(groups):
    one, _ = groups
    one.apply(NextConfig(Config(2, [0, 0], {})))
    one.apply(NextConfig(Config(3, [2, 2], SERVERS)))
    assert [give.values for give in one.ready_to_move()] == [{"a": "a", "c": "c"}]


def test_an_operation_waits_until_its_last_abort_is_confirmed(groups):
    one, _ = groups
    swap = Execute(7, 1, "swap", ["a", "b"], [])
    one.apply(Decide(one.apply(swap).number, None))
    assert one.apply(swap) == Refused()
    assert not one.locked
    one.apply(Finish(0))
    assert isinstance(one.apply(swap), Attempt)


def test_an_operation_does_not_wait_for_a_group_that_it_no_longer_needs(groups):
    one, _ = groups
    swap = Execute(7, 1, "swap", ["a", "b"], [])
    one.apply(Decide(one.apply(swap).number, None))
    one.apply(NextConfig(Config(2, [3, 1], {1: ["one"], 3: ["three"]})))
    assert isinstance(one.apply(swap), Attempt)


def test_the_coordinator_owes_a_reminder_as_long_as_a_participant_has_a_record(groups):
    one, two = groups
    _, newer = (one.apply(Execute(client, 1, "swap", [*keys], [])) for client, keys in enumerate(["ab", "cd"]))
    one.apply(Decide(newer.number, None))
    two.apply(one.decision(newer, *newer.participants))
    for decided_below, left in (newer.number, 1), (newer.number + 1, 0):
        two.apply(TxForget(1, decided_below))
        one.apply(Reminded(2, decided_below))
        assert two.records() == len(one.reminders) == left
        assert two.apply(TxPrepare(1, newer.number, ["d"])) == Refused()


@pytest.mark.parametrize("seed", range(10))
def test_swaps_take_effect_in_the_order_of_their_decisions_however_late_the_messages_are(groups, seed):
    random, expected, committed, begun = Random(seed), {key: key for key in "abcd"}, [], []

    def step(attempt, coordinator, participant):
        [part] = attempt.participants
        was_open = attempt.outcome is None
        vote = random.random() < 0.7 and participant.apply(TxPrepare(coordinator.store.gid, attempt.number, part.keys))
        if random.random() < 0.5:
            coordinator.apply(Decide(attempt.number, vote.values if isinstance(vote, Result) else None))
        if not was_open:
            participant.apply(coordinator.decision(attempt, part))
            coordinator.apply(Finish(attempt.number))
            participant.apply(TxPrepare(coordinator.store.gid, attempt.number, part.keys))
        elif isinstance(attempt.outcome, Result):
            first, second = attempt.op.keys
            expected[first], expected[second] = expected[second], expected[first]
            committed.append(attempt)

    for client in range(200):
        keys = [random.choice("ac"), random.choice("bd")]
        pair = groups if min(keys) in "ac" else groups[::-1]
        if isinstance(attempt := pair[0].apply(Execute(client, 1, "swap", keys, [])), Attempt):
            begun.append((attempt, *pair))
        step(*random.choice(begun))
        step(*random.choice(begun[-4:]))
    for group in groups:
        assert msgspec.msgpack.decode(msgspec.msgpack.encode(group), type=Group) == group
    while any(group.attempts for group in groups):
        step(*random.choice(begun))
    assert committed
    assert groups[0].store.read(["a", "c"]) | groups[1].store.read(["b", "d"]) == expected
    assert not any(group.locked for group in groups)
