"""The meaning of each fault, alone and in pairs: the same in the simulation, in plain processes and in the sandbox.

In all scenarios, the server a calls the server b.
"""

from itertools import product

import pytest
from echo_lab.roles import Count, Echo, Keep, Misbehave, Relay, Texts, Unknown

from common.host import CallFailed, CallRefused
from common.wire import encode
from labs.cluster.faults import Faults

LAB = "echo_lab"
SOON = 60.0
"""A time limit in seconds for things that normally take milliseconds."""


async def start(cluster):
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")


def begin(cluster, text="x", seconds=0.0, timeout=SOON):
    """Let a call b. The task's result is the text, or "failed"."""
    return cluster.spawn(cluster.call("a", Relay("b", text, seconds, timeout), timeout=None))


async def received(cluster, *texts):
    """Wait until b has received exactly these texts since it started."""

    async def holds():
        return await cluster.call("b", Texts()) == list(texts)

    await cluster.until(holds, SOON, f"b to receive {texts}")


async def held(cluster, text="x"):
    """Return a call that is held."""
    cluster.hold("a", "b")
    before = len(cluster.held("a", "b"))
    call = begin(cluster, text)
    await cluster.until(lambda: len(cluster.held("a", "b")) > before, SOON, "a held request")
    return call


async def strike(cluster, faults):
    """Cause faults that are given as text, such as "cut, restart b"."""
    for fault in faults.split(", "):
        match fault.split():
            case ["cut" | "join" | "hold" | "release" as verb]:
                getattr(cluster, verb)("a", "b")
            case ["cut", "back"]:
                cluster.cut("b", "a")
            case ["tap" | "untap" as verb]:
                getattr(cluster, verb)("b")
            case ["pause" | "resume" as verb, name]:
                getattr(cluster, verb)(name)
            case ["kill", name]:
                await cluster.kill(name)
            case ["restart", name]:
                await cluster.kill(name)
                await cluster.restart(name)
            case _:
                raise ValueError(fault)


def table(**results):
    return pytest.mark.parametrize(
        ("faults", "result"), [(faults, result) for result, rows in results.items() for faults in rows]
    )


# --- pairs of faults -------------------------------------------------------------------------------------------------


@table(
    x=["cut back", "cut, join", "hold, release", "hold, untap", "hold, untap, tap", "restart a", "restart b"],
    failed=["cut", "kill b", "tap, kill b", "hold, cut", "cut, restart a", "cut, restart b", "kill b, cut, join"],
)
def test_a_new_call(play, faults, result):
    async def scenario(cluster):
        await start(cluster)
        assert await begin(cluster, "opens a connection") == "opens a connection"
        await strike(cluster, faults)
        assert await begin(cluster) == result

    play(scenario)


@pytest.mark.parametrize("tapped", [False, True])
@table(x=["cut, cut back", "hold", "tap, untap, cut", "pause a, cut, resume a"], failed=["restart b"])
def test_a_call_that_has_arrived(play, faults, result, tapped):
    """Only the death of its receiver ends it."""

    async def scenario(cluster):
        await start(cluster)
        if tapped:
            cluster.tap("b")
        call = begin(cluster, seconds=0.3 if result == "x" else SOON)
        await received(cluster, "x")
        await strike(cluster, faults)
        assert await call == result

    play(scenario)


@table(x=["cut", "cut, join", "restart b", "cut, restart b", "kill b, cut, join, restart b"], failed=["kill b"])
def test_a_held_call(play, faults, result):
    """It stays held, and goes to whatever process has the receiver's name when it is released."""

    async def scenario(cluster):
        await start(cluster)
        call = await held(cluster)
        await strike(cluster, faults)
        assert not await cluster.finishes(call, 0.05)
        cluster.release("a", "b")
        assert await call == result

    play(scenario)


@table(x=["cut", "hold", "untap", "untap, cut"], failed=["restart b"])
def test_a_delayed_call(play, faults, result):
    """It is on its way to one process, and is lost with it."""

    async def scenario(cluster):
        await start(cluster)
        cluster.tap("b", Faults(delay=0.3 if result == "x" else 2.0))
        call = begin(cluster)
        await cluster.until(lambda: cluster.calls("b"), SOON, "a request", every=0.001)
        await strike(cluster, faults)
        assert await call == result

    play(scenario)


