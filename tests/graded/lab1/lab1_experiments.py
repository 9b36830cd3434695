"""The guided experiments of lab 1 in `lab up`: what to type, and what to look for."""

from typing import Final

from labs.layout import Experiment, Step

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
