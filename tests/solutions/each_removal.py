"""Check in the sandbox that each removal costs points. This is too slow for CI.

.venv/bin/pytest tests/solutions/each_removal.py -n 3
"""

import pytest

from tests.solutions.removals import WRONG
from tests.solutions.unseen import failed_test, write_submission

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("removal", WRONG.values(), ids=WRONG)
def test_a_removal_fails_its_test_in_the_sandbox(removal, tmp_path):
    submission = write_submission(removal.design, removal.mistake, tmp_path)
    given = ["--reference", "lab2"] if (submission / "lab3_shardkv").exists() else []
    assert failed_test(submission, removal.caught_by, "--sandbox", "--no-trace", *given) == removal.caught_by
