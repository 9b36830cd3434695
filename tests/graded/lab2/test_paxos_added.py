"""Paxos as a library of its own: rules that the course's original tests do not check."""

import asyncio
import math
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from lab2_recovery import check_peers
from majority_scenarios import deliver_round
from paxos_ballots import ballot, isolated_peers
from paxos_helpers import (
    A_WHILE,
    MEGABYTE,
    READ_WITHIN,
    SENT_WITHIN,
    Peers,
    leak_limits,
    many_instances,
    part,
    sent,
    slack,
)

from common.protocol import Forgotten, Pending
from labs.testing import (
    EVIL,
    UNRELIABLE,
    Attack,
    CallFailed,
    Cluster,
    Faults,
    Storm,
    Trap,
    about,
    catches,
    expect_dead,
    graded,
    live_memory,
    random_text,
    until_freed,
)

SUITE = "paxos"

STEP: Final = 0.3
"""Some tests cut links between two phases of an agreement. In these tests, each request takes this many seconds."""
ROUND: Final = 0.05
"""Seconds that a peer has to send the requests of one phase for several instances."""
TELL_AGAIN: Final = "a proposer must repeat its announcement until each peer has answered"


# --- values, and the number of calls ---------------------------------------------------------------------------------


@graded(part="A+", points=0.5, within=60.0, rules="A10")
async def test_any_value(cluster: Cluster) -> None:
    """A value may be any text, an instance any number.

    The values include the empty string: three of five peers decide it, and the other two learn it later. Also looks
    for: a table with an entry for every instance number up to the highest.
    """
    peers = await Peers.start(cluster, 5)
    values = {0: "a\nb\r\n\0", 1: '"ключ" = {日本 🦜}', 2: "", 1_000_000_000: "far", 3: "null"}
    for seq, value in values.items():
        await peers.propose(0, seq, value)
        await peers.expect_decided(seq, value)
    part(cluster, "012", "34")
    await peers.propose(0, 4, "")
    await peers.until_decided(4, count=3)
    part(cluster, "01", "234")
    with catches(wrong="an empty value that is treated as none."):
        await peers.propose(3, 4, "not empty")
        await peers.expect_decided(4, "")


@graded(part="A+", points=0.25, within=90.0, rules="A7 A12", symptom="wrong")
async def test_nothing_to_agree_on(cluster: Cluster) -> None:
    """Peers exchange no messages when there is nothing to agree on.

    Forty instances are decided, five of them with three proposers, and Done() is called for twenty. Then the peers must
    be silent, also when they get Min(), Max(), or Status() or Start() for these instances.
    """
    also_start_decided = not cluster.parameters.get("start_may_agree_again", False)
    peers = await Peers.start(cluster, 3)
    for seq in range(20):
        await peers.propose(0, seq, "first")
    for seq in range(20):
        await peers.until_decided(seq)
    await peers.finish_everywhere(20)
    await peers.spread_done(21)
    for seq in range(24, 39):
        await peers.propose(0, seq, "first")
    for seq in range(39, 44):
        await cluster.gather(*(peers.propose(number, seq, f"{seq} by px-{number}") for number in range(3)))
    for seq in range(24, 44):
        await peers.until_decided(seq)
    peers.count_calls()
    await cluster.sleep(2 * A_WHILE)
    idle = await peers.calls_within(A_WHILE)
    with catches(wrong="a proposer or an announcement that goes on after the decision."):
        if idle > 10:
            with about(servers=peers.names):
                raise AssertionError(
                    f"three peers called each other {idle} times in {A_WHILE:g} s, expected 10 at most: "
                    f"all instances had been decided everywhere two seconds earlier"
                )
    unused = range(1000, 1010)
    began, before = cluster.now(), peers.calls
    for seq in (*range(20), *range(24, 44), *unused):
        for name in peers.names:
            await peers.status(name, seq)
        await peers.min(seq % 3)
        await peers.max(seq % 3)
        if seq < 20 or (also_start_decided and seq not in unused):
            await peers.propose_everywhere(seq, "second")
    await cluster.sleep(A_WHILE)
    calls, seconds = peers.calls - before, cluster.now() - began
    allowed = int(2 * idle * seconds / A_WHILE) + 20
    with catches(
        wrong="a Start() that runs a decided or forgotten instance again; a Status(), Min() or Max() that asks other "
        "peers."
    ):
        if calls > allowed:
            started = "decided or forgotten" if also_start_decided else "forgotten"
            with about(servers=peers.names):
                raise AssertionError(
                    f"the peers made {calls} calls in {seconds:.1f} s, expected {allowed} at most: they got only "
                    f"Status, Min, Max, and Start for instances that are {started}"
                )
    for seq in (*range(20), *range(24, 44)):
        for name in peers.names:
            await peers.status(name, seq)


