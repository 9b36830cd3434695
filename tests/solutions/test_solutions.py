"""The graded tests fail wrong solutions, and accept correct ones with other designs."""

import uuid
from contextlib import closing
from functools import cache

import pytest

from labs.course import inherited_course
from labs.course.mistakes import Mistake, changed_files, plant
from labs.runner.discovery import find_item, graded_items
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions as Options
from labs.simulation.workers import SimWorker
from tests.solutions.table import HERE, NOT_REPLICATED, QUICK, VARIANTS


def changes(variant):
    """Return the changes of a variant, and the package to which they apply."""
    package = inherited_course().find_suites(variant.suite)[0].package
    reference = inherited_course().lab_of(package).solution
    return Mistake("", variant.name, "", variant.edits, ()), (variant.source or reference) / package


@cache
def item_of(suite, test):
    return graded_items(inherited_course(), inherited_course().find_suites(suite)[0]).get(test) or find_item(
        inherited_course(), suite, test
    )


def results(variant, item, worker, folder):
    """Yield the status and the message of each run of a test."""
    if variant.world == "process":
        options = Options(course=inherited_course(), submission=folder, record=False, patience=variant.patience)
        with closing(Runner(uuid.uuid4().hex, options)) as runner:
            report = runner.run(item, "process", variant.seeds, folder.with_name(item.name))
        yield report.status, report.failure.text() if report.failure else ""
        return
    limit = item.grade.within / variant.patience  # only the waits are shorter, not the whole test
    for outcome in worker.run(
        item.file, item.name, item.suite.package, variant.seeds, [folder], variant.patience, limit, failed_twice=False
    ):
        yield outcome.status, outcome.message


@pytest.mark.parametrize(
    "variant",
    [pytest.param(each, marks=() if each in QUICK else pytest.mark.slow) for each in VARIANTS],
    ids=lambda variant: f"{variant.suite}-{variant.name}",
)
def test_a_solution_gets_its_expected_results(variant, tmp_path):
    plant(*changes(variant), tmp_path / "mine")
    tests = variant.expected or dict.fromkeys(
        graded_items(inherited_course(), *inherited_course().find_suites(variant.suite)), "passed"
    )
    with SimWorker() as worker:
        for test, expected in tests.items():
            with closing(results(variant, item_of(variant.suite, test), worker, tmp_path / "mine")) as runs:
                status, message = next((run for run in runs if run[0] != "passed"), ("passed", ""))
            assert "could not be imported" not in message
            assert status != "passed" if expected == "noticed" else status == expected, f"{test}: {status}\n{message}"
            assert status == "passed" or variant.message in message


def test_all_changes_fit_the_reference_and_name_existing_tests():
    for variant in VARIANTS:
        for file, text in changed_files(*changes(variant)).items():
            compile(text, f"{file} ({variant.name})", "exec")
        assert all(item_of(variant.suite, test) for test in variant.expected or ())


def test_a_service_without_replication_must_fail_an_essential_test():
    for variant in NOT_REPLICATED:
        (failed,) = (test for test, result in variant.expected.items() if result == "failed")
        assert item_of(variant.suite, failed).grade.essential, variant.name


def test_every_design_is_tested():
    assert {file.stem for file in HERE.glob("designs/*.py")} <= {variant.name for variant in VARIANTS}
