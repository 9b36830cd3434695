"""Replies that have the right type but make no sense must fail a graded test, or pass it. They must not crash it."""

import pytest
from pbservice_helpers import Service

from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Ping, Place
from labs.catalogue.selection import select, select_one
from labs.course import inherited_course
from tests.commands import python
from tests.lab_helpers.random_answers import outcome_with, try_liars
from tests.simulating import run

COURSE = inherited_course()
SLOW = {"durability", "sharddurability", "transactions", "raft"}


@pytest.mark.parametrize("suite", COURSE.suites, ids=lambda suite: suite.name)
@pytest.mark.sampled
def test_senseless_replies_crash_no_test(suite, effort, monkeypatch):
    COURSE.load_modules()
    monkeypatch.syspath_prepend(COURSE.known[suite.lab].solution)
    items = [item for item in select(COURSE, [suite.name], search=True) if item.suite == suite]
    statuses, crashes = try_liars(COURSE, items if effort > 1 or suite.lab not in SLOW else items[::4], range(effort))
    assert not crashes, "\n".join(crashes)
    assert statuses["failed"]


@pytest.mark.slow
@pytest.mark.parametrize(("edition", "liar"), [("mit2015", 3), ("eecs491", 4)])
def test_senseless_replies_crash_no_test_of_an_edition(edition, liar):
    """An edition may have its own reference solution, so it needs a new process."""
    done = python("-m", "tests.lab_helpers.random_answers", "--edition", edition, "--first", liar)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "'failed'" in done.stdout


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
    outcome = outcome_with(
        lambda _, reply: lie if type(reply) is type(lie) else reply, COURSE, select_one(COURSE, test)
    )
    assert outcome.status == "failed"
    assert message in outcome.message


def test_a_test_may_still_play_a_server_of_its_own():
    async def scenario(cluster):
        service = await Service.start(cluster, 1)
        await cluster.call("vs", Ping("played", 0))
        await service.until_view("pb-1", "played")

    assert run(scenario, "lab1_pbservice").status == "passed"
