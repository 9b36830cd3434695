"""The first failure of a stage is about the mechanism that is missing, and not about a special case that needs it."""

from itertools import groupby

import pytest

from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.runner.options import TestOptions as Options
from labs.runner.sim_jobs import job_for
from labs.simulation.worker_pool import SimWorker
from tests.stages.solutions import EDITIONS, course_of, write_solution


def failed_tests(course, target, folder):
    """Yield the tests that the solution in `folder` fails, in the order in which a student sees them."""
    options = Options(course=course, submission=folder, world="sim")
    with SimWorker() as worker:
        for item in in_learning_order(course, select(course, [target])):
            (outcome,) = worker.run(job_for(item, options, [1], digests=False, failed_twice=False))
            if outcome.status != "passed":
                yield item


def test_the_empty_value_fails_only_after_each_test_of_adoption(tmp_path):
    course = course_of()
    write_solution(course, "lab2", 2, tmp_path)
    file = tmp_path / "lab2_kvpaxos/paxos/paxos.py"
    file.write_text(file.read_text().replace("value = highest.value", "pass"))
    failed = list(failed_tests(course, "lab2::stage2", tmp_path))
    names = [item.name for item in failed]
    assert failed[0].grade.rules[0] == "A3"
    assert names.index("test_highest_accepted_value_wins") < names.index("test_any_value")


def test_a_server_without_a_duplicate_table_first_fails_the_test_of_retries(tmp_path):
    course = course_of()
    write_solution(course, "lab1", 4, tmp_path)
    names = [item.name for item in failed_tests(course, "lab1::stage5", tmp_path)]
    assert names == ["test_at_most_once", "test_clerk_restarts", "test_equal_appends"]


@pytest.mark.parametrize("edition", EDITIONS)
def test_storms_and_attacks_end_their_stage(edition):
    course = course_of(edition)
    items = in_learning_order(course, select(course, [lab.name for lab in course.labs]))

    def step(item):
        return item.suite.lab, item.position.stage or item.grade.part.rstrip("+")

    for name, tests in groupby(items, key=step):
        is_random = [item.combines_faults for item in tests]
        assert is_random == sorted(is_random), name
