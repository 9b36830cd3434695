"""Test the state machine of a replica group: single entries, and handovers between two or three groups."""

import inspect
from typing import Literal

import pytest

from common.protocol import NOBODY, Config, Done, Shard, Value
from common.wire import encode
from lab3_shardkv.shardkv import core
from lab3_shardkv.shardkv.core import Group
from lab3_shardkv.shardkv.messages import (
    Awaited,
    Begin,
    Forget,
    NextConfig,
    NotYet,
    Op,
    Owner,
    Part,
    Settled,
    TooLong,
    Withdrawn,
    WrongGroup,
)

SERVERS = {gid: [f"{gid}-{letter}" for letter in "xyz"] for gid in (1, 2, 3)}
KEY = {0: "0", 1: "1", 2: "2"}
"""One key in each shard."""


def config(num: int, *shards: int, **servers: list[str]) -> Config:
    """Return a configuration in which shard s belongs to the group `shards[s]`. `g1=[...]` sets group 1's servers."""
    groups = {gid: servers.get(f"g{gid}", SERVERS[gid]) for gid in (1, 2, 3)}
    return Config(num, list(shards), groups)


def group(gid: int, *configs: Config) -> Group:
    """Return a group that has applied these configurations."""
    group = Group(gid, SERVERS[gid])
    for each in configs:
        group.apply(NextConfig(each))
    return group


def op(kind: Literal["get", "put", "append"], shard: int, seq: int = 1, value: str = "", client: int = 7) -> Op:
    """Return an operation on the key of a shard."""
    return Op(kind, client, seq, KEY[shard], value)


def states(group: Group) -> str:
    """Return the first letter of each shard's state: arriving, gone, leaving or serving."""
    return "".join(holding.state[0] for holding in group.holdings)


def finish(*groups: Group) -> None:
    """Complete all handovers between these groups."""
    while True:
        to_do = [(each, handover) for each in groups for handover in each.handovers()]
        done = [step(each, handover, groups) for each, handover in to_do]
        done += [seek(each, shard, groups) for each in groups for shard in each.arriving()]
        if not any(done):
            return


def seek(waiting: Group, shard: int, groups: tuple[Group, ...]) -> bool:
    """Let a group ask the others whether a shard will still arrive. Return True if it will never arrive."""
    others = [other for each in groups if waiting.waits_in_vain(other := each.shards()[shard])]
    for other in others:
        waiting.apply(Withdrawn(waiting.config.num, shard, other.since))
    return bool(others)


def step(giver: Group, handover: core.Handover, groups: tuple[Group, ...]) -> bool:
    """If one of these groups receives the shard, do one step of the handover. Return whether anything has changed."""
    num, shard, to = handover.num, handover.shard, handover.to
    taker = next((each for each in groups if (each.gid, each.servers) == (to.gid, to.servers)), None)
    if taker is None or isinstance(taker.answer(to.gid, num, shard), NotYet):
        return False
    if not handover.begun:
        if taker.answer(to.gid, num, shard) != Awaited():
            return False
        giver.apply(Begin(num, shard))
        return True
    for part in giver.parts(handover):
        taker.apply(part)
    assert taker.answer(to.gid, num, shard) == Settled()
    giver.apply(Forget(num, shard))
    return True


# --- operations ------------------------------------------------------------------------------------------------------


def test_a_group_executes_only_operations_on_its_own_shards() -> None:
    one = group(1, config(1, 1, 1, 2))
    assert one.execute(op("append", 0, 1, "x")) == Done()
    assert one.execute(op("append", 0, 2, "y")) == Done()
    assert one.execute(op("get", 0, 3)) == Value("xy")
    assert one.execute(op("get", 2, 4)) == WrongGroup()


def test_before_the_first_configuration_nothing_is_executed() -> None:
    assert group(1).execute(op("put", 0, 1, "x")) == WrongGroup()


