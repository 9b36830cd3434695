"""The guided experiments of each suite: what to type, and what to look for."""

from typing import Final

from labs.live.layouts import Experiment, Step

PBSERVICE: Final = (
    Experiment(
        "failover",
        "How long does a client wait when the primary dies, and is anything lost or done twice?",
        (
            Step("stream log by ck-2", "a clerk appends twenty times a second"),
            Step("wait 1", ""),
            Step("kill pb-1", "the primary is dead, and the append that it was working on has no answer"),
            Step(
                "until view pb-2 pb-3", "after five missed pings, pb-2 becomes primary, and the spare gets all the data"
            ),
            Step("stop ck-2", "the longest wait is a bit more than the time from the last ping to the new view"),
            Step("get log by ck-2", "every number is there exactly once"),
            Step("check", "a single server could have given all these answers"),
        ),
    ),
    Experiment(
        "old-primary",
        "Does a primary that has been replaced without noticing still answer?",
        (
            Step("put a old", "ck-1 now knows the primary"),
            Step("isolate pb-1", "it cannot send pings or receive anything"),
            Step("join ck-1 pb-1", "but the clerk ck-1 can still reach it …"),
            Step("cut ck-1 vs", "… and cannot ask the view service for the new view"),
            Step("until view pb-2 pb-3", "the others have a new primary"),
            Step("put a new by ck-2", "a clerk that knows the new primary writes"),
            Step("get a by ck-1", "there should be no answer. `old` would be a stale read, a common mistake"),
            Step("heal", "now the get is answered. By which server?"),
            Step("until answered", ""),
            Step("check", "linearizable, if pb-1 did not answer"),
        ),
    ),
    Experiment(
        "late-message",
        "What if a message of the old primary arrives when its receiver is primary itself?",
        (
            Step("hold pb-1 pb-2", "from now on, requests from the primary to its backup are held back"),
            Step("append a x", "no answer, because the backup must get the append first"),
            Step("held", "this is the forwarded append"),
            Step("kill pb-1", "the primary dies before it gets a reply"),
            Step(
                "until view pb-2 pb-3", "the backup becomes primary, and executes the append when the clerk repeats it"
            ),
            Step("release pb-1 pb-2", "now the old message arrives"),
            Step("until answered", ""),
            Step("get a", "there should be one x, not two"),
        ),
    ),
    Experiment(
        "dead-view-service",
        "What still works without the view service?",
        (
            Step("put a 1", ""),
            Step("kill vs", "now the view can no longer change"),
            Step("put a 2", "a clerk that knows the primary may not need the view service at all"),
            Step("kill pb-1", "now the primary is dead too"),
            Step(
                "get a",
                "no answer: without the view service, pb-2 cannot become primary. It is a single point of failure",
            ),
        ),
    ),
)

VIEWSERVICE: Final = (
    Experiment(
        "acknowledge",
        "Why does a view have to be acknowledged?",
        (
            Step("alive a", "the first to ping is primary of view 1"),
            Step("alive b", "the second becomes its backup"),
            Step("ping c 0", "a third is spare"),
            Step("silence a", "the primary dies"),
            Step("until view b nobody", "the backup takes over, since it has all the data"),
            Step("ping d 0", "a server that has just started has no data, so it may become backup, but not primary"),
            Step("views", "which views had to wait for an acknowledgement?"),
        ),
    ),
)

KVPAXOS: Final = (
    Experiment(
        "minority",
        "What does a server do when it is cut off with a minority?",
        (
            Step("put a 1 by ck-2", "any server can accept it"),
            Step("status", "which server is the leader? It is the one that sends the most requests"),
            Step("partition kv-0 ck-1 | kv-1 kv-2 ck-2", "kv-0 is alone with the clerk ck-1"),
            Step("put a 2 by ck-1", "no answer: a minority can decide nothing"),
            Step("get a by ck-2", "still 1, without delay: the majority continues"),
            Step("heal", ""),
            Step("until answered", "now the put is decided, after the get"),
            Step("get a by ck-2", ""),
            Step("check", "in which order could one server have done all this?"),
        ),
    ),
    Experiment(
        "leader",
        "What does the death of the leader cost?",
        (
            Step("stream log", "a clerk appends, and soon `status` shows the leader"),
            Step("wait 1", ""),
            Step("status", ""),
            Step("kill kv-0", "or another server, if that one is the leader"),
            Step("wait 1", ""),
            Step(
                "status",
                "there is a new leader. It needed the promises of a majority only once, for all later instances",
            ),
            Step("stop ck-1", "the longest wait is the cost of the new election"),
            Step("check", ""),
        ),
    ),
)

PAXOS: Final = (
    Experiment(
        "duel",
        "Two peers propose different values for the same instance. Which one wins?",
        (
            Step("partition px-0 | px-1 px-2", "px-0 cannot reach a majority"),
            Step("propose 0 red at px-0", "red cannot be decided"),
            Step("propose 0 blue at px-1", "px-1 can reach a majority"),
            Step("instances", "px-1 and px-2 have decided blue"),
            Step("heal", ""),
            Step("wait 1", ""),
            Step("instances", "px-0 has learnt blue, although it proposed red"),
        ),
    ),
)

PAXOSRSM: Final = (
    Experiment(
        "same-order",
        "Do all replicas apply the same operations in the same order?",
        (
            Step("submit one at rsm-0", ""),
            Step("isolate rsm-2", ""),
            Step("submit two at rsm-1", "a majority is enough"),
            Step("applied", "rsm-2 is behind"),
            Step("heal", ""),
            Step("wait 1", ""),
            Step("applied", "rsm-2 has caught up"),
        ),
    ),
)

SHARDMASTER: Final = (
    Experiment(
        "balance",
        "How are shards divided between the groups, and how many have to move?",
        (
            Step("configurations", "all configurations so far"),
            Step("join 101", "half of the shards move to the new group, and no others move"),
            Step("join 102", "a third of them"),
            Step("leave 101", "its shards move to the groups with the fewest shards"),
            Step("configurations", "each time, as few shards as possible have moved"),
        ),
    ),
)

SHARDKV: Final = (
    *SHARDMASTER,
    Experiment(
        "handover",
        "What do clients notice while shards move?",
        (
            Step("stream a", "key a is in shard 7, because its byte is 97, and 97 modulo 10 is 7"),
            Step("shards", "group 100 serves everything"),
            Step("join 101", "five shards go to group 101"),
            Step("until settled", ""),
            Step("shards", "each shard is served by one group, and gone from the other"),
            Step("stop ck-1", "the longest wait is the time in which no group served the shard"),
            Step("check", "nothing was lost or done twice"),
        ),
    ),
    Experiment(
        "stopped-handover",
        "What if the group that gets a shard cannot be reached?",
        (
            Step("put a 1", ""),
            Step(
                "partition kv-100-0 kv-100-1 kv-100-2 | kv-101-0 kv-101-1 kv-101-2",
                "the groups cannot reach each other",
            ),
            Step("join 101", "by the new configuration, group 101 owns shards whose data it does not have"),
            Step("wait 1", ""),
            Step(
                "shards",
                "leaving one group, arriving at the other: a shard is served by one group or by none, never by two",
            ),
            Step("get a by ck-2", "no answer, if shard 7 is one of them"),
            Step("heal", ""),
            Step("until settled", ""),
            Step("until answered", ""),
        ),
    ),
)
