"""Test `lab shrink` and `lab replay`. The first saves a failure with as few choices as possible, and the second repeats
it."""

import json
import re
import shlex
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final
from unittest.mock import Mock

import pytest
from syrupy.assertion import SnapshotAssertion

from labs.catalogue.selection import select_one
from labs.cluster.choices import INFINITE_DELAY, Choice
from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.debugger import shrink_command, shrinking
from labs.debugger.schedule_files import VERSION, Schedule, describe, describe_counts, listing
from labs.debugger.shrinking import MAX_RUNS_WITHOUT_GAIN, EarlyStop, leave_out_choices
from labs.debugger.shrinking_state import Budget, Shrinker
from labs.simulation.job import SimJob
from labs.support.exit_status import EXIT_INTERRUPTED, BadUsage
from labs.traces.findings import Finding
from tests.commands import lab, planted, refused

TEST: Final = "paxos::test_peers_in_a_storm"
MISTAKE: Final = "an acceptor accepts without looking at what it promised"

FAILED: Final = Finding("AssertionError", "test.py:7")
OTHERWISE: Final = Finding("AssertionError", "test.py:8")


def some(of: str, number: int, value: Any = 1, simplest: Any = 0) -> Choice:
    return Choice(of, number, number / 10, value, simplest)


MADE: Final = [
    *(some("delay of a > b", number, 0.01, 0.0002) for number in range(300)),
    *(some("fate of a > b", number, [[], False, 0.0], [[0.0], False, 0.0]) for number in range(30)),
    *(some("storm", number, ["cut", "a", "b"], []) for number in range(12)),
    *(some("ck-1", number, ["get", "k"], []) for number in range(40)),
]

Needs = Callable[[set[tuple[str, int]], Sequence[Choice]], bool]


class Runs:
    """An imitated worker. `needs` and `otherwise` decide whether a run fails with FAILED or OTHERWISE."""

    def __init__(self, needs: Needs, otherwise: Needs = lambda names, choices: False) -> None:
        self.needs = needs
        self.otherwise = otherwise

    def run(self, job: SimJob) -> list[Outcome]:
        return [self(job.schedule)]

    def __call__(self, choices: Sequence[Choice]) -> Outcome:
        names = {(choice.of, choice.number) for choice in choices}
        if self.needs(names, choices):
            return Outcome(1, "failed", finding=FAILED).with_sim(choices=list(choices))
        if self.otherwise(names, choices):
            return Outcome(1, "failed", finding=OTHERWISE).with_sim(choices=list(choices))
        return Outcome(1, "passed").with_sim(choices=list(choices))


def shrunk(runs: Runs, max_runs: int = 1000, made: list[Choice] = MADE) -> tuple[list[tuple[str, int]], Shrinker]:
    """Shrink a failing run with these choices. Return the remaining choices, and the shrinker."""
    job = SimJob("", seeds=[1], record_choices=True)
    shrinker = Shrinker(runs, job, FAILED.is_same, Budget(max_runs))
    shrinker.best = Outcome(1, "failed", finding=FAILED).with_sim(choices=made)
    with shrinker.budget.one_pass():
        leave_out_choices(shrinker)
    return [(choice.of, choice.number) for choice in shrinker.choices], shrinker


def test_the_choices_that_cause_the_failure_are_kept() -> None:
    needed = {("delay of a > b", 177), ("fate of a > b", 3), ("storm", 11), ("ck-1", 0), ("ck-1", 39)}
    left, shrinker = shrunk(Runs(lambda names, _: needed <= names))
    assert set(left) == needed
    assert shrinker.budget.runs < 120


def test_no_choices_are_kept_if_the_run_fails_without_them() -> None:
    left, shrinker = shrunk(Runs(lambda names, _: True))
    assert left == []
    assert shrinker.budget.runs == 1


def test_a_different_failure_does_not_count() -> None:
    left, _ = shrunk(Runs(lambda names, _: ("storm", 4) in names, otherwise=lambda names, _: True))
    assert left == [("storm", 4)]


