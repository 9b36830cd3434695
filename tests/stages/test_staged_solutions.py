"""No stage needs code of a later one, and each asks for something new."""

import pytest

from labs.course import ENVIRONMENT_VARIABLE
from labs.runner.options import TestOptions as Options
from labs.runner.selection import select
from labs.simulation.worker_pool import SimWorker
from tests.stages.solutions import course_of, write_solution

STAGES = [(lab.name, number) for lab in course_of().main_labs for number in range(1, len(lab.stages) + 1)]


def failures(course, lab, written, stages, folder, seeds=(1,)):
    """Yield the failures, in the tests of `stages`, of the solution that has the stages up to `written`."""
    write_solution(course, lab, written, folder)
    options = Options(course=course, submission=folder, world="sim")
    items = sorted(select(course, [lab]), key=lambda item: item.position)
    with SimWorker() as worker:
        for item in items:
            if item.position.stage in stages:
                *_, last = worker.run(item.job(options, seeds, until_failure=True, digests=False, failed_twice=False))
                assert last.finding.cause not in ("crash", "not loaded"), last.message
                if last.status != "passed":
                    yield f"{item.key}: {last.message}"


@pytest.mark.slow
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_solution_passes_all_stages_that_it_has(lab, stage, tmp_path):
    assert list(failures(course_of(), lab, stage, range(stage + 1), tmp_path)) == []


@pytest.mark.slow
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_stage_fails_until_it_is_written(lab, stage, tmp_path):
    assert any(failures(course_of(), lab, stage - 1, [stage], tmp_path, seeds=(1, 2, 3)))


@pytest.mark.slow
@pytest.mark.parametrize("edition", ["eecs491", "mit2015"])
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_stage_of_an_edition_needs_no_later_one(lab, stage, edition, tmp_path, monkeypatch):
    course = course_of(edition)
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    assert list(failures(course, lab, stage, [stage], tmp_path)) == []
