"""Sweeps of transactions: each kind of message that your solution sends is stopped in turn.

A sweep first watches one action without faults. Then it plays episodes, each with new servers: it holds, loses or
repeats one message, while other things happen. Copies of older requests arrive before that, and copies of all requests
at the end. Keys must stay locked until the decision and be free at the end. All answers must be strictly serializable.

The keys a1 < a2 < b1 < b2 < c1 < c2 are in six shards of the groups A, B and C. There is one master, and each group has
one server unless the test says otherwise.
"""

from shardkv_helpers import A, B, C
from transactions_helpers import shard
from transactions_stage import Transactions

from labs.testing import Cluster, graded

SUITE = "transactions"


@graded(part="B", points=2, within=90, rules="T7 T8 T9", episodes=1, long=True)
async def test_sweep_with_an_outage(cluster: Cluster) -> None:
    """Each step of a Swap may be followed by a long outage.

    Catches: a coordinator that aborts too early or too late, or stops sending its decision; locks that expire.
    """
    stage = await Transactions.start(cluster)
    (_, a2), (_, b2), _ = stage.keys_at.values()
    await stage.play(stage.swap(a2, b2), stage.the_groups_are_apart_for_long)


@graded(part="C", points=2, within=90, rules="T2 T4 T9", episodes=2)
async def test_sweep_with_failing_servers(cluster: Cluster) -> None:
    """Each step of a Swap may be stopped while a server fails.

    Groups A and B have three servers. Catches: an attempt or an answer that only one server knows; a read from a
    replica that is out of date.
    """
    stage = await Transactions.start(cluster, replicated=(A, B))
    (_, a2), (_, b2), _ = stage.keys_at.values()
    await stage.play(stage.swap(b2, a2), stage.the_caller_and_the_clerk_die, stage.the_called_server_is_cut_off)


@graded(part="E", points=2, within=90, rules="T7 T10 T11", episodes=9, long=True)
async def test_sweep_of_a_multi_put(cluster: Cluster) -> None:
    """Each step of a MultiPut over three groups may be stopped while others go on and shards move.

    It has keys in two shards of A, and in two of B. Catches: code that looks at only one key, shard or participant; an
    attempt that is forgotten because later ones have ended, or because the configuration has changed.
    """
    stage = await Transactions.start(cluster)
    (a1, a2), (b1, b2), (c1, _) = stage.keys_at.values()
    await stage.play(
        stage.multi_put(c1, b1, a2, a1, b2),
        stage.others_use_the_keys,
        stage.later_transactions_overtake_it,
        stage.the_coordinator_leaves,
        stage.a_participant_leaves,
        stage.the_smallest_key_moves,
    )


@graded(part="E", points=1.5, within=90, rules="T6 T7 T11", episodes=4)
async def test_sweep_of_a_multi_get(cluster: Cluster) -> None:
    """Each step of a MultiGet over two groups may be stopped while others write and shards move.

    Catches: a reader's locks that are missing, or that a writer or a move ignores; a reply that is lost in a move.
    """
    stage = await Transactions.start(cluster)
    (a1, a2), (b1, b2), _ = stage.keys_at.values()
    await stage.play(
        stage.multi_get(a1, a2, b1, b2),
        stage.others_use_the_keys,
        stage.the_coordinator_leaves,
        stage.a_participant_leaves,
        stage.the_smallest_key_moves,
    )


@graded(part="E", points=1.5, within=90, rules="T3 T5", episodes=2)
async def test_sweep_within_a_group(cluster: Cluster) -> None:
    """Each step of a Swap within one group may be stopped while one of its two shards moves.

    Catches: an operation that is executed again when its retry needs two groups.
    """
    stage = await Transactions.start(cluster)
    a1, a2 = stage.keys_at[A]
    await stage.play(stage.swap(a2, a1), stage.the_smallest_key_moves, stage.the_largest_key_moves)


@graded(part="E", points=1, within=90, rules="T4 T8", episodes=2)
async def test_sweep_of_a_move(cluster: Cluster) -> None:
    """Each step of a move may be stopped while transactions need the shard.

    The shard of c2 moves to group B for the second time. Catches: a group that checks only one of its shards before it
    reads or locks; data from the first move that is taken for the data of the second.
    """
    stage = await Transactions.start(cluster)
    store, (_, c2) = stage.store, stage.keys_at[C]
    for gid in B, C:
        await store.move(shard(c2), gid)
    await store.settle()
    await store.append(store.ck, c2, "back ")
    await stage.play(stage.move(c2, B), stage.others_use_the_keys)
