"""Each group of the sharded service is a replicated key/value service, and needs nobody else for its own shards."""

from shardkv_helpers import LARGE, A, B, C, Service, ServiceWithoutTies

from labs.testing import A_WHILE, Clerk, Cluster, about, catches, graded, random_text

SUITE = "shardkv"


@graded(part="B+", points=0.5, within=90.0, rules="B3 B1", symptom="hang")
async def test_one_group(cluster: Cluster) -> None:
    """One group serves all shards, also if a clerk restarts or servers hang.

    The only group joins. One clerk puts and appends to a key in each shard, and another clerk reads them. If your
    course has these rules, a clerk then restarts and appends again, and each master in turn hangs, together with one
    server of the group. Looks for: a group that does not learn its first configuration, or that waits for the data of
    shards that nobody had before.
    """
    service = await Service.start(cluster, 1)
    await service.join(A)
    writer, reader = await service.clerk("ck-1"), await service.clerk("ck-2")
    await service.check(reader, service.keys[0], "", "that key was never written")
    await service.put_all(writer)
    for key in service.keys:
        await service.append(writer, key, "+")
    await service.check_all(reader, {key: f"{key}+" for key in service.keys})
    if cluster.has_rule("A9"):
        await append_after_restart(service, writer, reader)
    if cluster.has_rule("A13"):
        await hang_in_turn(service, reader)


async def append_after_restart(service: Service, writer: Clerk, reader: Clerk) -> None:
    """Check that a clerk that has restarted is a new client."""
    await service.put(writer, "restart", "1")
    await service.cluster.kill(writer.name)
    await service.cluster.restart(writer.name)
    await service.append(writer, "restart", "2")
    with catches(lost="a restarted clerk that keeps its name, but numbers its requests from 1."), about(rules="B1"):
        await service.check(reader, "restart", "12", f"{writer.name} appended the 2 after its restart")


async def hang_in_turn(service: Service, old: Clerk) -> None:
    """Check that an old clerk and a new one are answered, whichever master and whichever server hang."""
    cluster = service.cluster
    await service.put(old, "hang", "1")
    for number, hanging in enumerate(zip(service.masters, service.groups[A], strict=True)):
        for name in hanging:
            cluster.pause(name)
        with catches(hang="a clerk that waits for a hanging server or master."), about(rules="A13 B8"):
            for ck in (old, await service.clerk(f"ck-new-{number}")):
                await service.check(ck, "hang", "1", f"{' and '.join(hanging)} hang, and two of three are enough")
        for name in hanging:
            cluster.resume(name)


@graded(part="B+", points=1, within=90.0, rules="B8", essential=True)
async def test_any_server_may_die(cluster: Cluster) -> None:
    """The data survives the death of any one server of a group.

    A clerk writes to all shards of three groups. Then the first server of the first group dies, the second of the
    second, and the third of the third. A new clerk reads all keys. One value is long, and must not travel to the
    masters. Also looks for: data that only one server has, or that the masters keep.
    """
    service = await ServiceWithoutTies.start(cluster, 3, A, B, C)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    for name in service.masters:
        cluster.tap(name, sources=[ck.name, *service.servers()])
    long = random_text(cluster, LARGE)
    await service.put(ck, "long", long)
    if (sent := sum(map(cluster.bytes_to, service.masters))) >= LARGE:
        with about(servers=[ck.name, *service.masters]):
            raise AssertionError(f"the masters got {sent:,} bytes during a Put, but only groups may store values")
    for number, group in enumerate(service.groups.values()):
        await cluster.kill(group[number])
    values = {key: key for key in service.keys} | {"long": long}
    with catches(hang="a group or clerk that cannot go on without a certain server."):
        await service.check_all(await service.clerk("ck-2"), values, "only one server of each group has died")


@graded(part="B+", points=1, within=90.0, rules="B8 B1", symptom="wrong")
async def test_server_is_cut_off_after_answering(cluster: Cluster) -> None:
    """An answered Append is kept when its server is cut off.

    A server is cut off as soon as it has answered an Append. The two others must know this Append. The server gets
    another Append, which must wait until it is connected again.
    """
    service = await Service.start(cluster, 1, A)
    scenarios = await service.scenarios()
    with catches(lost="a server that answers before the Append is decided."):
        await scenarios.leader_is_cut_off()


@graded(part="B+", points=1, within=90.0, rules="B8 B1", symptom="wrong")
async def test_server_returns_with_an_older_request(cluster: Cluster) -> None:
    """An Append that waited in a minority replaces no answered Append.

    One server is cut off and gets an Append, while a second server answers another Append. Then the first returns, and
    the second is cut off instead. Both Appends must take effect.
    """
    service = await Service.start(cluster, 1, A)
    scenarios = await service.scenarios()
    with catches(lost="a server that answers although another operation was decided in its place in the log."):
        await scenarios.minority_missed_a_change()


@graded(part="B+", points=1, within=90.0, rules="B8 B1", symptom="wrong")
async def test_servers_hear_nothing(cluster: Cluster) -> None:
    """A server that hears nothing from the others answers no Append.

    Each of three servers gets an Append, while all messages between them are held back. Then the messages arrive, and
    all Appends must take effect. Catches: a server that reports success when its wait for the others times out.
    """
    service = await Service.start(cluster, 1, A)
    scenarios = await service.scenarios()
    await scenarios.silence()


@graded(part="B+", points=0.5, within=90.0, rules="B4 B10")
async def test_groups_alone(cluster: Cluster) -> None:
    """A group serves its shards while it can reach no master and no other group.

    A clerk writes to all shards. A second group joins, and later the first one leaves. After each change is complete,
    the groups are cut off from each other and from the masters. A new clerk, which can reach everybody, reads all keys.
    Looks for: a group that passes requests on to a shard's old group, or fetches values only when they are read; a
    server that asks the masters before each operation.
    """
    service = await Service.start(cluster, 2, A)
    await service.put_all(await service.clerk("ck-1"))
    await service.join(B)
    await service.check_each_alone(await service.settle())
    await service.leave(A)
    await service.check_each_alone(await service.settle())


@graded(part="B+", points=0.25, within=90.0, rules="B10", symptom="wrong")
async def test_clerk_remembers_the_configuration(cluster: Cluster) -> None:
    """A clerk does not ask the masters before each operation.

    The test counts a clerk's requests to the masters: while it is idle, and during 200 Gets. The clerk may ask them
    regularly.
    """
    service = await Service.start(cluster, 1, A)
    for name in service.masters:
        cluster.tap(name)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")

    def sent() -> int:
        return sum(cluster.calls(name, ck.name) for name in service.masters)

    before = sent()
    await cluster.sleep(A_WHILE)
    idle_rate = (sent() - before) / A_WHILE
    before, start = sent(), cluster.now()
    for _ in range(200):
        await service.check(ck, "a", "1")
    count = sent() - before
    with catches(wrong="a clerk that does not remember the configuration."):
        if count >= 200 and count > 3 * idle_rate * (cluster.now() - start):
            with about(servers=[ck.name, *service.masters]):
                raise AssertionError(f"ck-1 sent {count} requests to the masters during 200 Gets in one configuration")
