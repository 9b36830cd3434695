"""The primary/backup key/value service: both replicas have all the data, including which requests were executed.

The starting state is the same as in `test_pbservice.py`.
"""

import asyncio
import math
from collections.abc import Collection
from typing import Final

from pbservice_helpers import (
    A_WHILE,
    UNCHANGED,
    VIEW_WITHIN,
    Service,
    expect_tokens,
    expect_value,
)
from pbservice_recovery import settled_view
from pbservice_traps import (
    BOTH_WAYS,
    LARGE,
    MEDIUM,
    TRANSFER_WITHIN,
    add_tapped_server,
    is_data,
    is_forward,
    keep_pinging,
    lose_if,
    slow_transfer,
    survives_slow_transfers,
)

from common.protocol import DEAD_PINGS, PING_INTERVAL, Ping, View
from labs.testing import (
    ANSWER_WITHIN,
    Clerk,
    Cluster,
    Faults,
    NotInTime,
    Trap,
    about,
    catches,
    graded,
    random_text,
    token,
)

SUITE = "pbservice"

GUESTS: Final = 100
"""While a copy of a request is delayed, this many other clerks write."""
HeldRequest = tuple[str, str, int]
"""The sender, the receiver and the number of a held request."""

# --- duplicates ------------------------------------------------------------------------------------------------------


async def append_without_reply(service: Service, ck: Clerk, other: Clerk) -> asyncio.Task[None]:
    """Let `ck` send Append("k", "D"), and lose all replies. Return the task once pb-1 has executed the Append."""
    cluster = service.cluster
    await service.get(ck, "k")  # the clerk learns which server is primary
    cluster.tap("pb-1", Faults(reply_lost=1.0), sources=[ck.name])
    append = cluster.spawn(ck.append("k", "D"))

    async def executed() -> bool:
        return await other.get("k") == "D"

    what = f'Get("k") by {other.name} to give "D", which {ck.name} appends while its replies are lost'
    with about(asked=other.name, key="k", servers=[ck.name], values=["D"]):
        await cluster.until(executed, ANSWER_WITHIN, what)
    return append


@graded(part="B+", points=0.5, within=40.0, rules="B2", symptom="wrong")
async def test_equal_appends(cluster: Cluster) -> None:
    """Identical requests are all executed, and late copies of a request are not.

    Two clerks append the same text again and again. Then late copies of other requests arrive, one of them after four
    seconds. None of these may be executed.
    """
    service = await Service.start(cluster, 1)
    clerks = [await service.clerk(f"ck-{number}") for number in (1, 2)]
    for _ in range(3):
        for ck in clerks:
            await service.append(ck, "k", "z")
    await service.append(clerks[0], "k", "z")
    with catches(lost="a server that takes a new request for a duplicate, for example because it has the same text."):
        await service.check(clerks[0], "k", "zzzzzzz", "seven Appends were answered")
    if cluster.has_rule("B9"):
        await send_late_copies(service, *clerks)


async def send_late_copies(service: Service, ck: Clerk, other: Clerk) -> None:
    """Check that pb-1 executes no late copy of a request of `ck`, whatever the `other` clerk has written since."""
    cluster = service.cluster
    only_newest = not cluster.parameters.get("late_copies_of_requests", True)
    with catches("a server that executes a late copy of a Put, or of a request that is not its clerk's newest."):
        await service.check_late_copies(ck, other, ["pb-1"], "c", only_newest)
    requests = cluster.trap(ck.name, "pb-1", count=math.inf, holds=False)
    await service.append(ck, "d", "D")
    for number in range(20):
        await service.put(other, f"other-{number}", "e")
        await cluster.sleep(2 * PING_INTERVAL)
    requests.repeat()
    await cluster.sleep(3 * PING_INTERVAL)
    with catches(twice="a server that forgets executed requests after some time, or when other clerks send requests."):
        await service.check(other, "d", "D", f"{ck.name} appended D once")