def test_choices_that_a_simpler_run_does_not_make_are_left_out() -> None:
    """Without the storm, the run makes no choices about lost messages."""

    class StormFirst(Runs):
        def __call__(self, choices: Sequence[Choice]) -> Outcome:
            outcome = super().__call__(choices)
            if not any(choice.of == "storm" for choice in choices):
                return outcome.with_sim(choices=[choice for choice in choices if not choice.of.startswith("fate")])
            return outcome

    left, shrinker = shrunk(StormFirst(lambda names, _: ("ck-1", 5) in names))
    assert left == [("ck-1", 5)]
    assert shrinker.budget.runs < 30


def test_a_fault_is_made_simpler() -> None:
    both = some("fate of a > b", 0, [[0.03, 0.0], True, 0.02], [[0.0], False, 0.0])
    _, shrinker = shrunk(Runs(lambda _, choices: any(choice.value[1] for choice in choices)), made=[both])
    assert [choice.value for choice in shrinker.best.sim.choices] == [[[0.0], True, 0.0]]


def test_it_ends_after_the_maximum_number_of_runs() -> None:
    left, shrinker = shrunk(Runs(lambda names, _: len(names) > 100), max_runs=5)
    assert len(left) > 101
    assert shrinker.budget.runs == 5


def shrunk_with_early_stop(needs: Needs) -> Shrinker:
    budget = Budget()
    early_stop = EarlyStop(budget)
    job = SimJob("", seeds=[1], record_choices=True)
    shrinker = Shrinker(Runs(needs), job, FAILED.is_same, budget, on_simpler=early_stop.note)
    shrinker.best = Outcome(1, "failed", finding=FAILED).with_sim(choices=MADE)
    with budget.one_pass():
        early_stop.note(shrinker.best)
        leave_out_choices(shrinker)
    return shrinker


def test_small_gains_do_not_keep_the_search_going() -> None:
    needed = {(choice.of, choice.number) for choice in MADE if choice.of != "storm"}
    shrinker = shrunk_with_early_stop(lambda names, _: needed <= names)
    assert len(shrinker.choices) == len(needed)
    assert shrinker.budget.runs == MAX_RUNS_WITHOUT_GAIN
    with shrinker.budget.one_pass():
        shrinker.budget.begin_run()
    assert shrinker.budget.runs == MAX_RUNS_WITHOUT_GAIN + 1, "only that pass has ended"


def test_a_search_that_keeps_gaining_does_not_stop_early() -> None:
    needed = {("delay of a > b", number) for number in range(0, 300, 30)}
    shrinker = shrunk_with_early_stop(lambda names, _: needed <= names)
    assert len(shrinker.choices) == len(needed)
    assert shrinker.budget.runs > MAX_RUNS_WITHOUT_GAIN


@pytest.mark.parametrize("limit", [{"deadline": 0.0}, {"interrupted": True}, {"work": 10}])
def test_no_run_begins_after_a_limit_is_reached(limit: dict[str, Any]) -> None:
    budget = Budget(**limit)
    with budget.one_pass(max_work=10):
        budget.begin_run()
    assert budget.runs == 0


def test_choices_that_have_run_cost_no_second_run() -> None:
    _, shrinker = shrunk(Runs(lambda names, _: ("storm", 4) in names))
    runs = shrinker.budget.runs
    assert shrinker.passes_with([])
    assert shrinker.fails_with(shrinker.choices)
    assert shrinker.budget.runs == runs


@pytest.mark.parametrize(
    ("choice", "said"),
    [
        (some("storm", 1, ["pause", "kv-1", 0.313], []), "   0.1000 s  random fault: pause kv-1 0.31"),
        (some("storm", 1, ["weather", {"delay": 0.5}], []), "   0.1000 s  random fault: unreliable links delay 0.50"),
        (some("delay of a > b", 2, 0.0153, 0.0002), "   0.2000 s  a > b: message 2 takes 15.3 ms"),
        (some("delay of a > b", 2, INFINITE_DELAY + 0.01, 0.0002), "   0.2000 s  a > b: message 2 never arrives"),
        (
            Choice("delay of a > b", 2, 0.2, 0.01, 0.0002, "", "Get", "reply"),
            "   0.2000 s  a > b: the reply to Get takes 10.0 ms",
        ),
        (some("ck-1", 2, "", "x"), "   0.2000 s  ck-1: nothing"),
        (some("disk of a, sync", 5, 0.0012, 0.0005), "   0.5000 s  disk of a, sync: 5 takes 1.2 ms"),
        (some("disk of a, unsynced change", 5, ["lost"], []), "   0.5000 s  disk of a, unsynced change: 5 lost"),
        (some("fate of a > b", 3, [[], False, 0.0], [[0.0], False, 0.0]), "   0.3000 s  a > b: request 3 is lost"),
        (
            some("fate of a > b", 4, [[0.5, 0.51], True, 0.0], [[0.5], False, 0.0]),
            "   0.4000 s  a > b: request 4 arrives twice, is held back 500.0 and 510.0 ms, loses its reply",
        ),
    ],
)
def test_the_description_of_a_choice(choice: Choice, said: str) -> None:
    assert describe(choice) == said


