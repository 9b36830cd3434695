"""`python -m tests.solutions.unseen`: count how many mistakes of `unseen_mistakes` lose points in one sandboxed run.

Each mistake runs against its own suite, and then against the later suites of its lab, until a test fails. A set of 24
takes about half an hour. Mistakes on which a test was tuned do not run, and count as missed. With `--original`
they do run, because the tests of 2015 are never tuned.
"""

import argparse
import json
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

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


def first_failure(mistake, submission, folder, original):
    """Return the title of a test that takes points, or None if all pass."""
    course = inherited_course()
    (own,) = course.find_suites(mistake.suite)
    suites = [suite.name for suite in course.known[own.lab].suites]
    for suite in suites[suites.index(own.name) :]:
        words = ["test", suite, "--sandbox", "-x", "--submission", submission, "--out", folder / suite]
        if original:
            if suite == "paxosrsm":  # the course had no such tests
                continue
            words.append("--original")
        if own.lab == "lab3":
            words += ["--reference", "lab2"]
        done = subprocess.run([sys.executable, "-m", "labs", *words], capture_output=True, text=True)
        results = json.loads((folder / suite / "result.json").read_text())["tests"] if done.returncode == 1 else []
        failed = [test for test in results if test["status"] == "failed" and test["cause"] != "not loaded"]
        if failed:
            return f"{suite}: {failed[0]['title']}"
        if done.returncode != 0:
            sys.exit(f"{mistake.name} got no verdict:\n{done.stdout}{done.stderr}")
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--original", action="store_true", help="only the tests of 2015")
    parser.add_argument("--set", choices=SETS, help="only this set of mistakes")
    options = parser.parse_args()
    mistakes = mistakes_of([options.set] if options.set else SETS)
    noticed = 0
    for solution, mistake in mistakes:
        if mistake.name in TUNED_ON and not options.original:
            print(f"{mistake.name}: counts as missed, because a test was tuned on it", flush=True)
            continue
        with TemporaryDirectory() as name:
            submission = write_submission(solution, mistake, Path(name))
            failure = first_failure(mistake, submission, Path(name), options.original)
        noticed += failure is not None
        print(f"{mistake.name} ({mistake.student_bug}): {failure or 'KEEPS ITS POINTS'}", flush=True)
    print(f"{noticed} of {len(mistakes)} mistakes lose points")


if __name__ == "__main__":
    main()
