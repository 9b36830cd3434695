"""`python -m tests.solutions.unseen`: count how many mistakes of `unseen_mistakes` lose points in one sandboxed run.

Each mistake runs against its own suite, and then against the later suites of its lab, until a test fails. A set of 24
takes about half an hour. Mistakes on which a test was tuned do not run, and count as missed. With `--original`
they do run, because the tests of 2015 are never tuned.

With `--search`, it also counts the mistakes that `lab test LAB --world sim --for 2m` finds.
"""

import argparse
import json
import subprocess
import sys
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


def first_failure(own, submission, original, suspect):
    """Return a test of the suite `own` or a later one that takes points, or None. The test `suspect` runs first."""
    course = inherited_course()
    suites = [suite.name for suite in course.known[own.lab].suites]
    tests = select(course, suites[suites.index(own.name) :], original=original)
    options = ["--sandbox", "-x", "--no-trace", *(["--reference", "lab2"] if own.lab == "lab3" else [])]
    batches = [[test.key for test in tests if test.key == suspect]]
    batches += [[test.key for test in tests if test.suite.name == suite and test.key != suspect] for suite in suites]
    for batch in filter(None, batches):
        if failure := failed_test(submission, *batch, *options):
            return failure
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--original", action="store_true", help="only the tests of 2015")
    parser.add_argument("--set", choices=SETS, help="only this set of mistakes")
    parser.add_argument("--search", action="store_true", help="first search for two minutes in the simulation")
    options = parser.parse_args()
    mistakes = mistakes_of([options.set] if options.set else SETS)
    noticed = searched = 0
    for solution, mistake in mistakes:
        if mistake.name in TUNED_ON and not options.original:
            print(f"{mistake.name}: counts as missed, because a test was tuned on it", flush=True)
            continue
        with TemporaryDirectory() as name:
            submission = write_submission(solution, mistake, Path(name))
            (suite,) = inherited_course().find_suites(mistake.suite)
            found = failed_test(submission, suite.lab, "--world", "sim", "--for", "2m") if options.search else None
            failure = first_failure(suite, submission, options.original, found)
        searched += found is not None
        noticed += failure is not None
        print(f"{mistake.name} ({mistake.student_bug}): {failure or 'KEEPS ITS POINTS'}", flush=True)
        if options.search:
            print(f"    search: {found or 'NOTHING FOUND'}", flush=True)
    print(f"{noticed} of {len(mistakes)} mistakes lose points")
    if options.search:
        print(f"the search finds {searched}")


if __name__ == "__main__":
    main()
