"""Sweeps of the replicated state machine: each kind of message that your solution sends is stopped in turn.

A sweep first watches one Submit without faults. Then it plays episodes, each with new replicas: it holds, loses or
repeats one message, or stalls a replica from that message on. Other things happen meanwhile, and then the messages go
on. At the end it submits at each replica. All lists must agree with each other, and with every index that was returned.
"""

from collections.abc import Sequence
from types import MappingProxyType
from typing import Self

import paxosrsm_helpers
from replica_stage import MOMENT, Operation, Replicas

from labs.testing import Cluster, Routine, fixture, graded

SUITE = "paxosrsm"


class Lists(Replicas):
    """Three replicas. They have no clerks, so the test itself is the caller. Each change submits the same text."""

    episode_rules = MappingProxyType(
        {
            "others_write_and_read": "B1 B2",
            "many_requests_pile_up": "B1 B2 B3",
            "a_rival_answers_and_is_cut_off": "A2 B1 B10",
            "a_rival_answers_with_the_slow_servers_vote": "A2 A3 A8",
            "ten_seconds_pass": "B1 B9",
            "the_caller_is_cut_off_for_ten_seconds": "B1 B9",
        }
    )
    episode_symptoms = MappingProxyType(
        {
            **dict.fromkeys(episode_rules, "wrong"),
            "ten_seconds_pass": "",
            "the_caller_is_cut_off_for_ten_seconds": "",
        }
    )

    def __init__(self, replicas: paxosrsm_helpers.Replicas) -> None:
        super().__init__(replicas.cluster, replicas.names)
        self.replicas = replicas
        self.swept_clerk = "the first caller at rsm-0"
        self.at = {name: f"a caller at {name}" for name in self.names}
        self._numbers = {self.swept_clerk: 0} | {caller: number for number, caller in enumerate(self.at.values())}

    @classmethod
    @fixture
    async def start(cls, cluster: Cluster) -> Self:
        """Start the replicas. rsm-0 has answered one Submit."""
        stage = cls(await paxosrsm_helpers.Replicas.start(cluster, 3))
        await stage.replicas.answer(0, "first")
        await cluster.sleep(MOMENT)  # the others hear of the decision
        return stage

    async def start_clerk(self, name: str, servers: Sequence[str]) -> None:
        """There are no clerks to start."""

    def change(self, clerk: str) -> Operation:
        return self.replicas.submit(self._numbers[clerk], "same")

    async def look(self, clerk: str) -> None:
        """Submit a new text, because a replica may apply its log only during a Submit. Then check its list."""
        number = self._numbers[clerk]
        place = await self.replicas.submit(number, f"number {self.replicas.submitted.total()}")
        await self.replicas.expect_applied(self.names[number], place)

    @property
    def meanwhiles(self) -> list[Routine]:
        """All that can happen without clerks."""
        return [
            self.others_write_and_read,
            self.many_requests_pile_up,
            self.a_rival_answers_and_is_cut_off,
            self.a_rival_answers_with_the_slow_servers_vote,
        ]


@graded(part="B+", points=1, within=60.0, rules="B1 B2 B3", episodes=24)
async def test_sweep_of_a_submit(cluster: Cluster) -> None:
    """Each step of a Submit may be stopped while the other replicas go on.

    The test submits at rsm-0, and meanwhile the same text and others at all replicas. Looks for: a replica that takes
    another operation for its own; an operation that is applied twice, or that is lost when its instance goes to a
    rival.
    """
    stage = await Lists.start(cluster)
    await stage.sweep(stage.write(stage.swept_clerk), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=0.5, within=120.0, rules="B1 B9", episodes=2, long=True, unhurried=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of a Submit may be stopped for ten seconds.

    The test submits at rsm-0. Looks for: a replica that gives up after some time, or that proposes its operation for
    the next instance although the first one is still open.
    """
    stage = await Lists.start(cluster)
    await stage.sweep(stage.write(stage.swept_clerk), *stage.long_meanwhiles)
    await stage.check()