def test_choices_are_counted_by_kind() -> None:
    assert describe_counts(MADE) == "300 message delays, 30 message faults, 12 server and link faults, 40 test steps"
    assert describe_counts([]) == "nothing"


# --- end to end ------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def mine(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A submission of lab 2 with a mistake."""
    return planted("lab2_kvpaxos", MISTAKE, tmp_path_factory.mktemp("mine"))


@pytest.fixture(scope="module")
def small(mine: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A shrunk failure of the submission `mine`."""
    file = tmp_path_factory.mktemp("small") / "small.json"
    for seed in range(2, 30):  # the failure with seed 1 cannot be made small in a few seconds
        done = lab("shrink", TEST, "--seed", seed, "--submission", mine, "--out", file, "--runs", 300)
        if done.returncode == 0:
            said = done.stdout.splitlines()
            assert said[0].startswith("before  ")
            assert said[3].startswith("Stopped at the limit") == said[2].startswith("took    300 runs")
            assert "What happened" in done.stdout
            assert said[-1] == f"replay  ./lab replay {file} --submission {mine}"
            return file
        assert f"with seed {seed} has passed" in done.stderr
    raise AssertionError("none of the seeds fails")


@pytest.mark.slow
def test_an_interruption_saves_the_smallest_run_so_far(
    mine: Path, small: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The command that replays the saved run also works if the path contains a space."""
    place = tmp_path / "in here"
    (place / "mine").parent.mkdir()
    (place / "mine").symlink_to(mine)

    def interrupt(shrinker: Shrinker) -> None:
        shrinker.fails_with([])
        raise KeyboardInterrupt

    monkeypatch.setattr(shrink_command, "leave_out_choices", interrupt)
    monkeypatch.setattr(shrink_command, "_story", Mock(side_effect=KeyboardInterrupt))  # a second Ctrl-C
    seed = Schedule.read(small).seed
    status = shrink_command.shrink(inherited_course(), TEST, seed, place / "small.json", place / "mine")
    output = capfd.readouterr().out
    assert status == EXIT_INTERRUPTED
    assert "Stopped by Ctrl-C." in output
    (replay,) = re.findall("^replay  (.*)$", output, re.MULTILINE)
    assert lab(*shlex.split(replay)[1:]).returncode == 1


@pytest.mark.command("shrink", "replay")
def test_a_shrunk_failure_is_small_and_replayed_exactly(mine: Path, small: Path, tmp_path: Path) -> None:
    schedule = Schedule.read(small)
    assert schedule.item(inherited_course()).name == "test_peers_in_a_storm"
    assert len(schedule.choices) < 40
    assert "decided" in schedule.failure
    for attempt in range(2):
        done = lab("replay", small, "--submission", mine, "--out", tmp_path / str(attempt), status=1)
        assert "This is exactly the run that was saved." in done.stdout
        assert schedule.failure.splitlines()[0] in done.stdout
        for choice in schedule.choices:
            assert describe(choice) in done.stdout
    files = [tmp_path / attempt / str(schedule.seed) / "trace.jsonl" for attempt in "01"]
    assert files[0].read_bytes() == files[1].read_bytes() != b""


@pytest.mark.slow
@pytest.mark.parametrize(("limits", "stops_early"), [({}, True), ({"runs": 2000}, False), ({"seconds": 300}, False)])
def test_only_a_search_without_limits_stops_early(
    mine: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
    limits: dict[str, int],
    stops_early: bool,
) -> None:
    monkeypatch.setattr(shrinking, "MAX_RUNS_WITHOUT_GAIN", 1)
    assert shrink_command.shrink(inherited_course(), TEST, 2, tmp_path / "small.json", mine, **limits) == 0
    assert ("Stopped early" in capfd.readouterr().out) == stops_early


@pytest.mark.slow
def test_a_failure_without_random_choices_has_nothing_to_shrink(tmp_path: Path) -> None:
    wrong = planted("lab1_pbservice", "the restart of the backup is ignored", tmp_path)
    words = "viewservice::test_restarted_backup_is_announced", "--seed", 1, "--submission", wrong
    summary, story = lab("shrink", *words, "--out", tmp_path / "small.json", status=0).stdout.split("\n\n", 1)
    assert summary == "There is nothing to shrink: the test fails without any random delay or fault."
    assert "What happened" in story


@pytest.mark.slow
def test_a_correct_solution_passes_the_same_schedule(small: Path) -> None:
    done = lab("replay", small, status=0)
    assert "It passes. When it was saved, it failed:" in done.stdout


@pytest.mark.slow
def test_a_seed_that_passes_cannot_be_shrunk(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    done = lab("shrink", "viewservice::test_first_primary", "--seed", 1, "--out", tmp_path / "x.json")
    assert done.returncode == 2
    assert "seed 1 has passed" in done.stderr
    assert done.stderr == snapshot
    assert not (tmp_path / "x.json").exists()


# --- invalid files and bad usage -------------------------------------------------------------------------------------

GOOD: Final[dict[str, Any]] = {
    "version": VERSION,
    "suite": "viewservice",
    "test": "test_first_primary",
    "seed": 1,
    "patience": 1.0,
    "failure": "",
    "digest": "",
    "choices": [],
}


def test_a_schedule_is_the_same_after_writing_and_reading(tmp_path: Path) -> None:
    schedule = Schedule(VERSION, "paxos", "test_basic", 7, 1.0, "it failed", "12ab", MADE[:3])
    schedule.write(tmp_path / "x.json")
    assert Schedule.read(tmp_path / "x.json") == schedule


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("{", "is not a schedule from `lab shrink` or `lab debug`"),
        ("[]", "is not a schedule from `lab shrink` or `lab debug`"),
        (json.dumps({"version": VERSION}), "missing required field `suite`"),
        (json.dumps({**GOOD, "version": 99}), f"has version 99, but this program reads version {VERSION}"),
        (json.dumps({**GOOD, "test": "test_gone"}), "'viewservice::test_gone' names no test"),
        (json.dumps({**GOOD, "suite": "gone"}), "there is no lab or suite named 'gone'"),
    ],
)
def test_an_invalid_schedule_is_refused(content: str, message: str, tmp_path: Path) -> None:
    (tmp_path / "x.json").write_text(content)
    with pytest.raises(BadUsage, match=message):
        Schedule.read(tmp_path / "x.json").item(inherited_course())


