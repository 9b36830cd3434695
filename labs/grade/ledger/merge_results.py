"""Combine the results of several runs on the same work. This module has no clock and no IO."""

from msgspec.structs import replace

from labs.grade.ledger.facts import WorkResults
from labs.grade.ledger.grades import Grade, TestGrade, join_notes


def with_earlier_verdicts(new: WorkResults, earlier: WorkResults) -> WorkResults:
    """Return `new`, in which each test without a verdict has its earlier verdict for the same files and test.

    So a busy machine or a short time limit takes no points away. After a test or the files have changed, the earlier
    verdict says nothing, and the grade is pending instead.
    """
    verdicts = {test.id: test for test in earlier.tests if test.has_verdict}
    tests = []
    for test in new.tests:
        old = verdicts.get(test.id)
        if old and not test.has_verdict and _is_same_trial(old, earlier.digest, test, new.digest):
            test = old
        tests.append(test)
    if tests != new.tests and all(test.ran for test in tests):
        return replace(new, outcome="graded", note=earlier.note if earlier.outcome == "graded" else "", tests=tests)
    return replace(new, tests=tests)


def _is_same_trial(old: TestGrade, old_files: str, new: TestGrade, new_files: str) -> bool:
    """Whether two results are from the same files and, as far as that was recorded, the same version of the test."""
    files = old.setup.digest if old.setup else old_files  # a regrade of other tests may have had other files
    return new_files.startswith(files) and old.version in ("", new.version)


def continued(old: WorkResults | None, new: WorkResults) -> WorkResults:
    """Return the results of an earlier stage together with those of a later one."""
    if old is None:
        return new
    seconds = round(old.seconds + new.seconds, 3)
    version = _versions(old, new)
    if new.repeated:  # if the second run ends early, its unfinished tests keep their first results
        ran = {test.id: test for test in new.tests if test.ran}
        tests = [ran.get(test.id, test) for test in old.tests]
        return replace(old, tests=tests, seconds=seconds, version=version, repeated=True)
    note = new.note
    if new.outcome == "graded":
        parts = f"{old.note}; {new.note}".split("; ")
        note = join_notes(*dict.fromkeys(parts))  # each part once
    layers = list(dict.fromkeys(old.missing_layers + new.missing_layers))
    return WorkResults(
        new.outcome, note, [*old.tests, *new.tests], seconds, old.began, new.slot, version, layers, digest=new.digest
    )


def regraded(old: WorkResults, new: WorkResults, best: bool, old_grade: Grade) -> WorkResults:
    """Return the old results, with the new ones of the tests that were chosen. Both must be on the same scale.

    With `best`, each test keeps the better of its two results.
    """
    unfinished_tests_count = new.outcome != "graded" and not best
    new_tests = {test.id: test for test in new.tests if test.ran or unfinished_tests_count}
    points_before = {test.id: test.points for test in old_grade.tests}
    tests = []
    for old_test in old.tests:
        new_test = new_tests.get(old_test.id)
        if new_test is None:
            tests.append(replace(old_test, before=None))
        else:
            kept = old_test if best and old_test.points > new_test.points else new_test
            before = points_before.get(old_test.id)
            tests.append(replace(kept, before=before, suite_version=new_test.suite_version, version=new_test.version))
    chosen_ids = {test.id for test in new.tests}
    covers_all_unrun_tests = all(test.ran or test.id in chosen_ids for test in tests)
    outcome_from = new if new.outcome != "graded" or covers_all_unrun_tests else old
    version = new.version if all(test.id in chosen_ids for test in tests) else _versions(old, new)
    return replace(
        new, outcome=outcome_from.outcome, note=outcome_from.note, tests=tests, version=version, repeated=True
    )


def _versions(old: WorkResults, new: WorkResults) -> str:
    """Return the versions of both results, each once, separated by spaces."""
    return " ".join(dict.fromkeys(f"{old.version} {new.version}".split()))