@graded(part="A+", points=0.25, within=60.0, rules="A15 A5")
async def test_calls_while_cut_off(cluster: Cluster) -> None:
    """A proposer that reaches nobody pauses before it retries.

    px-0 has proposed before, and px-4 has not. Both propose while everything that they send is lost. Their calls fail
    at once. In the simulation, px-0 then proposes during an outage of forty seconds, and must never pause for ten. That
    part does not count for points.
    """
    most = 300
    peers = await Peers.start(cluster, 5)
    await peers.propose(0, 0, "x")
    await peers.until_decided(0)
    for name in peers.names:
        cluster.tap(name, Faults(request_lost=1.0), sources={"px-0", "px-4"} - {name})
    began = cluster.now()
    for number in (0, 4):
        await peers.propose(number, 1 + number, "alone")
    await cluster.sleep(2 * A_WHILE)
    seconds = cluster.now() - began
    with catches(wrong="a proposer that retries in a busy loop, in phase 1 or phase 2."):
        for proposer in ("px-0", "px-4"):
            calls = sum(cluster.calls(name, proposer) for name in peers.names)
            if calls > most * 4 * seconds:
                with about(servers=[proposer]):
                    raise AssertionError(
                        f"{proposer}, which reaches no other peer, made {calls} calls in {seconds:.1f} s for one "
                        f"proposal, expected at most {most} a second to each of 4 peers"
                    )
    for name in peers.names:
        cluster.untap(name)
    with catches(hang="a proposer that does not retry, or that pauses too long."):
        for number in (0, 4):
            await peers.until_decided(1 + number, among=[f"px-{number}"])
    # `test_heal_is_noticed` gives the points for this, but needs the key/value service.
    if cluster.world == "sim":
        await expect_short_pauses(cluster, peers)


async def expect_short_pauses(cluster: Cluster, peers: Peers) -> None:
    """Check that px-0 keeps trying in a new instance while all its requests are lost."""
    for name in peers.names[1:]:
        cluster.tap(name, Faults(request_lost=1.0), sources=["px-0"])
    await peers.propose(0, 6, "alone")
    for second in range(0, 40, 10):
        before = cluster.calls_among(peers.names)["px-0"]
        await cluster.sleep(10.0)
        if cluster.calls_among(peers.names)["px-0"] == before:
            with catches(wrong="a proposer whose pauses keep doubling."), about(servers=["px-0"], instance=6):
                raise AssertionError(f"px-0 sent no request between {second} and {second + 10} s after it was cut off")


@graded(part="A+", points=0.5, within=90.0, rules="A9")
async def test_decision_is_told_again(cluster: Cluster) -> None:
    """A decision reaches every peer, although messages are lost.

    px-2 accepts its own value and is cut off, and px-0 gets another value decided. Then px-0 can call px-2 again. After
    that, only px-0 proposes, thirty times, while requests and replies get lost. The sender notices a lost message and
    can send it again.
    """
    peers = await Peers.start(cluster, 3)
    cluster.cut("px-2", "px-1")
    cluster.hold("px-2", "px-0")
    await peers.propose(2, 0, "lost")
    await pass_round(cluster, "px-2", ["px-0"])
    part(cluster, "01", "2")
    await peers.propose(0, 0, "won")
    await peers.until_decided(0, among=["px-0"])
    await cluster.sleep(2 * ROUND)  # the last Accepts of px-0 are lost, too
    cluster.join("px-0", "px-2")
    with catches(
        hang="a decision that is announced only once, even if the message is lost.",
        wrong="a peer that hears of a decision and takes the value that it has accepted itself.",
    ):
        await peers.until_decided(0, among=["px-2"], hint=TELL_AGAIN)
    part(cluster, "012")
    cluster.release("px-2", "px-0")
    for name in peers.names:
        cluster.tap(name, UNRELIABLE)
    for seq in range(1, 31):
        await peers.propose(0, seq, f"{seq}")
    with catches(hang="a decision that is announced only once, even if the message is lost."):
        for seq in range(31):
            await peers.until_decided(seq, hint=TELL_AGAIN)


# --- forgetting ------------------------------------------------------------------------------------------------------


@graded(part="A+", points=0.5, within=60.0, rules="A12")
async def test_done_never_goes_back(cluster: Cluster) -> None:
    """A lower Done() after a higher one changes nothing.

    The lower values come from the application, and then from late copies of old requests.
    """
    peers = await Peers.start(cluster, 3)
    old_requests = cluster.trap(peers.names, peers.names, count=math.inf, holds=False)
    for seq in range(11):
        await peers.propose(seq % 3, seq, f"{seq}")
    for seq in range(11):
        await peers.until_decided(seq)
    old_requests.close()
    for number in range(3):
        for seq in (4, 10, 3):
            await peers.finish(number, seq)
    await peers.spread_done(11)
    with catches(
        "a peer that uses the latest Done() value instead of the highest, so that it forgets nothing or Min() gets "
        "lower."
    ):
        await peers.until_min(11)
        await peers.finish_everywhere(5)
        await peers.spread_done(14)
        await peers.until_min(11)
    one_of_each_kind = {(request.method, request.dst): request for request in old_requests.caught}
    for request in one_of_each_kind.values():
        request.repeat()
        await cluster.sleep(READ_WITHIN)
        await peers.min(peers.names.index(request.dst))  # raises an error if Min() is lower than before


