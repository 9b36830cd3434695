"""The tests of replication find each wrong answer of the masters, and do not ask how a Join divides the shards."""

import math

import pytest
from shardmaster_answers import check_answers
from shardmaster_helpers import NEWEST, Asked

from common.protocol import Config, Join, Leave, Move
from labs.cluster.failure_subjects import compared_in
from labs.scoring.failure_headlines import headline


def asked(request, start, end=None):
    one = Asked(request, f"mck-{start}", start)
    one.end = start + 0.5 if end is None else end
    return one


def query(start, num, *gids, shards=(1, 1)):
    one = asked(NEWEST, start)
    one.config = Config(num, list(shards), {gid: ["kv"] for gid in gids})
    return one


def join(gid, start, end=None):
    return asked(Join(gid, ["kv"]), start, end)


TWO_GROUPS = [join(1, 0), join(2, 1)]


@pytest.mark.parametrize(
    "requests",
    [
        [*TWO_GROUPS, query(2, 2, 1, 2, shards=(1, 2)), query(3, 2, 1, 2, shards=(2, 1))],
        [join(1, 0, math.inf), query(1, 0), query(2, 1, 1)],
        [join(1, 0, 5), asked(Leave(1), 1), query(6, 1, 1)],
        [*TWO_GROUPS, asked(Move(0, 2), 2), join(3, 3), query(4, 4, 1, 2, 3)],
    ],
    ids=["another division", "no answer", "a slow Join", "a Join undoes a Move"],
)
def test_possible_answers_pass(requests):
    check_answers(requests)


@pytest.mark.parametrize(
    ("requests", "message"),
    [
        ([join(1, 0), query(1, 0)], "gave configuration 0 without group 1, which contradicts"),
        ([query(0, 1, 7)], "with group 7 .* no change explains"),
        ([join(1, 0, 5), query(1, 1, 1), asked(Leave(1), 2), query(6, 3, 1)], "configuration 3 with group 1"),
        ([*TWO_GROUPS, asked(Move(0, 1), 2), asked(Move(0, 2), 3), query(4, 4, 1, 2)], "shard 0 at group 1"),
        ([join(1, 0), query(1, 1, 1), join(2, 2), query(3, 1, 1, 2)], r"groups \[1, 2\], expected \[1\]"),
        ([join(1, 0), query(1, 2, 1), query(2, 1, 1)], "had given 2"),
    ],
    ids=["stale", "invented", "executed twice", "a lost Move", "one number twice", "the number falls"],
)
def test_impossible_answers_fail(requests, message):
    with pytest.raises(AssertionError, match=message):
        check_answers(requests)


def test_a_change_whose_effect_is_back_is_among_the_answers_and_the_headline_has_the_whole_proof():
    with pytest.raises(AssertionError) as raised:
        check_answers([join(1, 0, 5), query(1, 1, 1), asked(Leave(1), 2), query(6, 3, 1)])
    assert Join(1, ["kv"]) in compared_in(raised.value).answers
    message = str(raised.value)
    assert all(line in headline(message) for line in message.splitlines())
