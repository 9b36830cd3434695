"""The graded tests fail wrong solutions, and accept correct ones with other designs."""

from functools import cache

import pytest

from labs.catalogue.selection import select, select_one
from labs.course import inherited_course
from labs.course.mistakes import Mistake, changed_files
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.solutions.sources import assemble
from tests.solutions.table import HERE, NOT_REPLICATED, QUICK, VARIANTS
from tests.solutions.unseen import package_of, write_submission
from tests.solutions.unseen_mistakes import SETS, TUNED_ON, mistakes_of

COURSE = inherited_course()


def changes(variant, folder):
    """Return the changes of a variant, and the package to which they apply. It may be a copy in `folder`."""
    package = COURSE.find_suites(variant.suite)[0].package
    source = assemble(variant.source, folder) if variant.source else COURSE.lab_of(package).solution
    return Mistake("", variant.name, "", variant.edits, ()), source / package


@cache
def item_of(suite, test):
    return select_one(COURSE, test if "::" in test else f"{suite}::{test}")


@pytest.mark.parametrize(
    "variant",
    [pytest.param(each, marks=() if each in QUICK else pytest.mark.slow) for each in VARIANTS],
    ids=lambda variant: f"{variant.suite}-{variant.name}",
)
def test_a_solution_gets_its_expected_results(variant, tmp_path):
    tests = variant.expected or {item.key: "passed" for item in select(COURSE, [variant.suite])}
    options = Options(course=COURSE, world=variant.world, patience=variant.patience)
    with trial(*changes(variant, tmp_path), options) as solution:
        for test, expected in tests.items():
            item = item_of(variant.suite, test)
            limit = item.grade.within / variant.patience  # only the waits are shorter, not the whole test
            *_, last = solution.run(item, variant.seeds, limit=limit, until_failure=True, digests=False)
            assert last.noticed if expected == "noticed" else last.status == expected, f"{test}: {last}"
            assert last.status == "passed" or variant.message in last.message


def test_all_changes_fit_the_reference_and_name_existing_tests(tmp_path):
    for number, variant in enumerate(VARIANTS):
        for file, text in changed_files(*changes(variant, tmp_path / str(number))).items():
            compile(text, f"{file} ({variant.name})", "exec")
        assert all(item_of(variant.suite, test) for test in variant.expected or ())


@pytest.mark.slow
def test_the_mistakes_for_the_measurement_still_fit_their_solutions(tmp_path):
    mistakes = mistakes_of(SETS)
    assert len(mistakes) == 24 * len(SETS)
    for number, (solution, mistake) in enumerate(mistakes):
        (package,) = write_submission(solution, mistake, tmp_path / str(number)).iterdir()
        for edit in mistake.edits:
            compile((package / edit.file).read_text(), mistake.name, "exec")


@pytest.mark.slow
@pytest.mark.parametrize("name", TUNED_ON)
def test_a_mistake_on_which_a_test_was_tuned_fails_it_with_each_seed(name, tmp_path):
    ((source, mistake),) = [(source, each) for source, each in mistakes_of(SETS) if each.name == name]
    with trial(mistake, package_of(source, tmp_path), Options(course=COURSE, world="sim")) as solution:
        runs = solution.run(item_of(mistake.suite, TUNED_ON[name]), [1, 2, 3], digests=False)
        assert [run.status for run in runs] == ["failed"] * 3


def test_a_service_without_replication_must_fail_an_essential_test():
    for variant in NOT_REPLICATED:
        (failed,) = (test for test, result in variant.expected.items() if result == "failed")
        assert item_of(variant.suite, failed).grade.essential, variant.name


def test_every_design_is_tested():
    assert {file.stem for file in HERE.glob("designs/*.py")} <= {variant.name for variant in VARIANTS}
