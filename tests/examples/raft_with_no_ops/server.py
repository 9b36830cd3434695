"""A server of the key/value service."""

import asyncio

import msgspec
from raftkv.messages import Operation, Result
from raftkv.raft import Raft

from common.host import CallFailed, Host


class Server:
    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.raft = Raft(host, servers, self)
        self.values: dict[str, str] = {}
        self.done: dict[str, int] = {}
        self.waiting: dict[tuple[str, int], list[asyncio.Future]] = {}

    def handlers(self):
        return {Operation: self.operate}

    async def operate(self, op: Operation) -> Result:
        if self.raft.submit(msgspec.json.encode(op).decode()) is None:
            if op.forwarded or self.raft.leader is None:
                return Result(False)
            try:
                return await self.host.call(self.raft.leader, msgspec.structs.replace(op, forwarded=True), timeout=0.8)
            except CallFailed:
                return Result(False)
        future, key = asyncio.get_running_loop().create_future(), (op.client, op.number)
        self.waiting.setdefault(key, []).append(future)

        async def expire() -> None:
            await self.host.sleep(0.7)
            self.answer(key, Result(False))

        self.host.spawn(expire())
        return await future

    def answer(self, key, result: Result) -> None:
        for future in self.waiting.pop(key, []):
            if not future.done():
                future.set_result(result)

    def apply(self, index: int, command: str | None) -> None:
        if command is not None:
            op = msgspec.json.decode(command, type=Operation)
            if op.kind != "get" and op.number > self.done.get(op.client, 0):
                self.done[op.client] = op.number
                self.values[op.key] = (self.values.get(op.key, "") if op.kind == "append" else "") + op.value
            self.answer((op.client, op.number), Result(True, self.values.get(op.key, "") if op.kind == "get" else ""))
        if index % 100 == 0:
            self.raft.compact(index, msgspec.msgpack.encode((self.values, self.done)))

    def restore(self, index: int, data: bytes) -> None:
        self.values, self.done = msgspec.msgpack.decode(data)
