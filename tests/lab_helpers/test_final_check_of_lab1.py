"""The checks of lab 1 excuse a service that stops, or a view without a primary, only where the rules do."""

import pytest

from labs.catalogue.selection import select_one
from labs.course import ENVIRONMENT_VARIABLE
from labs.course.mistakes import Edit, Mistake
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from tests.solutions.unseen import package_of
from tests.stages.solutions import course_of

pytestmark = pytest.mark.slow

IGNORES_RESTARTS = "restarted = self.heard[primary].viewnum == 0", "restarted = False"
RECRUITS_NO_SECOND_BACKUP = "if successor != backup:", "if successor != backup and (backup or self.view.viewnum == 1):"
ANNOUNCES_THE_RESTART = 'self._begin(primary, "")'


def run_with(change, test, folder, course, **job):
    """Simulate a test on a correct design whose view service has these old and new lines."""
    mistake = Mistake("", "", "", (Edit("viewservice/server.py", *change),), ())
    with trial(mistake, package_of("lab1_unseen", folder), Options(course=course, world="sim")) as solution:
        (run,) = solution.run(select_one(course, test), [1], digests=False, **job)
    return run


@pytest.mark.parametrize(
    ("change", "program", "status"),
    [
        (IGNORES_RESTARTS, "start:2/wait:0.3/restart:primary", "failed"),
        (IGNORES_RESTARTS, "start:1/fault:cut:primary:vs:all/add/restart:primary", "passed"),
        (RECRUITS_NO_SECOND_BACKUP, "start:2/restart:primary/wait:1.2/kill:primary/wait:1.2", "failed"),
    ],
    ids=["the backup has the data", "the view is not acknowledged", "the primary has the data again"],
)
def test_a_service_whose_primary_has_restarted_goes_on_if_the_rules_say_so(change, program, status, tmp_path):
    assert run_with(change, "pbservice::test_generated", tmp_path, course_of(), episode=program).status == status


@pytest.mark.parametrize(
    ("step", "status", "message"),
    [(0, "failed", "view 1 changed its primary"), (1, "passed", ""), (2, "failed", "without gaps")],
)
@pytest.mark.parametrize("edition", ["mit2015", "eecs491"])
def test_a_view_without_a_primary_needs_the_next_number(edition, step, status, message, tmp_path, monkeypatch):
    course = course_of(edition)
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    change = ANNOUNCES_THE_RESTART, f'self.view, self.acknowledged = View(1 + {step}, "", ""), False'
    run = run_with(change, "viewservice::test_short_orders", tmp_path, course)
    assert run.status == status
    assert message in run.message
