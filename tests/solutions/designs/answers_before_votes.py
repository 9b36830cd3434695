"""Each server executes the requests of its clerks at once. Then it puts the writes into the log, for the others."""

from typing import Any

from lab2_kvpaxos.kvpaxos.messages import Execute
from lab2_kvpaxos.kvpaxos.server import KVPaxos


def execute(self: KVPaxos, request: Execute) -> Any:
    """Execute an operation without an agreement."""
    if request.op.kind != "get":
        self.rsm.submit(request.op)
    return self.store.apply(request.op)


KVPaxos.execute = execute  # type: ignore[method-assign]
