"""Test the simulated network: delays, cut links, and every fault of `labs.cluster.faults`."""

import itertools
import weakref

import pytest
from echo_lab.roles import Count, Echo, Keep, Mistyped, Relay, Texts, Unknown
from plays import play

from common.host import CallFailed, CallRefused
from labs.cluster import Cluster
from labs.cluster.faults import UNRELIABLE, Faults
from labs.cluster.hang_report import describe_cuts
from labs.simulation.network import LONG_DELAY_RANGE, NORMAL_DELAY_RANGE, Network
from labs.simulation.sim_cluster import SimCluster

pytestmark = pytest.mark.simulated("echo_lab")


async def two(cluster: Cluster) -> None:
    """Start the servers a and b."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")


async def relays(cluster: Cluster, count: int, seconds: float = 0.0, timeout: float = 2.0) -> list[str]:
    """Let server a call server b `count` times at once, and return the replies."""
    return await cluster.gather(
        *(cluster.call("a", Relay("b", str(number), seconds, timeout), timeout=None) for number in range(count))
    )


async def test_calls_get_their_replies(cluster: SimCluster) -> None:
    await two(cluster)
    assert await relays(cluster, 10) == [str(number) for number in range(10)]
    assert await cluster.call("b", Count()) == 10
    assert cluster.calls("b") == 0


async def test_messages_have_delays_and_overtake_each_other(cluster: SimCluster) -> None:
    await two(cluster)
    start = cluster.now()
    await relays(cluster, 300)
    assert NORMAL_DELAY_RANGE[0] < cluster.now() - start < 2 * LONG_DELAY_RANGE[1] + 0.01
    texts = await cluster.call("b", Texts())
    assert texts != sorted(texts, key=int)
    delays = [cluster.network.delay("a", "b") for _ in range(5000)]
    assert 50 < sum(delay > LONG_DELAY_RANGE[0] for delay in delays) < 150
    assert NORMAL_DELAY_RANGE[0] <= min(delays) < max(delays) <= LONG_DELAY_RANGE[1]


async def test_a_call_without_a_link_fails(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.cut("a", "b")
    assert await relays(cluster, 3) == ["failed"] * 3
    assert "there is no link" in cluster.log("a")
    assert await cluster.call("b", Relay("a", "x")) == "x"  # b can still call a
    assert await cluster.call("a", Relay("nobody", "x")) == "failed"
    cluster.join("a", "b")
    assert await relays(cluster, 3) == ["0", "1", "2"]


async def test_a_failed_call_is_freed_without_a_garbage_collection(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    try:
        await cluster.network.processes["a"].host.call("nobody", Echo("x"))
    except CallFailed as error:
        failure = weakref.ref(error)
    await cluster.sleep(0.1)
    assert failure() is None


async def test_a_cut_link_still_carries_replies(cluster: SimCluster) -> None:
    await two(cluster)
    answer = cluster.spawn(cluster.call("a", Relay("b", "x", seconds=1.0)))
    await cluster.sleep(0.5)
    cluster.partition(["a"], ["b"])
    assert await answer == "x"
    assert await relays(cluster, 1) == ["failed"]
    cluster.heal()
    assert await relays(cluster, 1) == ["0"]


async def test_a_deaf_server_receives_no_calls_not_even_its_own(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.deafen("b")
    assert await relays(cluster, 1) == ["failed"]
    assert await cluster.call("b", Relay("b", "x")) == "failed"
    assert await cluster.call("b", Relay("a", "x")) == "x"  # b can still call others, and the harness can call b
    cluster.undeafen("b")
    assert await cluster.call("b", Relay("b", "x")) == "x"


async def test_a_clerk_calls_only_its_servers_and_nobody_calls_a_clerk(cluster: SimCluster) -> None:
    """Otherwise, a clerk could keep all data, and answer from any side of a partition."""
    await cluster.start("clerk", "knows-a", servers=["a"])
    await cluster.start("clerk", "knows-all")
    await two(cluster)
    works = {("knows-a", "a"), ("knows-all", "a"), ("knows-all", "b"), ("a", "b"), ("b", "a")}
    for is_repaired in (False, True):
        if is_repaired:
            cluster.heal()
            cluster.partition(cluster.names)
        for src, dst in itertools.permutations(cluster.names, 2):
            answer = "x" if (src, dst) in works else "failed"
            assert await cluster.call(src, Relay(dst, "x")) == answer, f"{src} called {dst}"
    assert describe_cuts(cluster) == []


async def test_lost_requests_fail_at_once_and_have_not_been_executed(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", Faults(request_lost=0.5))
    start = cluster.now()
    answers = await relays(cluster, 200)
    assert cluster.now() - start < 0.1
    assert 60 < answers.count("failed") < 140
    assert await cluster.call("b", Count()) == 200 - answers.count("failed")
    assert cluster.calls("b") == 200


async def test_lost_replies_fail_at_once_and_the_request_has_been_executed(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", Faults(reply_lost=0.5))
    start = cluster.now()
    answers = await relays(cluster, 200)
    assert cluster.now() - start < 0.1
    assert 60 < answers.count("failed") < 140
    assert await cluster.call("b", Count()) == 200


@pytest.mark.parametrize("faults", [Faults(request_lost=1, silent=True), Faults(reply_lost=1, silent=True)])
async def test_a_silent_loss_is_noticed_only_after_the_timeout(cluster: SimCluster, faults: Faults) -> None:
    await two(cluster)
    cluster.tap("b", faults)
    start = cluster.now()
    assert await relays(cluster, 1, timeout=0.7) == ["failed"]
    assert cluster.now() - start == pytest.approx(0.7, abs=0.01)
    assert "no reply within 0.7 s" in cluster.log("a")


async def test_a_duplicate_is_executed_twice_and_answered_once(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", Faults(duplicate=1))
    assert await relays(cluster, 10) == [str(number) for number in range(10)]
    await cluster.sleep(0.1)
    assert await cluster.call("b", Count()) == 20
    assert cluster.calls("b") == 10


async def test_a_reordered_request_is_overtaken(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", Faults(reorder=0.5))
    start = cluster.now()
    await relays(cluster, 50)
    assert 0.05 < cluster.now() - start < 0.2
    texts = await cluster.call("b", Texts())
    assert texts != sorted(texts, key=int)


async def test_a_delay_is_added(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", Faults(delay=1.0))
    start = cluster.now()
    await relays(cluster, 1)
    assert 1.0 < cluster.now() - start < 1.1


def test_a_delay_of_one_second_is_described_with_its_number() -> None:
    assert Faults(request_lost=1, delay=1).in_words() == "all requests lost, requests delayed by 1 s"


async def test_the_courses_unreliable_server(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("b", UNRELIABLE)
    answers = await relays(cluster, 1000)
    lost = 1000 - await cluster.call("b", Count())
    assert 70 < lost < 130
    assert 140 < answers.count("failed") - lost < 220


async def test_a_tap_counts_requests_also_from_servers_that_start_later(cluster: SimCluster) -> None:
    await cluster.start("echo", "b")
    cluster.tap("b")
    await cluster.start("echo", "a")
    await relays(cluster, 5)
    assert cluster.calls("b") == 5
    await cluster.call("b", Relay("b", "x"))
    await cluster.call("b", Count())
    assert cluster.calls("b") == 5  # a server's calls to itself, and those of the harness, do not count
    cluster.untap("b")
    await relays(cluster, 5)
    assert cluster.calls("b") == 5
    assert cluster.calls("a") == 0


async def test_a_held_request_arrives_when_it_is_released(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.hold("a", "b")
    answer = cluster.spawn(cluster.call("a", Relay("b", "x", timeout=10.0)))
    late = cluster.spawn(cluster.call("a", Relay("b", "y", timeout=0.5)))
    assert await late == "failed"
    assert await cluster.call("b", Count()) == 0
    assert await cluster.call("b", Relay("a", "z")) == "z"  # b can still call a
    cluster.release("a", "b")
    assert await answer == "x"
    await cluster.sleep(0.1)
    assert await cluster.call("b", Count()) == 2  # a held request arrives even if its caller has given up


async def test_invalid_requests_are_refused(cluster: SimCluster) -> None:
    await two(cluster)
    with pytest.raises(CallRefused, match=r"expected a method that this server has \(Count, Echo, .*, got 'Unknown'"):
        await cluster.call("a", Unknown())
    with pytest.raises(CallRefused, match=r"Echo\(text, seconds\): Expected `str`, got `int`"):
        await cluster.call("a", Echo(7))  # type: ignore[arg-type]
    with pytest.raises(CallRefused, match="expected a size of at least 0"):
        await cluster.call("a", Keep(-1))


def test_a_reply_of_the_wrong_type_stops_the_server() -> None:
    async def scenario(cluster: SimCluster) -> None:
        await two(cluster)
        await cluster.call("a", Mistyped())

    assert "on_mistyped returned 'not a number', expected int" in play(scenario).message


async def test_faults_do_not_affect_the_calls_of_the_harness(cluster: SimCluster) -> None:
    await two(cluster)
    cluster.tap("a", Faults(request_lost=1))
    cluster.deafen("a")
    assert await cluster.call("a", Echo("x")) == "x"
    start = cluster.now()
    with pytest.raises(CallFailed, match=r"no reply within 0.5 s"):
        await cluster.call("a", Echo("x", seconds=1.0), timeout=0.5)
    assert cluster.now() - start == pytest.approx(0.5)
    with pytest.raises(CallFailed, match="nobody listens there"):
        await cluster.call("nobody", Echo("x"))


async def test_each_link_has_its_own_random_numbers(cluster: SimCluster) -> None:
    def delays(network: Network, src: str, dst: str) -> list[float]:
        return [network.delay(src, dst) for _ in range(10)]

    networks = [Network(cluster._loop, seed, cluster.network.digest) for seed in (1, 1, 2)]
    assert delays(networks[0], "a", "b") == delays(networks[1], "a", "b")
    assert delays(networks[0], "a", "b") != delays(networks[0], "b", "a")
    assert delays(networks[0], "a", "c") != delays(networks[2], "a", "c")
