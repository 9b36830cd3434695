"""The guided experiments of lab 3 in `lab up`: what to type, and what to look for."""

from typing import Final

from labs.layout import Experiment, Instruction

SHARDMASTER: Final = (
    Experiment(
        "balance",
        "How are shards divided between the groups, and how many have to move?",
        (
            Instruction("configurations", "all configurations so far"),
            Instruction("join 101", "half of the shards move to the new group, and no others move"),
            Instruction("join 102", "a third of them"),
            Instruction("leave 101", "its shards move to the groups with the fewest shards"),
            Instruction("configurations", "each time, as few shards as possible have moved"),
        ),
    ),
)

SHARDKV: Final = (
    *SHARDMASTER,
    Experiment(
        "handover",
        "What do clients notice while shards move?",
        (
            Instruction("stream a", "key a is in shard 7, because its byte is 97, and 97 modulo 10 is 7"),
            Instruction("shards", "group 100 serves everything"),
            Instruction("join 101", "five shards go to group 101"),
            Instruction("until settled", ""),
            Instruction("shards", "each shard is served by one group, and gone from the other"),
            Instruction("stop ck-1", "the longest wait is the time in which no group served the shard"),
            Instruction("check", "nothing was lost or done twice"),
        ),
    ),
    Experiment(
        "stopped-handover",
        "What if the group that gets a shard cannot be reached?",
        (
            Instruction("put a 1", ""),
            Instruction(
                "partition kv-100-0 kv-100-1 kv-100-2 | kv-101-0 kv-101-1 kv-101-2",
                "the groups cannot reach each other",
            ),
            Instruction("join 101", "by the new configuration, group 101 owns shards whose data it does not have"),
            Instruction("wait 1", ""),
            Instruction(
                "shards",
                "leaving one group, arriving at the other: a shard is served by one group or by none, never by two",
            ),
            Instruction("get a by ck-2", "no answer, if shard 7 is one of them"),
            Instruction("heal", ""),
            Instruction("until settled", ""),
            Instruction("until answered", ""),
        ),
    ),
)

PUSHED: Final = (
    Experiment(
        "handover",
        "What do clients notice while the masters move shards?",
        (
            Instruction("stream a", ""),
            Instruction("join 101", "the answer comes when group 101 serves its half of the shards"),
            Instruction("leave 100", "now group 101 serves all of them"),
            Instruction("stop ck-1", "the longest wait is the time in which no group served the shard"),
            Instruction("check", "nothing was lost or done twice"),
        ),
    ),
)
