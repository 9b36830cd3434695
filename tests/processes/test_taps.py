"""Test taps, which cause faults on the links between real processes. In most tests, the same fault happens to every
message."""

import asyncio
import contextlib
import socket
import time
from pathlib import Path
from random import Random

import pytest
from toy_lab.messages import Add, Echo, Numbers, Send

from common import links
from common.host import CallFailed
from common.tcp import Client
from common.wire import (
    LOST,
    FrameReader,
    ResponseFrame,
    decode_frame,
    encode_notification,
    encode_request,
    request_frame,
)
from labs.cluster import Held
from labs.cluster.faults import EVIL, NONE, UNRELIABLE, Faults
from labs.processes import taps
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.processes.taps import FOLDER, Tap
from labs.support.text import params_text

pytestmark = pytest.mark.anyio

SOON = 60.0
"""A time limit in seconds for things that normally take milliseconds. The machine may be slow."""


async def start(cluster: ProcessCluster, faults: Faults = NONE) -> None:
    """Start the servers a and b, and put a tap on the links to b."""
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    cluster.tap("b", faults)


async def send(cluster: ProcessCluster, *numbers: int, timeout: float = 60.0) -> list[str]:
    """Let server a ask server b to add these numbers. Return the reply or the error of each call."""
    return await asyncio.wait_for(cluster.call("a", Send("b", list(numbers), timeout), None), SOON)


async def arrived(cluster: ProcessCluster) -> list[int]:
    """Return the numbers that have arrived at b."""
    return await cluster.call("b", Numbers())


async def _has_received(cluster: ProcessCluster, least: int) -> bool:
    return len(await arrived(cluster)) >= least


def failed(reason: str) -> str:
    """Return the result of `send` for a call that failed for this reason."""
    return f"failed: {reason}"


@pytest.mark.slow
async def test_a_tap_without_faults_relays_and_counts(cluster: ProcessCluster) -> None:
    await start(cluster)
    assert cluster.calls("b") == 0
    assert await send(cluster, 1, 2, 4) == ["1", "3", "7"]
    assert await arrived(cluster) == [1, 2, 4]
    assert cluster.calls("b") == 3
    assert cluster.calls("a") == 0


@pytest.mark.slow
async def test_the_count_is_kept_when_a_tap_is_removed(cluster: ProcessCluster) -> None:
    await start(cluster)
    await send(cluster, 1)
    cluster.untap("b")
    await send(cluster, 2)
    assert cluster.calls("b") == 1
    cluster.tap("b")
    await send(cluster, 3)
    assert cluster.calls("b") == 2


@pytest.mark.slow
async def test_a_lost_request_never_arrives_and_its_call_fails_at_once(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(request_lost=1.0))
    assert await send(cluster, 1, 2) == [failed(LOST)] * 2
    assert await arrived(cluster) == []
    assert cluster.calls("b") == 2


@pytest.mark.slow
async def test_the_caller_cannot_tell_a_lost_reply_from_a_lost_request(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(reply_lost=1.0))
    assert await send(cluster, 1, 2) == [failed(LOST)] * 2
    assert await arrived(cluster) == [1, 2]


@pytest.mark.parametrize(
    ("faults", "numbers"), [(Faults(request_lost=1.0, silent=True), []), (Faults(reply_lost=1.0, silent=True), [1])]
)
@pytest.mark.slow
async def test_a_silent_loss_leaves_the_caller_waiting(
    cluster: ProcessCluster, faults: Faults, numbers: list[int]
) -> None:
    await start(cluster, faults)
    assert await send(cluster, 1, timeout=0.3) == [failed("no reply to Add in time")]
    await cluster.until(lambda: cluster.calls("b") == 1, SOON, "the request at the tap")
    await cluster.until(lambda: _has_received(cluster, len(numbers)), SOON, "the request at b")
    assert await arrived(cluster) == numbers


