"""Traps and held replies mean the same in the simulation, in plain processes and in the sandbox."""

import math

import pytest
from echo_lab.roles import Echo, Texts

from common.wire import encode
from labs.traces import events
from tests.cluster.test_faults import SOON, begin, received, start, strike
from tests.simulating import run

LAB = "echo_lab"


@pytest.mark.parametrize(
    ("replies", "faults", "then", "result", "arrived"),
    [
        (False, "cut", "release", "x", ["x"]),
        (False, "restart b", "release", "x", ["x"]),
        (False, "kill b", "release", "failed", None),
        (False, "tap", "drop", "failed", []),
        (False, "tap", "hang_up release", "failed", ["x"]),
        (False, "restart b", "drop repeat repeat", "failed", ["x", "x"]),
        (True, "cut", "release", "x", ["x"]),
        (True, "kill b", "release", "x", None),
        (True, "restart b", "release", "x", []),
        (True, "tap", "drop", "failed", ["x"]),
        (True, "tap", "hang_up release", "failed", ["x"]),
    ],
)
def test_a_caught_message(play, replies, faults, then, result, arrived):
    async def scenario(cluster):
        await start(cluster)
        trap = cluster.trap("a", "b", "Echo", replies=replies)
        call = begin(cluster)
        message = await trap.next(SOON)
        assert (message.src, message.dst, message.method, message.is_reply) == ("a", "b", "Echo", replies)
        assert await cluster.call("b", Texts()) == ["x"] * replies
        await strike(cluster, faults)
        assert not call.done()
        for verb in then.split():
            getattr(message, verb)()
        assert await call == result
        if arrived is not None:
            await received(cluster, *arrived)

    play(scenario)


@pytest.mark.parametrize("replies", [False, True])
def test_a_delayed_message_arrives_later(play, replies):
    async def scenario(cluster):
        await start(cluster)
        trap = cluster.trap("a", "b", "Echo", replies=replies)
        call = begin(cluster)
        (await trap.next(SOON)).delay(0.05)
        released = cluster.now()
        trap.release()
        assert await call == "x"
        assert cluster.now() - released > 0.04

    play(scenario)


def test_the_trace_says_which_message_a_trap_has_held_or_repeated(tmp_path):
    async def scenario(cluster):
        await start(cluster)
        cluster.trap("a", "b", "Echo", replies=True, holds=False)
        trap = cluster.trap("a", "b", "Echo")
        call = begin(cluster)
        await trap.next(SOON)
        trap.release()
        await call
        trap.repeat()

    assert run(scenario, LAB, 1, folder=tmp_path).status == "passed"
    _, trace = events.read(tmp_path / events.FILE)
    (request,) = [each for each in trace if (each.kind, each.src) == ("request", "a")]
    notes = [(each.subkind, each.data.call) for each in trace if each.kind == "note"]
    assert notes == [("hold message", request.id), ("repeat message", request.id)]


def test_a_message_has_the_size_of_its_encoded_fields(play):
    async def scenario(cluster):
        await start(cluster)
        for text in "x", "x" * 100_000:
            requests = cluster.trap("a", "b", "Echo", holds=False)
            replies = cluster.trap("a", "b", "Echo", replies=True, holds=False)
            await begin(cluster, text)
            assert requests.caught[0].size == len(encode(Echo(text, 0.0)))
            assert replies.caught[0].size == len(encode(text))

    play(scenario)


def test_a_trap_catches_only_as_many_messages_of_its_kind_as_it_wants(play):
    async def scenario(cluster):
        await start(cluster)
        others = cluster.trap("a", "b", "Count"), cluster.trap("b", "a", count=math.inf)
        trap = cluster.trap(["a", "b"], ["b"], count=2)
        calls = []
        for text in "xy":
            calls.append(begin(cluster, text))
            assert await trap.next(SOON)
        assert await begin(cluster, "z") == "z"
        assert await trap.next(0.05) is None
        assert cluster.all_held() == trap.held == trap.caught
        assert not any(other.caught for other in others)
        trap.caught[1].release()
        await received(cluster, "z", "y")
        trap.drop()
        assert [await call for call in calls] == ["failed", "y"]

    play(scenario)


def test_a_copy_outlives_both_servers(play):
    async def scenario(cluster):
        await start(cluster)
        requests, replies = (cluster.trap("a", "b", replies=each, count=2, holds=False) for each in (False, True))
        assert await begin(cluster) == "x"
        await strike(cluster, "kill a, restart b")
        requests.repeat()
        await received(cluster, "x")
        assert len(replies.caught) == 1, "the reply to a copy goes nowhere"
        with pytest.raises(ValueError, match="only a request can arrive twice"):
            replies.repeat()

    play(scenario)


def test_a_reply_is_not_caught_if_its_request_passed_no_tap(play):
    async def scenario(cluster):
        await start(cluster)
        call = begin(cluster, seconds=0.3)
        await received(cluster, "x")
        trap = cluster.trap("a", "b", replies=True)
        assert await call == "x"
        assert not trap.caught

    play(scenario)


def test_a_link_holds_replies(play):
    async def scenario(cluster):
        await start(cluster)
        cluster.hold_replies("a", "b")
        calls = []
        for text in "xyz":
            calls.append(begin(cluster, text))
            await cluster.until(lambda: len(cluster.held("a", "b")) == len(calls), SOON, "a held reply")
        assert [(each.number, each.is_reply) for each in cluster.held("a", "b")] == [(1, True), (2, True), (3, True)]
        cluster.deliver("a", "b", 2)
        cluster.drop("a", "b", 1)
        assert [await call for call in calls[:2]] == ["failed", "y"]
        assert not calls[2].done()
        cluster.release("a", "b")
        assert [await calls[2], await begin(cluster)] == ["z", "x"]

    play(scenario)


@pytest.mark.parametrize(("loses", "result"), [(False, "x"), (True, "failed")])
def test_a_reply_crosses_a_cut_unless_the_test_loses_such_replies(play, loses, result):
    async def scenario(cluster):
        if loses:
            cluster.lose_replies_at_cuts()
        await start(cluster)
        trap = cluster.trap("a", "b")
        call = begin(cluster)
        assert await trap.next(SOON)
        cluster.cut("a", "b")
        trap.release()
        assert await call == result
        cluster.join("a", "b")
        assert await begin(cluster, "y") == "y"

    play(scenario)
