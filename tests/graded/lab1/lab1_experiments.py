"""The guided experiments of lab 1 in `lab up`: what to type, and what to look for."""

from typing import Final

from labs.layout import Experiment, Instruction

VIEWSERVICE: Final = (
    Experiment(
        "acknowledge",
        "Why does a view have to be acknowledged?",
        (
            Instruction("alive a", "the first to ping is primary of view 1"),
            Instruction("alive b", "the second becomes its backup"),
            Instruction("ping c 0", "a third is idle"),
            Instruction("silence a", "the primary dies"),
            Instruction("until view b nobody", "the backup takes over, since it has all the data"),
            Instruction(
                "ping d 0", "a server that has just started has no data, so it may become backup, but not primary"
            ),
            Instruction("views", "which views had to wait for an acknowledgement?"),
        ),
    ),
)

PBSERVICE: Final = (
    Experiment(
        "failover",
        "How long does a client wait when the primary dies, and is anything lost or done twice?",
        (
            Instruction("stream log by ck-2", "a clerk appends twenty times a second"),
            Instruction("wait 1", ""),
            Instruction("kill pb-1", "the primary is dead, and the append that it was working on has no answer"),
            Instruction(
                "until view pb-2 pb-3", "after five missed pings, pb-2 becomes primary, and pb-3 gets all the data"
            ),
            Instruction("stop ck-2", "the longest wait is a bit more than the time from the last ping to the new view"),
            Instruction("get log by ck-2", "every number is there exactly once"),
            Instruction("check", "a single server could have given all these answers"),
        ),
    ),
    Experiment(
        "old-primary",
        "Does a primary that has been replaced without noticing still answer?",
        (
            Instruction("put a old", "ck-1 now knows the primary"),
            Instruction("isolate pb-1", "it cannot send pings or receive anything"),
            Instruction("join ck-1 pb-1", "but the clerk ck-1 can still reach it …"),
            Instruction("cut ck-1 vs", "… and cannot ask the view service for the new view"),
            Instruction("until view pb-2 pb-3", "the others have a new primary"),
            Instruction("put a new by ck-2", "a clerk that knows the new primary writes"),
            Instruction("get a by ck-1", "there should be no answer. `old` would be a stale read, a common mistake"),
            Instruction("heal", "now the get is answered. By which server?"),
            Instruction("until answered", ""),
            Instruction("check", "linearizable, if pb-1 did not answer"),
        ),
    ),
    Experiment(
        "late-message",
        "What if a message of the old primary arrives when its receiver is primary itself?",
        (
            Instruction("hold pb-1 pb-2", "from now on, requests from the primary to its backup are held back"),
            Instruction("append a x", "no answer, because the backup must get the append first"),
            Instruction("held", "find the append. If it waits behind requests without data, `deliver` the newest one"),
            Instruction("kill pb-1", "the primary dies before it gets a reply"),
            Instruction(
                "until view pb-2 pb-3", "the backup becomes primary, and executes the append when the clerk repeats it"
            ),
            Instruction("release pb-1 pb-2", "now the old message arrives"),
            Instruction("until answered", ""),
            Instruction("get a", "there should be one x, not two"),
        ),
    ),
    Experiment(
        "dead-view-service",
        "What still works without the view service?",
        (
            Instruction("put a 1", ""),
            Instruction("kill vs", "now the view can no longer change"),
            Instruction("put a 2", "a clerk that knows the primary may not need the view service at all"),
            Instruction("kill pb-1", "now the primary is dead too"),
            Instruction(
                "get a",
                "no answer: without the view service, pb-2 cannot become primary. It is a single point of failure",
            ),
        ),
    ),
)