@pytest.mark.slow
async def test_the_memory_of_a_tap_is_limited(cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(taps, "MAX_PENDING_BYTES", 10_000)
    await start(cluster)
    cluster.hold("a", "b")
    tap = cluster._tapped["a", "b"]
    a = Client(tap.endpoint)
    held = a.ask(Echo("x" * 6000), SOON)
    with pytest.raises(CallFailed, match=LOST):
        await a.ask(Echo("x" * 6000), SOON)
    cluster.release("a", "b")
    assert await held == "x" * 6000
    assert await a.ask(Echo("later"), SOON) == "later"
    a.close()


@pytest.mark.slow
async def test_the_number_of_connections_to_a_tap_is_limited(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(taps, "MAX_CALLER_CONNECTIONS", 2)
    await start(cluster)
    endpoint = cluster._tapped["a", "b"].endpoint
    first, second = Client(endpoint), Client(endpoint)
    assert [await first.ask(Echo("x"), SOON), await second.ask(Echo("x"), SOON)] == ["x", "x"]
    third = Client(endpoint)
    with pytest.raises(CallFailed, match="the connection ended"):
        await third.ask(Echo("x"), SOON)
    for client in (first, second, third):
        client.close()


@pytest.mark.slow
async def test_a_delay_applies_to_every_request(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(delay=0.3))
    before = time.monotonic()
    assert await send(cluster, 1, 2, 3) == ["1", "3", "6"]
    assert time.monotonic() - before >= 0.3 - 0.001  # uvloop rounds times to milliseconds


@pytest.mark.slow
async def test_a_duplicated_request_arrives_twice_and_is_answered_once(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(duplicate=1.0))
    assert await send(cluster, 1) == ["1"]
    assert await arrived(cluster) == [1, 1]
    assert await send(cluster, 10) == ["12"]
    assert cluster.calls("b") == 2


@pytest.mark.slow
async def test_reordered_requests_all_arrive_but_in_another_order(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(reorder=1.0))
    numbers = list(range(40))
    outcomes = await send(cluster, *numbers)
    came = await arrived(cluster)
    assert sorted(came) == numbers
    assert came != numbers
    assert [outcomes[number] for number in came] == [str(sum(came[: n + 1])) for n in range(len(came))]


@pytest.mark.slow
async def test_a_held_request_arrives_when_it_is_released(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1, 2, 3))
    await cluster.until(lambda: cluster.calls("b") == 3, SOON, "the requests at the tap")
    assert await arrived(cluster) == []
    cluster.release("a", "b")
    assert await sent == ["1", "3", "6"]
    assert await arrived(cluster) == [1, 2, 3]


@pytest.mark.slow
async def test_listing_the_held_requests_decodes_none(cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """A server can choose parameters that are slow to decode. Many of them at once would block the event loop."""
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1))
    await cluster.until(lambda: cluster.held("a", "b"), SOON, "the request at the tap")
    monkeypatch.delattr("labs.cluster.traps.params_text")
    assert cluster.held("a", "b") == [Held(1, "Add", "1")]
    cluster.cancel(sent)


@pytest.mark.slow
async def test_held_requests_are_delivered_and_dropped_one_by_one(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1, 2, 4))
    await cluster.until(lambda: len(cluster.held("a", "b")) == 3, SOON, "the requests at the tap")
    assert cluster.held("a", "b") == [Held(1, "Add", "1"), Held(2, "Add", "2"), Held(3, "Add", "4")]
    cluster.deliver("a", "b", 3)
    await cluster.until(lambda: arrived(cluster), SOON, "the request at b")
    cluster.drop("a", "b", 1)
    assert await arrived(cluster) == [4]
    with pytest.raises(ValueError, match=r"message 3 is not held from a to b\. Held messages: 2\."):
        cluster.deliver("a", "b", 3)
    cluster.release("a", "b")
    assert await sent == [failed(LOST), "6", "4"]
    with pytest.raises(ValueError, match=r"message 2 is not held from a to b\. Held messages: none\."):
        cluster.drop("a", "b", 2)


@pytest.mark.slow
async def test_a_held_request_arrives_although_its_caller_died(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1))
    await cluster.until(lambda: cluster.calls("b") == 1, SOON, "the request at the tap")
    await cluster.kill("a")
    with pytest.raises(Exception, match="Send"):
        await sent
    cluster.release("a", "b")
    await cluster.until(lambda: arrived(cluster), SOON, "the request at b")


@pytest.mark.slow
async def test_a_held_request_reaches_a_server_that_was_restarted_in_the_meantime(cluster: ProcessCluster) -> None:
    await start(cluster)
    assert await send(cluster, 100) == ["100"]
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1))
    await cluster.until(lambda: cluster.calls("b") == 2, SOON, "the request at the tap")
    await cluster.kill("b")
    await cluster.restart("b")
    cluster.release("a", "b")
    assert await sent == ["1"]


@pytest.mark.slow
async def test_removing_a_tap_releases_its_held_requests(cluster: ProcessCluster) -> None:
    await start(cluster)
    cluster.hold("a", "b")
    sent = cluster.spawn(send(cluster, 1))
    await cluster.until(lambda: cluster.calls("b") == 1, SOON, "the request at the tap")
    cluster.untap("b")
    assert await sent == ["1"]


