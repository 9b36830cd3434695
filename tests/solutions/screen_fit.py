"""Count the tabled mistakes whose message and whole story fit a terminal: `python -m tests.solutions.screen_fit [N]`.

Each mistake is planted, and `lab test` simulates the first test that must notice it, in 80 columns and 24 rows. Nothing
has run before, so the screen also has its lines about lower services. With N, only a seeded sample of that size runs.
"""

import random
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.course.mistakes import plant
from labs.mistakes.detection_rates import expected_tests
from labs.scoring.failure_headlines import without_traceback
from labs.scoring.results import ATTEMPTS_FILE, read_attempts
from labs.support.paths import display_path, root, runs_folder
from tests.solutions.test_tabled_mistakes import COURSE, TABLED, reference_of
from tests.terminal import last_screen


def without_spaces(text):
    return "".join(text.split())


def is_visible(lab, mistake):
    test = expected_tests(COURSE, lab, mistake)[0]
    runs_folder().mkdir(exist_ok=True)
    with TemporaryDirectory(prefix="", dir=runs_folder()) as folder:
        plant(mistake, reference_of(lab), Path(folder))
        screen = last_screen(
            root(), "test", test.key, "--world=sim", "--seeds=50", "--submission", display_path(folder)
        )
    (attempt,) = read_attempts(runs_folder() / "latest" / ATTEMPTS_FILE)
    message = without_traceback(attempt.failure.message).replace(f"{root()}/", "")
    parts = message, "".join(attempt.failure.story)
    return all(without_spaces(part) in without_spaces(screen.replace(f"{root()}/", "")) for part in parts)


if __name__ == "__main__":
    chosen = random.Random(1).sample(TABLED, int(sys.argv[1])) if sys.argv[1:] else TABLED
    visible = 0
    for lab, mistake in chosen:
        fits = is_visible(lab, mistake)
        visible += fits
        print(f"{'visible' if fits else 'cut':8}{lab}: {mistake.name}", flush=True)
    print(f"{visible} of {len(chosen)} are visible")