@graded(part="A+", points=1, within=60.0, rules="A12", symptom="wrong")
async def test_not_forgotten_too_early(cluster: Cluster) -> None:
    """No instance is forgotten while one peer may still need it.

    px-2 is cut off while five instances are decided. The other two call Done() for them and continue. Then px-2
    proposes another value in the last three, and must learn all five decisions. (If the course lets a proposer announce
    only once, it proposes in all five.) At last it calls Done() for three. Looks for: a peer that forgets an instance,
    or stops announcing it, as soon as its own application has called Done() for it; a peer that reports an instance as
    Forgotten because it has never heard of it; a peer that also forgets the instance with the number Min().
    """
    peers = await Peers.start(cluster, 3)
    part(cluster, "01", "2")
    for seq in (0, 1, 2, 4, 3):
        for name in peers.names[:2]:
            hint = "nobody has proposed in that instance, or called Done()"
            await peers.expect_status(name, seq, Pending(), hint)
        await peers.propose(seq % 2, seq, f"{seq}")
        await peers.until_decided(seq, count=2)
    for number in (0, 1):
        await peers.finish(number, 4)
        await peers.propose(number, 5 + number, "z")
    for seq in range(7):
        await peers.until_decided(seq, count=2)
    announced = range(2 if cluster.has_rule("A9") else 0)
    if announced:
        await cluster.sleep(A_WHILE)  # an announcement that is still under way would hide that it is the last one
    part(cluster, "012")
    for seq in range(len(announced), 5):
        await peers.propose(2, seq, "late")
    for seq in range(len(announced), 5):
        await peers.until_decided(seq)
    with catches(hang="a proposer that stops announcing before all peers are done."), about(rules="A9 A12"):
        for seq in announced:
            await peers.until_decided(seq, hint="px-2 has not called Done(), so it still needs this decision")
    for seq in range(3):  # one at a time, because a late announcement could restore an instance that was freed
        hint = f"px-2 has not called Done({seq + 1})"
        await peers.finish(2, seq)
        await peers.expect_knowing(seq + 1, peers.names, hint)
        await peers.spread_done(7 + 3 * seq)
        await peers.expect_knowing(seq + 1, peers.names, hint)


@graded(part="A+", points=0.5, within=60.0, rules="A6 A14", symptom="hang")
async def test_done_goes_both_ways(cluster: Cluster) -> None:
    """An agreement tells both sides what the other is done with.

    There are two peers. Done() is called at both, and after that only px-0 proposes, and px-1 can only reply. Each peer
    must learn the Done() value of the other. In a second group, py-1 and py-2 can hear of each other only through py-0:
    first from its requests, and then from its replies.
    """
    peers = await Peers.start(cluster, 2)
    for seq in range(3):
        await peers.propose(0, seq, f"{seq}")
        await peers.until_decided(seq)
    cluster.cut("px-1", "px-0")
    await peers.finish_everywhere(2)
    for seq in range(3, 8):
        await peers.propose(0, seq, f"{seq}")
        await peers.until_decided(seq, among=["px-0"])
    with catches(
        hang="peers that send their Done() values only from proposers to acceptors, or only from acceptors to "
        "proposers."
    ):
        await peers.until_min(3)

    peers = await Peers.start(cluster, 3, prefix="py")
    await peers.propose(0, 0, "0")
    await peers.until_decided(0)
    peers.mute(1, 2)
    await peers.finish_everywhere(0)
    for seq in range(1, 6):
        await peers.propose(0, seq, f"{seq}")
        await peers.until_decided(seq)
    await peers.until_min(1)
    peers.mute(0)
    for name in ("py-1", "py-2"):
        cluster.join(name, "py-0")
    await peers.finish_everywhere(5)
    for seq, number in enumerate((1, 2, 1, 2), 6):
        await peers.propose(number, seq, f"{seq}")
        await peers.until_decided(seq, among=["py-0", f"py-{number}"])
    with catches(hang="a peer that does not pass on the Done() values of others."):
        await peers.until_min(6)


async def time_out(cluster: Cluster, requests: Trap) -> None:
    """Let each held call fail after a moment, for a caller that has no timeout. The request can still arrive later."""
    while True:
        await cluster.sleep(STEP)
        for request in requests.held:
            request.hang_up()


