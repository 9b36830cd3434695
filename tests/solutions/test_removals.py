"""A solution that skips the problem of a stage fails a graded test of that stage, whatever its design."""

import pytest

from labs.catalogue.selection import select_one
from labs.course import inherited_course
from labs.course.mistakes import changed_files
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.solutions.removals import SITUATIONS, WRONG
from tests.solutions.unseen import package_of
from tests.stages.solutions import sections

COURSE = inherited_course()


@pytest.mark.slow
@pytest.mark.parametrize("removal", WRONG.values(), ids=WRONG)
def test_a_removal_fails_its_test_with_each_seed(removal, tmp_path):
    with trial(removal.mistake, package_of(removal.design, tmp_path), Options(course=COURSE, world="sim")) as solution:
        runs = solution.run(select_one(COURSE, removal.caught_by), [1, 2, 3], digests=False)
        assert [run.status for run in runs] == ["failed"] * 3


@pytest.mark.parametrize("lab", SITUATIONS)
def test_the_situations_are_those_of_the_assignment(lab, tmp_path):
    stages = enumerate(sections(COURSE, lab, tmp_path), start=1)
    problems = {number: " ".join(text.partition("**The problem.**")[2].split()) for number, text in stages}
    assert {situation.stage for situation in SITUATIONS[lab]} == {number for number in problems if problems[number]}
    for situation in SITUATIONS[lab]:
        assert situation.quote in problems[situation.stage]


@pytest.mark.parametrize("lab", SITUATIONS)
def test_each_situation_is_removed_from_two_designs_and_names_tests_of_its_stage(lab, tmp_path):
    designs = {removal.design for situation in SITUATIONS[lab] for removal in situation.removals}
    packages = {design: package_of(design, tmp_path / design) for design in designs}
    for situation in SITUATIONS[lab]:
        assert len({removal.design for removal in situation.removals}) == len(situation.removals) >= 2, situation.name
        for removal in situation.removals:
            for text in changed_files(removal.mistake, packages[removal.design]).values():
                compile(text, situation.name, "exec")
            assert bool(removal.caught_by) != bool(removal.still_correct), situation.name
            if removal.caught_by:
                item = select_one(COURSE, removal.caught_by)
                assert (item.suite.lab, item.position.stage) == (lab, situation.stage), situation.name
                assert item.grade.points > 0, situation.name
