"""A hint belongs to a check and a symptom, which the harness finds in the history."""

import pytest
from pbservice_helpers import Service

from common.host import CallFailed
from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.testing import about, catches, check_appends, expect_equal, token
from tests.lab_helpers.hints import hints_of_our_labs
from tests.simulating import run

MAX_HINT_LENGTH = 150
"""This is about two rows of 80 columns."""
FIRST, SECOND = token(0, 0), token(0, 1)


def finding_of(writes, result, check):
    """Return the finding if a Get has returned `result` after these writes. A write that begins with + is an Append."""

    async def test(cluster):
        service = await Service.start(cluster, 1)
        ck = await service.clerk("ck")
        for write in writes:
            await (ck.append("k", write[1:]) if write.startswith("+") else ck.put("k", write))
        await ck.get("k")
        cluster.history.operations[-1].result = result
        with catches(lost="lost.", twice="twice.", wrong="wrong.", hang="hang."), about(asked="ck", key="k"):
            check(result)

    return run(test, "lab1_pbservice").finding


@pytest.mark.parametrize(
    ("writes", "expected", "result", "hint"),
    [
        (["+q", "+q", "+q"], "qqq", "qqqqq", "twice."),
        (["+q", "+q", "+q"], "qqq", "qq", "lost."),
        (["p", "+a", "+b"], "pab", "paab", "twice."),
        (["p", "+a", "+b"], "pab", "pb", "lost."),
        (["p", "+a", "+b"], "pab", "pba", "wrong."),
        (["7", "77"], "77", "7", "lost."),
        (["77", "7"], "7", "77", "lost."),
        (["old"], "old", "", "lost."),
        (["old"], "old", "old?", "wrong."),
    ],
)
def test_a_wrong_value_gets_the_hint_for_its_anomaly(writes, expected, result, hint):
    assert finding_of(writes, result, lambda came: expect_equal("Get", came, expected)).hint == hint


@pytest.mark.parametrize(
    ("result", "hint"), [(FIRST + FIRST + SECOND, "twice."), (SECOND, "lost."), (SECOND + FIRST, "wrong.")]
)
def test_wrong_tokens_get_the_hint_for_their_anomaly(result, hint):
    assert finding_of([f"+{FIRST}", f"+{SECOND}"], result, lambda came: check_appends("Get", came, [2])).hint == hint


def test_the_check_of_the_history_has_an_anomaly_but_no_hint_of_a_block():
    finding = finding_of(["+a"], "aa", lambda came: None)
    assert (finding.error, finding.anomaly, finding.hint) == ("NotLinearizable", "twice", "")


@pytest.mark.parametrize(
    ("error", "inner", "hint"),
    [
        (CallFailed(), {"wrong": "inner."}, "outer hang."),
        (CallFailed(), {"hang": "inner."}, "inner."),
        (AssertionError(), {"lost": "inner."}, "outer."),
    ],
)
def test_the_inner_block_wins_for_its_own_symptom(error, inner, hint):
    async def test(cluster):
        with catches("outer.", hang="outer hang."), catches(**inner):
            raise error

    assert run(test, "lab1_pbservice").finding.hint == hint


@pytest.mark.parametrize(("is_cut_by_the_test", "first_rule"), [(False, "B12"), (True, "A1")])
def test_a_view_without_a_healthy_server_points_to_its_pings(is_cut_by_the_test, first_rule):
    async def test(cluster):
        service = await Service.start(cluster, 2)
        cluster.cut("pb-2", "vs")
        await service.until_view("pb-1", "")
        if not is_cut_by_the_test:
            cluster.join("pb-2", "vs")
        service.intervals = 0
        await service.until_view("pb-1", "pb-2")

    assert run(test, "lab1_pbservice").finding.subject.rules[0] == first_rule


def test_a_test_of_the_key_value_service_names_a_rule_of_its_own_part_first():
    items = select(inherited_course(), ["pbservice", "paxosrsm", "kvpaxos"])
    assert not [item.key for item in items if not item.grade.rules[0].startswith("B")]


def test_our_hints_fit_two_rows():
    hints = hints_of_our_labs()
    assert len(hints) > 200
    assert not [hint for hint in hints if len(hint) > MAX_HINT_LENGTH or not hint.endswith(".")]