@graded(part="A+", points=0.25, within=90.0, rules="A6 A12", symptom="wrong")
async def test_late_messages_are_forgotten(cluster: Cluster) -> None:
    """A late message does not bring a forgotten instance back.

    px-2 proposes ten or more values of a megabyte, but its messages to px-1 are late by seconds. Meanwhile px-0 and
    px-2 decide these instances, Done() is called for them at all peers, and px-1 forgets them. At the end, px-0
    gets the requests of px-2 a second time. In real processes, a leak of this size counts only for Python on Linux.
    """
    peers = await Peers.start(cluster, 3)
    for number in range(3):
        await peers.propose(number, number, "x")
    for seq in range(3):
        await peers.until_decided(seq)
    count, allowed = await leak_limits(cluster, "px-1", 10, slack(cluster))
    late = range(3, 3 + count)
    last = late[-1]
    before = await live_memory(cluster, ["px-1"])
    for number in (0, 1):  # call Done() in advance for the instances in which px-2 is going to propose
        await peers.finish(number, last)
        await peers.propose(number, last + 1 + number, "z")
        await peers.until_decided(last + 1 + number)
    await peers.propose(2, last + 3, "z")
    await peers.until_decided(last + 3)
    messages = cluster.trap("px-2", "px-1", count=math.inf)
    if not cluster.parameters.get("timeouts", True):
        cluster.spawn(time_out(cluster, messages))
    cluster.tap("px-0", Faults(delay=0.1), sources=["px-2"])  # a proposer need not ask px-1 if px-0 votes at once
    # px-1 answers nothing, so it may be sent only the first announcement. px-0 gets them all, unless it asks first.
    copies = cluster.trap("px-2", "px-0", count=math.inf, holds=False)
    if cluster.has_rule("A9"):
        cluster.cut("px-0", "px-2")
    for pair in (late[at : at + 2] for at in range(0, count, 2)):  # more long calls at once could all time out
        for seq in pair:
            await peers.propose(2, seq, random_text(cluster, MEGABYTE))
        for seq in pair:
            await peers.until_decided(seq, among=["px-0", "px-2"])
    copies.close()
    cluster.join("px-0", "px-2")
    messages.close()
    for message in messages.held:
        message.hang_up()
    cluster.untap("px-0")
    await peers.finish(2, last)
    await peers.propose(2, last + 4, "z")
    await peers.until_decided(last + 4)
    if min([await peers.min(number) for number in range(3)]) <= last:
        # Without rule A14, a peer may learn Done values only when it proposes. Do this only if it is needed: px-1 may
        # promise a new ballot for all instances, and then it refuses the late Accepts anyway.
        await peers.spread_done(last + 5)
    await peers.until_min(last + 1)
    messages.release()
    await cluster.sleep(A_WHILE)
    with catches(
        wrong="a peer that opens a forgotten instance again because of a late Prepare, Accept or announcement."
    ):
        for seq in late:
            await peers.expect_status("px-1", seq, Forgotten(), "it is below Min()")
        since = f"instances 3 to {last} were proposed"
        await until_freed(cluster, before, allowed, since, "they are below Min(), also after the late messages of px-2")

        before = await live_memory(cluster, ["px-0"])
        for request in copies.caught:
            request.repeat()
            await cluster.sleep(0.005)  # all at once, they would need large buffers
        await cluster.sleep(ROUND)
        for seq in late:
            await peers.expect_status("px-0", seq, Forgotten(), "it is below Min()")
        since = "it got late copies of the requests of px-2"
        await until_freed(cluster, before, allowed, since, f"instances 3 to {last} are below Min()")


@graded(part="A+", points=0.25, within=60.0, rules="A5 A12", symptom="wrong")
async def test_forgotten_proposal_ends(cluster: Cluster) -> None:
    """A proposer stops when its instance is forgotten.

    Everything that px-2 sends is lost, so it keeps retrying. Meanwhile the other two peers decide the instance, and
    Done() is called for it at all peers. If px-2 has learned neither, its requests arrive until every peer has proposed
    once more.
    """
    peers = await Peers.start(cluster, 3)

    def lose_requests(share: float) -> None:
        for name in ("px-0", "px-1"):
            cluster.tap(name, Faults(request_lost=share), sources=["px-2"])

    lose_requests(1.0)
    idle = await peers.calls_within(2 * A_WHILE)
    await peers.propose(2, 0, "lonely")
    await cluster.sleep(STEP)
    await peers.finish_everywhere(0)
    for seq in range(4):
        await peers.propose(seq % 2, seq, "popular")
    for seq in range(1, 4):
        await peers.until_decided(seq, among=["px-0", "px-1"])
    await cluster.sleep(A_WHILE)
    if isinstance(await peers.status("px-2", 0), Pending):
        # px-2 gets no replies, so it may not know the Done values yet. That is a matter of rule A14, not of this test.
        lose_requests(0.0)
        await peers.spread_done(4)
        await cluster.sleep(A_WHILE)
        lose_requests(1.0)
    busy = await peers.calls_within(2 * A_WHILE)
    allowed = 2 * idle + 4  # a proposer that wakes from its pause may make one last try
    with catches(wrong="a proposer that never stops, because it only checks whether its instance is decided."):
        if busy > allowed:
            with about(servers=peers.names):
                raise AssertionError(
                    f"the peers still made {busy} calls in {2 * A_WHILE:g} s, expected {allowed} at most: px-2 "
                    "proposed only in instance 0, and all peers are done with it"
                )