def test_a_repeated_write_is_executed_once() -> None:
    one = group(1, config(1, 1, 1, 1))
    assert [one.execute(op("append", 0, 5, "x")) for _ in range(3)] == [Done()] * 3
    one.execute(op("append", 0, 6, "y"))
    assert one.execute(op("append", 0, 5, "x")) == Done(), "a late copy must do nothing"
    assert one.execute(op("get", 0, 7)) == Value("xy")
    assert one.holdings[0].known(op("append", 0, 5, "x")) == Done()
    assert one.holdings[0].known(op("append", 0, 7, "z")) is None


def test_each_shard_has_its_own_duplicate_table() -> None:
    """A later write to another shard must not make the group ignore this write."""
    one = group(1, config(1, 1, 1, 1))
    one.execute(op("append", 1, 9, "later"))
    assert one.execute(op("append", 0, 8, "x")) == Done()
    assert one.execute(op("get", 0, 10)) == Value("x")


def test_a_refused_write_is_not_in_the_duplicate_table() -> None:
    one = group(1, config(1, 2, 1, 1))
    assert one.execute(op("append", 0, 1, "x")) == WrongGroup()
    assert one.holdings[0].known(op("append", 0, 1, "x")) is None
    assert one.holdings[0].newest == {}
    two = group(2, config(1, 2, 1, 1))
    assert two.execute(op("append", 0, 1, "x")) == Done()
    assert two.execute(op("get", 0, 2)) == Value("x")


def test_a_write_refused_as_too_long_is_never_executed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "MAX_VALUE", 3)
    one = group(1, config(1, 1, 1, 1))
    one.execute(op("put", 0, 1, "xyz", client=2))
    assert one.execute(op("append", 0, 1, "!")) == TooLong(3)
    one.execute(op("put", 0, 2, "", client=2))
    assert one.execute(op("append", 0, 1, "!")) == TooLong(3), "its client has already heard that it was refused"
    assert one.execute(op("append", 0, 2, "?")) == Done()
    assert one.execute(op("get", 0, 3)) == Value("?")


# --- configurations --------------------------------------------------------------------------------------------------


def test_configurations_are_applied_one_at_a_time() -> None:
    one = group(1)
    one.apply(NextConfig(config(2, 1, 1, 1)))
    assert one.config.num == 0
    one.apply(NextConfig(config(1, 1, 1, 1)))
    one.apply(NextConfig(config(1, 2, 2, 2)))
    assert (one.config.num, states(one)) == (1, "sss"), "another replica proposed the same number"


def test_the_first_configuration_determines_the_number_of_shards() -> None:
    assert len(group(1).shards()) == 10
    assert len(group(1, config(1, 1, 1, 1)).shards()) == 3


def test_only_the_first_owner_of_a_shard_serves_it_at_once() -> None:
    first, second = config(1, 1, 1, 1), config(2, 1, 2, 1)
    assert states(group(1, first)) == "sss"
    assert states(group(2, first, second)) == "gag"


def test_shards_that_do_not_move_are_served_while_others_move() -> None:
    one = group(1, config(1, 1, 1, 2), config(2, 2, 1, 1))
    assert states(one) == "lsa"
    assert one.execute(op("put", 1, 1, "x")) == Done()
    assert one.execute(op("put", 0, 1, "x")) == WrongGroup()
    assert one.execute(op("put", 2, 1, "x")) == WrongGroup()


def test_a_shard_that_has_arrived_is_served_while_another_still_arrives() -> None:
    configs = config(1, 1, 1, 1), config(2, 2, 2, 1)
    one, two = group(1, *configs), group(2, *configs)
    one.apply(Begin(2, 0))
    for part in one.parts(one.handovers()[0]):
        two.apply(part)
    assert states(two) == "sag"
    assert two.execute(op("put", 0, 1, "x")) == Done()