@pytest.mark.slow
async def test_faults_of_a_tap_can_change_at_any_time(cluster: ProcessCluster) -> None:
    await start(cluster)
    assert await send(cluster, 1) == ["1"]
    cluster.tap("b", Faults(request_lost=1.0))
    assert await send(cluster, 2) == [failed(LOST)]
    cluster.tap("b", NONE)
    assert await send(cluster, 3) == ["4"]


@pytest.mark.slow
async def test_a_tap_can_affect_only_some_callers(cluster: ProcessCluster) -> None:
    for name in "abc":
        await cluster.start("adder", name)
    cluster.tap("b", Faults(request_lost=1.0), sources=["c"])
    assert await cluster.call("a", Send("b", [1])) == ["1"]
    assert await cluster.call("c", Send("b", [1])) == [failed(LOST)]


@pytest.mark.slow
async def test_unanswered_calls_fail_at_once_when_the_server_dies(cluster: ProcessCluster) -> None:
    await start(cluster)
    assert await send(cluster, 1) == ["1"]
    cluster.pause("b")
    sent = cluster.spawn(send(cluster, 2))
    await cluster.until(lambda: cluster.calls("b") == 2, SOON, "the request at the tap")
    await cluster.kill("b")
    assert await sent == [failed(LOST)]
    await cluster.restart("b")
    assert await send(cluster, 3) == ["3"]


@pytest.mark.slow
async def test_the_same_seed_loses_the_same_messages(fork_server: ForkServerClient, tmp_path: Path) -> None:
    seen: list[list[str]] = []
    for _ in range(2):
        async with ProcessCluster("toy_lab", fork_server, folder=tmp_path) as cluster:
            await start(cluster, UNRELIABLE)
            seen.append([(await send(cluster, 1))[0] for _ in range(60)])
    assert seen[0] == seen[1]
    assert 0 < seen[0].count(failed(LOST)) < 60


@pytest.mark.slow
async def test_replies_are_not_mixed_up_with_many_calls_and_all_faults(cluster: ProcessCluster) -> None:
    await start(cluster, EVIL)
    outcomes = await send(cluster, *[1] * 500)
    good = [int(outcome) for outcome in outcomes if outcome.isdigit()]
    assert len(good) + outcomes.count(failed(LOST)) == 500
    assert len(set(good)) == len(good)  # no two calls got the same sum
    await cluster.until(lambda: _has_received(cluster, max(good)), SOON, "all copies at b")


# --- raw connections to the tap --------------------------------------------------------------------------------------