@graded(part="B+", points=1, within=40.0, rules="B2 B3", symptom="wrong")
async def test_backup_knows_duplicates(cluster: Cluster) -> None:
    """A retry that goes to the former backup is not executed again.

    The primary executes an Append and dies before its reply gets through.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    append = await append_without_reply(service, ck, other)
    await service.kill_primary("pb-1")
    await service.finish(append, 'Append("k", "D") by ck-1')
    with catches(twice="a duplicate table that only the primary has.", lost="an Append that is lost with the primary."):
        await service.check(other, "k", "D", "ck-1 appended D once, and had to retry until pb-1 was killed")


@graded(part="B+", points=1, within=60.0, rules="B5 B2", symptom="wrong")
async def test_duplicates_move_with_data(cluster: Cluster) -> None:
    """A new backup knows which requests were executed before it came.

    An Append is executed while there is no backup. Then pb-2 becomes backup and gets the data, pb-1 dies, and the retry
    arrives.
    """
    service = await Service.start(cluster, 1)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    append = await append_without_reply(service, ck, other)
    service.corner(ck)
    await service.add_server()
    await service.until_view("pb-1", "pb-2")
    await service.settle()
    await service.kill_primary("pb-1")
    cluster.heal()
    await service.finish(append, 'Append("k", "D") by ck-1')
    with catches(twice="a primary that sends its data to a new backup without the duplicate table."):
        await service.check(other, "k", "D", "ck-1 appended D once, and ck-2 had read it before pb-2 became backup")


@graded(part="B+", points=0.5, within=60.0, rules="B2")
async def test_late_retry(cluster: Cluster) -> None:
    """A retry that comes seconds later is still a duplicate.

    A clerk is cut off for four seconds while another one continues. In the end the primary is killed.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    append = await append_without_reply(service, ck, other)
    service.corner(ck)
    for number in range(20):
        await other.append("k", "e")
        await other.put(f"other-{number}", str(number))
    await cluster.sleep(4.0)
    cluster.untap("pb-1")
    cluster.heal()
    await service.finish(append, 'Append("k", "D") by ck-1, which is no longer cut off,')
    with catches(twice="a server that forgets executed requests after some time, or when other clerks send requests."):
        for _ in range(2):
            await service.check(other, "k", "D" + 20 * "e", "ck-1 appended D once, and ck-2 had read it before every e")
            if cluster.running("pb-1"):
                await service.kill_primary("pb-1")


@graded(part="B+", points=1, within=40.0, rules="B2")
async def test_clerk_restarts(cluster: Cluster) -> None:
    """A clerk that restarts is a new clerk.

    Three times, a clerk sends one Append and restarts. Then late copies of these requests arrive, in a course that
    allows them.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    requests = cluster.trap("ck-1", "pb-1", count=math.inf, holds=False)
    for letter in "abc":
        await service.append(ck, "k", letter)
        await cluster.kill("ck-1")
        await cluster.restart("ck-1")
    requests.close()
    with catches(
        lost="a clerk that keeps its name and numbers its requests from 1 again, so that new requests look like "
        "duplicates."
    ):
        await service.check(ck, "k", "abc", "three Appends were answered")
    if cluster.has_rule("B9") and cluster.parameters.get("late_copies_of_requests", True):
        requests.repeat()
        await cluster.sleep(PING_INTERVAL)
        with catches(twice="a server that forgets a clerk's requests when that clerk restarts."):
            await service.check(ck, "k", "abc", "since the last Get, pb-1 has only got copies of answered requests")


# --- transfer --------------------------------------------------------------------------------------------------------


def held_requests(cluster: Cluster) -> list[HeldRequest]:
    """Return the held requests from pb-1 to pb-2, and then those from pb-2 to pb-1, each oldest first."""
    return [(src, dst, held.number) for src, dst in BOTH_WAYS for held in cluster.held(src, dst)]


def deliver_oldest(cluster: Cluster, besides: Collection[HeldRequest] = ()) -> bool:
    """Deliver the first of `held_requests` that is not in `besides`. Return False if there is none."""
    for request in held_requests(cluster):
        if request not in besides:
            cluster.deliver(*request)
            return True
    return False


async def deliver_next(cluster: Cluster, besides: Collection[HeldRequest] = ()) -> bool:
    """Like `deliver_oldest`, but wait for a request. A server may pause for a second before it sends one."""
    try:
        await cluster.until(lambda: deliver_oldest(cluster, besides), A_WHILE, "a request between pb-1 and pb-2")
    except NotInTime:
        return False
    return True


@graded(part="B+", points=1, within=60.0, rules="B5", symptom="wrong")
async def test_primary_dies_before_transfer(cluster: Cluster) -> None:
    """A backup that did not get the data never serves.

    pb-2 has become backup, but pb-1 and pb-2 cannot reach each other. Then pb-1 dies. The data is lost, so no server
    may answer.
    """
    service = await Service.start(cluster, 1)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    await service.put(ck, "a", "1")
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.hold(*link)
    await service.until_view("pb-1", "pb-2")
    await cluster.sleep(5 * PING_INTERVAL)
    await cluster.kill("pb-1")
    get = cluster.spawn(other.get("a"))
    with catches(lost="a backup that becomes primary without the data."):
        if await cluster.finishes(get, 2.0):
            expect_value(other, "a", get.result(), "1", "pb-1 is dead, and its messages to pb-2 were held back")
    cluster.cancel(get)


async def kill_after_first_part(service: Service) -> None:
    """Start pb-2, lose all large messages of its transfer except the first, and kill pb-1."""
    cluster = service.cluster
    first = cluster.trap_if(is_data, count=1)
    lose_if(cluster, is_data)
    await add_tapped_server(service, "pb-1")
    await first.next(TRANSFER_WITHIN)
    first.release()
    await cluster.sleep(5 * PING_INTERVAL)
    await cluster.kill("pb-1")


@graded(part="B+", points=1, within=60.0, rules="B5")
async def test_primary_dies_around_transfer(cluster: Cluster) -> None:
    """A backup that becomes primary has all the data.

    pb-1 is cut off from the view service before its new backup pb-2 has any data. So pb-2 becomes primary as soon as it
    reports that it has the data. The first requests between the two arrive one by one, with time for Pings in between.
    Then pb-1 dies. If pb-2 has become primary, it must have everything. In a course without rule B11 or B12, only the
    first part of the data arrives, and pb-2 need not answer.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    values = {f"key-{number}": str(number % 10) * 30_000 for number in range(50)}
    for key, value in values.items():
        await ck.put(key, value)
    if not survives_slow_transfers(cluster):
        await kill_after_first_part(service)
        with slow_transfer(cluster):
            for key, value in values.items():
                came = await service.finish(cluster.spawn(ck.get(key)), f'Get("{key}") by ck-1', 2.0)
                expect_value(ck, key, came, value, "a server that answers must have all the data")
        return
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.hold(*link)
    await service.until_view("pb-1", "pb-2")
    await cluster.until_sent("pb-1", "vs", 3, VIEW_WITHIN)  # pb-1 acknowledges the view
    cluster.cut("pb-1", "vs")
    await cluster.sleep((DEAD_PINGS + 2) * PING_INTERVAL)
    for _ in range(6):
        if (await service.view()).primary == "pb-2" or not await deliver_next(cluster):
            break
        await cluster.sleep(3 * PING_INTERVAL)
    await cluster.kill("pb-1")
    await cluster.sleep(3 * PING_INTERVAL)
    with catches(
        lost="a backup that pings with the number of the new view, or answers clerks, before it has all the data."
    ):
        if (await service.view()).primary == "pb-2":
            for key, value in values.items():
                await service.check(ck, key, value, "pb-2 has become primary, so it must have all the data")


