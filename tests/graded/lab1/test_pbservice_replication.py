"""The primary/backup key/value service: the primary and the backup each have every value that was written.

The starting state is the same as in `test_pbservice.py`.
"""

from pbservice_helpers import Service

from common.protocol import PING_INTERVAL
from labs.testing import A_LONG_WHILE, Cluster, about, catches, graded, random_text

SUITE = "pbservice"


@graded(part="B+", points=1, within=40.0, rules="B3", essential=True)
async def test_data_survives_the_primary(cluster: Cluster) -> None:
    """The data survives the death of the primary.

    A clerk puts three values. Half a second later the primary is killed, and another clerk reads the values. Also looks
    for: a backup that never takes over.
    """
    service = await Service.start(cluster, 2)
    writer = await service.clerk("ck-1")
    for key in "abc":
        await service.put(writer, key, 2 * key)
    await cluster.sleep(5 * PING_INTERVAL)
    await service.kill_primary("pb-1")
    reader = await service.clerk("ck-2")
    with catches(lost="a primary that does not forward operations; a backup that does not store them."):
        for key in "abc":
            await service.check(reader, key, 2 * key, "it was written while pb-2 was backup, and pb-1 is now dead")


@graded(part="B+", points=1, within=40.0, rules="B7", essential=True, symptom="wrong")
async def test_view_service_gets_no_values(cluster: Cluster) -> None:
    """The values never travel to the view service.

    A clerk puts and appends 200,000 characters, and reads them. The test counts the bytes that servers and clerks send
    to the view service. It allows 100 bytes for each call, which is enough for a Ping, and 20,000 more.
    """
    service = await Service.start(cluster, 2)
    cluster.tap("vs")
    ck = await service.clerk("ck-1")
    for key in "abcde":
        first, second = random_text(cluster, 20_000), random_text(cluster, 20_000)
        await service.put(ck, key, first)
        await service.append(ck, key, second)
        await service.check(ck, key, first + second)
    await cluster.sleep(3 * PING_INTERVAL)  # the values could also travel with the next Pings
    sent, calls = cluster.bytes_to("vs"), cluster.calls("vs")
    allowed = 100 * calls + 20_000
    with catches(wrong="a service that keeps its data in the view service instead of replicating it."):
        if sent > allowed:
            with about(servers=["vs"]):
                raise AssertionError(
                    f"the view service got {sent:,} bytes in {calls} calls, expected {allowed:,} at most: only the "
                    f"primary and the backup may store the values"
                )


@graded(part="B+", points=0.5, within=40.0, rules="B5 B8")
async def test_data_survives_the_backup(cluster: Cluster) -> None:
    """The data survives the death of the backup, which gets it again after a restart.

    The backup is killed, and the primary must answer alone. Then the backup restarts, and the primary is killed.
    Looks for: a primary that cannot continue without its backup, or that sends no data to a server that was its backup
    before.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    await service.replace_backup(ck)
    await service.settle()
    await service.kill_primary("pb-1")
    with catches(lost="a primary that sends no data to a server that was its backup before."):
        await service.check(ck, "a", "1", "pb-2 restarted and became backup again before pb-1 was killed")


@graded(part="B+", points=1, within=40.0, rules="B3", symptom="wrong")
async def test_primary_dies_after_answering(cluster: Cluster) -> None:
    """A Put survives if the primary dies right after answering it.

    Messages between the servers are slow. The primary is killed as soon as it has answered a Put, and its messages that
    are still on their way are lost.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    for name in service.servers:  # before the first Put, so that no call in progress bypasses the taps
        cluster.tap(name, sources=service.servers)
    await service.put(ck, "a", "old")
    async with cluster.slowly(service.put(ck, "a", "new"), service.servers):
        await cluster.kill("pb-1")
    await service.until_view("pb-2", "")
    reader = await service.clerk("ck-2")
    with catches(
        lost="a primary that answers first and forwards afterwards, or that does not wait for the backup's reply."
    ):
        await service.check(reader, "a", "new", "that Put was answered just before pb-1 was killed")


@graded(part="B+", points=1, within=40.0, rules="B3", symptom="wrong")
async def test_silent_backup(cluster: Cluster) -> None:
    """A Put waits for a silent backup until it replies or leaves the view.

    For five seconds, primary and backup hear nothing from each other, but both can reach the view service. As long as
    the view stays the same, a Put must not be answered.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    with catches(
        wrong="a primary that takes a timeout for a confirmation, or that gives up a backup that is still in the view."
    ):
        await service.expect_no_answer_alone(ck, A_LONG_WHILE)


@graded(part="B+", points=0.5, within=40.0, rules="B7 B12", symptom="wrong")
async def test_paused_view_service(cluster: Cluster) -> None:
    """Clerks are answered while the view service is paused.

    The view service is paused for two intervals. Meanwhile, a clerk that knows the primary sends a Put and a Get.
    """
    service = await Service.start(cluster, 2)
    with catches(wrong="a clerk, a primary or a backup that needs the view service for an operation."):
        await service.use_without_view_service(await service.clerk("ck-1"), writer=await service.clerk("ck-2"))