async def connect(net: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    endpoint = links.read(net / FOLDER / "a" / "b")
    assert endpoint is not None
    return await asyncio.open_connection(*endpoint)


@pytest.mark.slow
async def test_a_notification_is_relayed_and_counted(cluster: ProcessCluster) -> None:
    await start(cluster)
    _, writer = await connect(cluster.net)
    cluster.tap("b", Faults(request_lost=1.0))
    writer.write(encode_notification(Add(6)))
    await cluster.until(lambda: cluster.calls("b") == 1, SOON, "the notification that gets lost")
    cluster.tap("b", NONE)
    writer.write(encode_notification(Add(7)))
    await cluster.until(lambda: arrived(cluster), SOON, "the notification at b")
    assert await arrived(cluster) == [7]
    assert cluster.calls("b") == 2
    writer.close()
    await writer.wait_closed()


@pytest.mark.parametrize("nonsense", [b"GET / HTTP/1.1\r\n\r\n", b"\xc1", b"\x94\x01\x00\xc0\xc0"])
@pytest.mark.slow
async def test_invalid_data_only_closes_its_own_connection(cluster: ProcessCluster, nonsense: bytes) -> None:
    await start(cluster)
    reader, writer = await connect(cluster.net)
    writer.write(nonsense)
    with contextlib.suppress(ConnectionResetError):
        assert await asyncio.wait_for(reader.read(), SOON) == b""
    writer.close()
    assert await send(cluster, 1) == ["1"]


async def answers(reader: asyncio.StreamReader, last: int) -> list[ResponseFrame]:
    """Return the responses up to the one with the id `last`."""
    found: list[ResponseFrame] = []
    cutter = FrameReader()
    while not found or found[-1].msgid != last:
        for frame in cutter.feed(await asyncio.wait_for(reader.read(1000), SOON)):
            answer = decode_frame(frame)
            assert isinstance(answer, ResponseFrame)
            found.append(answer)
    return found


@pytest.mark.slow
async def test_a_caller_that_died_without_reading_its_replies_does_not_stop_others(cluster: ProcessCluster) -> None:
    await start(cluster)
    _, writer = await connect(cluster.net)
    tap = cluster._tapped["a", "b"]
    for number in range(20):
        writer.write(encode_request(number, Echo("x" * 1_000_000)))
    await cluster.until(lambda: any(caller.backlog() for caller in tap.callers), SOON, "unread replies")
    writer.transport.abort()
    assert await send(cluster, 1) == ["1"]


@pytest.mark.slow
async def test_the_name_of_a_method_counts_as_memory_of_the_tap(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(taps, "MAX_PENDING_BYTES", 30_000)
    await start(cluster)
    cluster.hold("a", "b")
    reader, writer = await connect(cluster.net)
    writer.write(b"".join(request_frame(number, "x" * 10_000, b"\x90") for number in (1, 2)))
    assert [answer.error for answer in await answers(reader, 2)] == [LOST]
    writer.close()


@pytest.mark.slow
async def test_only_the_first_reply_to_a_duplicated_request_is_relayed(cluster: ProcessCluster) -> None:
    await start(cluster, Faults(duplicate=1.0))
    reader, writer = await connect(cluster.net)
    writer.write(encode_request(1, Add(1)) + encode_request(2, Add(10)))
    assert [(answer.msgid, bytes(answer.result)) for answer in await answers(reader, 2)] == [
        (1, b"\1"),
        (2, b"\x0c"),
    ]
    writer.close()


@pytest.mark.slow
async def test_a_refusal_is_relayed_unchanged(cluster: ProcessCluster) -> None:
    await start(cluster)
    reader, writer = await connect(cluster.net)
    writer.write(encode_request(77, Add("no number")))  # type: ignore[arg-type]
    (answer,) = await answers(reader, 77)
    assert answer.error is not None
    assert answer.error.startswith("Add(number)")
    writer.close()


@pytest.mark.parametrize("relief", ["resume", "kill"])
@pytest.mark.slow
async def test_a_caller_has_to_wait_for_a_server_that_does_not_read(cluster: ProcessCluster, relief: str) -> None:
    await start(cluster)
    cluster.pause("b")
    _, writer = await connect(cluster.net)
    much = encode_notification(Echo("x" * 1_000_000))
    sent = 0
    with contextlib.suppress(TimeoutError):
        while sent < 200:
            writer.write(much)
            await asyncio.wait_for(writer.drain(), 1.0)
            sent += 1
    assert sent < 200, "the tap accepted everything, although the server reads nothing"
    if relief == "resume":
        cluster.resume("b")
    else:
        await cluster.kill("b")
    await asyncio.wait_for(writer.drain(), SOON)
    writer.transport.abort()


@pytest.mark.slow
async def test_a_message_that_gets_too_long_in_the_tap_is_lost(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await start(cluster)
    reader, writer = await connect(cluster.net)
    monkeypatch.setattr(taps, "MAX_FRAME", 1000)
    writer.write(encode_request(1, Echo("x" * 2000)))
    assert [answer.error for answer in await answers(reader, 1)] == [LOST]
    writer.close()


@pytest.mark.slow
async def test_a_reply_that_gets_too_long_in_the_tap_is_lost(
    cluster: ProcessCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("adder", "a")
    await cluster.start("adder", "b", greeting="x" * 2000)
    cluster.tap("b", NONE)
    reader, writer = await connect(cluster.net)
    monkeypatch.setattr(taps, "MAX_FRAME", 1000)
    writer.write(encode_request(1, Echo("")))
    assert [answer.error for answer in await answers(reader, 1)] == [LOST]
    writer.close()


def test_parameters_that_python_cannot_represent_are_shown_by_their_size() -> None:
    year_10000 = b"\xc7\x0c\xff" + (253_402_300_800).to_bytes(12, "big")
    assert params_text(year_10000) == "15 bytes"


@pytest.mark.parametrize("iterations", range(4))
async def test_a_tap_closes_a_connection_that_it_is_just_accepting(tmp_path: Path, iterations: int) -> None:
    tap = Tap(tmp_path, "a", "b", lambda: None, Random(1))
    await tap._listening
    with socket.create_connection(tap.endpoint):
        for _ in range(iterations):
            await asyncio.sleep(0)
        await tap.close()
        await asyncio.sleep(0.01)
        assert not tap.callers