def test_the_next_configuration_has_to_wait_for_arriving_shards() -> None:
    two = group(2, config(1, 1, 1, 1), config(2, 2, 1, 1))
    assert not two.can_follow(config(3, 2, 1, 2))
    two.apply(NextConfig(config(3, 2, 1, 2)))
    assert two.config.num == 2


def test_the_next_configuration_does_not_wait_for_leaving_shards() -> None:
    one = group(1, config(1, 1, 1, 1), config(2, 2, 1, 1), config(3, 2, 3, 1))
    assert (one.config.num, states(one)) == (3, "lls")
    assert [holding.since for holding in one.holdings] == [2, 3, 1]


def test_the_state_of_each_shard_is_reported() -> None:
    one = group(1, config(1, 1, 1, 2))
    one.execute(op("put", 0, 1, "x"))
    one.apply(NextConfig(config(2, 2, 1, 1)))
    assert one.shards() == [Shard(0, "leaving", 2, 1), Shard(1, "serving", 1, 0), Shard(2, "arriving", 2, 0)]
    assert "config 2: shard 0 is leaving, 1 keys" in one.news


# --- handovers -------------------------------------------------------------------------------------------------------


def test_a_shard_moves_with_its_values_and_its_duplicate_table(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(core, "MAX_VALUE", 9)
    configs = config(1, 1, 1, 2), config(2, 2, 1, 2)
    one = group(1, configs[0])
    two = group(2, configs[0])
    one.execute(op("append", 0, 4, "x", client=5))
    one.execute(op("append", 0, 1, "much too long", client=6))
    two.execute(op("append", 2, 3, "y", client=5))
    for each in (one, two):
        each.apply(NextConfig(configs[1]))
    finish(one, two)
    assert (states(one), states(two)) == ("gsg", "sgs")
    assert one.holdings[0].values == {}
    assert one.holdings[0].newest == {}
    assert two.execute(op("append", 0, 4, "x", client=5)) == Done()
    assert two.execute(op("append", 0, 1, "!", client=6)) == TooLong(9)
    assert two.execute(op("get", 0, 1)) == Value("x")
    assert two.execute(op("append", 2, 3, "y", client=5)) == Done(), (
        "the duplicate table of its own shard must be unchanged"
    )
    assert two.execute(op("get", 2, 1)) == Value("y")


def test_two_groups_can_exchange_shards() -> None:
    configs = config(1, 1, 2, 1), config(2, 2, 1, 1)
    one, two = group(1, *configs), group(2, *configs)
    finish(one, two)
    assert (states(one), states(two)) == ("gss", "sgg")


def test_three_groups_pass_shards_around_a_ring() -> None:
    configs = config(1, 1, 2, 3), config(2, 2, 3, 1)
    groups = [group(gid, *configs) for gid in (1, 2, 3)]
    finish(*groups)
    assert [states(each) for each in groups] == ["ggs", "sgg", "gsg"]


def test_a_shard_is_complete_when_all_keys_are_there_however_it_was_divided(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two replicas divide the shard into different parts. The parts arrive in a mixed order, and some arrive twice."""
    one = group(1, config(1, 1, 1, 1))
    for number in range(30):
        one.execute(Op("put", number, 1, f"0{number}", "v" * number))
    two = group(2, config(1, 1, 1, 1), config(2, 2, 1, 1))
    one.apply(NextConfig(config(2, 2, 1, 1)))
    one.apply(Begin(2, 0))
    (handover,) = one.handovers()
    cuts: list[list[Part]] = []
    for size in (50, 20):
        monkeypatch.setattr(core, "MAX_PART", size)
        cuts.append(list(one.parts(handover)))
    coarse, fine = cuts
    assert len(fine) > len(coarse) > 5
    pieces = [*coarse[::-2], *coarse[::-2], *fine[::-1]]
    for piece in pieces:
        assert two.answer(2, 2, 0) == Awaited() or two.holdings[0].values == one.holdings[0].values
        two.apply(piece)
    assert states(two) == "sgg"
    assert two.holdings[0].values == one.holdings[0].values
    assert two.holdings[0].newest == one.holdings[0].newest


def test_an_empty_shard_can_move() -> None:
    configs = config(1, 1, 1, 1), config(2, 2, 1, 1)
    one, two = group(1, *configs), group(2, *configs)
    finish(one, two)
    assert (states(one), states(two)) == ("gss", "sgg")


def test_parts_of_an_earlier_move_are_ignored() -> None:
    """The shard moves from group 1 to group 2, back, and to group 2 again. Then a part of the first move arrives."""
    there, back = (2, 1, 1), (1, 1, 1)
    one, two = group(1, config(1, *back)), group(2, config(1, *back))
    one.execute(op("put", 0, 1, "old"))
    late: list[Part] = []
    for num in (2, 3, 4):
        for each in (one, two):
            each.apply(NextConfig(config(num, *(there if num % 2 == 0 else back))))
        if num == 2:
            one.apply(Begin(2, 0))
            late = list(one.parts(one.handovers()[0]))
        if num == 4:
            one.execute(op("put", 0, 2, "not executed"))
            two.apply(late[0])
            assert states(two) == "agg", "it waits for the parts of another move"
        finish(one, two)
        (one if num == 3 else two).execute(op("put", 0, 2 * num, f"in {num}"))
    for part in late:
        two.apply(part)
    assert two.execute(op("get", 0, 99)) == Value("in 4")
    one.apply(Forget(2, 0))
    assert (states(one), states(two)) == ("gss", "sgg")


def test_a_shard_whose_handover_has_begun_cannot_be_taken_back() -> None:
    one = group(1, config(1, 1, 1, 1), config(2, 2, 1, 1))
    one.apply(Begin(2, 0))
    assert not one.can_follow(config(3, 1, 1, 1))
    assert one.can_follow(config(3, 3, 1, 1)), "the next move, from group 2 to 3, does not concern it"
    one.apply(Forget(2, 0))
    assert one.can_follow(config(3, 1, 1, 1))
    one.apply(NextConfig(config(3, 1, 1, 1)))
    assert states(one) == "ass"


def test_a_completed_handover_does_not_begin_again() -> None:
    configs = config(1, 1, 1, 1), config(2, 2, 1, 1)
    one, two = group(1, *configs), group(2, *configs)
    finish(one, two)
    one.apply(Begin(2, 0))
    assert states(one) == "gss"
    assert one.handovers() == []


def test_a_shard_is_not_deleted_before_its_handover_has_begun() -> None:
    one = group(1, config(1, 1, 1, 1), config(2, 2, 1, 1))
    one.apply(Forget(2, 0))
    one.apply(Forget(1, 1))
    assert states(one) == "lss"


def test_the_answers_of_a_group_during_a_handover() -> None:
    two = group(2, config(1, 1, 1, 1))
    assert two.answer(2, 2, 0) == NotYet()
    two.apply(NextConfig(config(2, 2, 1, 1)))
    assert two.answer(2, 2, 0) == Awaited()
    assert two.answer(1, 2, 0) == NotYet(), "this question is for another group"
    two.apply(Part(2, 0, encode(({}, {})), 0, 0))
    assert two.answer(2, 2, 0) == Settled()
    two.apply(NextConfig(config(3, 1, 1, 1)))
    assert two.answer(2, 2, 0) == Settled(), "it has received the shard at some time"


# --- plans that change -----------------------------------------------------------------------------------------------


def test_a_shard_without_owner_stays_in_its_group_but_is_not_served() -> None:
    one = group(1, config(1, 1, 1, 1), config(2, NOBODY, 1, 1))
    assert one.shards()[0] == Shard(0, "leaving", 2, 0)
    assert one.handovers() == []
    one.apply(Begin(2, 0))
    one.apply(NextConfig(config(3, 1, 1, 1)))
    assert states(one) == "sss"
    assert one.handovers() == []


def test_a_shard_without_owner_is_given_to_the_next_owner() -> None:
    configs = config(1, 1, 1, 1), config(2, NOBODY, 1, 1), config(3, 2, 1, 1)
    one, two = group(1, *configs), group(2, *configs)
    finish(one, two)
    assert (states(one), states(two)) == ("gss", "sgg")
    assert two.shards()[0].since == 3


def test_a_group_that_never_started_is_skipped() -> None:
    """Group 2 joined by mistake, and has left. One of its shards returns to group 1, and the other goes to group 3."""
    configs = [config(1, 1, 1, 1), config(2, 2, 2, 1), config(3, 1, 3, 1)]
    one, three = group(1, configs[0]), group(3, configs[0])
    for shard in range(3):
        one.execute(op("put", shard, shard + 1, "kept"))
    for each in configs[1:]:
        one.apply(NextConfig(each))
        three.apply(NextConfig(each))
    finish(one, three)
    assert (states(one), states(three)) == ("sgs", "gsg")
    assert one.execute(op("get", 0, 9)) == Value("kept")
    assert three.execute(op("get", 1, 9)) == Value("kept")


def test_a_group_that_starts_late_does_not_wait_for_shards_that_others_have() -> None:
    configs = [config(1, 1, 1, 1), config(2, 2, 2, 1), config(3, 1, 3, 1), config(4, 2, 3, 1)]
    one, three = group(1, *configs), group(3, *configs)
    finish(one, three)
    two = group(2, *configs)
    assert two.config.num == 2
    finish(one, two, three)
    assert states(two) == "ggg"
    for each in configs[2:]:
        two.apply(NextConfig(each))
    finish(one, two, three)
    assert [states(each) for each in (one, two, three)] == ["ggs", "sgg", "gsg"]
    assert not any(each.handovers() for each in (one, two, three))


def test_the_present_owner_is_enough_to_end_waiting_in_vain() -> None:
    """Group 1 gave the shard to group 3 instead of group 2, and was shut down before group 2 started."""
    configs = [config(1, 1, 1, 1), config(2, 2, 1, 1), config(3, 3, 3, 3)]
    one, three = group(1, *configs), group(3, *configs)
    finish(one, three)
    assert (states(one), states(three)) == ("ggg", "sss")
    assert one.handovers() == [], "all its shards are handed over"
    two = group(2, *configs)
    assert two.config.num == 2
    finish(two, three)
    assert states(two) == "ggg"
    assert three.handovers() == []


def test_a_group_goes_on_waiting_while_the_shard_can_still_arrive() -> None:
    """Shard 0 moves from group 1 to 2, and then to 3. Group 2 must keep waiting for it, although group 3 also waits."""
    configs = [config(1, 1, 1, 1), config(2, 2, 1, 1), config(3, 3, 1, 1)]
    one, two, three = group(1, *configs[:2]), group(2, *configs[:2]), group(3, *configs)
    assert states(three) == "agg"
    one.apply(Begin(2, 0))
    one.apply(NextConfig(configs[2]))
    assert not any(two.waits_in_vain(each.shards()[0]) for each in (one, two, three))
    finish(one, two)
    two.apply(NextConfig(configs[2]))
    assert group(2, *configs[:2]).waits_in_vain(two.shards()[0])


def test_a_group_does_not_wait_again_for_a_shard_that_it_gave_up() -> None:
    """Shard 0 belongs to group 2 in configurations 2 and 3, and to group 1 in configuration 4."""
    configs = [config(1, 1, 1, 1), config(2, 2, 1, 1), config(3, 2, 2, 1), config(4, 1, 1, 1)]
    one, two = group(1, *configs), group(2, *configs)
    assert states(one) == "sss"
    finish(one, two)
    two.apply(NextConfig(configs[2]))
    assert states(two) == "gag"
    finish(one, two)
    assert states(two) == "ggg"
    two.apply(NextConfig(configs[3]))
    assert (two.config.num, states(two)) == (4, "ggg")


def test_a_handover_has_either_begun_or_can_be_replaced() -> None:
    one = group(1, config(1, 1, 1, 1), config(2, 2, 1, 1), config(3, 3, 1, 1))
    one.apply(Begin(2, 0))
    assert not one.holdings[0].begun, "the shard belongs to group 3 now"
    other = group(1, config(1, 1, 1, 1), config(2, 2, 1, 1))
    other.apply(Begin(2, 0))
    other.apply(NextConfig(config(3, 3, 1, 1)))
    assert other.handovers() == [core.Handover(2, 0, Owner(2, SERVERS[2]), True)]


# --- who the group is ------------------------------------------------------------------------------------------------


def test_new_servers_of_a_group_get_the_shards_from_the_old_ones() -> None:
    new = ["1-u", "1-v"]
    first = config(1, 1, 1, 1)
    gone = Config(2, [NOBODY] * 3, {})
    again = config(3, 1, 1, 1, g1=new)
    old_servers = group(1, first)
    old_servers.execute(op("put", 0, 1, "x"))
    new_servers = Group(1, new)
    for each in (first, gone, again):
        old_servers.apply(NextConfig(each))
        new_servers.apply(NextConfig(each))
    assert (states(old_servers), states(new_servers)) == ("lll", "aaa")
    finish(old_servers, new_servers)
    assert (states(old_servers), states(new_servers)) == ("ggg", "sss")
    assert new_servers.execute(op("get", 0, 2)) == Value("x")


def test_a_group_that_leaves_and_comes_back_gets_its_shards_back() -> None:
    configs = [config(1, 1, 1, 2), Config(2, [2, 2, 2], {2: SERVERS[2]}), config(3, 1, 2, 1)]
    one, two = group(1, configs[0]), group(2, configs[0])
    one.execute(op("put", 0, 1, "x"))
    for each in configs[1:]:
        for other in (one, two):
            other.apply(NextConfig(each))
        finish(one, two)
    assert (states(one), states(two)) == ("sgs", "gsg")
    assert one.execute(op("get", 0, 2)) == Value("x")


# --- state -----------------------------------------------------------------------------------------------------------


def test_a_snapshot_during_handovers_is_complete() -> None:
    configs = [config(1, 1, 1, 2), config(2, 2, 3, 1), config(3, 1, 3, 1)]
    one = group(1, configs[0])
    one.execute(op("put", 0, 1, "äö"))
    one.execute(op("put", 1, 2, "y"))
    one.apply(NextConfig(configs[1]))
    one.apply(Begin(2, 1))
    one.apply(Part(2, 2, encode(({"2": "z"}, {4: 5})), 2, 1))
    copy = group(1)
    copy.restore(one.snapshot())
    assert copy.snapshot() == one.snapshot()
    for each in (one, copy):
        each.apply(Part(2, 2, encode(({"22": "z"}, {})), 2, 1))
        each.apply(NextConfig(configs[2]))
        assert states(each) == "sls"
        assert each.execute(op("get", 0, 3)) == Value("äö")
        assert each.execute(op("get", 2, 3)) == Value("z")
        assert each.shards()[0].since == 3
    assert copy.snapshot() == one.snapshot()


def test_a_large_shard_is_divided_without_long_pauses() -> None:
    one = group(1, config(1, 1, 1, 1))
    one.holdings[0].values = {f"0{number}": "v" * 64 for number in range(100_000)}
    one.apply(NextConfig(config(2, 2, 1, 1)))
    one.apply(Begin(2, 0))
    parts = one.parts(one.handovers()[0])
    assert inspect.isgenerator(parts), "the server would pause while it makes all parts at once"
    sizes = [len(part.data) for part in parts]
    assert len(sizes) > 20
    assert max(sizes) < 2 * core.MAX_PART
