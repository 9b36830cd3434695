"""Only the tests of rule B9 depend on what GetShards reports, and a false "gone" gains nothing."""

import pytest
from msgspec.structs import replace
from shardkv_helpers import A, Service

from common.host import BadRequest
from common.protocol import GetShards, Shards
from lab3_shardkv.shardkv import server
from lab3_shardkv.shardkv.server import ShardKV
from labs.catalogue.discovery import graded_items
from labs.course import inherited_course
from tests.simulating import run

TESTS = graded_items(inherited_course(), *inherited_course().find_suites("shardkv"))
QUICK = ["test_any_key", "test_retry_where_the_shard_has_moved", "test_moved_shards_are_deleted"]


class Seek(GetShards):
    """The reference's groups ask each other with GetShards, too. With this request, they still get true answers."""

    __orig_bases__ = GetShards.__orig_bases__


@pytest.fixture
def report(monkeypatch):
    """Return a function that changes what the servers report to the test."""

    def change(edit):
        run_server = ShardKV.run

        async def run_changed(self):
            serve = self.host.serve

            async def serve_changed(handlers):
                await serve({**handlers, GetShards: lambda request: edit(self.get_shards(request))})

            monkeypatch.setattr(self.host, "serve", serve_changed)
            await run_server(self)

        monkeypatch.setattr(server, "GetShards", Seek)
        monkeypatch.setattr(ShardKV, "run", run_changed)

    return change


def refuse(said):
    raise BadRequest("unknown method")


def renaming(old, new):
    return lambda said: Shards(said.num, [replace(has, state=new) if has.state == old else has for has in said.shards])


def failed(names):
    results = {
        name: run(TESTS[name].function, "lab3_shardkv", 1, TESTS[name].grade.within, digests=False) for name in names
    }
    return {name for name, outcome in results.items() if outcome.status != "passed"}


@pytest.mark.parametrize("edit", [refuse, renaming("gone", "leaving")], ids=["no reports", "no deletion"])
@pytest.mark.parametrize("names", [QUICK, pytest.param(TESTS, marks=pytest.mark.slow)], ids=["some", "all"])
def test_without_reports_or_deletion_only_four_tests_fail(report, edit, names):
    report(edit)
    expected = {"test_moved_shards_are_deleted", "test_group_is_switched_off"}
    assert all({"B6", "B9"} <= set(TESTS[name].grade.rules) for name in expected)
    expected |= {"test_storm", "test_attack_without_rules"}  # their final check follows the course's rules
    assert failed(names) == expected.intersection(names)


def test_a_shard_that_is_called_gone_too_early_costs_points(report):
    report(renaming("leaving", "gone"))
    names = {"test_kept_until_received", "test_group_is_switched_off"}
    assert failed(names) == names


def test_the_final_reads_reach_each_replica():
    async def test(cluster):
        service = await Service.start(cluster, 1, A)
        ck = await service.clerk("ck")
        replies = cluster.trap(ck.name, service.groups[A], replies=True, count=100, holds=False)
        await service.read_at_each_replica(ck, "k")
        assert {reply.dst for reply in replies.caught} == set(service.groups[A])

    assert run(test, "lab3_shardkv").status == "passed"