@table(x=["resume b", "cut, resume b", "hold, resume b"], failed=["kill b", "restart b"])
def test_a_call_to_a_paused_server(play, faults, result):
    async def scenario(cluster):
        await start(cluster)
        await strike(cluster, "tap, pause b")
        call = begin(cluster)
        await cluster.until(lambda: cluster.calls("b"), SOON, "a request")
        assert cluster.running("b")
        assert not await cluster.finishes(call, 0.05)
        await strike(cluster, faults)
        assert await call == result

    play(scenario)


@pytest.mark.parametrize("faults", ["kill a", "restart a", "cut, kill a", "restart a, restart b"])
def test_a_held_request_outlives_its_sender(play, faults):
    async def scenario(cluster):
        await start(cluster)
        cluster.cancel(await held(cluster))
        await strike(cluster, f"{faults}, release")
        await received(cluster, "x")

    play(scenario)


def test_a_request_to_a_dead_server_is_held_and_counted(play):
    async def scenario(cluster):
        await start(cluster)
        await cluster.kill("b")
        call = await held(cluster)
        await strike(cluster, "restart b, release")
        assert (await call, cluster.calls("b")) == ("x", 1)

    play(scenario)


def test_a_paused_caller_gets_its_reply_when_it_resumes(play):
    async def scenario(cluster):
        await start(cluster)
        call = await held(cluster)
        await strike(cluster, "pause a, release")
        await received(cluster, "x")
        await strike(cluster, "cut, resume a")
        assert await call == "x"

    play(scenario)


def test_removing_the_tap_releases_its_requests(play):
    async def scenario(cluster):
        await start(cluster)
        call = await held(cluster)
        cluster.untap("b")
        assert await call == "x"

    play(scenario)


# --- single faults ---------------------------------------------------------------------------------------------------


def test_who_can_call_whom(play):
    async def scenario(cluster):
        async def links():
            pairs = list(product(cluster.names, repeat=2))
            replies = [await cluster.call(src, Relay(dst, "x", timeout=SOON), None) for src, dst in pairs]
            return {src + dst for (src, dst), reply in zip(pairs, replies, strict=True) if reply == "x"}

        await start(cluster)
        await cluster.start("clerk", "c", servers=["a"])
        assert await links() == {"aa", "ab", "ba", "bb", "ca", "cc"}
        assert await cluster.call("a", Relay("nobody", "x")) == "failed"
        cluster.partition(["a"], ["b"])
        assert await links() == {"aa", "bb", "ca", "cc"}
        cluster.heal()
        cluster.deafen("b")
        assert await links() == {"aa", "ba", "ca", "cc"}
        cluster.undeafen("b")
        assert await links() == {"aa", "ab", "ba", "bb", "ca", "cc"}

    play(scenario)


def test_a_server_has_its_links_before_its_code_runs(play):
    async def scenario(cluster):
        await cluster.start("echo", "b")
        await cluster.start("eager", "a", to="b")
        await cluster.until(lambda: "reached a" in cluster.log("a"), SOON, "a to call itself")
        await strike(cluster, "restart a")
        await cluster.until(lambda: cluster.log("a").count("reached a") == 2, SOON, "a to call itself again")
        assert cluster.log("a").count("reached b") == 2

    play(scenario)


@pytest.mark.parametrize(
    ("faults", "result", "copies"),
    [
        (Faults(request_lost=1), "failed", 0),
        (Faults(reply_lost=1), "failed", 1),
        (Faults(reply_lost=1, silent=True), "failed", 1),
        (Faults(duplicate=1, copy_delay=0.05), "x", 2),
    ],
)
def test_a_tap_loses_and_duplicates_messages(play, faults, result, copies):
    async def scenario(cluster):
        await start(cluster)
        cluster.tap("b", faults)
        began = cluster.now()
        assert await begin(cluster, timeout=0.3 if faults.silent else SOON) == result
        assert cluster.now() - began >= 0.29 * faults.silent
        await received(cluster, *["x"] * copies)
        assert cluster.calls("b") == cluster.calls("b", "a") == 1

    play(scenario)


