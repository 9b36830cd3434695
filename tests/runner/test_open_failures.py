"""A failure stays open until its run passes, and a run says what has changed.

The runner of the simulation and the record are real. Only the workers are not: a `Solution` says which runs fail.
"""

import re
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from labs.catalogue.selection import select
from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.runner import open_failures
from labs.runner.attempts import attempt_of
from labs.runner.built_programs import Program
from labs.runner.code_versions import CodeVersions
from labs.runner.in_simulation import SimRunner
from labs.runner.open_failures import Record, SimRun, failing_tests
from labs.runner.options import TestOptions as Options
from labs.runner.parametrization import Case
from labs.runner.run_events import ignore
from labs.runner.selected_tests import selected
from labs.screen.next_steps import NextSteps
from labs.traces.findings import Finding
from tests.commands import planted

COURSE = inherited_course()
TESTS = select(COURSE, ["pbservice"], search=True)
SWEEP = next(test for test in TESTS if test.grade.episodes)
GENERATED = next(test for test in TESTS if test.is_generated)
EPISODES = ["ck:pb-1:Put:reply:1:held:wait", "ck:pb-1:Put:request:1:held:wait"]
SEEDS_IN_TIME = 3


class Solution(NamedTuple):
    """A version of the code. A whole seed includes only the first of `EPISODES`."""

    failing: frozenset = frozenset()
    error: str = "KeyError"
    has_episodes: bool = True

    def outcome(self, seed, episode):
        for tried in [episode] if episode else ["", EPISODES[0]]:
            if (seed, tried) in self.failing and (self.has_episodes or not episode):
                return Outcome(seed, "failed", self.error, Finding(self.error), episode=tried, triggered=True)
        return Outcome(seed, "passed", real_seconds=1.0, triggered=self.has_episodes)


def failing(*runs, **more):
    return Solution(frozenset(SimRun(*run) if isinstance(run, tuple) else SimRun(run) for run in runs), **more)


class Student:
    """Edits a solution, and runs one test on it."""

    def __init__(self, folder, patch):
        self.folder = folder
        self.solution = Solution()
        self.simulated = []
        patch.setattr(open_failures, "runs_folder", lambda: folder)
        patch.setattr(CodeVersions, "of", lambda *_: str(hash(self.solution)))

    def test(self, solution=None, world="sim", test=SWEEP, fails=False, **chosen):
        """Return the status and the changes. `fails` decides a run in real processes."""
        self.solution = solution or self.solution
        options = Options(course=COURSE, world=world, **chosen)
        self.record = Record(options)
        self.simulated = []
        case = Case(test.for_episode(options.episode), world, options.seeds_from(), self.folder / "run")
        real_run = Outcome(1, "failed" if fails else "passed", "wrong", world="process")
        self.attempt = attempt_of(case, options, self._simulate(options, case) if world == "sim" else [real_run])
        self.advice = lambda: "\n".join(
            line.plain for line in NextSteps(options, self.record).open_failure(test, world)
        )
        return self.attempt.status, *self.record.add_results([(test, [self.attempt])])

    def _simulate(self, options, case):
        runner = SimRunner(self, options, 1)
        runner._workers, runner.more_seconds = self, SEEDS_IN_TIME - 1
        return runner.run(case, ignore)

    def get(self, package, world):
        return Program()

    def run(self, job):
        for seed in job.seeds:
            outcome = self.solution.outcome(seed, job.episode)
            self.simulated.append((SimRun(seed, job.episode), outcome))
            yield outcome
            if outcome.is_wrong:
                return

    def run_jobs(self, jobs):
        return ((job, outcome) for job in jobs for outcome in self.run(job))


@pytest.fixture
def student(tmp_path, monkeypatch):
    return Student(tmp_path, monkeypatch)


def test_a_fix_that_uncovers_another_mistake_is_a_change(student):
    assert student.test(failing(1, error="panic: Get is still to be written: p/client.go")) == ("failed",)
    assert student.test(failing(1)) == ("failed",)
    assert student.test() == ("failed", "failing as before")
    assert student.test(failing(1, error="TypeError")) == ("failed", "failing differently")
    assert student.test(Solution()) == ("passed", "fixed")
    assert student.test() == ("passed",)
    assert student.test(failing(2)) == ("failed", "newly failing")


def test_other_seeds_neither_break_nor_fix_a_test(student):
    assert student.test(failing(7)) == ("passed",)
    assert student.test(seeds=9) == ("failed", "failing with a new seed")
    assert student.test(Solution(), seed=6) == ("passed",)
    assert "seed 7" in student.advice()
    assert student.test(seed=7) == ("passed", "fixed")
    assert not student.advice()


def test_a_typo_does_not_erase_a_rare_seed(student):
    student.test(failing(184), seed=184)
    student.test(failing(1, 184, error="NameError"))
    assert student.test(failing(184, error="another version"))[0] == "failed"
    assert student.attempt.failed_seeds == [184]


