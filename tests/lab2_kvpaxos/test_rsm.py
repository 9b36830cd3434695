"""Test PaxosRSM: first a single replica whose decisions come from the test, then three replicas in the simulation."""

import asyncio
from typing import Any
from unittest.mock import patch

import msgspec
import pytest
from paxosrsm_helpers import Replicas

from common.host import CallFailed, Handlers
from common.wire import Record, Request, encode
from lab2_kvpaxos.durable.rsm import DurableRSM
from lab2_kvpaxos.paxos.messages import Learn, Learned
from lab2_kvpaxos.paxosrsm import rsm as module
from lab2_kvpaxos.paxosrsm.messages import FetchState, StatePart
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab2_kvpaxos.paxosrsm.server import List
from labs.cluster import Cluster
from labs.cluster.faults import EVIL
from tests.lab2_kvpaxos.skeleton import skeleton_example
from tests.scripted_host import ScriptedHost

pytestmark = [pytest.mark.anyio, pytest.mark.simulated("lab2_kvpaxos")]

PEERS = ["a", "b", "c"]


class IdleHost(ScriptedHost):
    """A host on which calls fail, except those to the servers in `answering`."""

    def __init__(self, name: str, lives: int) -> None:
        super().__init__(name, self.dispatch, lives)
        self.answering: dict[str, Handlers] = {}

    def dispatch(self, address: str, request: Request[Any]) -> Any:
        if address not in self.answering:
            raise CallFailed(f"{address} does not run")
        return self.answering[address][type(request)](request)

    async def sleep(self, seconds: float) -> None:
        raise AssertionError("no task runs on this host, so nothing can sleep")


class Replica:
    """One of three replicas. It learns a decision only when the test wants it to."""

    def __init__(self, name: str = "a", lives: int = 0) -> None:
        self.host = IdleHost(name, lives)
        self.machine = List()
        self.rsm = PaxosRSM(self.host, PEERS, self.machine, str)

    async def submit(self, *operations: str) -> list[asyncio.Future[Any]]:
        """Submit these operations at the same time, so that they get into one batch."""
        results = [self.rsm.submit(operation) for operation in operations]
        await asyncio.sleep(0)
        return results

    def decide(self, seq: int, value: bytes) -> None:
        """Let the replica learn that an instance was decided."""
        paxos = self.rsm.paxos
        paxos.core.learn(seq, value)
        paxos._after()

    async def hear(self, peer: str, highest: int, votes: bool = True) -> None:
        """Let the replica ask another one. That one knows instances up to `highest`, but returns no values."""
        self.host.answering[peer] = {Learn: lambda _: Learned([], highest, votes, [-1, -1, -1])}
        await self.rsm._catch_up(peer)

    def decide_ours(self, seq: int) -> None:
        """Let the replica learn that its own batch was decided in this instance."""
        self.decide(seq, self.rsm.paxos.core.wanted[seq])

    @property
    def wanted(self) -> dict[int, list[str]]:
        """The operations that the replica proposes, by instance."""
        batch = msgspec.msgpack.Decoder(tuple[int, list[str]])
        return {seq: batch.decode(value)[1] for seq, value in self.rsm.paxos.core.wanted.items()}


def theirs(*operations: str) -> bytes:
    """Return a batch of replica b."""
    return encode((1, list(operations)))


# --- one replica -----------------------------------------------------------------------------------------------------


async def test_operations_submitted_at_the_same_time_are_one_batch() -> None:
    replica = Replica()
    results = await replica.submit("x", "y")
    assert replica.wanted == {0: ["x", "y"]}
    replica.decide_ours(0)
    assert [result.result() for result in results] == [0, 1]


async def test_a_batch_is_proposed_again_if_another_was_decided() -> None:
    replica = Replica()
    (result,) = await replica.submit("mine")
    replica.decide(0, theirs("theirs"))
    assert not result.done()
    assert replica.wanted == {1: ["mine"]}
    replica.decide_ours(1)
    assert result.result() == 1
    assert replica.machine.operations == ["theirs", "mine"]