@graded(part="B+", points=0.5, within=60.0, rules="B9 B13", symptom="wrong")
async def test_late_transfer(cluster: Cluster) -> None:
    """A transfer that arrives again later changes nothing.

    Everything that a primary sends to its new backup arrives a second time, after the value has changed. The test does
    this for two backups, and kills the primary each time. The second of them is already primary when the copies arrive.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "0")
    with catches(
        lost="a server that replaces newer data by older data; a server that does not check who sent the data, and "
        "for which view."
    ):
        for old, new in (("pb-1", "pb-2"), ("pb-2", "pb-3")):
            await service.add_server()
            transfer = cluster.trap(old, new, count=math.inf, holds=False)
            await service.until_view(old, new)
            await service.settle()
            transfer.close()
            if new == "pb-3":
                await service.kill_primary(old)
            await service.put(ck, "a", new)
            transfer.repeat()
            await cluster.sleep(3 * PING_INTERVAL)
            if new == "pb-2":
                await service.kill_primary(old)
            hint = f'Put("a", "{new}") was answered, and then old messages from {old} to {new} arrived again'
            await service.check(ck, "a", new, hint)


async def delay_data(service: Service, primary: str) -> tuple[Trap, Trap]:
    """Add a backup. Return a trap that holds the first message with its data, and one that loses all further ones.

    If the first is a request, its call fails. Without rule B12, only the caller's own timeout can end the call. If
    there is none, the request cannot be overtaken, and is delivered.
    """
    cluster = service.cluster
    late, retries = cluster.trap_if(is_data, count=1), lose_if(cluster, is_data)
    await add_tapped_server(service, primary)
    first = await late.next(TRANSFER_WITHIN)
    late.close()
    if first and not first.is_reply:
        if cluster.parameters.get("timeouts", True):
            first.hang_up()
        elif not await retries.next(TRANSFER_WITHIN):
            late.release()
    return late, retries


async def write_before_the_data(service: Service, ck: Clerk) -> None:
    """Let pb-2 become the backup of pb-1. The first try of the transfer arrives after a Put of a=new."""
    cluster = service.cluster
    late, retries = await delay_data(service, "pb-1")
    put = cluster.spawn(ck.put("a", "new"))
    if not await cluster.finishes(put, 3 * PING_INTERVAL):  # the primary may wait until its backup has the data
        retries.close()
        if not any(message.is_reply for message in late.held):  # a backup that fetches the data still waits for it
            await cluster.finishes(put, TRANSFER_WITHIN)
    late.release()
    await cluster.sleep(PING_INTERVAL / 2)
    retries.close()
    await service.finish(put, f'Put("a", "new") by {ck.name}')


async def return_before_the_data(service: Service, ck: Clerk) -> None:
    """Let pb-3 become the backup of pb-2, miss a Put of b=new, and return. Then a try of its first transfer arrives."""
    cluster = service.cluster
    late, retries = await delay_data(service, "pb-2")
    cluster.cut("pb-3", "vs")
    fetches = any(message.is_reply for message in late.held)
    if fetches:  # A reply counts only until its call times out, so take one from the end of the view.
        late.drop()
        await cluster.sleep(3 * PING_INTERVAL)
        late = cluster.trap_if(is_data, count=1)
    retries.close()
    await service.until_view("pb-2", "")
    late.close()
    await service.put(ck, "b", "new")
    # A request does harm if it comes before the new data, and a reply if it comes last.
    newer_data = lose_if(cluster, lambda message: is_data(message) and not fetches)
    cluster.join("pb-3", "vs")
    await service.until_view("pb-2", "pb-3")
    await cluster.sleep(PING_INTERVAL)  # until pb-3 knows that it is backup again
    late.release()
    await cluster.sleep(PING_INTERVAL / 2)
    newer_data.close()


@graded(part="B+", points=1, within=90.0, rules="B5 B9", symptom="wrong")
async def test_overtaken_transfer(cluster: Cluster) -> None:
    """A transfer that is overtaken by a Put does not bring the old value back.

    The first message with data for a new backup arrives only after a Put, and then the primary is killed. The test does
    this for two backups. The second one leaves the view before the Put, and gets the old message when it is backup
    again. In a course without rule B11 or B12, the service may stop.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    for key, value in (("a", "old"), ("b", "old"), ("large", random_text(cluster, LARGE))):
        await service.put(ck, key, value)
    with (
        catches(
            lost="a late transfer that overwrites newer operations; a backup that confirms operations without the data."
        ),
        slow_transfer(cluster),
    ):
        await write_before_the_data(service, ck)
        await service.kill_primary("pb-1")
        await service.check(ck, "a", "new", "that Put was answered, and older data reached pb-2 late")
        await return_before_the_data(service, ck)
        await service.kill_primary("pb-2")
        await service.check(ck, "b", "new", "that Put was answered, and then data from an older view reached pb-3")


