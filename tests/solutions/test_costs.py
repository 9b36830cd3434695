"""A mistake in one corner of one rule fails the added tests about that corner, and no others."""

from pathlib import Path

import pytest

from labs.catalogue.selection import select
from labs.course.mistakes import changed_files, load_all
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.solutions.test_tabled_mistakes import COURSE, TABLED, reference_of

FAILS_ONLY = {
    "who asks before the first view gets no answer": "late_first_ping",
    "Query(0) returns the newest configuration": "configuration_0",
    "ties are broken by where a group lies in memory": "masters_break_ties_alike configurations_of_a_restarted_master",
    "Query beyond the newest gives configuration 0": "query_beyond_the_newest",
    "the share is computed though there is no group": "no_group_is_left",
    "Leave gives all shards to one group": (
        "fewest_moves fewest_moves_after_moves more_groups_than_shards number_of_shards"
    ),
}
MAY_ALSO_FAIL = {"ties are broken by where a group lies in memory": {"masters_in_a_storm", "attack_without_rules"}}
"""The final check compares the masters' configurations. Addresses in memory decide whether these differ in a run."""


@pytest.mark.slow
@pytest.mark.parametrize("name", FAILS_ONLY)
def test_a_narrow_mistake_fails_only_its_own_added_tests(name):
    ((lab, mistake),) = [(lab, mistake) for lab, mistake in TABLED if mistake.name == name]
    added = [item for item in select(COURSE, [mistake.suite]) if not item.grade.is_original]
    failed = set()
    with trial(mistake, reference_of(lab), Options(course=COURSE, world="sim")) as solution:
        for item in added:
            (run,) = solution.run(item, [1], digests=False)
            if run.noticed:
                failed.add(item.name.removeprefix("test_"))
    assert failed - MAY_ALSO_FAIL.get(name, set()) == set(FAILS_ONLY[name].split())


def test_the_mistakes_for_the_measurement_of_costs_still_fit_the_reference():
    tables = load_all(COURSE, Path(__file__).with_name("narrow_mistakes"))
    mistakes = [(lab, mistake) for lab, table in tables.items() for mistake in table]
    assert len(mistakes) == 28
    for lab, mistake in mistakes:
        for text in changed_files(mistake, reference_of(lab)).values():
            compile(text, mistake.name, "exec")
