"""There is no log. A write goes to a majority with a new version number, and a read returns the newest version."""

import asyncio
from typing import Any

from common.host import CallFailed, Host
from common.protocol import Done, Value
from common.wire import Record, Request
from lab2_kvpaxos.kvpaxos.messages import Execute
from lab2_kvpaxos.roles import ROLES


class Register(Record):
    """The newest value of a key that this server knows, and each client's newest write to this key."""

    version: int
    value: str
    newest: dict[int, int]


class Read(Request[Register]):
    """Read the register of a key."""

    key: str


class Store(Request[Done]):
    """Store a register, unless the server has a newer version."""

    key: str
    register: Register


async def kvpaxos(host: Host, servers: list[str]) -> None:
    """Run one server."""
    registers: dict[str, Register] = {}

    def read(request: Read) -> Register:
        return registers.get(request.key, Register(0, "", {}))

    def store(request: Store) -> Done:
        if request.register.version > read(Read(request.key)).version:
            registers[request.key] = request.register
        return Done()

    async def ask_majority(request: Read | Store) -> list[Any]:
        replies: list[Any] = [read(request) if isinstance(request, Read) else store(request)]
        enough = asyncio.Event()

        async def ask(server: str) -> None:
            while not enough.is_set():
                try:
                    replies.append(await host.call(server, request, timeout=0.5))
                except CallFailed:
                    await host.sleep(0.02)
                    continue
                if len(replies) > len(servers) // 2:
                    enough.set()
                return

        for server in servers:
            if server != host.name:
                host.spawn(ask(server))
        await enough.wait()
        return replies

    async def execute(request: Execute) -> Value | Done:
        op = request.op
        register = max(await ask_majority(Read(op.key)), key=lambda register: register.version)
        if op.kind != "get" and op.seq > register.newest.get(op.client, 0):
            value = register.value + op.value if op.kind == "append" else op.value
            register = Register(register.version + 1, value, {**register.newest, op.client: op.seq})
        await ask_majority(Store(op.key, register))
        return Value(register.value) if op.kind == "get" else Done()

    await host.serve({Read: read, Store: store, Execute: execute})


ROLES["kvpaxos"] = kvpaxos
