"""The cluster of `lab up raft`."""

from collections.abc import Mapping
from typing import Final

from raft_messages import Campaign, GetState, SetTimer, State, Submit

from labs.layout import (
    BadCommand,
    ClusterPicture,
    Experiment,
    Instruction,
    Launch,
    Layout,
    Observed,
    Observer,
    TypedCommand,
    command,
)
from labs.testing import Cluster, shown

TOPIC: Final = "Raft"
TRIES: Final = 5


class RaftObserver(Observer):
    """Shows each peer's role, term, commit index, and the terms in its log."""

    def describe(self, picture: ClusterPicture, observed: Mapping[str, Observed]) -> None:
        """Name the leader of the highest term in the headline."""
        leaders = []
        for server in picture.servers:
            state = observed[server.name].answers.get("GetState")
            if isinstance(state, State) and server.state != "dead":
                server.duty, server.detail = state.role, state.in_short()
                if state.role == "leader":
                    leaders.append((state.term, server.name))
        picture.headline = "{1} leads term {0}".format(*max(leaders)) if leaders else "nobody leads"


async def elect(cluster: Cluster, name: str) -> int:
    """Let a peer campaign until it leads, and return its term. Return 0 if it does not win."""
    for _ in range(TRIES):  # a refusal may first have to tell it the newest term
        await cluster.call(name, Campaign())
        await cluster.sleep(0.3)
        if (state := await cluster.peek(name, GetState(), 5.0)).role == "leader":
            return state.term
    return 0


async def set_timers(cluster: Cluster, is_on: bool) -> None:
    """Switch the election timers of all running peers on or off."""
    for name in filter(cluster.running, cluster.names):
        await cluster.call(name, SetTimer(is_on))


@command("campaign SERVER", TOPIC, "campaign s1", in_test="await elect(cluster, {SERVER!r})", uses=[elect])
async def campaign(words: TypedCommand) -> str:
    """Let a peer start elections until it wins one."""
    term = await elect(words.session.cluster, words.server())
    return f"{words['SERVER']} leads term {term}" if term else f"{words['SERVER']} has lost {TRIES} elections"


@command(
    "timers SETTING", TOPIC, "timers off", in_test="await set_timers(cluster, {SETTING!r} == 'on')", uses=[set_timers]
)
async def timers(words: TypedCommand) -> str:
    """Switch the election timers `on` or `off`. Without them, only `campaign` starts an election."""
    if words["SETTING"] not in ("on", "off"):
        raise BadCommand("type `timers on` or `timers off`")
    await set_timers(words.session.cluster, words["SETTING"] == "on")
    return f"the timers are {words['SETTING']}"


@command("submit TEXT at SERVER", TOPIC, "submit x at s1", in_test="await cluster.call({SERVER!r}, Submit({TEXT!r}))")
async def submit(words: TypedCommand) -> str:
    """Give a peer a command. Only a leader takes it."""
    index = await words.session.cluster.call(words.server(), Submit(words["TEXT"]))
    return f"{shown(words['TEXT'])} has index {index}" if index else f"{words['SERVER']} is not the leader"


FIGURE_8: Final = Experiment(
    "figure-8",
    "Can an entry that a majority has still be replaced? Try it with five new peers.",
    (
        Instruction("timers off", "now you decide who is elected"),
        Instruction("campaign s1", ""),
        Instruction("partition s1 s2 | s3 s4 s5", ""),
        Instruction("submit x at s1", "(a) only s1 and s2 get x"),
        Instruction("campaign s5", "s3 and s4 vote for it"),
        Instruction("partition s1 s2 | s3 s4 | s5", ""),
        Instruction("submit y at s5", "(b) only s5 has y, at the same index"),
        Instruction("partition s1 s2 s3 | s4 | s5", ""),
        Instruction("campaign s1", ""),
        Instruction("wait 1", ""),
        Instruction("status", "(c) s1, s2 and s3 have x. It is from an earlier term, so s1 must not commit it"),
        Instruction("partition s1 | s2 s3 s4 s5", ""),
        Instruction("campaign s5", "its last entry has the higher term"),
        Instruction("submit z at s5", ""),
        Instruction("wait 1", ""),
        Instruction("status", "(d) y has replaced x, although a majority had x"),
    ),
)


def raft(servers: int = 5) -> Layout:
    """Start Raft peers with the state machine of the tests."""
    if servers < 2:
        raise BadCommand("Raft needs at least two peers here: use --servers 3")
    names = [f"s{number}" for number in range(1, servers + 1)]
    opening = [Launch("peer", name, {"peers": names, "disk": True}) for name in names]
    return Layout(opening, [submit, campaign, timers], [FIGURE_8], RaftObserver())


LAYOUTS: Final = {"raft": raft}
