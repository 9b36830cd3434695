"""Test the pure functions between the runs of a test and its result: retries, the fold, and the failure."""

from pathlib import Path

import pytest

from labs.catalogue.selection import select
from labs.cluster.cluster import Situation
from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.machine.blame import Excuse
from labs.runner import retries
from labs.runner.attempts import attempt_of
from labs.runner.failures import failure_of
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import cases_of

STATUSES = {"p": "passed", "f": "failed", "e": "error", "?": "inconclusive"}


def outcomes(letters, world="sim"):
    """Return an outcome for each letter of `STATUSES`, with the seeds 1, 2, and so on."""
    return [Outcome(seed, STATUSES[each], f"run {seed}", world=world) for seed, each in enumerate(letters, 1)]


def case_in(world):
    options = Options(course=inherited_course(), world=world)
    (case,) = cases_of(options, select(options.course, ["viewservice::test_first_primary"]), Path("run"))
    return case, options


@pytest.mark.parametrize(
    ("tries", "expected"),
    [
        ("p", ("passed", 0)),
        ("f", ("failed", 0)),
        ("?", None),
        ("?f", ("failed", 1)),
        ("?pppp", None),
        ("?ppppp", ("passed", 1)),
        ("?pppp?pppp", None),
        ("?p?p?", ("inconclusive", 2)),
    ],
)
def test_after_a_failure_on_a_busy_machine_one_pass_is_not_enough(tries, expected):
    outcome = retries.conclusion(outcomes(tries, "process"))
    assert (outcome and (outcome.status, outcome.starved)) == expected


@pytest.mark.parametrize(
    ("tries", "expected", "is_alone"),
    [
        ("z", None, False),
        ("zp", ("passed", 0), True),
        ("zzf", ("failed", 0), True),
        ("zzz", ("inconclusive", 0), False),
        ("z?", None, True),
        ("?ppzpp", None, True),
        ("?ppzppp", ("passed", 1), True),
        ("z?z?z", ("inconclusive", 2), True),
    ],
)
def test_an_interrupted_try_is_replaced_and_is_no_pass(tries, expected, is_alone):
    """z stands for a try during which the machine slept."""
    asleep = Excuse("interrupted", "the machine went to sleep")
    runs = outcomes(tries.replace("z", "f"), "process")
    runs = [retries.excused(run, asleep if letter == "z" else None) for letter, run in zip(tries, runs, strict=True)]
    outcome = retries.conclusion(runs)
    assert (outcome and (outcome.status, outcome.starved)) == expected
    assert retries.must_run_alone(runs) == is_alone


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.parametrize(
    ("runs", "status", "shown_seed", "failed_seeds"),
    [
        ("pp", "passed", None, []),
        ("p?", "inconclusive", 2, []),
        ("?fpf", "failed", 2, [2, 4]),
        ("fe", "error", 2, [1, 2]),
    ],
)
def test_the_first_of_the_worst_outcomes_decides(world, runs, status, shown_seed, failed_seeds):
    attempt = attempt_of(*case_in(world), outcomes(runs, world))
    assert (attempt.status, attempt.failed_seeds) == (status, failed_seeds)
    assert (attempt.runs, attempt.undecided) == (len(runs), runs.count("?"))
    assert (attempt.failure and attempt.failure.seed) == shown_seed


@pytest.mark.parametrize(("happened", "status"), [([0], "passed"), ([0, 1], "passed"), ([0, 0], "failed")])
def test_a_situation_must_happen_in_one_of_enough_seeds(happened, status):
    runs = [
        Outcome(seed, "passed").with_sim(marks={"a retry": Situation(happened=bool(each), seeds=2)})
        for seed, each in enumerate(happened, 1)
    ]
    assert attempt_of(*case_in("sim"), runs).status == status


@pytest.mark.parametrize("world", ["sim", "process"])
def test_the_texts_of_a_failure_stay_short_if_they_have_to_be_escaped(world):
    text = "\u202a" * 20_000
    logs = {f"kv-{number}": text for number in range(30)}
    failure = failure_of(case_in(world)[0].item, Outcome(1, "failed", text, world=world, stuck=text, logs=logs))
    assert "\u202a" not in failure.text()
    assert len(failure.text()) < 51_000