# --- peers that die or are paused -------------------------------------------------------------------------------------


async def pass_round(cluster: Cluster, src: str, targets: Sequence[str]) -> None:
    """Let the held requests of one phase arrive, and wait until `src` has sent those of the next. They stay held."""
    await sent(cluster, src, targets[-1])
    await cluster.sleep(ROUND)
    await deliver_round(cluster, src, targets, SENT_WITHIN)
    await cluster.sleep(ROUND)
    await sent(cluster, src, targets[-1])


@graded(part="A+", points=0.5, within=90.0, rules="A1 A3 A5 A8")
async def test_proposers_die(cluster: Cluster) -> None:
    """When proposers die, others finish their instances.

    px-0 proposes in ten instances, and is killed after phase 2, before it can announce a decision. Then px-1 proposes
    in these and in ten more, and is killed after phase 1. During each phase, the proposer gets a second Start() with
    another value for some instances. Values that were decided must stay decided. In a second group, py-2 dies after
    phase 1, and only py-0 proposes, which has missed that ballot. Looks for: a value that is reported as decided before
    a majority has accepted it; an acceptor that forgets its accepted value when it makes a promise; instances that only
    their first proposer can finish; a second Start() that gives a ballot a second value; a proposer that gives up after
    a refusal.
    """
    peers = await Peers.start(cluster, 5)
    for number, instances, phases in ((0, 10, 2), (1, 20, 1)):
        proposer, *others = peers.names[number:]
        for name in others:
            cluster.hold(proposer, name)
            cluster.cut(name, proposer)  # nobody can ask for a decision, either
        for seq in range(instances):
            await peers.propose(number, seq, f"{seq} by {proposer}")
        for phase in range(phases):
            for seq in range(phase, instances, 3):
                await peers.propose(number, seq, f"{seq} again by {proposer}")
            await pass_round(cluster, proposer, others)
        for seq in range(instances):
            await peers.knowing(seq, [proposer])
        await cluster.kill(proposer)
    for seq in range(20):
        await peers.propose_everywhere(seq)
    for seq in range(20):
        await peers.until_decided(seq)

    peers = await isolated_peers(cluster, "py", 3)
    await ballot(peers, 2, 0, "unfinished", promises="1")
    await cluster.kill("py-2")
    peers.part("01")
    await peers.propose(0, 0, "refused at first")
    await peers.until_decided(0, among=["py-0"])


@graded(part="A+", points=1, within=90.0, rules="A2 A13", symptom="wrong")
async def test_proposer_sleeps(cluster: Cluster) -> None:
    """A proposer that was paused between two phases does not undo a decision.

    px-0 proposes in ten instances, and is paused (SIGSTOP) after phase 1. The others decide. Then px-0 resumes, and its
    Accepts arrive before it hears of the decisions. Looks for: an acceptor that obeys an old Accept although it has
    promised or accepted a higher ballot.
    """
    peers = await Peers.start(cluster, 5)
    others = peers.names[1:]
    for name in others:
        cluster.hold("px-0", name)
        cluster.hold(name, "px-0")
    for seq in range(10):
        await peers.propose(0, seq, f"{seq} by px-0")
    await pass_round(cluster, "px-0", others)
    cluster.pause("px-0")
    for seq in range(10):
        await peers.propose(1, seq, f"{seq} by px-1")
    for seq in range(10):
        await peers.until_decided(seq, among=["px-1"])
    cluster.resume("px-0")
    for name in others:
        cluster.release("px-0", name)
    await cluster.sleep(STEP)
    for name in others:
        cluster.release(name, "px-0")
    for seq in range(10):
        await peers.until_decided(seq)


@graded(part="A+", points=2, within=90.0, rules="A8")
async def test_dead_minority(cluster: Cluster) -> None:
    """Four or five peers can decide while three are alive, but not with two.

    There are two separate groups: the four peers px-0 to px-3, and the five peers py-0 to py-4. Looks for: a proposer
    that waits for more votes than a majority; a proposer that treats half of the peers as a majority; a proposer that
    needs fewer votes when some peers are dead; announcements that wait until a dead peer has got an earlier one.

    In the simulation, three more peers then hear nothing from each other for ten seconds, and must decide nothing. That
    part does not count for points.
    """

    async def shrink(peers: Peers) -> None:
        names, count = peers.names, len(peers.names)
        await peers.propose(0, 0, "all")
        await peers.until_decided(0)
        for name in (names[0], *names[4:]):
            await cluster.kill(name)
        for seq in (1, 2):
            await peers.propose(1, seq, "three")
            await peers.until_decided(seq)
        await cluster.kill(names[1])
        await peers.propose(2, 3, "two")
        await peers.expect_undecided(3, f"only two peers are alive, and two of {count} are no majority")
        for seq in range(3):
            await peers.expect_knowing(seq, peers.running, "it was decided before")

    groups = [await Peers.start(cluster, 4), await Peers.start(cluster, 5, prefix="py")]
    await cluster.gather(*map(shrink, groups))
    # `test_silence_is_no_vote` and `test_dead_majority` give the points for this, but need code of later stages.
    if cluster.world == "sim":
        peers = await Peers.start(cluster, 3, prefix="pz")
        await peers.propose(0, 0, "all")  # a leader may now skip its Prepares, so that its Accepts will hang
        await peers.until_decided(0)
        with cluster.silence(peers.names), catches(wrong="a proposer that counts a timeout as a promise or a vote."):
            await peers.propose(0, 1, "alone")
            await peers.expect_undecided(1, "no other peer has replied to pz-0", 10 * A_WHILE)