async def test_operations_of_a_lost_batch_come_before_waiting_ones() -> None:
    replica = Replica()
    for number in range(PaxosRSM.WINDOW):
        await replica.submit(f"flying {number}")
    await replica.submit("waiting")
    replica.decide(0, theirs("theirs"))
    assert replica.wanted[PaxosRSM.WINDOW] == ["flying 0", "waiting"]


async def test_a_batch_of_another_replica_with_the_same_number_is_recognised() -> None:
    replica = Replica()
    (result,) = await replica.submit("mine")
    replica.decide(0, theirs("mine"))
    assert not result.done()
    assert replica.wanted == {1: ["mine"]}


async def test_no_more_instances_are_proposed_at_once_than_the_window_allows() -> None:
    replica = Replica()
    for number in range(10):
        await replica.submit(str(number))
    assert len(replica.wanted) == PaxosRSM.WINDOW
    replica.decide_ours(0)
    assert replica.wanted[PaxosRSM.WINDOW] == [str(number) for number in range(PaxosRSM.WINDOW, 10)]


async def test_a_batch_is_only_too_long_if_it_is_a_single_operation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_BATCH", 20)
    monkeypatch.setattr(PaxosRSM, "WINDOW", 99)
    operations = [*["1234"] * 7, "much longer than twenty", *["12"] * 5]

    replica = Replica()
    await replica.submit(*operations)
    batches = replica.wanted
    assert [operation for batch in batches.values() for operation in batch] == operations
    lengths = {seq: len(value) for seq, value in replica.rsm.paxos.core.wanted.items()}
    assert all(lengths[seq] <= 20 or len(batch) == 1 for seq, batch in batches.items())
    assert len(batches) < len(operations)


async def test_instances_are_applied_in_order_even_if_decided_out_of_order() -> None:
    replica = Replica()
    replica.decide(1, theirs("second"))
    assert replica.machine.operations == []
    replica.decide(0, theirs("first"))
    assert replica.machine.operations == ["first", "second"]
    assert replica.rsm.paxos.core.done[0] == 1, "Paxos may forget instances that are applied"


async def test_holes_are_filled_with_empty_batches() -> None:
    replica = Replica()
    await replica.submit("mine")
    replica.decide(3, theirs("late"))
    replica.rsm._fill_holes()
    assert replica.wanted == {0: ["mine"], 1: [], 2: []}


async def test_an_operation_is_applied_even_if_nobody_waits_for_its_result() -> None:
    replica = Replica()
    (result,) = await replica.submit("x")
    result.cancel()
    replica.decide_ours(0)
    assert replica.machine.operations == ["x"]


async def test_a_replica_without_memory_submits_only_after_catching_up_with_a_majority() -> None:
    replica = Replica(lives=1)
    await replica.submit("mine")
    await replica.hear("b", highest=0)
    replica.decide(0, theirs("theirs"))
    assert replica.wanted == {}, "one other replica is not a majority"
    await replica.hear("c", highest=1)
    assert replica.wanted == {}, "c knew an instance that is not applied here"
    replica.decide(1, theirs("more"))
    assert replica.wanted == {2: ["mine"]}


async def test_the_reply_of_another_replica_without_memory_does_not_count() -> None:
    """Before its restart, the other replica may have accepted a value that it does not remember now."""
    replica = Replica(lives=1)
    await replica.submit("mine")
    await replica.hear("b", highest=-1, votes=False)
    await replica.hear("c", highest=-1)
    assert replica.wanted == {}


async def test_a_restarted_replica_fetches_the_state_for_forgotten_instances() -> None:
    other, replica = Replica("b"), Replica(lives=1)
    for seq in range(3):
        other.decide(seq, theirs(str(seq)))
    other.rsm.paxos.core.merge_done([1, -1, 1])
    replica.host.answering["b"] = other.rsm.handlers
    await replica.rsm._catch_up("b")
    assert replica.machine.operations == ["0", "1", "2"]
    assert replica.rsm.applied == 3
    assert replica.rsm.paxos.core.decided == {}, "only the state is fetched, not the log"


async def test_a_restarted_replica_needs_no_state_while_no_instance_is_forgotten() -> None:
    """Before its restart, only this replica had applied the first instance. So nobody can send it a newer state."""
    replica = Replica(lives=1)
    replica.host.answering["b"] = {Learn: lambda _: Learned([], 0, True, [0, -1, -1])}
    await replica.rsm._catch_up("b")
    assert replica.rsm.applied == 0


