"""An answered write is known to a majority of the servers. The scenarios are in majority_scenarios.py."""

from kvpaxos_helpers import Service

from labs.testing import A_WHILE, Cluster, catches, graded

SUITE = "kvpaxos"


@graded(part="B+", points=1, within=90.0, rules="B10", essential=True)
async def test_data_survives(cluster: Cluster) -> None:
    """The data survives the loss of any one server.

    Each of three servers in turn answers a Put, and is cut off a moment later. Another server must answer a new Put,
    and then return the first value. Looks for: data that only one server has; one server that executes the requests for
    all.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    for number, name in enumerate(service.servers):
        other = at[(number + 1) % 3]
        await service.put(at[number], f"at {name}", "1")
        await cluster.sleep(0.2)  # late copies are a smaller mistake, which other tests look for
        await cluster.cut_off(name, service.servers)
        await service.put(other, f"without {name}", "2")
        await service.check(other, f"at {name}", "1", f"{name} had answered that Put before it was cut off")
        await cluster.reconnect(name, service.servers)


@graded(part="B+", points=1, within=90.0, rules="B9 B10", symptom="wrong")
async def test_cut_off_after_answering(cluster: Cluster) -> None:
    """A write is answered only when a majority has it.

    A server is cut off as soon as it has answered an Append, and its messages that are under way get lost. The others
    must know this Append. The server may answer the next one only when it is back.
    """
    service = await Service.start(cluster, 3)
    scenarios = await service.scenarios()
    with catches(lost="a server that answers first, and runs the agreement afterwards."):
        await scenarios.leader_is_cut_off()
    await service.read_at_each_server("any")


@graded(part="B+", points=1, within=90.0, rules="B1 B2")
async def test_late_write(cluster: Cluster) -> None:
    """A delayed write comes after the writes that were already read.

    The last messages for one Append are held back until another Append was answered and read. Looks for: servers that
    order writes by time stamps or version numbers instead of a log; a write that is lost because another one took its
    instance.
    """
    service = await Service.start(cluster, 3)
    scenarios = await service.scenarios()
    await scenarios.late_change()
    await service.read_at_each_server("any")


@graded(part="B+", points=0.25, within=60.0, rules="B10 A8")
async def test_lone_server(cluster: Cluster) -> None:
    """The only server of a service is a majority.

    It gets a Put, is idle for a second, and gets an Append and a Get. Looks for: code that needs another server, for
    example to wait for its reply or to choose it at random.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    await cluster.sleep(A_WHILE)
    await service.append(ck, "a", "2")
    await service.check(ck, "a", "12")
