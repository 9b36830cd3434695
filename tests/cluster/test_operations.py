"""How long a test waits for an operation."""

import pytest
from kvpaxos_helpers import Service

from labs.cluster.grading import graded
from tests.simulating import run


def outcome(*, unhurried, answered_at, within=None, seconds=100):
    """Wait for an operation that takes `seconds`, while another clerk gets answers at these times."""

    @graded(part="A", points=1, within=200.0, unhurried=unhurried)
    async def test(cluster):
        """Title."""
        service = await Service.start(cluster, 1)
        ck = await service.clerk("ck-1")

        async def work():
            for moment in answered_at:
                await cluster.sleep(max(0, moment - cluster.now()))
                await ck.put("a", "1")

        working = cluster.spawn(work())
        await service.answer(cluster.sleep(seconds), "the operation", within)
        await working

    result = run(test, "lab2_kvpaxos", 1, 200.0)
    return result.status, round(result.sim.virtual_seconds)


@pytest.mark.parametrize(
    ("unhurried", "answered_at", "expected"),
    [
        (False, [0, 5], ("failed", 10)),
        (True, [], ("failed", 10)),
        (True, [5], ("failed", 35)),
        (True, [5, 30, 55, 80], ("passed", 100)),
    ],
)
def test_an_unhurried_test_waits_while_the_service_makes_progress(unhurried, answered_at, expected):
    assert outcome(unhurried=unhurried, answered_at=answered_at) == expected


def test_a_limit_of_the_test_itself_holds_in_an_unhurried_test():
    assert outcome(unhurried=True, answered_at=[0, 2], within=3.0) == ("failed", 3)


def test_an_operation_that_starves_fails_although_others_are_answered():
    assert outcome(unhurried=True, answered_at=range(0, 190, 5), seconds=190) == ("failed", 120)
