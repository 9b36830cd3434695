"""The cluster that `lab up transactions` starts. At its prompt, try `send ck-1 Swap a f`."""

from lab3_layout import FIRST_GID, shardkv

from labs.layout import Layout


def transactions(servers: int = 3, groups: int = 2) -> Layout:
    """Start the cluster of lab 3, and let all groups join."""
    lab3 = shardkv(servers, groups)
    joins = [f"join {FIRST_GID + number}" for number in range(1, groups)]
    # No `put`, `get` and `check`: their history would lack the writes of `send`, so right answers would look wrong.
    return Layout([*lab3.opening, *joins, "until settled"], lab3.commands, observer=lab3.observer, peers=lab3.peers)


LAYOUTS = {"transactions": transactions}