def test_seeds_that_passed_before_a_failure_are_closed(student):
    student.test(failing(1))
    student.test(failing(2))
    assert student.test(Solution(), seed=2) == ("passed", "fixed")


def test_an_episode_runs_again_although_its_seed_no_longer_includes_it(student):
    student.test(failing((1, EPISODES[1])), seed=1, episode=EPISODES[1])
    for chosen in ({}, {"seed": 1}, {"seeds": 5}):
        assert student.test(**chosen)[0] == "failed"
        assert student.attempt.failure.episode == EPISODES[1]


def test_one_episode_does_not_close_the_failure_of_a_whole_seed(student):
    student.test(failing(1))
    assert student.test(failing(1, error="edited"), seed=1, episode=EPISODES[1]) == ("passed",)
    assert "seed 1" in student.advice()


def test_if_an_episode_is_no_longer_triggered_its_whole_seed_runs(student):
    student.test(failing((184, EPISODES[0])), seed=184)
    assert student.test(failing(184, has_episodes=False))[0] == "failed"
    assert student.test(Solution(has_episodes=False)) == ("passed", "fixed")


def test_a_bug_that_comes_back_is_found_with_its_old_seed(student):
    student.test(failing(184), seed=184)
    assert student.test(Solution()) == ("passed", "fixed")
    assert student.test(failing(184, error="edited"), out=Path("hidden"), watched=True)[0] == "failed"
    assert student.test(Solution()) == ("passed",)
    assert student.test(failing(184, error="edited"))[0] == "failed"


def test_only_a_few_closed_runs_are_repeated_and_seed_1_makes_room_first(student):
    for seed in (101, 102, 103, 104, 1):
        student.test(failing(seed), seed=seed)
        student.test(Solution())
    student.test()
    assert {run.seed for run, _ in student.simulated if run.seed > 100} == {102, 103, 104}


def test_a_flaky_test_is_not_fixed_until_the_code_changes(student):
    student.test(world="process", fails=True)
    assert student.test(world="process") == ("passed",)
    assert "--for 2m" in student.advice()
    student.test()
    assert "in real processes" in student.advice()
    assert student.test(Solution(error="edited"), world="process") == ("passed", "fixed")


def test_a_test_that_fails_in_the_simulation_is_not_fixed_in_real_processes(student):
    student.test(world="process", fails=True)
    student.test(failing(2))
    assert student.test(failing(2, error="edited"), world="process") == ("passed",)
    assert "seed 2" in student.advice()


def test_real_processes_settle_an_old_failure_with_the_first_seed(student):
    student.test(failing(1))
    student.test(world="process", fails=True)
    assert student.test(Solution(), world="process") == ("passed", "fixed")
    assert not student.advice()


def test_a_failure_from_another_terminal_is_neither_lost_nor_closed(student):
    student.test(failing(1))
    student.test(failing(184), seed=2)
    slow_run, passed = Record(Options(course=COURSE, world="sim")), student.attempt
    student.test(seed=184)
    assert slow_run.add_results([(SWEEP, [passed])]) == {}
    assert slow_run.verdict(SWEEP, "sim").open_runs == [SimRun(184)]


@pytest.mark.parametrize("other", [{"world": "process"}, {"patience": 2}, {"out": Path("x")}])
def test_runs_with_other_settings_are_not_compared(student, other):
    student.test(failing(1))
    assert student.test(Solution(), **other) == ("passed",)
    assert student.test(failing(1)) == ("failed", "failing as before")


def test_a_watch_begins_with_the_failures_that_it_repeats(student):
    student.test(failing(184), seed=184)
    assert failing_tests(Options(course=COURSE, world="sim")) == {SWEEP.id}
    assert not failing_tests(Options(course=COURSE, world="sim", seed=1))
    assert not failing_tests(Options(course=COURSE, world="process"))


def test_a_generated_scenario_that_has_failed_joins_its_suite(student):
    options = Options(("pbservice",), course=COURSE, world="sim")
    assert GENERATED not in selected(options)
    student.test(failing(5), test=GENERATED, seed=5)
    assert GENERATED in selected(options)


def test_a_damaged_record_is_an_empty_one_and_old_records_go(student, monkeypatch):
    monkeypatch.setattr(open_failures, "MAX_RECORDS", 2)
    for patience in (2, 3, 1):
        student.test(failing(1), patience=patience)
    first, second = (student.folder / open_failures.RECORDS_FOLDER).iterdir()
    first.write_text("{")
    second.write_text("[]")
    assert student.test() == ("failed",)


def test_a_record_with_an_open_failure_outlives_newer_ones(student, monkeypatch):
    monkeypatch.setattr(open_failures, "MAX_RECORDS", 2)
    student.test(failing(1), patience=2)
    for patience in (3, 4):
        student.test(Solution(), patience=patience)
    assert failing_tests(Options(course=COURSE, world="sim", patience=2)) == {SWEEP.id}


