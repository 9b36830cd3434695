"""Each mistake of the labs' tables is noticed by the tests that it names, and the story of its failure is true."""

import re

import pytest

from labs.course import inherited_course
from labs.course.mistakes import changed_files, load_all, plant
from labs.mistakes.detection_rates import expected_tests
from labs.runner.failure_artifacts import header_of_simulation, save_artifacts
from labs.runner.options import TestOptions as Options
from labs.runner.sim_jobs import job_for
from labs.simulation.worker_pool import SimWorker
from labs.traces import events
from tests.story.subjects import check_story

COURSE = inherited_course()
TABLED = [(lab, mistake) for lab, mistakes in load_all(COURSE).items() for mistake in mistakes]


def reference_of(lab):
    package = COURSE.known[lab].package
    return COURSE.lab_of(package).solution / package


def depends_on_addresses(mistake):
    """Whether a mistake uses `id`. The seed does not decide where objects lie in memory, so its story may vary."""
    return any(re.search(r"\bid\(", edit.new) for edit in mistake.edits)


def first_failure(worker, item, submission, **job):
    """Return the outcome of the first seed that fails. A test that crashes has not noticed anything."""
    options = Options(course=COURSE, submission=submission, world="sim")
    *_, outcome = worker.run(job_for(item, options, range(1, 51), until_failure=True, digests=False, **job))
    assert outcome.is_wrong, f"{item.key}: {outcome.status} {outcome.message}"
    assert outcome.finding.cause not in ("crash", "not loaded"), f"{item.key}: {outcome.message}"
    return outcome


@pytest.mark.parametrize(
    ("lab", "mistake"),
    [pytest.param(*each, marks=pytest.mark.slow if number % 120 else ()) for number, each in enumerate(TABLED)],
    ids=[f"{lab}-{mistake.name}" for lab, mistake in TABLED],
)
def test_a_mistake_is_noticed_and_its_story_rests_on_its_trace(lab, mistake, tmp_path, snapshot):
    first, *others = expected_tests(COURSE, lab, mistake)
    plant(mistake, reference_of(lab), tmp_path)
    with SimWorker() as worker:
        header = header_of_simulation(first, 1, "", None)
        outcome = first_failure(worker, first, tmp_path, folder=str(tmp_path), header=header)
        for item in others:
            first_failure(worker, item, tmp_path, failed_twice=False)
    if lab in ("lab1", "lab2", "lab3") and outcome.finding.symptom in ("wrong", "hang"):
        assert re.match(r"Rule [A-Z]\d+", first.rules_for(outcome.finding)[0])
    place = tmp_path / str(outcome.seed)
    if not (place / events.FILE).exists():
        pytest.skip("a run that never ends, or that cannot be simulated, has no trace")
    save_artifacts(first, outcome, place)
    story = check_story(*events.read(place / events.FILE))
    if not depends_on_addresses(mistake):
        assert story == snapshot


def test_all_mistakes_fit_the_reference_and_name_existing_tests():
    for lab, mistake in TABLED:
        for file, text in changed_files(mistake, reference_of(lab)).items():
            compile(text, f"{file} ({mistake.name})", "exec")
        assert expected_tests(COURSE, lab, mistake), mistake.name
