"""Replies of the right type that make no sense get a verdict from the suites with disks and from the example labs."""

import re

import pytest

from labs.course import inherited_course
from labs.course.mistakes import Edit, Mistake, plant
from labs.runner.discovery import graded_items
from labs.simulation.workers import SimWorker

NONSENSE = """
    import inspect

    from common import protocol as p

    def nonsense(reply, random):
        match type(reply).__name__:
            case "Config":
                others = [([], {}), ([7] * 10, {7: []}), ([0] * 10, {}), (reply.shards[:1] * 10, reply.groups)]
                return p.Config(random.choice([-5, reply.num]), *random.choice(others))
            case "Shards":
                return p.Shards(reply.num, random.choice([[], reply.shards[::-1], [p.Shard(99, "serving", -1, -1)]]))
            case "Value":
                return p.Value(random.choice(["", "x 9 9 y"]))
            case "Values":
                return type(reply)(random.choice([{}, {"": ""}]))
            case "Locks":
                return type(reply)(["", ""], -1)
            case "Decided" | "Pending":
                return random.choice([p.Decided(""), p.Forgotten(), p.Pending()])
            case "Count":
                return p.Count(-1)
        return reply

    class Confused:
        def __init__(self, host):
            self._host = host

        def __getattr__(self, name):
            return getattr(self._host, name)

        def _confuse(self, handler):
            async def handle(request):
                reply = handler(request)
                reply = await reply if inspect.isawaitable(reply) else reply
                return nonsense(reply, self.random) if self.random.random() < 0.3 else reply

            return handle

        async def serve(self, handlers):
            asked = {"Query", "GetShards", "Get", "MultiGet", "GetLocks", "Status", "GetCount", "Increment"}
            await self._host.serve({t: self._confuse(h) if t.__name__ in asked else h for t, h in handlers.items()})

    def confused(role):
        return lambda host, **arguments: role(Confused(host), **arguments)

    ROLES = {name: confused(role) if name in CONFUSED else role for name, role in ROLES.items()}
"""
CASES = [
    ("durability", "paxos clerk", "test_votes_survive test_server_alone test_flipped_bit"),
    ("sharddurability", "masterclerk", "test_masters_restart test_only_disks_are_needed"),
    ("sharddurability", "shardkv clerk", "test_both_groups_die_during_a_move"),
    ("transactions", "masterclerk", "test_three_groups"),
    ("transactions", "shardkv clerk", "test_move_of_locked_key"),
    ("counter", "clerk", "test_clerks_add_side_by_side"),
]
"""A suite, the roles that answer with nonsense, and the tests that run without `--full`."""
CRASH = re.compile(r"\b(Key|Index|Value|Type|Attribute|Runtime|ZeroDivision)Error\b|StopIteration")


@pytest.mark.parametrize("everything", [False, pytest.param(True, marks=pytest.mark.slow)], ids=["some", "all"])
@pytest.mark.parametrize(("name", "roles", "some"), CASES, ids=[f"{name}-{roles}" for name, roles, _ in CASES])
def test_nonsense_fails_a_test_without_a_crash(name, roles, some, everything, tmp_path):
    (suite,) = inherited_course().find_suites(name)
    edits = [Edit("roles.py", "", NONSENSE.replace("CONFUSED", repr(roles.split())))]
    plant(
        Mistake("", "nonsense", "", edits, ()),
        inherited_course().lab_of(suite.package).solution / suite.package,
        tmp_path,
    )
    items = graded_items(inherited_course(), suite)
    statuses = set()
    with SimWorker() as worker:
        for test in items if everything else some.split():
            item = items[test]
            limit = item.grade.within / 0.3
            for run in worker.run(
                item.file, test, suite.package, [1, 2, 3], [tmp_path], 0.3, limit, failed_twice=False
            ):
                assert run.status in ("passed", "failed"), f"{test}: {run.message}"
                assert not CRASH.search(run.message), f"{test}: {run.message}"
                statuses.add(run.status)
    assert "failed" in statuses
