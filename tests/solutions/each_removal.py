"""Check in the sandbox that each removal costs points. This is too slow for CI.

.venv/bin/pytest tests/solutions/each_removal.py -n 3
"""

import pytest

from tests.solutions.removals import WRONG
from tests.solutions.unseen import failed_test, write_submission

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("name", WRONG)
def test_a_removal_fails_its_test_in_the_sandbox(name, tmp_path):
    removal = WRONG[name]
    submission = write_submission(removal.design, removal.mistake, tmp_path)
    given = ["--reference", "lab2"] if name.startswith("lab3") else []
    assert failed_test(submission, removal.caught_by, "--sandbox", "--no-trace", *given) == removal.caught_by