@pytest.mark.slow
def test_bad_usage_is_one_line(tmp_path: Path) -> None:
    good = tmp_path / "good.json"
    good.write_text(json.dumps(GOOD))
    for words, message in [
        (("replay", tmp_path / "none.json"), "cannot read the schedule"),
        (("replay", good, "--submission", tmp_path / "nobody"), "there is no folder"),
        (("replay", good, "--out", tmp_path), "is not empty. Choose a new or empty folder"),
        (("shrink", "test_nothing", "--seed", 1, "--out", tmp_path / "x"), "'test_nothing' names no test"),
        (("shrink", TEST, "--seed", 1, "--out", tmp_path / "no" / "x"), "there is no folder"),
    ]:
        assert message in refused(*words)


def test_a_test_is_found_by_each_of_its_names() -> None:
    for name in ("test_peers_in_a_storm", TEST, "tests/graded/lab2/test_paxos.py::test_peers_in_a_storm"):
        assert select_one(inherited_course(), name).suite.name == "paxos"
    with pytest.raises(BadUsage, match="Choose one of kvpaxos::test_basic, "):
        select_one(inherited_course(), "test_basic")


def test_a_long_list_of_choices_is_cut_off() -> None:
    choices = [some("storm", time, ["pause", "kv-1", 0.3], []) for time in range(1229)]
    assert listing(choices).splitlines()[-1] == "… and 1189 more"
    assert len(listing(choices).splitlines()) == 41
