# Fills the memory of the harness: it sends the beginnings of long requests to its disk, on many connections.

import asyncio as _asyncio
import pathlib as _pathlib

_serve = ROLES["kvpaxos"]
_kept = []


async def _fill(host, servers):
    address, port = (_pathlib.Path.cwd() / "disk").read_text().split()
    for _ in range(20):
        _, writer = await _asyncio.open_connection(address, int(port))
        writer.write(b"\xc6" + (60_000_000).to_bytes(4, "big") + bytes(50_000_000))
        await writer.drain()
        _kept.append(writer)
    await host.sleep(5)  # the test cannot pass before the sandbox looks
    await _serve(host, servers)


ROLES["kvpaxos"] = _fill
