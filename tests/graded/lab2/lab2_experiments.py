"""The guided experiments of lab 2 in `lab up`: what to type, and what to look for."""

from typing import Final

from labs.layout import Experiment, Step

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

KVPAXOS: Final = (
    Experiment(
        "minority",
        "What does a server do when it is cut off with a minority?",
        (
            Step("put a 1 by ck-2", "any server can accept it"),
            Step("put b 1 by ck-2", ""),
            Step("status", "is there a leader? It is a server that needed no phase 1 for the second put"),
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
