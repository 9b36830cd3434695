"""A failed check names the answers that it has compared, and its message agrees with them."""

import re

import pytest
import shardmaster_helpers
from kvpaxos_helpers import Service
from paxos_helpers import Peers

from common.protocol import Decided, Join
from labs.cluster import request_log
from labs.cluster.request_log import LoggedMessage, RequestLog
from labs.cluster.wrong_reads import find_read_conflict
from labs.testing import History, contrast
from labs.traces import events
from tests.simulating import run
from tests.story.reasons import check_reasons


def failure_of(test, package, folder):
    """Return the trace of a failing test, with its verdict."""
    outcome = run(test, package, folder=folder)
    assert outcome.status == "failed", outcome.message
    verdict = events.RunVerdict("failed", subject=outcome.finding.subject, symptom=outcome.finding.symptom)
    _, trace = events.read(folder / events.FILE)
    trace.append(events.Event(outcome.sim.virtual_seconds, "verdict", body=verdict, text=outcome.message))
    check_reasons(trace)
    return trace


def named_requests(trace):
    requests = {each.id: each for each in trace if each.kind == "request"}
    return [requests[number] for number in trace[-1].body.subject.requests]


def change_replies(cluster, change):
    """Let the test get `change(reply)` in place of each reply, as if the servers were wrong."""
    peek = cluster.peek

    async def changed(*arguments, **named):
        return change(await peek(*arguments, **named))

    cluster.peek = changed


@pytest.mark.parametrize(
    ("writes", "result", "expected", "named"),
    [
        ("=1 =2", "", "2", ["2"]),
        ("=1 =111", "1", "111", ["111", "1"]),
        ("=111 =1", "111", "1", ["1", "111"]),
        ("=p a b c", "pac", "pabc", ["b"]),
        ("a b c", "abbc", "abc", ["b"]),
        ("a b c", "abca", "abc", ["a"]),
        ("a b c d", "acbd", "abcd", ["b", "c"]),
        ("1 2 3 12", "1312", "12312", ["2", "3"]),
        ("z z z", "z", "zzz", ["z", "z"]),
        ("=old =", "old", "", ["", "old"]),
        ("a", "a?", "a", ["a"]),
        ("a", "a", "never written", []),
    ],
)
def test_a_wrong_get_contradicts_only_the_writes_at_the_first_difference(writes, result, expected, named):
    history = History()
    for write in writes.split():
        history.end(history.begin("ck", "put" if "=" in write else "append", "k", write.strip("="), 0.0), None, 0.0)
    read = history.begin("ck", "get", "k", None, 1.0)
    history.end(read, result, 2.0)
    assert [each.value for each in find_read_conflict(read, history, expected, ()).operations] == named


@pytest.mark.parametrize("is_checked", [True, False], ids=["by the test", "by the history"])
def test_a_lost_value_names_its_own_put_even_for_the_empty_key(is_checked, tmp_path):
    async def test(cluster):
        service = await Service.start(cluster, 1)
        ck = await service.clerk("ck")
        for key, value in ("", "1"), ("", "2"), ("other", "2"):
            await ck.put(key, value)
        change_replies(cluster, lambda reply: type(reply)(""))
        await (service.check(ck, "", "2") if is_checked else ck.get(""))

    trace = failure_of(test, "lab2_kvpaxos", tmp_path)
    assert trace[-1].body.subject.operations == (4, 2)
    assert 'Put("", "2") by ck' in trace[-1].text
    trace[-1].text = trace[-1].text.replace('expected "2"', 'expected "1"')
    with pytest.raises(AssertionError):
        check_reasons(trace)


def test_uneven_shares_name_the_configuration_before_the_change_and_the_one_after(tmp_path):
    def uneven(reply):
        if len(getattr(reply, "groups", ())) == 3:
            reply.shards[:] = [1, 1, 1, 1, 1, 2, 2, 2, 3, 3]
        return reply

    async def test(cluster):
        ck = await (await shardmaster_helpers.Masters.start(cluster, 3, shards=10)).clerk("mck")
        change_replies(cluster, uneven)
        for gid in 1, 2, 3:
            await ck.change(Join(gid, ["kv"]))

    trace = failure_of(test, "lab3_shardkv", tmp_path)
    after, change, before = named_requests(trace)
    assert (before.method, change.body, after.method) == ("Query", [3, ["kv"]], "Query")
    assert before.t < change.t < after.t
    assert trace[-1].body.subject.is_computation


def test_a_peer_that_contradicts_itself_has_decided_before_its_restart(tmp_path, snapshot):
    async def test(cluster):
        peers = await Peers.start(cluster, 1)
        await peers.propose(0, 0, "old")
        await peers.until_decided(0)
        await peers.restart(0)
        change_replies(cluster, lambda _: Decided("new"))
        await peers.status("px-0", 0)

    trace = failure_of(test, "lab2_kvpaxos", tmp_path)
    assert '"old" before its restart' in trace[-1].text
    assert trace[-1].text == snapshot


def test_requests_are_found_by_identity_and_large_ones_displace_only_each_other():
    log, replies = RequestLog(), [["same"] for _ in range(4)]
    for number, reply in enumerate(replies):
        log.add(LoggedMessage(number, 0.0, "server", reply, request_log.MAX_BYTES // 3 if number else 10))
    assert log.ids_of([["same"], None, *reversed(replies)]) == (3, 2, 0)


def test_long_lists_and_sets_of_groups_show_where_they_differ():
    numbers = list(range(100))
    assert contrast([*numbers, "a"], [*numbers, "b"])[0] == '101 items with "a" at index 100'
    assert contrast(numbers[:70], numbers) == ("only 70 items", "100 items with 70 at index 70")
    assert "but not group 99," in shardmaster_helpers.contrast_groups(numbers[:99], numbers)


def test_an_ambiguous_answer_names_no_call_and_the_next_answer_does_not_take_its_place():
    log, twice, once = RequestLog(), Join(1, []), Decided("a")
    for number, message in enumerate([once, twice, twice, 1, False, ""]):
        log.add(LoggedMessage(number, 0.0, "server", message, 10))
    for first in twice, 1, False, "", Decided("forgotten"):
        assert log.compared([first, once], events.Subject()) == ()
        assert log.compared([first, once], events.Subject("server", "Join")) == (2, 0)


def test_a_value_that_comes_later_is_not_called_replaced_and_all_times_have_the_same_digits(snapshot):
    history = History()
    history.end(history.begin("ck", "put", "k", "x", 0.4318), None, 0.4324)
    history.end(history.begin("ck", "append", "k", "y", 0.5), None, 0.6)
    read = history.begin("ck", "get", "k", None, 1.0)
    history.end(read, "yx", 2.0)
    sentence = find_read_conflict(read, history, "xy", ()).sentence
    assert "replaced" not in sentence
    assert re.findall(r"\d\.\d+", sentence) == ["0.4318", "0.4324", "0.5000", "0.6000"]
    assert sentence == snapshot