def test_only_requests_that_pass_a_tap_of_the_test_are_counted(play):
    async def scenario(cluster):
        await start(cluster)
        for faults in ("join", "tap", "cut", "join, untap"):
            await strike(cluster, faults)
            await begin(cluster)
        assert cluster.calls("b") == 1
        assert cluster.bytes_to("b") == cluster.bytes_to("b", "a") == len(encode(Echo("x", 0.0)))
        assert cluster.bytes_to("a") == cluster.bytes_to("b", "b") == 0

    play(scenario)


def test_held_requests_can_be_delivered_and_dropped_in_any_order(play):
    async def scenario(cluster):
        await start(cluster)
        first, second = await held(cluster, "x"), await held(cluster, "y")
        assert [(each.number, each.method) for each in cluster.held("a", "b")] == [(1, "Echo"), (2, "Echo")]
        assert [each.params for each in cluster.held("a", "b")] == ['"x", 0.0', '"y", 0.0']
        cluster.deliver("a", "b", 2)
        cluster.drop("a", "b", 1)
        with pytest.raises(ValueError, match="held from a to b"):
            cluster.deliver("a", "b", 1)
        assert (await first, await second) == ("failed", "y")
        await received(cluster, "y")

    play(scenario)


def test_a_held_request_arrives_although_its_caller_has_stopped_waiting(play):
    async def scenario(cluster):
        await start(cluster)
        cluster.hold("a", "b")
        assert await begin(cluster, timeout=0.2) == "failed"
        cluster.release("a", "b")
        await received(cluster, "x")

    play(scenario)


async def unanswered(cluster):
    """Return a call that waits at b, which is paused."""
    await strike(cluster, "tap, pause b")
    before, call = cluster.calls("b"), begin(cluster)
    await cluster.until(lambda: cluster.calls("b") > before, SOON, "a request")
    return call


def test_after_a_slow_operation_all_messages_are_lost(play):
    async def scenario(cluster):
        await start(cluster)
        async with cluster.slowly(cluster.call("a", Relay("b", "x"), timeout=None), ["b", "a"]) as busiest:
            assert busiest == "a"
        late = await unanswered(cluster)
        async with cluster.slowly(cluster.call("a", Count()), ["b", "a"]):
            cluster.resume("b")
            assert (await late, await begin(cluster)) == ("failed", "failed")
        assert await begin(cluster) == "x"

    play(scenario)


def test_silence_loses_replies_and_holds_requests(play):
    async def scenario(cluster):
        await start(cluster)
        late = await unanswered(cluster)
        with cluster.silence(["a", "b"]):
            cluster.resume("b")
            assert await late == "failed"
            call = await held(cluster)
        assert await call == "x"

    play(scenario)


# --- errors ----------------------------------------------------------------------------------------------------------


def test_mistakes_of_a_test_raise_the_same_errors(play):
    async def scenario(cluster):
        await start(cluster)
        with pytest.raises(ValueError, match="already a server"):
            await cluster.start("echo", "a")
        with pytest.raises(ValueError, match="still running"):
            await cluster.restart("a")
        for request in (Unknown(), Echo(7), Keep(-1)):
            with pytest.raises(CallRefused):
                await cluster.call("a", request)
        with pytest.raises(CallFailed):
            await cluster.call("a", Echo("x", seconds=SOON), timeout=0.1)
        await cluster.kill("b")
        with pytest.raises(CallFailed):
            await cluster.call("b", Count())
        for change in (cluster.pause, cluster.resume):
            with pytest.raises(ValueError, match="b is not running"):
                change("b")

    play(scenario)


def test_a_server_that_ends_by_itself_fails_the_test(play):
    async def scenario(cluster):
        await start(cluster)
        await cluster.call("b", Misbehave("exits"))

    with pytest.raises(AssertionError, match=r"b \(echo\) exited unexpectedly"):
        play(scenario)
