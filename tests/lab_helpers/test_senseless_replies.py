"""Replies that have the right type but make no sense must fail a graded test, or pass it. They must not crash it."""

from random import Random
from unittest.mock import patch

import pytest
import shardkv_helpers
from msgspec import Struct
from msgspec.structs import asdict, replace
from pbservice_helpers import Service

from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Decided, Forgotten, Pending, Ping, Place, Shard, View
from labs.catalogue.selection import select, select_one
from labs.course import inherited_course
from labs.simulation.sim_cluster import SimCluster
from tests.simulating import run

COURSE = inherited_course()
STATES = [Decided(""), Decided("unknown"), Pending(), Forgotten()]


def distorted(real):
    """Return wrong versions of a value. In a record, one field is wrong. In a list, all items are, or their number."""
    match real:
        case bool():
            return [not real]
        case int():
            return [-7, 0, real - 1, real + 1, 10**12, 2**64 - 1]
        case "follower" | "candidate" | "leader":
            return ["follower", "candidate", "leader"]
        case str() | bytes():
            return [real[:0]]
        case list() if real:
            return [[], real[1:], real[::-1], *map(list, zip(*map(distorted, real), strict=False))]
        case Struct():
            return [replace(real, **{field: lie}) for field, value in asdict(real).items() for lie in distorted(value)]
    return []


LIES = {
    **dict.fromkeys(["Vote", "Appended", "Installed", "State", "Report", "Heard", "int"], distorted),  # Raft
    "View": lambda real: [
        *(View(real.viewnum, *pair) for pair in [("", ""), (real.backup, real.primary), ("vs", "ck-1")]),
        *(replace(real, primary=name) for name in ("", "nobody")),
        *(replace(real, backup=name) for name in ("", "nobody", real.primary)),
        View(real.viewnum + 1, "pb-1", "pb-2"),
        replace(real, viewnum=-(2**63)),
    ],
    "Config": lambda real: [
        *(replace(real, num=num) for num in (-5, 2**40)),
        *(replace(real, shards=shards) for shards in ([], real.shards[:1] * len(real.shards))),
        replace(real, shards=([*real.groups] + [max(real.groups, default=NOBODY)] * 99)[: len(real.shards)]),
        replace(real, groups={}),
        *(Config(real.num, [gid] * len(real.shards), groups) for gid, groups in ((77, {77: []}), (NOBODY, {}))),
    ],
    "Shards": lambda real: [
        replace(real, shards=shards)
        for shards in (
            *([], real.shards[::-1], [*real.shards, Shard(999, "serving", -1, -1)]),
            [Shard(-99, has.state, 0, has.keys) for has in real.shards],
        )
    ],
    **dict.fromkeys(["Decided", "Pending", "Forgotten"], lambda _: STATES),
    **dict.fromkeys(["Number", "Place", "Count"], lambda real: [type(real)(each) for each in (-7, -1, 0, 10**12)]),
    "Applied": lambda real: [type(real)(each) for each in ([], [""], ["unknown"] * 500)],
    "Value": lambda real: [type(real)(each) for each in ("", "x 99 99 y", "unknown")],
    "Values": lambda real: [type(real)(each) for each in ({}, {"": ""})],
    "Locks": lambda real: [type(real)(["", ""], -1)],
}
"""For each type of reply, a function that returns lies in place of a real reply. A list counts as its items."""
SLOW = {"durability", "sharddurability", "transactions", "raft"}


def outcome_with(change, test, **fields):
    """Run a graded test in the simulation. It gets `change(reply)` instead of each reply."""
    peek, item = SimCluster.peek, select_one(COURSE, test)

    async def changed(self, address, request, timeout):
        return change(await peek(self, address, request, timeout))

    with patch.object(SimCluster, "peek", changed):
        return run(item.function, item.suite.package, rules=COURSE.rules(item.suite.package), digests=False, **fields)


def liar(random):
    """Return a function that passes the first replies on. Then it tells one kind of lie, always or at times."""
    honest, share, kind = 2 ** random.uniform(-1, 5), random.choice([0.3, 1]), random.randrange(120)

    def change(reply):
        nonlocal honest
        lies = LIES.get(type(reply[0] if isinstance(reply, list) and reply else reply).__name__)
        honest -= bool(lies)
        if not lies or honest > 0 or random.random() > share:
            return reply
        return lies(reply)[kind % len(lies(reply))]

    return change


@pytest.mark.parametrize("suite", COURSE.suites, ids=lambda suite: suite.name)
@pytest.mark.sampled
def test_senseless_replies_crash_no_test(suite, effort, monkeypatch):
    COURSE.load_modules()
    monkeypatch.syspath_prepend(COURSE.known[suite.lab].solution)
    monkeypatch.setattr(shardkv_helpers.Service, "_has_settled", lambda *_: True)  # as if the groups told the same lie
    items = [item for item in select(COURSE, [suite.name]) if item.suite == suite]
    crashes, statuses = [], set()
    for item in items if effort > 1 or suite.lab not in SLOW else items[::4]:
        for number in range(2 * effort - 1):
            outcome = outcome_with(
                liar(Random(f"{item.key} {number}")), item.key, limit=item.grade.within, patience=0.2
            )
            statuses.add(outcome.status)
            if outcome.status == "error":
                crashes.append(f"{item.key}, liar {number}: {outcome.message}")
    assert not crashes, "\n".join(crashes)
    assert "failed" in statuses


@pytest.mark.parametrize(
    ("test", "lie", "message"),
    [
        ("paxosrsm::test_places", Place(-1), "the first index of the list is 0"),
        ("shardkv::test_any_key", Config(1, [], {100: ["s"]}), "the number of shards"),
        (
            "shardkv::test_any_key",
            Config(1, [100] * DEFAULT_SHARDS, {gid: ["s"] for gid in range(100, 120)}),
            "has never joined",
        ),
        (
            "shardkv::test_any_key",
            Config(1, [100] + [NOBODY] * (DEFAULT_SHARDS - 1), {100: ["s"]}),
            "group 0 has shards",
        ),
    ],
)
def test_a_reply_that_would_make_the_checks_empty_fails_the_test(test, lie, message):
    outcome = outcome_with(lambda reply: lie if type(reply) is type(lie) else reply, test)
    assert outcome.status == "failed"
    assert message in outcome.message


def test_a_test_may_still_play_a_server_of_its_own():
    async def scenario(cluster):
        service = await Service.start(cluster, 1)
        await cluster.call("vs", Ping("played", 0))
        await service.until_view("pb-1", "played")

    assert run(scenario, "lab1_pbservice").status == "passed"