def test_a_record_that_was_just_used_stays_even_if_all_others_have_open_failures(student, monkeypatch):
    """Otherwise a run in another terminal would make `--watch` forget which tests have passed."""
    monkeypatch.setattr(open_failures, "MAX_RECORDS", 5)
    for patience in range(2, 7):
        student.test(failing(1), patience=patience)
    student.test(Solution())
    student.test(failing(1), patience=7)
    assert Record(Options(course=COURSE, world="sim")).verdict(SWEEP, "sim").code


def test_the_folder_of_a_failure_is_protected_until_it_is_fixed(student):
    student.test(failing(1))
    assert [student.folder / name for name in open_failures.latest().open_folders] == [
        Path(student.attempt.failure.folder)
    ]
    student.test(Solution())
    assert not open_failures.latest().open_folders


@pytest.mark.parametrize(("can_save", "ending"), [(True, r"lab show\nor .*lab debug"), (False, r"lab show \S+")])
def test_plain_debug_is_offered_only_if_the_record_has_the_failure(student, can_save, ending):
    if not can_save:
        (student.folder / open_failures.RECORDS_FOLDER).touch()
    student.test(failing(1))
    _, *more = NextSteps(Options(course=COURSE), student.record).main_commands(student.attempt.failure, student.folder)
    assert re.search(f"{ending}$", "\n".join(map(str, more)))


def test_an_edit_changes_the_version_of_its_service_and_of_those_above(tmp_path):
    planted("lab1_pbservice", "Gets do not ask the backup", tmp_path)
    tests = select(COURSE, ["viewservice"])[0], SWEEP

    def changed_by(name):
        before = [CodeVersions(COURSE, tmp_path).of(test) for test in tests]
        with (tmp_path / "lab1_pbservice" / name).open("a") as file:
            file.write("# edited\n")
        return [CodeVersions(COURSE, tmp_path).of(test) != old for test, old in zip(tests, before, strict=True)]

    assert changed_by("viewservice/server.py") == [True, True]
    assert changed_by("pbservice/server.py") == [False, True]
    assert changed_by("debug.log") == [False, False]


RUNS = st.builds(SimRun, st.sampled_from([1, 2, 184]), st.sampled_from(["", *EPISODES]))
SOLUTIONS = st.builds(
    Solution, st.frozensets(RUNS, min_size=1, max_size=2), st.sampled_from(["KeyError", "NameError"]), st.just(True)
)
SEEDS = st.sampled_from([{}, {}, {}, {"seeds": 2}, {"seed": 1}, {"seed": 184}, {"seed": 184}])


class Debugging(RuleBasedStateMachine):
    """A student goes back and forth between a few versions of the code, and tests them with any options."""

    def __init__(self):
        super().__init__()
        self.scratch, self.patch = TemporaryDirectory(), pytest.MonkeyPatch()
        self.student = Student(Path(self.scratch.name), self.patch)
        self.failed_solutions, self.open_runs = set(), set()

    def teardown(self):
        self.patch.undo()
        self.scratch.cleanup()

    @initialize(solutions=st.lists(SOLUTIONS, min_size=3, max_size=3))
    def begin(self, solutions):
        self.solutions = [*solutions, Solution()]

    @rule(version=st.integers(0, 3), fails=st.booleans())
    def run_in_processes(self, version, fails):
        self.check(self.student.test(self.solutions[version], world="process", fails=fails))

    @rule(version=st.integers(0, 3), seeds=SEEDS, episode=st.sampled_from([None, None, None, EPISODES[1]]))
    def simulate(self, version, seeds, episode):
        solution = self.solutions[version]
        must_fail = not seeds and not episode and self.open_runs & solution.failing
        result = self.student.test(solution, episode=episode, **seeds)
        for run, outcome in self.student.simulated:
            if outcome.is_wrong:
                self.open_runs.add(SimRun(outcome.seed, outcome.episode))
            else:
                self.open_runs.discard(run)
        self.check(result)
        assert not must_fail or result[0] == "failed"
        if "fixed" in result:
            assert not self.open_runs

    def check(self, result):
        if result[0] == "failed":
            self.failed_solutions.add(self.student.solution)
        elif self.student.solution in self.failed_solutions:
            assert "fixed" not in result
            assert self.student.advice()


def test_code_that_still_fails_never_counts_as_fixed(effort):
    size = settings(max_examples=20 * effort, stateful_step_count=30, phases=[Phase.generate])
    run_state_machine_as_test(Debugging, settings=size)


@pytest.mark.parametrize(("name", "counts"), [("pbservice_recovery.py", True), ("test_pbservice_data.py", False)])
def test_the_version_covers_the_helpers_of_a_lab_but_no_other_tests(monkeypatch, name, counts):
    before, read_bytes = CodeVersions(COURSE, None).of(SWEEP), Path.read_bytes
    monkeypatch.setattr(Path, "read_bytes", lambda file: b"edited" if file.name == name else read_bytes(file))
    assert (CodeVersions(COURSE, None).of(SWEEP) != before) == counts
