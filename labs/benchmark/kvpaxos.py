"""KVPaxos under load: `python -m labs.benchmark.kvpaxos [--peers] [--memory] [--json FILE] [--html FILE]`."""

from typing import Final

from labs.benchmark.baselines import Etcd
from labs.benchmark.load_generator import Service, command
from labs.processes.process_cluster import ProcessCluster

SERVERS: Final = ("kv-1", "kv-2", "kv-3")


async def start(cluster: ProcessCluster) -> None:
    """Start three servers, and the process that makes the load."""
    for name in SERVERS:
        await cluster.start("kvpaxos", name, servers=list(SERVERS))
    await cluster.start("load", "load", servers=list(SERVERS))


KVPAXOS: Final = Service("kvpaxos", "lab2_kvpaxos", SERVERS, start, (Etcd,))

main = command(KVPAXOS)

if __name__ == "__main__":
    main()