@graded(part="B+", points=0.5, within=90.0, rules="B5", symptom="wrong")
async def test_appends_during_transfer(cluster: Cluster) -> None:
    """Operations during a transfer are neither lost nor executed twice.

    Three clerks append while a new backup gets a megabyte over a link that delays and reorders messages; then the
    primary is killed.
    """
    service = await Service.start(cluster, 1)
    clerks = [await service.clerk(f"ck-{client}") for client in range(3)]
    big = {f"big-{number}": str(number) * 100_000 for number in range(10)}
    for key, value in big.items():
        await clerks[0].put(key, value)
    over = asyncio.Event()
    counts = [0, 0, 0]

    async def append(ck: Clerk, client: int) -> None:
        while not over.is_set():
            await ck.append("k", token(client, counts[client]))
            counts[client] += 1
            await cluster.sleep(0.005)

    async def add_backup() -> None:
        await cluster.sleep(0.1)
        await service.add_server()
        cluster.tap("pb-2", Faults(delay=0.02, reorder=0.5), sources=["pb-1"])
        await service.until_view("pb-1", "pb-2")
        await service.settle()
        over.set()

    await cluster.gather(add_backup(), *(append(ck, client) for client, ck in enumerate(clerks)))
    expect_tokens(clerks[0], "k", await service.get(clerks[0], "k"), counts)
    await service.kill_primary("pb-1")
    with catches(
        lost="a backup that overwrites new values with older data that arrives late; a primary that neither transfers"
        " nor forwards an operation."
    ):
        expect_tokens(clerks[0], "k", await service.get(clerks[0], "k"), counts)
    for key, value in big.items():
        await service.check(clerks[0], key, value, "it was written before pb-2 became backup, and pb-1 is now dead")


