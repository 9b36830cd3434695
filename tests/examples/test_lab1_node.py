"""Test the example submission in JavaScript: its codec, its error handling, and a few graded tests.

To run all graded tests: ./lab test lab1 --submission examples/lab1-node
"""

import asyncio
import subprocess
import sys
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random
from typing import Any, Final

import aio_msgpack_rpc
import msgpack
import pytest

from common import links
from common.protocol import GetView, View
from common.tcp import ask_once
from common.wire import encode_notification, encode_request
from labs.cluster import ServerStopped
from labs.course import inherited_course
from labs.course.submission import commands
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from tests.commands import LIMIT, ROOT, lab

NODE: Final = ROOT / "examples" / "lab1-node"
SOON: Final = 60.0
"""A time limit in seconds for things that normally take a moment."""

pytestmark = [
    pytest.mark.slow,
    pytest.mark.anyio,
    pytest.mark.needs("node"),
]


# --- the codec -------------------------------------------------------------------------------------------------------


def through_node(values: list[bytes]) -> list[str]:
    """Decode and encode each value with the codec of the example. Return the results in hex, or the errors."""
    done = subprocess.run(
        ["node", Path(__file__).parent / "codec.mjs", NODE / "messagepack.mjs"],
        input="".join(f"{value.hex()}\n" for value in values),
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=True,
    )
    return done.stdout.splitlines()


def test_the_codec_agrees_with_the_msgpack_library() -> None:
    edges = [2**bits + less for bits in (0, 5, 7, 8, 15, 16, 31, 32, 52, 53, 63) for less in (-1, 0)] + [2**64 - 1]
    texts = [length * "é" for length in (0, 1, 15, 16, 127, 128, 32767, 32768)] + ["\ufeff\0\r\n日本 🦜"]
    values: list[Any] = [None, True, False, 0.5, -1e300, *edges, *(-edge for edge in edges if edge <= 2**63), *texts]
    values += [bytes(length) for length in (0, 255, 256, 65535, 65536)]
    values += [[1] * length for length in (0, 15, 16, 65535, 65536)]
    values += [dict.fromkeys(range(length), "x") for length in (0, 15, 16, 65535, 65536)]
    random = Random(1)
    short = [value for value in values if len(msgpack.packb(value)) < 1000]
    values += [[random.choice(short) for _ in range(random.randrange(20))] for _ in range(200)]
    encoded = [msgpack.packb(value) for value in values]
    assert through_node(encoded) == [each.hex() for each in encoded]


@pytest.mark.parametrize(
    ("data", "complaint"),
    [
        (b"", "the bytes end within a value"),
        (b"\xc1", "0xc1 begins no value"),
        (b"\x93\x01", "the bytes end within a value"),
        (b"\xdd\xff\xff\xff\xff", "the bytes end within a value"),
        (b"\xd9\x05abcd", "the bytes end within a value"),
        (b"\x01\x02", "got 1 bytes after it"),
        (b"\xa2\xff\xfe", "expected text in UTF-8"),
        (b"\xd4\x01\x00", "extension types mean nothing here"),
        (b"\x91" * 1025 + b"\x01", "nested more than 1024 deep"),
    ],
)
def test_the_codec_explains_errors(data: bytes, complaint: str) -> None:
    (said,) = through_node([data])
    assert said.startswith("Malformed: ")
    assert complaint in said


# --- error handling --------------------------------------------------------------------------------------------------


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[ProcessCluster]:
    """A cluster of servers in JavaScript."""
    fork_server = ForkServerClient(
        "lab1_pbservice", f"test-{uuid.uuid4().hex}", command=commands(inherited_course(), NODE)["lab1_pbservice"]
    )
    async with ProcessCluster("lab1_pbservice", fork_server, folder=tmp_path) as cluster:
        yield cluster
    fork_server.close()


