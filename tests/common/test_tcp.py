"""Test TcpHost with real sockets, on both event loops."""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

import msgpack
import pytest

from common import links, tcp
from common.host import BadRequest, CallFailed, CallRefused
from common.tcp import Client, TcpHost
from common.wire import Record, Request

pytestmark = pytest.mark.anyio


class Numbers(Record):
    """A reply."""

    values: list[int]


class Double(Request[Numbers]):
    """A request that is answered at once."""

    values: list[int]


class Wait(Request[Numbers]):
    """A request that is answered when the test opens its gate."""

    number: int


class Break(Request[Numbers]):
    """A request whose handler raises an exception."""


class Unknown(Request[Numbers]):
    """A request for which no server has a handler."""


class Crashed(Exception):
    """The exception of a faulty handler. A real server would end."""


async def until(condition: Callable[[], object]) -> None:
    """Wait until the condition is true."""
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.001)


class World:
    """Hosts that share a folder of socket files."""

    def __init__(self, net: Path) -> None:
        self.net = net
        self.hosts: list[TcpHost] = []
        self.crashes: list[BaseException] = []
        self.gates: dict[int, asyncio.Future[None]] = {}

    def host(self, name: str) -> TcpHost:
        host = TcpHost(name, self.net, on_crash=self.crashes.append)
        self.hosts.append(host)
        (self.net / name).mkdir(parents=True, exist_ok=True)
        return host

    async def server(self, name: str) -> TcpHost:
        host = self.host(name)
        await host.serve({Double: self.double, Wait: self.wait, Break: self.break_down})
        return host

    def link(self, src: str, dst: str) -> None:
        path = self.net / src / dst
        path.unlink(missing_ok=True)
        os.link(self.net / dst / dst, path)

    def double(self, request: Double) -> Numbers:
        if not request.values:
            raise BadRequest("expected some values, got none")
        return Numbers([2 * value for value in request.values])

    async def wait(self, request: Wait) -> Numbers:
        gate = self.gates.setdefault(request.number, asyncio.get_running_loop().create_future())
        await gate
        return Numbers([request.number])

    def break_down(self, request: Break) -> Numbers:
        raise Crashed

    async def reached(self, number: int) -> None:
        """Wait until the handler of `Wait(number)` runs."""
        await until(lambda: number in self.gates)

    async def crashed(self) -> None:
        """Wait until a host has crashed."""
        await until(lambda: self.crashes)


@pytest.fixture
async def world(tmp_path: Path, loop_name: str) -> AsyncIterator[World]:
    """New hosts for each test."""
    assert type(asyncio.get_running_loop()).__module__.startswith("uvloop") == (loop_name == "uvloop")
    world = World(tmp_path / "links")
    yield world
    for host in world.hosts:
        await host.close()


async def fails(call: Awaitable[Any], words: str | None = None) -> None:
    with pytest.raises(CallFailed, match=words):
        await call


