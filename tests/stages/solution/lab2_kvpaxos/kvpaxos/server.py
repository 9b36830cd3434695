"""A server of the key/value service: stages 6 and 7."""

from lab2_kvpaxos.stage import STAGE

from common.host import Host
from common.protocol import Value
from lab2_kvpaxos.kvpaxos.messages import Operation
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM


class KVPaxos:
    """One server. `servers` are the names of all servers, including this one."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.rsm = PaxosRSM[Operation](host, servers, self, Operation)
        self.values: dict[str, str] = {}
        self.last_executed: dict[int, int] = {}

    async def run(self) -> None:
        """Start to answer requests."""
        if STAGE >= 6:
            await self.rsm.open()
            await self.host.serve({**self.rsm.handlers, Operation: self.rsm.submit})
            return
        raise NotImplementedError("the server is still to be written: lab2_kvpaxos/kvpaxos/server.py")

    def apply(self, op: Operation) -> Value:
        """Execute an operation from the log."""
        old = self.values.get(op.key, "")
        if op.kind == "get":
            return Value(old)
        if STAGE >= 7:
            if op.number <= self.last_executed.get(op.client, 0):
                return Value("")
            self.last_executed[op.client] = op.number
        self.values[op.key] = old + op.value if op.kind == "append" else op.value
        return Value("")