async def view_server(cluster: ProcessCluster) -> Any:
    await cluster.start("viewserver", "vs")
    return links.read(cluster.net / "vs" / "vs")


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\n\r\n",
        b"\x01",
        b"\xc1",
        b"\x91" * 2000 + b"\x01",
        b"\xdd\xff\xff\xff\xff",
        b"\xdb\x7f\xff\xff\xff",
        msgpack.packb([0, 1, "GetView"]),
        msgpack.packb([1, 1, None, None]),
        msgpack.packb([7, 1, "GetView", []]),
    ],
    ids=lambda data: data[:8].hex(),
)
async def test_invalid_data_only_closes_its_own_connection(cluster: ProcessCluster, data: bytes) -> None:
    endpoint = await view_server(cluster)
    reader, writer = await asyncio.open_connection(*endpoint)
    writer.write(data)
    assert await asyncio.wait_for(reader.read(), SOON) == b""
    writer.close()
    assert await ask_once(endpoint, GetView(), SOON) == View(0, "", "")
    cluster.check()


async def test_a_caller_that_disconnects_does_no_harm(cluster: ProcessCluster) -> None:
    endpoint = await view_server(cluster)
    for _ in range(20):
        _, writer = await asyncio.open_connection(*endpoint)
        writer.write(encode_request(1, GetView()) * 1000 + encode_notification(GetView()))
        writer.transport.abort()
    assert await ask_once(endpoint, GetView(), SOON) == View(0, "", "")
    cluster.check()


async def test_another_msgpack_rpc_client_can_call_the_server(cluster: ProcessCluster) -> None:
    endpoint = await view_server(cluster)
    reader, writer = await asyncio.open_connection(*endpoint)
    client: Any = aio_msgpack_rpc.Client(reader, writer)
    views = await asyncio.gather(*(client.call("GetView") for _ in range(50)))
    assert views == [[0, "", ""]] * 50
    with pytest.raises(aio_msgpack_rpc.error.RPCResponseError, match=r"Ping\(me, viewnum\): expected viewnum to be"):
        await client.call("Ping", "pb-1", "three")
    client.close()
    writer.close()
    await writer.wait_closed()


async def test_a_method_may_be_named_in_binary(cluster: ProcessCluster) -> None:
    """The client library of Neovim sends method names as binary data."""
    endpoint = await view_server(cluster)
    reader, writer = await asyncio.open_connection(*endpoint)
    writer.write(msgpack.packb([0, 7, b"GetView", []]))
    answer = msgpack.packb([1, 7, None, [0, "", ""]])
    assert await asyncio.wait_for(reader.readexactly(len(answer)), SOON) == answer
    writer.close()


async def test_a_server_ends_with_a_stack_trace_if_another_refuses_its_request(cluster: ProcessCluster) -> None:
    await cluster.start("pbserver", "not-a-viewserver", viewserver="vs")

    async def start_and_wait() -> None:
        """The server may end before the harness has seen it listen."""
        await cluster.start("pbserver", "pb-1", viewserver="not-a-viewserver")
        await cluster.until(lambda: False, SOON, "the end of pb-1")

    with pytest.raises(
        ServerStopped, match=r"(?s)pb-1 \(pbserver\) exited.*CallRefused.*Ping was refused: .*host\.mjs:"
    ):
        await start_and_wait()


async def test_an_unknown_role_is_reported(cluster: ProcessCluster) -> None:
    with pytest.raises(ServerStopped, match=r"expected one of the roles viewserver, pbserver, clerk.* got butler"):
        await cluster.start("butler", "b")


# --- graded tests ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("suite", "tests"),
    [
        (
            "pbservice",
            "test_single_primary or test_primary_failure or test_duplicates_move_with_data or test_any_text"
            " or test_restart_before_acknowledgement",
        ),
        (
            "viewservice",
            "test_first_backup or test_backup_takes_over or test_restarted_primary_is_dead"
            " or test_dead_servers_are_forgotten",
        ),
    ],
)
@pytest.mark.parametrize("options", [["--sandbox"], []], ids=["sandbox", "trusted"])
def test_some_graded_tests(suite: str, tests: str, options: list[str], tmp_path: Path) -> None:
    if options and sys.platform != "linux":
        pytest.skip("the sandbox needs Linux")
    words = ["test", suite, "-k", tests, *options, "--submission", NODE, "-n", "2", "--out", tmp_path / "run"]
    done = lab(*words, folder=tmp_path, status=0)
    assert "left behind" not in done.stdout