async def test_a_call_is_answered(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    assert await a.call("b", Double([1, 2])) == Numbers([2, 4])


@pytest.mark.parametrize("returns", [True, False])
async def test_a_client_that_ends_its_input_gets_replies_for_a_while(world: World, monkeypatch, returns: bool) -> None:
    monkeypatch.setattr(tcp, "CALL_TIMEOUT", 600 if returns else 0.01)
    server = await world.server("b")
    reader, writer = await asyncio.open_connection(*(world.net / "b/b").read_text().split())
    writer.write(msgpack.packb([0, 7, "Wait", [1]]))
    writer.write_eof()
    await world.reached(1)
    if returns:
        await until(lambda: all(each._has_input_ended for each in server.connections))
        world.gates[1].set_result(None)
    assert await asyncio.wait_for(reader.read(), 60) == (msgpack.packb([1, 7, None, [[1]]]) if returns else b"")
    writer.close()


async def test_calls_share_a_connection_and_are_answered_in_any_order(world: World) -> None:
    b, a = await world.server("b"), world.host("a")
    world.link("a", "b")
    first = asyncio.ensure_future(a.call("b", Wait(1), timeout=50))
    second = asyncio.ensure_future(a.call("b", Wait(2), timeout=50))
    await world.reached(1)
    await world.reached(2)
    world.gates[2].set_result(None)
    assert await second == Numbers([2])
    assert not first.done()
    world.gates[1].set_result(None)
    assert await first == Numbers([1])
    assert len(b.connections) == 1


async def test_other_tasks_run_during_a_call_that_fails_at_once(world: World) -> None:
    a, ran = world.host("a"), []
    asyncio.get_running_loop().call_soon(ran.append, "other")
    await fails(a.call("b", Double([1])), "a has no link to b")
    assert ran == ["other"]


async def test_a_call_succeeds_exactly_if_there_is_a_link(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    await fails(a.call("b", Double([1])), "a has no link to b")
    world.link("a", "b")
    await a.call("b", Double([1]))
    (world.net / "a" / "b").unlink()
    await fails(a.call("b", Double([1])), "a has no link to b")
    world.link("a", "b")
    await a.call("b", Double([1]))


async def test_a_call_that_began_before_the_cut_can_still_be_answered(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    call = asyncio.ensure_future(a.call("b", Wait(1), timeout=50))
    await world.reached(1)
    (world.net / "a" / "b").unlink()
    await fails(a.call("b", Double([1])))
    world.gates[1].set_result(None)
    assert await call == Numbers([1])


async def test_a_new_socket_file_leads_to_a_new_connection(world: World) -> None:
    await world.server("b")
    await world.server("c")
    a = world.host("a")
    world.link("a", "b")
    call = asyncio.ensure_future(a.call("b", Wait(1), timeout=50))
    await world.reached(1)
    (world.net / "a" / "b").unlink()
    os.link(world.net / "c" / "c", world.net / "a" / "b")
    assert await a.call("b", Double([1])) == Numbers([2])
    assert [len(host.connections) for host in world.hosts] == [1, 1, 0]
    world.gates[1].set_result(None)
    assert await call == Numbers([1])
    await until(lambda: not world.hosts[0].connections)  # the old connection is closed when no call needs it any more


async def test_calls_fail_when_the_server_ends(world: World) -> None:
    b, a = await world.server("b"), world.host("a")
    world.link("a", "b")
    call = asyncio.ensure_future(a.call("b", Wait(1), timeout=50))
    await world.reached(1)
    await b.close()
    await fails(call, "the connection ended")
    await fails(a.call("b", Double([1])))


async def test_a_call_fails_after_its_timeout(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    await fails(a.call("b", Wait(1), timeout=0.1), "no reply to Wait in time")
    await world.reached(1)
    world.gates[1].set_result(None)
    assert await a.call("b", Double([1])) == Numbers([2]), "the late reply must not affect other calls"


async def test_each_call_on_a_connection_has_its_own_timeout(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    long, middle = (asyncio.ensure_future(a.call("b", Wait(n), timeout=limit)) for n, limit in ((1, 1000), (2, 0.3)))
    await world.reached(1)
    async with asyncio.timeout(30):
        await fails(a.call("b", Wait(3), timeout=0.1), "no reply to Wait in time")
        await fails(middle, "no reply to Wait in time")
    assert not long.done()
    world.gates[1].set_result(None)
    await long


async def test_unknown_and_invalid_requests_are_refused_with_a_reason(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    with pytest.raises(CallRefused, match=r"a called b: Unknown was refused: expected a method that this server has"):
        await a.call("b", Unknown())
    with pytest.raises(CallRefused, match="expected some values, got none"):
        await a.call("b", Double([]))
    with pytest.raises(CallRefused, match=r"Expected `int`, got `str`"):
        await a.call("b", Double(["x"]))  # type: ignore[list-item]  # wrong on purpose
    assert not world.crashes


async def test_an_exception_in_a_handler_stops_the_server(world: World) -> None:
    await world.server("b")
    a = world.host("a")
    world.link("a", "b")
    await fails(a.call("b", Break(), timeout=0.2))
    await world.crashed()
    assert [type(crash) for crash in world.crashes] == [Crashed]


async def test_a_reply_that_cannot_be_sent_stops_the_server(world: World) -> None:
    b, a = world.host("b"), world.host("a")
    await b.serve({Double: lambda request: object()})
    world.link("a", "b")
    await fails(a.call("b", Double([1]), timeout=0.2))
    await world.crashed()
    assert [type(crash) for crash in world.crashes] == [TypeError]


async def test_an_exception_in_a_spawned_coroutine_stops_the_server(world: World) -> None:
    async def break_down() -> None:
        raise Crashed

    with pytest.raises(Crashed):
        await world.host("a").spawn(break_down())
    assert [type(crash) for crash in world.crashes] == [Crashed]


async def test_requests_wait_if_too_many_of_their_connection_are_running(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tcp, "MAX_RUNNING", 10)
    b, a = await world.server("b"), world.host("a")
    world.link("a", "b")
    calls = []
    for number in range(100):
        calls.append(asyncio.ensure_future(a.call("b", Wait(number), timeout=50)))
        await asyncio.sleep(0.002)  # so that each request is sent separately
    await until(lambda: len(world.gates) > 10)
    assert len(world.gates) < 100
    answered = 0
    while answered < 100:
        for number in sorted(world.gates):
            if not world.gates[number].done():
                world.gates[number].set_result(None)
        await asyncio.sleep(0.001)
        answered = sum(call.done() for call in calls)
    assert [(await call).values for call in calls] == [[number] for number in range(100)]
    assert len(b.connections) == 1


async def test_a_connection_above_the_maximum_is_closed(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tcp, "MAX_CONNECTIONS", 3)
    b = await world.server("b")
    endpoint = links.read(world.net / "b" / "b")
    assert endpoint is not None
    clients = [Client(endpoint) for _ in range(3)]
    assert [await client.ask(Double([1])) for client in clients] == [Numbers([2])] * 3
    with pytest.raises(CallFailed):
        await Client(endpoint).ask(Double([1]))
    clients[0].close()
    await until(lambda: len(b.connections) <= 2)
    late = Client(endpoint)
    assert await late.ask(Double([1])) == Numbers([2])
    for client in (*clients[1:], late):
        client.close()


async def test_the_connection_to_a_peer_that_does_not_read_is_closed(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tcp, "MAX_UNSENT", 1_000_000)
    peers: list[asyncio.StreamWriter] = []

    def never_read(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peers.append(writer)  # asyncio stops reading when the buffer of `reader` is full

    silent = await asyncio.start_server(never_read, "127.0.0.1", 0)
    links.publish(world.net, "b", "b", links.Endpoint("127.0.0.1", silent.sockets[0].getsockname()[1]))
    a = world.host("a")
    world.link("a", "b")
    said = "no reply to Double in time"
    async with asyncio.timeout(60):
        while "in time" in said:
            with pytest.raises(CallFailed) as failure:
                await a.call("b", Double([7] * 500_000), timeout=0.05)
            said = str(failure.value)
    assert "does not read" in said
    silent.close()
    for writer in peers:
        writer.transport.abort()
    await asyncio.sleep(0.01)


async def test_a_call_fails_if_the_socket_file_is_invalid(world: World) -> None:
    a = world.host("a")
    (world.net / "a" / "b").write_text("nowhere")
    await fails(a.call("b", Double([1])), "to hold 'host port'")