@graded(part="A+", points=0.5, within=60.0, rules="A4", symptom="hang")
async def test_own_vote(cluster: Cluster) -> None:
    """A peer needs no network to vote for itself.

    px-2 of three is dead, and nobody can call px-0, not even px-0 itself. With px-1 and its own vote, px-0 still has a
    majority. Then py-0 proposes twice. It is the only peer of its group, so its own vote is a majority.
    """
    peers = await Peers.start(cluster, 3)
    await cluster.kill("px-2")
    cluster.deafen("px-0")
    await peers.propose(0, 0, "own")
    with catches(hang="a peer that sends messages to itself over the network."), about(rules="A4 A8"):
        await peers.until_decided(0)

    alone = await Peers.start(cluster, 1, prefix="py")
    with catches(hang="a proposer that counts its votes only when another peer replies."), about(rules="A8 A4"):
        for seq in range(2):
            await alone.propose(0, seq, "alone")
            await alone.until_decided(seq)


@graded(part="A+", points=0.5, within=60.0, rules="A10", symptom="wrong")
async def test_many_agreements_at_once(cluster: Cluster) -> None:
    """Many agreements run at the same time.

    Messages take 0.3 s, and px-0 proposes in twenty instances at once.
    """
    peers = await Peers.start(cluster, 3)
    for name in peers.names:
        cluster.tap(name, Faults(delay=STEP))
    began = cluster.now()
    for seq in range(20):
        await peers.propose(0, seq, f"{seq}")
    for seq in range(20):
        await peers.until_decided(seq, among=["px-0"], timed=True)
    seconds = cluster.now() - began
    allowed = 5.0 * cluster.patience
    with catches(wrong="a peer that starts an agreement only when the previous one is finished."):
        if seconds > 1.2 * allowed:  # one after the other, they take at least 20 * STEP
            with about(servers=["px-0"]):
                raise AssertionError(
                    f"20 agreements that started at the same time took {seconds:.1f} s, expected {allowed:g} s "
                    f"at most: each message takes {STEP:g} s, and an agreement must not wait for the others"
                )


@graded(part="A+", points=0.25, within=120.0, rules="A5 A8", symptom="hang")
async def test_one_way_ring(cluster: Cluster) -> None:
    """A peer can decide if it can call two of the four others.

    Five peers form a ring, and each peer can call only the next two. These three peers are a majority. All five peers
    propose, and then px-0 and px-1 in turns. Looks for: a proposer that always needs the same peer, or that gives up
    when other proposers interfere; a proposer that does not try a higher number after a refusal.
    """
    peers = await Peers.start(cluster, 5)
    for number in range(5):
        for step in (3, 4):
            cluster.cut(f"px-{number}", f"px-{(number + step) % 5}")
    for seq in range(5):
        await peers.propose_everywhere(seq)
        await peers.until_decided(seq)
    for seq in range(5, 11):
        await peers.propose(seq % 2, seq, f"{seq}")
        await peers.until_decided(seq, [f"px-{seq % 2}"])


# --- random faults ---------------------------------------------------------------------------------------------------


@graded(part="A+", points=0.25, within=120.0, rules="A2 A8", symptom="wrong")
async def test_many_instances_evil(cluster: Cluster) -> None:
    """Many instances; lost, doubled and reordered messages.

    Five peers all propose in thirty instances, five at a time. Looks for: a vote that is counted twice; an old message
    that is mistaken for a new one.
    """
    peers = await Peers.start(cluster, 5)
    for name in peers.names:
        cluster.tap(name, EVIL)
    await many_instances(peers, 30, active=5)


