"""The guided experiments of lab 2 in `lab up`: what to type, and what to look for."""

from typing import Final

from labs.layout import Experiment, Instruction

PAXOS: Final = (
    Experiment(
        "duel",
        "Two peers propose different values for the same instance. Which one wins?",
        (
            Instruction("partition px-0 | px-1 px-2", "px-0 cannot reach a majority"),
            Instruction("propose 0 red at px-0", "red cannot be decided"),
            Instruction("propose 0 blue at px-1", "px-1 can reach a majority"),
            Instruction("instances", "px-1 and px-2 have decided blue"),
            Instruction("heal", ""),
            Instruction("wait 1", ""),
            Instruction("instances", "px-0 has learnt blue, although it proposed red"),
        ),
    ),
)

PAXOSRSM: Final = (
    Experiment(
        "same-order",
        "Do all replicas apply the same operations in the same order?",
        (
            Instruction("submit one at rsm-0", ""),
            Instruction("isolate rsm-2", ""),
            Instruction("submit two at rsm-1", "a majority is enough"),
            Instruction("applied", "rsm-2 is behind"),
            Instruction("heal", ""),
            Instruction("wait 1", ""),
            Instruction("applied", "rsm-2 has caught up"),
        ),
    ),
)

KVPAXOS: Final = (
    Experiment(
        "minority",
        "What does a server do when it is cut off with a minority?",
        (
            Instruction("put a 1 by ck-2", "any server can accept it"),
            Instruction("put b 1 by ck-2", ""),
            Instruction("status", "is there a leader? It is a server that needed no phase 1 for the second put"),
            Instruction("partition kv-0 ck-1 | kv-1 kv-2 ck-2", "kv-0 is alone with the clerk ck-1"),
            Instruction("put a 2 by ck-1", "no answer: a minority can decide nothing"),
            Instruction("get a by ck-2", "still 1, without delay: the majority continues"),
            Instruction("heal", ""),
            Instruction("until answered", "now the put is decided, after the get"),
            Instruction("get a by ck-2", ""),
            Instruction("check", "in which order could one server have done all this?"),
        ),
    ),
    Experiment(
        "leader",
        "What does the death of the leader cost?",
        (
            Instruction("stream log", "a clerk appends, and soon `status` shows the leader"),
            Instruction("wait 1", ""),
            Instruction("status", ""),
            Instruction("kill kv-0", "or another server, if that one is the leader"),
            Instruction("wait 1", ""),
            Instruction(
                "status",
                "there is a new leader. It needed the promises of a majority only once, for all later instances",
            ),
            Instruction("stop ck-1", "the longest wait is the cost of the new election"),
            Instruction("check", ""),
        ),
    ),
)
