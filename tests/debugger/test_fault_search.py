"""The search for a simpler run is limited by work, and calls a fault needed only if the test has passed without it."""

import pytest

from labs.cluster.choices import Choice, Choices
from labs.cluster.outcome import Outcome
from labs.debugger.fault_descriptions import random_faults
from labs.debugger.fault_search import MAX_RUN_BUDGET_FRACTION, WORK_BUDGET, FaultSearch
from labs.scoring.results import Failure
from labs.simulation.job import SimJob
from labs.traces.events import Event, RandomFault
from labs.traces.findings import Finding

WRONG = Finding("AssertionError", "test.py:7", symptom="wrong")
HANG = Finding("NotInTime", "test.py:8", symptom="hang")
UNHARMED, LOST, REPLY_LOST = [[0.0], False, 0.0], [[], False, 0.0], [[0.0], True, 0.0]
DELAYS = [Choice("delay of a > b", number, number / 100, 0.01, 0.0002) for number in range(300)]
LOSSES = [Choice("fate of a > b", number, number / 10, LOST, UNHARMED) for number in range(30)]


def searched(finding_of, steps=100, original_steps=100):
    """Search in an imitated test whose runs take `steps`. Return the search, and the steps of each run."""
    runs = []

    class Worker:
        def run(self, job):
            choices = [*DELAYS, *LOSSES] if job.schedule is None else job.schedule
            runs.append(min(steps, job.max_steps))
            if steps > job.max_steps:
                return [Outcome(1, "error").with_sim(steps=job.max_steps)]
            finding = finding_of(choices)
            status = "failed" if finding else "passed"
            return [Outcome(1, status, finding=finding or Finding()).with_sim(choices=choices, steps=steps)]

    failure = Failure("", 1, "", "", finding=WRONG, steps=original_steps)
    search = FaultSearch(Worker(), SimJob("", seeds=[1], record_choices=True), failure, lambda text: None)
    search.run()
    return search, runs


def test_a_run_that_fails_without_any_choices_is_the_simplest():
    search, runs = searched(lambda choices: WRONG)
    assert (search.best.sim.choices, search.needed, len(runs)) == ([], [], 1)


def test_one_fault_is_found_in_a_few_runs():
    search, runs = searched(lambda choices: LOSSES[11] in choices and WRONG)
    assert search.best.sim.choices == search.needed == [LOSSES[11]]
    assert len(runs) <= 10


def test_each_needed_fault_and_delay_is_found():
    needed = [LOSSES[20], LOSSES[3], DELAYS[177]]
    search, _ = searched(lambda choices: all(choice in choices for choice in needed) and WRONG)
    assert (search.needed, len(search.best.sim.choices)) == (needed, 3)


def test_another_kind_of_failure_is_neither_a_simpler_run_nor_a_pass():
    search, _ = searched(lambda choices: WRONG if LOSSES[11] in choices else HANG)
    assert (search.best.sim.choices, search.needed) == ([LOSSES[11]], [])


def test_a_fault_is_left_out_even_if_another_check_then_notices_the_wrong_answer():
    elsewhere = Finding("AssertionError", "test.py:9", symptom="wrong")
    search, _ = searched(lambda choices: LOSSES[11] in choices and (WRONG if LOSSES[20] in choices else elsewhere))
    assert (search.best.sim.choices, search.best.finding) == ([LOSSES[11]], elsewhere)


def test_there_is_no_simplest_run_if_the_failure_does_not_repeat():
    assert searched(lambda choices: None)[0].best is None


@pytest.mark.parametrize("steps", [WORK_BUDGET // 20, WORK_BUDGET // 4, 100 * WORK_BUDGET])
def test_the_work_is_limited_however_long_the_runs_are(steps):
    _, runs = searched(lambda choices: len(choices) > 320 and WRONG, steps)
    assert sum(runs) <= (1 + MAX_RUN_BUDGET_FRACTION) * WORK_BUDGET


def test_a_very_long_run_is_not_repeated():
    search, runs = searched(lambda choices: WRONG, original_steps=WORK_BUDGET)
    assert (search.best, runs) == (None, [])


def test_a_fault_follows_its_method_only_during_a_search():
    def fates(choices, *methods):
        return [choices.choose_for_message("fate of a > b", LOST, UNHARMED, each, "request", 0) for each in methods]

    original = Choices(None, float)
    fates(original, "Ping", "Transfer")
    schedule = original.made[1:]
    assert fates(Choices(schedule, float, by_method=True), "Transfer", "Ping") == [LOST, UNHARMED]
    assert fates(Choices(schedule, float), "Transfer", "Ping") == [UNHARMED, LOST]


def test_a_reply_is_lost_when_it_is_sent_and_only_if_it_is_sent():
    choices = [
        Choice("fate of a > b", n, 1.0, REPLY_LOST, UNHARMED, method="Put", call=n, occurrence=n) for n in (7, 8)
    ]
    faults = random_faults(choices, choices[1:], [Event(1.5, "reply", "a", "b", 8)])
    assert faults == [RandomFault(1.5, "the reply to Put from a to b is lost", 8, is_needed=True)]


def test_steps_impossible_faults_and_many_untested_delays_are_not_described():
    choices = [*DELAYS, Choice("ck-1", 0, 1.0, ["get"], []), Choice("attack", 0, 1.0, ["kill", 0.1, "a"], [])]
    (fault,) = random_faults(choices, [DELAYS[5]], [])
    assert (fault.time, fault.is_needed) == (0.05, True)


@pytest.mark.parametrize(
    ("of", "value", "text"),
    [
        ("storm", ["partition", ["a", "b"], [], ["c"]], "the network splits into a, b | c"),
        ("storm", ["weather", {"delay": 0.01}], "the network becomes unreliable, and delays each request by 10.0 ms"),
        ("storm", ["pause", "a", 0.3], "a is paused"),
        ("attack", ["pause", 0.3, "a"], "a is paused"),
        ("attack", ["cut", 0.3, "", "b"], "every link to b is cut"),
        ("disk of a, sync", 0.002, "a sync of the disk of a takes 2.0 ms"),
        ("disk of a, unsynced change", ["lost"], "the disk of a loses a change that was not synced"),
        ("lock of a in Ping", 0.002, "a comes 2.0 ms late to the Lock at server.go:7"),
    ],
)
def test_a_fault_is_a_plain_clause(of, value, text):
    (fault,) = random_faults([Choice(of, 0, 1.0, value, [], "server.go:7")], [], [Event(1.0, "pause", "a")])
    assert fault.text == text