@graded(part="A+", points=0.25, within=150.0, rules="A2 A3 A5")
async def test_peers_in_a_storm(cluster: Cluster) -> None:
    """All surviving peers agree, whatever happens to five peers of which two die.

    Random peers propose while links, messages and peers fail in many ways. Then all surviving peers recover, and every
    instance must be decided. Looks for: mistakes that no other test looks for.
    """
    peers = await Peers.start(cluster, 5)
    storm = Storm(cluster, peers.names, deaths=2)
    random = cluster.random
    over = asyncio.Event()

    async def propose() -> None:
        while not over.is_set():
            seq = len(peers.proposed)
            numbers: list[int] = cluster.choose(
                "proposers", lambda: random.sample(range(5), random.randrange(1, 6)), []
            )
            for number in numbers:
                await ask(peers, number, seq)
            await cluster.sleep(random.uniform(0.0, 0.1))

    async def look() -> None:
        while not over.is_set():
            name, seq = random.choice(peers.names), random.randrange(len(peers.proposed) + 1)
            try:
                await peers.status(name, seq)
            except CallFailed:
                await expect_dead(cluster, name, f"Status({seq})")
            await cluster.sleep(0.02)

    async def rage() -> None:
        await storm.rage(5.0)
        over.set()

    await cluster.gather(rage(), propose(), look())
    meanwhile = len(peers.decided)
    await check_peers(peers)
    overtaken = [seq for seq, values in peers.proposed.items() if peers.decided[seq][0] != values[0]]
    cluster.sometimes("an instance is decided during the random faults", meanwhile > 0)
    cluster.sometimes("the value that was proposed first loses against another", len(overtaken) > 0)


async def ask(peers: Peers, number: int, seq: int) -> None:
    """Propose at a peer that may die before it answers."""
    name = peers.names[number]
    try:
        await peers.propose(number, seq, f"{seq} by {name}")
    except CallFailed:
        await expect_dead(peers.cluster, name, f"Start({seq}, …)")


# --- changing majorities, and peers that missed a lot ----------------------------------------------------------------


@graded(part="A+", points=0.5, within=90.0, rules="A8 A10", symptom="hang")
async def test_any_majority(cluster: Cluster) -> None:
    """Any majority can decide, and the other peers can learn its decisions.

    Eight times, one of three peers is cut off, and one of the other two proposes. So a peer may have to vote although
    it has missed earlier agreements. Two seconds later, all links are repaired. Each peer must then learn what it has
    missed, unless the course lets a proposer announce only once.
    """
    peers = await Peers.start(cluster, 3)
    pairs = [(0, 1), (0, 2), (1, 2), (1, 0), (2, 0), (2, 1)]  # in each pair, the first peer proposes
    with catches(
        hang="a peer that votes only if it knows all earlier decisions; a proposer that always needs the same majority."
    ):
        for seq, pair in enumerate([*pairs, *pairs[:2]]):
            proposer, other = pair
            away = 3 - proposer - other
            part(cluster, f"{proposer}{other}", f"{away}")
            await peers.propose(proposer, seq, f"{seq}")
            await peers.until_decided(seq, among=[f"px-{proposer}"])
    if cluster.has_rule("A9"):
        await cluster.sleep(2 * A_WHILE)
        part(cluster, "012")
        with catches(hang="a decision that is announced only once, or only for a while."), about(rules="A9"):
            for seq in range(8):
                await peers.until_decided(seq, hint=TELL_AGAIN)


@graded(part="A+", points=0.5, within=120.0, rules="A3")
async def test_much_was_missed(cluster: Cluster) -> None:
    """A peer that missed twelve megabytes of decisions learns all of them, and changes none.

    px-3 and px-4 are cut off while the other three peers decide twelve values, each of one megabyte. Then px-4 can
    reach px-1 and px-2, and proposes other values in all twelve instances at once. It need not finish, because so many
    long calls can time out, but it must not change a decision. At last, px-3 must learn the decisions from px-0 alone,
    or by proposing if the course lets a proposer announce only once. Looks for: a peer that leaves out decisions
    because they do not fit into one message.
    """
    peers = await Peers.start(cluster, 5)
    part(cluster, "012", "3", "4")
    for seq in range(12):
        await peers.propose(0, seq, f"{seq}" + "x" * MEGABYTE)
        await peers.until_decided(seq, among=["px-0", "px-1", "px-2"])
    for seq in reversed(range(12)):
        await peers.propose(4, seq, "other")
    part(cluster, "0", "3", "124")  # only now, so that px-4 needs all twelve values at once
    end = cluster.now() + 3 * A_WHILE
    for seq in range(12):
        while not await peers.knowing(seq, ["px-4"]) and cluster.now() < end:
            await cluster.sleep(0.1)
    await cluster.kill("px-4")
    if cluster.has_rule("A9"):
        part(cluster, "03", "12")
        for seq in range(12):
            with about(rules="A9"):
                await peers.until_decided(seq, among=["px-3"], hint=TELL_AGAIN)
    else:
        part(cluster, "0123")
        for seq in range(12):
            await peers.propose(3, seq, "last")
            await peers.until_decided(seq, among=["px-3"])


