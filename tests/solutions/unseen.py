"""Count how many mistakes of `unseen_mistakes` lose points in one sandboxed run, and how many in the tests of 2015.

.venv/bin/python -m tests.solutions.unseen --set sixth --search

Each mistake runs against its own suite, and then against the later suites of its lab, until a test fails. The tests of
2015 come first. A mistake on which an added test was tuned gets only those, and no search.

With `--search`, it also counts the mistakes that `lab test LAB --world sim --for 2m` finds.
"""

import argparse
import json
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.catalogue.selection import select
from labs.course import inherited_course
from labs.course.mistakes import plant
from labs.support.paths import root
from tests.solutions.sources import assemble
from tests.solutions.unseen_mistakes import SETS, TUNED_ON, mistakes_of


def package_of(solution, folder):
    """Return the package of the solution with this name. It may be a copy in `folder`."""
    (source,) = [*root().glob(f"tests/solutions/{solution}"), *root().glob(f"examples/{solution}")]
    (package,) = assemble(source, folder).glob("lab?_*")
    return package


def write_submission(solution, mistake, folder):
    """Write the solution with this mistake into `folder`, and return the submission's folder."""
    plant(mistake, package_of(solution, folder / "original"), folder / "submission")
    return folder / "submission"


def failed_test(submission, *words):
    """Run `lab test`, and return a test that has failed as `SUITE::TEST`, or None."""
    with TemporaryDirectory() as out:
        command = [sys.executable, "-m", "labs", "test", *words, "--submission", submission, "--out", out]
        done = subprocess.run(command, capture_output=True, text=True)
        results = json.loads(Path(out, "result.json").read_text())["tests"] if done.returncode == 1 else []
    for test in results:
        if test["status"] == "failed" and test["cause"] != "not loaded":
            return f"{test['suite']}::{test['id'].rpartition('::')[2].partition('[')[0]}"
    if done.returncode != 0:
        sys.exit(f"There is no verdict:\n{done.stdout}{done.stderr}")
    return None


def first_failure(own, submission, original, suspect=None):
    """Return a test of the suite `own` or a later one that takes points, or None. The test `suspect` runs first.

    `original` chooses between the tests of 2015 and the added ones.
    """
    course = inherited_course()
    suites = [suite.name for suite in course.known[own.lab].suites]
    tests = [test for test in select(course, suites[suites.index(own.name) :]) if test.grade.is_original == original]
    options = ["--sandbox", "-x", "--no-trace", *(["--reference", "lab2"] if own.lab == "lab3" else [])]
    batches = [[test.key for test in tests if test.key == suspect]]
    batches += [[test.key for test in tests if test.suite.name == suite and test.key != suspect] for suite in suites]
    for batch in filter(None, batches):
        if failure := failed_test(submission, *batch, *options):
            return failure
    return None


def measure(solution, mistake, options):
    """Return the test that has failed in each measurement, or None."""
    (suite,) = inherited_course().find_suites(mistake.suite)
    is_untuned = mistake.name not in TUNED_ON
    with TemporaryDirectory() as folder:
        submission = write_submission(solution, mistake, Path(folder))
        failures = {"the tests of 2015": first_failure(suite, submission, original=True)}
        found = None
        if options.search:
            found = failed_test(submission, suite.lab, "--world", "sim", "--for", "2m") if is_untuned else None
            failures["the search"] = found
        if not options.original:
            failures["all tests"] = failures["the tests of 2015"]
            if is_untuned and not failures["all tests"]:
                failures["all tests"] = first_failure(suite, submission, original=False, suspect=found)
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--original", action="store_true", help="only the tests of 2015")
    parser.add_argument("--set", choices=SETS, help="only this set of mistakes")
    parser.add_argument("--search", action="store_true", help="also search for two minutes in the simulation")
    options = parser.parse_args()
    mistakes = mistakes_of([options.set] if options.set else SETS)
    noticed = defaultdict(list)
    for solution, mistake in mistakes:
        print(f"{mistake.name} ({mistake.student_bug}{', tuned on' if mistake.name in TUNED_ON else ''})", flush=True)
        for measurement, test in measure(solution, mistake, options).items():
            print(f"    {measurement}: {test or 'MISSED'}", flush=True)
            noticed[measurement] += [mistake.student_bug] if test else []
    for measurement, kinds in noticed.items():
        print(
            f"{measurement}: {len(kinds)} of {len(mistakes)} mistakes noticed, {kinds.count('subtle')} of them subtle"
        )


if __name__ == "__main__":
    main()
