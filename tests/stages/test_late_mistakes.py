"""A stage notices the mistakes that break its rules. Otherwise a failure sends students to the text of the wrong stage.

A mistake is first noticed by the earliest test in its `caught_by`, and a test is about the first of its `rules`. If an
earlier stage states this rule, the test must be about the rule in new code. For example, a transfer must not shorten
keys, although a stage without transfers has introduced long keys. Two signs show that:

- The solution of the stage before fails the test. If it passes, the test could come earlier.
- The section of the test's stage states or cites one of the test's rules, so that students find it there.

If a mistake is reported, first run it against the earlier stages, because `caught_by` need not be complete.
"""

import re

import pytest

from labs.catalogue.selection import select
from labs.course.mistakes import load_all
from labs.mistakes.detection_rates import expected_tests
from tests.stages.solutions import EDITIONS, LABS, course_of, failures_in, sections, stages_of_rules

PASSED_EARLY = {
    "pbservice::test_transfer_begins_again": "a transfer in several messages needs a defence against late ones",
    "paxos::test_late_promise": "a reply can be late only if its phase has ended without it",
    "paxos::test_late_vote": "a reply can be late only if its phase has ended without it",
    "paxos::test_peer_that_hears_no_answer": "calls hang, and only the default timeout saves the earlier solution",
    "shardmaster::test_clerk_restarts": "only a clerk that numbers its requests can make the mistake",
    "shardkv::test_sweep_of_a_get": "a sweep stops every step, including those of a deletion",
}
"""Tests that the solution of the stage before passes, and why they cannot come earlier."""

UNNAMED = {"lab1": {"A1", "A10", "B9"}, "lab3": {"A13"}}
"""Rules that no test of their stage names. The code that stage 1 gives to students keeps A1 and A10. The tests of B9
and A13 adapt to a course without these rules, and would be left out of it if they named them."""


def suspects(course, lab, stage_of):
    """Yield each mistake that is first noticed only by tests about earlier rules, with these tests."""
    for mistake in load_all(course)[lab]:
        items = expected_tests(course, lab, mistake)
        stage = min(item.position.stage for item in items)
        earliest = [item for item in items if item.position.stage == stage]
        if all(stage_of[item.grade.rules[0]] < stage for item in earliest):
            yield mistake, earliest


def objection(course, lab, item, section, folder):
    """Return why a test about an earlier rule is late, or "" if it belongs to its stage."""
    if set(item.grade.rules).isdisjoint(re.findall(r"\b[A-Z]\d+\b", section)):
        return "its stage mentions none of its rules"
    before = item.position.stage - 1
    if item.key in PASSED_EARLY or any(failures_in([item], course, lab, before, folder, seeds=range(1, 11))):
        return ""
    return "it needs no code of its stage"


@pytest.mark.slow
@pytest.mark.parametrize("lab", LABS)
def test_no_mistake_is_noticed_later_than_its_rule_is_stated(lab, tmp_path):
    course = course_of()
    texts = sections(course, lab, tmp_path)
    objections = {}
    late = []
    for mistake, items in suspects(course, lab, stages_of_rules(texts)):
        for item in items:
            if item.key not in objections:
                section = texts[item.position.stage - 1]
                objections[item.key] = objection(course, lab, item, section, tmp_path / item.name)
        if all(objections[item.key] for item in items):
            first = items[0]
            late.append(f"{first.grade.rules[0]}, {mistake.name}: {first.key} is late, {objections[first.key]}")
    assert not late, "\n".join(late)
    excused = PASSED_EARLY.keys() & {item.key for item in select(course, [lab])}
    assert excused <= objections.keys(), "PASSED_EARLY names a test that needs no excuse"


@pytest.mark.parametrize("edition", EDITIONS)
@pytest.mark.parametrize("lab", LABS)
def test_each_rule_is_first_tested_in_its_own_stage(lab, edition, tmp_path):
    """An edition may leave out all tests of a stage. Later stages then test its rules."""
    course = course_of(edition)
    stage_of = stages_of_rules(sections(course, lab, tmp_path))
    items = sorted(select(course, [lab]), key=lambda item: item.position)
    first_tested = {}
    for item in items:
        for rule in set(item.grade.rules) - item.dropped_rules - UNNAMED.get(lab, set()):
            first_tested.setdefault(rule, item.position.stage)
    tested = {item.position.stage for item in items}
    late = {rule: stage for rule, stage in first_tested.items() if stage > stage_of[rule] and stage_of[rule] in tested}
    assert late == {}
