"""A test that was mended for a mistake in another design keeps noticing it, and needs no luck."""

import pytest

from labs.course import inherited_course
from labs.course.mistakes import changed_files
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.solutions.learned_mistakes import LEARNED
from tests.solutions.test_solutions import item_of
from tests.solutions.unseen import package_of


@pytest.mark.slow
@pytest.mark.parametrize(("solution", "mistake"), LEARNED, ids=[f"{name}-{each.name}" for name, each in LEARNED])
def test_a_mistake_fails_its_tests_with_each_seed(solution, mistake, tmp_path):
    options = Options(course=inherited_course(), world="sim")
    with trial(mistake, package_of(solution, tmp_path), options) as planted:
        for test in mistake.caught_by:
            runs = planted.run(item_of(mistake.suite, test), [1, 2, 3], digests=False)
            assert [run.status for run in runs] == ["failed"] * 3, test


def test_the_mistakes_fit_their_solutions_and_name_existing_tests(tmp_path):
    for solution, mistake in LEARNED:
        for text in changed_files(mistake, package_of(solution, tmp_path / solution)).values():
            compile(text, mistake.name, "exec")
        assert [item_of(mistake.suite, test) for test in mistake.caught_by], mistake.name
