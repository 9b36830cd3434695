"""A server of the key/value service."""

from common.host import Host
from common.protocol import Value
from common.wire import Record

from ..paxosrsm.rsm import PaxosRSM
from .messages import Operation


class Store(Record):
    """The values, and the number of each client's last write."""

    values: dict[str, str]
    executed: dict[int, int]

    def apply(self, op: Operation) -> Value:
        """Execute an operation, unless it is a repeated write."""
        if op.kind == "get":
            return Value(self.values.get(op.key, ""))
        if op.number > self.executed.get(op.client, 0):
            self.executed[op.client] = op.number
            before = self.values.get(op.key, "") if op.kind == "append" else ""
            self.values[op.key] = before + op.value
        return Value("")


class KVPaxos:
    """One server. `servers` are the names of all servers, including this one."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.store = Store({}, {})
        self.rsm = PaxosRSM(host, servers, self.store, Operation)

    async def run(self) -> None:
        """Start to answer requests."""
        await self.rsm.open()
        await self.host.serve({**self.rsm.handlers, Operation: self.operation})

    async def operation(self, request: Operation) -> Value:
        """Execute an operation through the log."""
        reply: Value = await self.rsm.submit(request)
        return reply