@graded(part="B+", points=0.5, within=60.0, rules="B10")
async def test_any_text(cluster: Cluster) -> None:
    """Keys and values may be any text of any length.

    A clerk writes the empty string, line ends, letters of several scripts, and a megabyte. It reads them from the
    primary and, after the primary was killed, from the former backup.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    values = {
        "": "no key",
        "empty": "",
        "ends": "a\nb\r\n\0",
        "日本 🦜": '"ключ" = {value}',
        "long": "0123456789" * 100_000,
        " key": "a space before it",
        "key": "none",
        "KEY": "capitals",
        "\u00e9": "one letter",
        "e\u0301": "a letter and its accent",
    }
    for key, value in values.items():
        await service.put(ck, key, "overwritten")
        await service.put(ck, key, value)
        await service.append(ck, key, " and more")
    with catches(wrong="messages or keys that are built by joining strings, so that special characters break them."):
        for _ in range(2):
            for key, value in values.items():
                await service.check(ck, key, value + " and more")
            await service.check(ck, "never written", "", "a key that was never written holds the empty string")
            if cluster.running("pb-1"):
                await service.kill_primary("pb-1")


# --- interrupted transfers -------------------------------------------------------------------------------------------


async def until_settled_by_itself(service: Service) -> None:
    """Wait for as long as a transfer may take, without sending any requests."""
    await service.cluster.sleep(TRANSFER_WITHIN)


async def hear_late(service: Service) -> None:
    """Wait until pb-2 has been backup for a moment. Only then stop losing the replies of the view service."""
    await service.until_view("pb-1", "pb-2")
    await service.cluster.sleep(3 * PING_INTERVAL)
    service.cluster.untap("vs")


@graded(part="B+", points=0.5, within=90.0, rules="B5")
async def test_transfer_without_operations(cluster: Cluster) -> None:
    """A new backup gets all data even if no clerk sends a request.

    The primary has five megabytes, four of them in 400 keys. It has also executed an Append whose clerk still waits for
    the reply. Messages to the new backup are lost or arrive twice, and the primary hears of the view late. Then the
    backup is cut off for a while, misses a Put, and becomes backup again. This time the backup hears of the view late,
    the first large message is lost, and no clerk sends a request. Finally the primary dies. Also looks for: a transfer
    without the duplicate table, or in too many small parts; a backup that counts a repeated part twice.
    """
    service = await Service.start(cluster, 1)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    append = await append_without_reply(service, ck, other)
    service.corner(ck)
    values = {f"key-{number}": str(number % 10) * 10_000 for number in range(400)} | {"last": "0123456789" * 100_000}
    for key, value in values.items():
        await service.put(other, key, value)
    cluster.tap("vs", Faults(reply_lost=1.0), sources=["pb-1"])
    await service.add_server()
    duplicate = 0.5 if cluster.parameters.get("copies_between_servers", True) else 0.0
    cluster.tap("pb-2", Faults(request_lost=0.2, reply_lost=0.3, duplicate=duplicate), sources=["pb-1"])
    cluster.tap("pb-1", sources=["pb-2"])
    await hear_late(service)
    await cluster.until_sent("pb-1", "vs", 2, VIEW_WITHIN)  # it learns of its backup
    with catches(hang="a server that gives up the transfer if the other one does not know the view yet."):
        await service.put(other, "key-0", "old")  # not a new key: the longest value must stay the last one
    await cluster.until_sent("pb-1", "vs", 3, VIEW_WITHIN)  # it ends the transfer, and acknowledges the view
    for link in (("pb-2", "vs"), ("pb-1", "pb-2")):
        cluster.cut(*link)
    await service.until_view("pb-1", "")
    values["key-0"] = "new"
    await service.put(other, "key-0", "new")
    cluster.tap("vs", Faults(reply_lost=1.0), sources=["pb-2"])
    for link in (("pb-2", "vs"), ("pb-1", "pb-2")):
        cluster.join(*link)
    await hear_late(service)
    data = lose_if(cluster, is_data)
    await data.next(TRANSFER_WITHIN)
    data.close()
    await until_settled_by_itself(service)
    with catches(
        hang="a transfer that waits for the next operation, is too slow, or ends at a refusal or a failed call."
    ):
        await service.kill_primary("pb-1", after_put=False)
    with catches(lost="a primary that sends the data only with the next operation; a backup that keeps its old data."):
        for key in list(values)[::40]:
            await service.check(other, key, values[key], "pb-2 had been backup for three seconds when pb-1 was killed")
    cluster.heal()
    await service.finish(append, 'Append("k", "D") by ck-1')
    with catches(twice="a transfer without the duplicate table."):
        await service.check(other, "k", "D", "ck-1 appended D once, and ck-2 had read it before pb-2 started")


async def deliver_some(cluster: Cluster, count: int, besides: Collection[HeldRequest] = ()) -> None:
    """Deliver this many requests between pb-1 and pb-2, one after the other, or fewer if no more come."""
    for _ in range(count):
        if not await deliver_next(cluster, besides):
            return
        await cluster.sleep(PING_INTERVAL / 4)


async def begin_transfer(cluster: Cluster) -> None:
    """Deliver the first two requests of a transfer. The first may have no data, or may already have all of it."""
    with about(servers=["pb-1", "pb-2"]):
        await cluster.until(
            lambda: held_requests(cluster), VIEW_WITHIN, "a request between pb-1 and its new backup pb-2"
        )
    await cluster.until_sent("pb-2", "vs", 2, VIEW_WITHIN)  # pb-2 learns that it is backup
    await deliver_some(cluster, 2)


async def keep_writing(ck: Clerk) -> None:
    """Put a value once per interval, forever. Then even a primary that waits for an operation sends its data."""
    while True:
        await ck.put("busy", "1")
        await ck.cluster.sleep(PING_INTERVAL)


@graded(part="B+", points=0.5, within=90.0, rules="B5 B9 B11 B12 B3")
async def test_transfer_begins_again(cluster: Cluster) -> None:
    """A backup that leaves the view or restarts during a transfer gets all data again.

    First pb-2 restarts when it has only some of the data, and then gets the late messages of that transfer. When it has
    some of the data again, it is cut off from the view server and leaves the view. Before its return, all values
    change. The late messages of the second transfer arrive when the third has begun. Another clerk keeps writing. Then
    pb-1 dies. Also looks for: a primary that does not send a part again after its backup has lost it, or that keeps
    waiting for a backup that has left the view.
    """
    service = await Service.start(cluster, 1)
    ck, writer = await service.clerk("ck-1"), await service.clerk("ck-2")
    values = {f"key-{number}": str(number) * 500_000 for number in range(7)}
    for key, value in values.items():
        await service.put(ck, key, value)
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.hold(*link)
    await service.until_view("pb-1", "pb-2")
    writing = cluster.spawn(keep_writing(writer))
    await begin_transfer(cluster)
    await cluster.kill("pb-2")
    await cluster.restart("pb-2")
    await cluster.until_sent("pb-2", "vs", 2, VIEW_WITHIN)  # both servers learn of the new view
    await cluster.sleep(PING_INTERVAL)
    for request in held_requests(cluster):
        cluster.deliver(*request)
    await deliver_some(cluster, 2)
    cluster.cut("pb-2", "vs")
    await service.until_view("pb-1", "")
    for key in values:
        await service.append(ck, key, "!")
    old = held_requests(cluster)
    cluster.join("pb-2", "vs")
    await service.until_view("pb-1", "pb-2")
    await cluster.sleep(2 * PING_INTERVAL)
    await deliver_some(cluster, 3, besides=old)  # one more than before, so that an old part follows its new version
    for request in old:
        cluster.deliver(*request)
    await cluster.sleep(PING_INTERVAL)
    for link in BOTH_WAYS:
        cluster.release(*link)
    await until_settled_by_itself(service)
    await service.until_view("pb-1", "pb-2")
    cluster.cancel(writing)
    await service.kill_primary("pb-1", after_put=False)
    reader = await service.clerk("reader")
    with catches(
        lost="a backup that stores or counts parts from another view; a primary that does not send a lost part again."
    ):
        for key, value in values.items():
            await service.check(reader, key, value + "!", "pb-2 had been backup for three seconds when pb-1 was killed")


@graded(part="B+", points=1, within=90.0, rules="B11 B5 A1 A4")
async def test_backup_without_data(cluster: Cluster) -> None:
    """No data is lost while a server that has it is alive.

    pb-1 cannot reach its new backup pb-2. Then, for a second, pb-1 cannot reach the view service either. pb-2 is alive
    all the time but has no data. Later pb-2 gets the data, but it can report this to the view service only after pb-1
    has restarted, and after pb-2 itself has seemed dead. Then the next primary restarts, while only old Pings of its
    backup arrive, so that this backup never seems dead. Also looks for: a view service that removes the only server
    with the data from the view; a restarted primary whose Pings look as if it still had the data.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.cut(*link)
    view = await service.until_view("pb-1", "pb-2")
    await cluster.sleep(5 * PING_INTERVAL)
    cluster.cut("pb-1", "vs")
    await cluster.sleep(10 * PING_INTERVAL)
    cluster.join("pb-1", "vs")
    await cluster.sleep(3 * PING_INTERVAL)
    cluster.cut("pb-2", "vs")
    for link in BOTH_WAYS:
        cluster.join(*link)
    hint = "that Put was answered, and a primary restarted only after its backup had time to get the data"
    writing = cluster.spawn(keep_writing(ck))
    await restart_primary(service, view, TRANSFER_WITHIN, backup_seems_dead=True)
    cluster.cancel(writing)
    ck = await service.clerk("ck-2")
    with catches(lost="a backup that becomes primary without the data."):
        await service.check(ck, "a", "1", hint)
    view = await service.until_backup()
    await service.settle()
    await restart_primary(service, view, 0.0, backup_seems_dead=False)
    await service.check(ck, "a", "1", hint)