async def test_parts_of_different_states_are_not_put_together(monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens if two replicas fetch the state from the same one. Then the first of them has to try again."""
    monkeypatch.setattr(module, "MAX_PART", 4)
    other, replica = Replica("b"), Replica(lives=1)
    other.decide(0, theirs("x", "y", "z"))
    other.rsm.paxos.core.merge_done([0, -1, 0])
    give = other.rsm.handlers[FetchState]

    def give_while_others_fetch(request: FetchState) -> StatePart:
        if request.number == 1 and other.rsm.applied == 1:
            other.decide(1, theirs("later"))
            give(FetchState(0))
        part: StatePart = give(request)
        return part

    replica.host.answering["b"] = {**other.rsm.handlers, FetchState: give_while_others_fetch}
    await replica.rsm._catch_up("b")
    assert replica.machine.operations == []
    await replica.rsm._catch_up("b")
    assert replica.machine.operations == ["x", "y", "z", "later"]


# --- replicas in the simulated world ---------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(5))
async def test_all_replicas_apply_each_submission_by_themselves_on_a_bad_network(cluster: Cluster, seed: int) -> None:
    """The graded `test_evil` lets each replica catch up with a last operation."""
    replicas = await Replicas.start(cluster, 3)
    for name in replicas.names:
        cluster.tap(name, EVIL)
    await replicas.answer_all(0, 1, 2, count=10)
    assert len(await replicas.until_same()) == 30


@pytest.mark.parametrize("seed", range(3))
@patch.object(module, "MAX_PART", 100)
async def test_a_replica_without_memory_fetches_the_state_in_parts(cluster: Cluster, seed: int) -> None:
    replicas = await Replicas.start(cluster, 3)
    for number in range(50):
        await replicas.answer(0, f"operation {number}")
    before = await replicas.until_same()
    await cluster.sleep(3.0)  # by then, every replica knows that the others are done
    await cluster.kill("rsm-1")
    await cluster.restart("rsm-1")
    replicas.killed.add("rsm-1")
    assert await replicas.until_same() == before
    assert "got the state after" in cluster.log("rsm-1")
    await replicas.answer(1, "one more")
    assert await replicas.until_same() == [*before, "one more"]


@pytest.mark.parametrize("dead", ["rsm-0", "rsm-1"])
@patch("paxosrsm_helpers.CATCH_UP_WITHIN", 10.0)
async def test_a_replica_catches_up_although_another_one_is_dead(cluster: Cluster, dead: str) -> None:
    """The replica must ask the others one after another, because it cannot know which of them is alive."""
    replicas = await Replicas.start(cluster, 3)
    replicas.part("01", "2")
    for number in range(30):
        await replicas.answer(0, str(number))
    await cluster.sleep(1.0)
    await cluster.kill(dead)
    cluster.heal()
    await replicas.until_same()


class Bare:
    """A machine with no more than the skeleton asks for."""

    def apply(self, op: str) -> str:
        return op


async def test_a_machine_without_a_snapshot_does_not_ask_for_a_state() -> None:
    host = IdleHost("a", lives=1)
    await PaxosRSM(host, PEERS, Bare(), str)._fetch_state("b")  # a call would raise CallFailed


async def test_a_replica_with_a_disk_names_the_methods_that_its_machine_lacks() -> None:
    with pytest.raises(TypeError, match="Give Bare the methods snapshot"):
        DurableRSM(IdleHost("a", lives=0), PEERS, Bare(), str)


async def test_the_example_of_the_skeleton_works_with_the_reference() -> None:
    example: dict[str, Any] = {"Record": Record, "Host": IdleHost, "PaxosRSM": PaxosRSM}
    exec(skeleton_example(), example)
    rsm = example["new_account"](IdleHost("a", lives=0), PEERS)
    rsm.paxos.core.learn_values([(0, encode((1, [example["Deposit"](200), example["AddInterest"](5)])))])
    rsm._advance()
    assert rsm.machine.balance == 210