@graded(part="A+", points=0.25, within=120.0, rules="A5 A10", symptom="hang")
async def test_beside_a_busy_proposer(cluster: Cluster) -> None:
    """A proposal is decided although another peer proposes all the time.

    px-0 proposes in a new instance every 20 ms, while px-1 proposes in a single other instance. This must be decided
    within ten seconds. The test does this four times.
    """
    peers = await Peers.start(cluster, 3)
    await peers.propose(0, 0, "x")
    await peers.until_decided(0)
    over = asyncio.Event()
    seq = 0

    async def keep_busy() -> None:
        nonlocal seq
        while not over.is_set():
            seq += 1
            await peers.propose(0, seq, "x")
            await cluster.sleep(0.02)

    busy = cluster.spawn(keep_busy())
    with catches(hang="a proposer that waits until no other peer proposes."):
        for mine in range(1_000_000, 1_000_004):  # px-0 may stall by chance, but hardly each time
            await cluster.sleep(ROUND)
            await peers.until_decided(seq, among=["px-0"])
            await peers.propose(1, mine, "mine")
            what = f"px-1 to report instance {mine} as decided, while px-0 proposes in other instances"
            with about(asked="px-1", request="Status", instance=mine, servers=["px-0"]):
                await cluster.until(partial(peers.knowing, mine, ["px-1"]), 10 * A_WHILE, what)
    over.set()
    await busy


@graded(part="A+", points=0.25, within=150.0, rules="A5 A9")
async def test_peer_that_hears_no_answer(cluster: Cluster) -> None:
    """A peer that gets no replies does not stop the others, and they do not give it up.

    For eight seconds, px-2 can call the other two peers but gets no replies, and they cannot call px-2. Meanwhile px-2
    keeps proposing, and px-0 and px-1 must decide other instances. Afterwards px-2 must learn these decisions. If calls
    need a timeout, px-2 then proposes once more, and its first calls hang forever. Also looks for: peers that call px-2
    without any pause, or never again.
    """
    most = 400
    peers = await Peers.start(cluster, 3)
    for name in ("px-0", "px-1"):
        cluster.tap(name, Faults(reply_lost=1.0), sources=["px-2"])
        cluster.tap("px-2", Faults(request_lost=1.0), sources=[name])
    await peers.propose(2, 0, "unheard")
    await cluster.sleep(3 * A_WHILE)
    with catches(hang="a proposer that gives up when another peer has promised a higher ballot."):
        for seq in (1, 2):  # only one for each peer, which may announce each decision in a loop of its own
            await peers.propose(seq % 2, seq, f"{seq}")
            await peers.until_decided(seq, among=["px-0", "px-1"])
    before, began = cluster.calls("px-2"), cluster.now()
    await cluster.sleep(5 * A_WHILE)
    calls, seconds = cluster.calls("px-2") - before, cluster.now() - began
    if calls > 2 * most * seconds:
        with about(servers=peers.names):
            raise AssertionError(
                f"px-0 and px-1 called px-2, which cannot be reached, {calls} times in {seconds:.1f} s, "
                f"expected at most {most} calls a second from each"
            )
    for name in peers.names:
        cluster.untap(name)
    await peers.until_decided(0, among=["px-2"])
    for seq in range(3):
        await peers.until_decided(seq, hint=TELL_AGAIN)
    if cluster.parameters.get("timeouts", True):
        requests = cluster.trap("px-2", ["px-0", "px-1"], count=math.inf)
        await peers.propose(2, 3, "unanswered")
        await requests.next(SENT_WITHIN)
        await cluster.sleep(STEP)
        requests.close()
        with about(rules="A13"):
            await peers.until_decided(3, among=["px-2"], hint="its first calls hang, so they need a timeout")


# --- random failures -------------------------------------------------------------------------------------------------


@graded(part="A+", points=0.25, within=150.0, rules="A2 A3 B6")
async def test_attack_on_peers(cluster: Cluster) -> None:
    """No failure at any moment makes two decisions differ.

    Peers die, restart and are paused, and links fail, while all peers propose in a few instances. Several of these
    failures happen at the same time. Then all failures end. If a majority never died, every instance must be decided.
    If no peer died and your course has forgetting, all must then forget the instances. Looks for: mistakes that need
    two failures at the same time; a late or duplicated message that is mistaken for a new one.
    """
    random = cluster.random
    peers = await Peers.start(cluster, random.choice([3, 3, 5]))
    attack = Attack(cluster, peers.names)
    peers.killed = attack.killed
    over = asyncio.Event()
    instances = random.choice([1, 3, 10])

    async def propose_and_look(number: int) -> None:
        name = peers.names[number]
        while not over.is_set():
            seq = random.randrange(instances)
            with suppress(CallFailed):  # the peer may be dead at this moment
                await peers.propose(number, seq, f"{seq} by {name} at {cluster.now():.3f}")
                await peers.status(name, random.randrange(instances))
            await cluster.sleep(random.uniform(0.0, 0.1))

    busy = [cluster.spawn(propose_and_look(number)) for number in range(len(peers.names))]
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    for task in busy:
        await task
    await check_peers(peers)