async def restart_primary(service: Service, view: View, after: float, backup_seems_dead: bool) -> None:
    """Restart the primary while the view service believes that the backup has no data. Then repair all links.

    The backup is cut off from the view service. Instead, Pings arrive that it could have sent before it had the data.
    The primary has `after` seconds to send the data.
    """
    cluster = service.cluster
    cluster.cut(view.backup, "vs")
    old_pings = cluster.spawn(keep_pinging(cluster, Ping(view.backup, view.viewnum - 1)))
    await cluster.sleep(after + PING_INTERVAL)
    cluster.cut(view.primary, "vs")
    await cluster.sleep((DEAD_PINGS + 2) * PING_INTERVAL)
    if await service.view() == view:  # on a busy machine, the view service may have removed the backup
        await cluster.kill(view.primary)
        cluster.join(view.primary, "vs")
        await cluster.restart(view.primary)
        await cluster.sleep(3 * PING_INTERVAL)
    cluster.cancel(old_pings)
    if backup_seems_dead:
        await cluster.sleep((DEAD_PINGS + 2) * PING_INTERVAL)
    cluster.heal()


@graded(part="B+", points=0.5, within=60.0, rules="B5 B11")
async def test_next_backup(cluster: Cluster) -> None:
    """A new backup that dies during its transfer does not block the service.

    pb-2 dies when it has some of the data. A Put must then be answered. pb-2 comes back and dies again. Then pb-3
    becomes backup, no clerk sends a request, and pb-1 dies. Also looks for: a primary or a view service that waits for
    a dead server.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    for number in range(8):
        await service.put(ck, f"key-{number}", str(number) * 500_000)
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.hold(*link)
    await service.until_view("pb-1", "pb-2")
    await begin_transfer(cluster)
    await cluster.kill("pb-2")
    for link in BOTH_WAYS:
        cluster.release(*link)
    await service.put(ck, "a", "2")
    await service.until_view("pb-1", "")
    await cluster.restart("pb-2")
    await service.until_view("pb-1", "pb-2")
    await service.add_server()
    await cluster.sleep(2 * PING_INTERVAL)
    await cluster.kill("pb-2")
    await service.until_view("pb-1", "pb-3")
    await until_settled_by_itself(service)
    await service.kill_primary("pb-1", after_put=False)
    reader = await service.clerk("reader")
    with catches(lost="a primary that does not send data to its new backup because the previous backup had it."):
        await service.check(reader, "a", "2", "pb-3 had been backup for three seconds when pb-1 was killed")


@graded(part="B+", points=1, within=60.0, rules="B8 B5", symptom="wrong")
async def test_backup_comes_back(cluster: Cluster) -> None:
    """A backup that comes back has forgotten its old data.

    pb-2 executes an Append, but its reply to pb-1 is lost. Then pb-2 leaves the view, and pb-3 gets the data from pb-1,
    but not the Append. pb-3 becomes primary and pb-2 its backup. Another clerk appends, the first one repeats its
    Append, and pb-3 dies. If the transfer does not end without the Append, the test tries again with more data, and
    with pb-2 and pb-3 in each other's roles.
    """
    service = await Service.start(cluster, 3)
    other = await service.clerk("ck-2")
    with (
        catches(
            wrong="a server that keeps old values or an old duplicate table when it is no longer in the view, and adds "
            "the transfer to them."
        ),
        slow_transfer(cluster),
    ):
        if not await bring_backup_back(service, await service.clerk("ck-1"), other, is_empty=True):
            await service.put(other, "large", random_text(cluster, LARGE))
            await settled_view(service)
            await bring_backup_back(service, await service.clerk("ck-3"), other, is_empty=False)


async def bring_backup_back(service: Service, ck: Clerk, other: Clerk, is_empty: bool) -> bool:
    """Play the scenario of `test_backup_comes_back` with a new clerk `ck`, which is in no duplicate table yet.

    If the spare server cannot take over without the Append, end the faults and return False.
    """
    cluster = service.cluster
    view = await service.until_backup()
    primary, backup, spare = view.primary, view.backup, service.idle_in(view)
    key, text = f"k{view.viewnum}", random_text(cluster, MEDIUM)
    for name in service.servers:
        cluster.tap(name)
    cluster.tap(backup, Faults(reply_lost=1.0), sources=[primary])
    forward = cluster.trap_if(is_forward, count=1, holds=False)
    append = cluster.spawn(ck.append(key, text))
    await forward.next(A_WHILE)
    service.corner(ck)
    data = cluster.trap_if(lambda message: spare in (message.src, message.dst) and is_data(message), holds=False)
    forwards = lose_if(cluster, lambda message: (is_empty or bool(data.caught)) and is_forward(message))
    cluster.cut(backup, "vs")
    view = await service.until_view(primary, spare)
    await (cluster.sleep(3 * PING_INTERVAL) if is_empty else data.next(TRANSFER_WITHIN))
    await service.until_acknowledged(view)
    cluster.cut(primary, "vs")
    takeover = cluster.spawn(service.until_view(spare, ""))
    if not await cluster.finishes(takeover, A_WHILE if is_empty else TRANSFER_WITHIN):
        # This transfer ends only with the Append, or only while the primary can ping. Both are allowed.
        cluster.cancel(takeover)
        cluster.untap(backup)
        cluster.heal()
        await cluster.sleep(2 * PING_INTERVAL)  # the primary is heard again before the transfer ends
        forwards.close()
        await service.finish(append, f'Append("{key}", …) by {ck.name}')
        await service.put(other, key, "")  # in a later transfer, the value would look like a forwarded operation
        return False
    await cluster.kill(primary)
    forwards.close()
    cluster.join(backup, "vs")
    await service.until_view(spare, backup)
    await service.settle()
    await service.append(other, key, "!")
    cluster.heal()
    await service.finish(append, f'Append("{key}", …) by {ck.name}')
    value = await service.get(other, key)
    if value != text + "!":
        expect_value(other, key, value, "!" + text, "both Appends were answered, and may come in either order")
    await service.kill_primary(spare)
    await service.check(other, key, value, UNCHANGED)
    return True


@graded(part="B+", points=0.5, within=120.0, rules="B10")
async def test_long_keys(cluster: Cluster) -> None:
    """Keys may be as long as values.

    While the backup cannot be reached, two clerks each write a key of a million characters. Then the backup dies, and
    the next backup must have both keys when the primary is killed.
    """
    service = await Service.start(cluster, 2)
    clerks = [await service.clerk(f"ck-{number}") for number in range(2)]
    keys = [f"{number} " + 1_000_000 * "k" for number in range(2)]
    cluster.cut("pb-1", "pb-2")
    puts = [cluster.spawn(ck.put(key, ck.name)) for ck, key in zip(clerks, keys, strict=True)]
    await cluster.sleep(A_WHILE)
    cluster.heal()
    for ck, put in zip(clerks, puts, strict=True):
        await service.finish(put, f"Put by {ck.name}, whose key has a million characters,", 3 * ANSWER_WITHIN)
    # On a busy machine, a server can miss its Pings while it handles these keys. So the roles may have changed.
    await service.settle()
    view = await service.until_backup()
    await service.add_server()
    await cluster.kill(view.backup)
    await service.until(lambda view: "pb-3" in (view.primary, view.backup), "pb-3 to replace the backup")
    await service.settle()
    await service.kill_primary()
    with catches(lost="a server that refuses or shortens long keys; a transfer that loses them."):
        for number in (0, -1):
            await service.check(
                clerks[0], keys[number], clerks[number].name, "that Put was answered before pb-3 joined the view"
            )


# --- requests that come late or twice --------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=60.0, rules="B2 B9", symptom="wrong")
async def test_late_duplicate(cluster: Cluster) -> None:
    """A late copy of a request that was already answered is not executed.

    A clerk sends two Appends and two Puts, and another clerk overwrites the value of the Puts. After that, a copy of
    each request arrives. The copies of a third clerk also include Gets, and a Put that changes nothing. Then pb-1 is
    killed, to see what pb-2 has. In the simulation, a hundred more clerks write before the copies arrive. That part
    does not count for points. In a course without rule B13, only the clerk's last request is copied. Looks for: a
    server that recognises repeated requests only if they are the clerk's newest, if they are Appends, if they had an
    effect, or (in the simulation) if the clerk has written recently; a Get that lowers or deletes its client's number
    in the duplicate table.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    only_newest = not cluster.parameters.get("late_copies_of_requests", True)
    await service.get(ck, "k")
    requests = cluster.trap("ck-1", "pb-1", count=math.inf, holds=False)
    for letter, value in (("A", "old"), ("B", "new")):
        await service.append(ck, "k", letter)
        if only_newest:  # forget the requests so far
            requests.close()
            requests = cluster.trap("ck-1", "pb-1", count=math.inf, holds=False)
        await service.put(ck, "p", value)
    await service.put(other, "p", "newest")
    with catches(lost="a late copy of an earlier request that is executed again."):
        await service.check_late_copies(await service.clerk("ck-3"), other, ["pb-1"], "c", only_newest)
    for number in range(GUESTS if cluster.world == "sim" else 0):  # real processes would take too long
        guest = await service.clerk(f"guest-{number}")
        await service.put(guest, "guest", guest.name)
        await cluster.kill(guest.name)
    requests.repeat()
    await cluster.sleep(3 * PING_INTERVAL)
    for _ in range(2):
        await service.check(other, "k", "AB", "ck-1 appended A and B once each, and each must be executed exactly once")
        await service.check(other, "p", "newest", "ck-2 put that value after both Puts of ck-1 were answered")
        await service.check(other, "c", "new", "ck-2 put that value after all requests of ck-3 were answered")
        if cluster.running("pb-1"):
            await service.kill_primary("pb-1")
