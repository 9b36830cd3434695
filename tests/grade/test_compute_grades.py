"""Grades and missing runs, computed from facts."""

import msgspec
import pytest
from msgspec.structs import replace

from labs.course import read_course
from labs.grade.ledger import compute_grades, finality
from labs.grade.ledger import grades as shapes
from labs.grade.ledger.compute_grades import GradingStage, Ledger
from labs.grade.ledger.facts import (
    Adjustment,
    Corrected,
    GradingSettings,
    HandedIn,
    JournalHeader,
    Regraded,
    Work,
    WorkResults,
)
from labs.grade.ledger.facts import Tested as Ran  # pytest would take this name for a class of tests
from labs.grade.ledger.grades import Correction, Grade
from labs.grade.upgrade import open_journal
from labs.scoring.results import Attempt, result_with_status
from labs.support import jsonlines

WORK = Work("x", "x", "x", "class/x", "digest")
HIDDEN = "/staff/test_hidden.py::test_h"


def blank(name, points=2, essential=False):
    return Attempt(name, name, "A", "s", "lab", "process", points, essential=essential)


def entry(name, points, ran=True, status=None):
    """Make the result of a test that is worth two points."""
    result = result_with_status(blank(name), status or ("passed" if points else "failed" if ran else "skipped"))
    return shapes.TestGrade(**msgspec.structs.asdict(result) | {"points": points, "seconds": 1.0}, part="A", ran=ran)


def grade(*tests, outcome="graded", note=""):
    """Make a grade with these tests."""
    names = {"id": "x", "name": "x", "folder": "x", "source": "class/x"}
    total = sum(test.points for test in tests)
    return Grade(
        **names, outcome=outcome, note=note, points=total, max_points=2 * len(tests), seconds=5.0, tests=[*tests]
    )


def header(*tests):
    catalogue = [blank(test) if isinstance(test, str) else test for test in tests]
    return JournalHeader(GradingSettings((), None, False, "all", 1.0), catalogue, 0.0)


def results(*tests, outcome="graded", repeated=False):
    note = "" if outcome == "graded" else "out of time"
    return WorkResults(outcome, note, [*tests], 5.0, repeated=repeated, digest=WORK.digest)


def ran(*tests, **options):
    return Ran(["x"], results(*tests, **options), 0.0)


def again(*tests, best=False, **options):
    return Regraded({"x": results(*tests, **options)}, 0.0, best=best)


def ledger(tests, *facts):
    return Ledger().after(header(*tests), HandedIn([WORK], 0.0), *facts)


def graded(tests, *facts):
    return compute_grades.grade(ledger(tests, *facts), "x")


def final(facts):
    return finality.grades(facts, 0.0)["x"]


def points(came):
    """For each test, return its points and its previous points."""
    return [(test.points, test.before) for test in came.tests]


def due(facts):
    return {
        stage: [test.test for run in compute_grades.pending_runs(facts, stage) for test in run.tests]
        for stage in GradingStage
    }


def test_there_is_no_grade_until_all_stages_have_run():
    facts = ledger(["a", HIDDEN])
    assert due(facts) == {GradingStage.PUBLIC: ["a"], GradingStage.HIDDEN: [HIDDEN], GradingStage.UNCLEAR: []}
    facts.note(ran(entry("a", 2)))
    assert (
        compute_grades.grades(facts),
        due(facts)[GradingStage.PUBLIC],
        compute_grades.pending_runs(facts, GradingStage.HIDDEN)[0].spent,
    ) == ({}, [], 5.0)
    facts.note(ran(entry(HIDDEN, 2)))
    assert (compute_grades.grade(facts, "x").total, compute_grades.grade(facts, "x").seconds) == (4, 10.0)
    assert not any(due(facts).values())


def test_hidden_tests_do_not_run_after_a_timeout_and_all_run_again_after_a_failure_of_the_harness():
    facts = ledger(["a", HIDDEN], ran(entry("a", 2), outcome="timed out"))
    assert (any(due(facts).values()), compute_grades.grade(facts, "x").total) == (False, 2)
    facts = ledger(["a", HIDDEN], ran(entry("a", 2)), ran(entry(HIDDEN, 0, ran=False), outcome="broken"))
    assert (due(facts)[GradingStage.PUBLIC], final(facts).points) == (["a"], None)


def test_a_timeout_before_an_essential_test_gains_nothing():
    tests = [blank("a", 8), blank("b", essential=True)]
    finishes = graded(tests, ran(entry("a", 2), entry("b", 0)))
    hangs = graded(tests, ran(entry("a", 2), entry("b", 0, ran=False), outcome="timed out"))
    assert hangs.total == finishes.total == 5
    assert 'the essential test "b" did not run' in replace(hangs, points=5).remarks


def test_a_test_without_a_verdict_gets_one_second_chance_which_is_no_regrade():
    first = ran(entry("a", 0, status="inconclusive"), entry("b", 2))
    (run,) = compute_grades.pending_runs(ledger("ab", first), GradingStage.UNCLEAR)
    assert ([test.test for test in run.tests], run.needs_repeated_passes) == (["a"], True)
    came = graded("ab", first, ran(entry("a", 2), repeated=True))
    assert (points(came), came.before, came.seconds) == ([(2, None), (2, None)], None, 10.0)
    facts = ledger("ab", first, ran(entry("a", 0, ran=False), outcome="timed out", repeated=True))
    assert (final(facts).outcome, final(facts).points) == ("graded", None)
    assert not any(due(facts).values())


def test_the_new_result_counts_or_with_best_the_better_one():
    old, new = ran(entry("a", 2), entry("b", 0), entry("c", 2)), (entry("a", 0), entry("b", 2))
    came = graded("abc", old, again(*new))
    assert (points(came), came.before, came.total, came.max_points) == ([(0, 2), (2, 0), (2, None)], 4, 4, 6)
    assert points(graded("abc", old, again(*new, best=True))) == [(2, 2), (2, 0), (2, None)]


def of_version(version, *tests):
    return [replace(test, version=version) for test in tests]


@pytest.mark.parametrize("outcome", ["timed out", "broken", "refused"])
def test_wasting_time_does_not_keep_the_points_of_a_test_that_has_changed(outcome):
    old = ran(*of_version("1", entry("a", 2), entry("b", 2), entry("c", 2)))
    new = of_version("2", entry("a", 0), entry("b", 0, ran=False))
    came = final(ledger("abc", old, again(*new, outcome=outcome)))
    assert (points(came), came.outcome, came.points) == ([(0, 2), (0, 2), (2, None)], outcome, None)
    assert graded("abc", old, again(*new, outcome=outcome, best=True)).total == 6


@pytest.mark.parametrize("old_version", ["1", ""])
@pytest.mark.parametrize(
    ("result", "outcome"),
    [
        (entry("b", 0, ran=False), "timed out"),
        (entry("b", 0, ran=False), "broken"),
        (entry("b", 0, status="inconclusive"), "graded"),
        (entry("b", 0, status="error"), "graded"),
    ],
)
def test_a_run_without_a_verdict_never_replaces_one_for_the_same_files_and_test(result, outcome, old_version):
    old = ran(*of_version(old_version, entry("a", 2), entry("b", 2)))
    regrade = again(*of_version("1", entry("a", 0), result), outcome=outcome)
    came = final(ledger("ab", old, regrade))
    assert (came.points, came.outcome) == (2, "graded")
    edited = replace(regrade, results={"x": replace(regrade.results["x"], digest="edited by staff")})
    assert final(ledger("ab", old, edited)).points is None
    assert graded("ab", old, replace(regrade, replaces_verdicts=True)).total == 0, "old journals keep their grades"


def test_files_that_come_back_keep_their_verdicts_if_the_new_run_has_none():
    other = HandedIn([replace(WORK, digest="other")], 0.0)
    timeout = ran(entry("a", 0, ran=False), outcome="timed out")
    assert final(ledger("a", ran(entry("a", 2)), other, timeout)).points is None
    assert final(ledger("a", ran(entry("a", 2)), other, timeout, HandedIn([WORK], 0.0), timeout)).points == 2


def test_a_timeout_is_forgotten_once_all_tests_have_run():
    old = ran(entry("a", 2), entry("b", 0, ran=False), outcome="timed out")
    came = graded("ab", old, again(entry("b", 2)))
    assert (came.outcome, came.note, points(came)) == ("graded", "", [(2, None), (2, 0)])
    assert graded("ab", old, again(entry("a", 2))).outcome == "timed out"


def test_a_correction_keeps_its_share_and_outlives_the_work():
    facts = ledger([blank("a", 100)], ran(entry("a", 2)), Corrected([Adjustment("x", "late", -10, 100)], 0.0))
    facts.note(Regraded({}, 0.0, header(blank("a", 10))))
    assert (compute_grades.grade(facts, "x").total, compute_grades.grade(facts, "x").remarks) == (
        9,
        "corrected by -1 point: late",
    )
    facts.note(HandedIn([replace(WORK, digest="new", late=True)], 0.0))
    assert compute_grades.grade(facts, "x") is None
    came = compute_grades.grade(facts.after(ran(entry("a", 2)), again(entry("a", 2))), "x")
    assert (came.total, came.remarks) == (9, "handed in late; corrected by -1 point: late")


def with_whole_grades(folder, first_line, *grades):
    jsonlines.write(folder / "journal.jsonl", [first_line, *({"event": "graded", "grade": each} for each in grades)])
    return open_journal(read_course(""), folder).ledger


def test_a_stored_grade_of_a_release_is_computed_again_as_it_was(tmp_path):
    old = replace(grade(entry("a", 2), entry("b", 0)), digest="d", note="slow; a link", remark="a link", team="red")
    old = replace(old, corrections=[Correction(-0.5, "late")], points=1.5, before=2, version="v", late=True)
    facts = with_whole_grades(tmp_path, header("a", "b"), old)
    assert (replace(final(facts), hand_ins=[]), any(due(facts).values())) == (old, False)


def test_files_that_staff_corrected_in_a_release_still_belong_to_the_same_work(tmp_path):
    first = replace(grade(entry("a", 0)), digest="handed in")
    second = replace(grade(replace(entry("a", 2), before=0)), digest="corrected", before=0)
    came = compute_grades.grade(with_whole_grades(tmp_path, header("a"), first, second), "x")
    assert (came.digest, came.total) == ("handed in", 2)


def test_students_do_not_see_the_output_of_a_broken_harness():
    """It may contain the messages of hidden tests."""
    came = graded(["a", HIDDEN], Ran(["x"], WorkResults("broken", "the secret reason", []), 0.0))
    assert b"secret" not in msgspec.json.encode(came.for_student())
    assert grade(outcome="timed out", note="after 60 s").for_student().remarks == "after 60 s"


def test_students_do_not_see_how_long_a_hidden_test_took():
    """A server could tell them something about the test by waiting."""
    (seen,) = grade(entry(HIDDEN, 0)).for_student().tests
    assert seen.seconds == 0.0
