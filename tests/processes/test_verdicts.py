"""Test the results of graded tests in real processes: on a busy machine, with `--until-confident`, and when stuck."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from toy_lab.messages import Echo, Send

from common.host import CallFailed
from labs.catalogue.graded_item import GradedItem
from labs.cluster import Cluster
from labs.cluster.grading import GradingInfo, Inconclusive
from labs.course import inherited_course
from labs.course.manifest import Suite
from labs.machine import load_monitor
from labs.machine.load_monitor import LoadMonitor
from labs.machine.load_throttle import LoadThrottle
from labs.processes import process_cluster, stack_snapshots
from labs.processes.launcher import Launcher
from labs.runner import in_processes, options, process_run, retries
from labs.runner.one_test import Runner
from labs.runner.parametrization import Case
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.scoring.results import Attempt
from labs.support.run_folders import RunLock
from labs.traces.events import FILE, Event, Header, read
from labs.traces.history import History

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent
TOY = Suite("toy", "toy", "toy_lab", "Toy servers", Path())

Test = Callable[[Cluster], Awaitable[None]]


class Distrusting(Launcher):
    """Treats servers as the sandbox does, but does not confine them."""

    is_trusted, recover = ConfinedLauncher.is_trusted, ConfinedLauncher.recover


class Bench:
    """Runs tests with the toy lab, and pretends that the machine is busy."""

    def __init__(self, folder: Path, busy: list[bool]) -> None:
        self.folder = folder
        self.busy = busy
        """Whether the machine is busy in each of the next runs. After these, it is idle."""

    def run(self, test: Test, within: float = 60.0, record: bool | None = False, **more: Any) -> Attempt:
        """Run a test. `more` are options of `lab test`."""
        item = GradedItem("test_x", Path(__file__), test, GradingInfo("x", "A", 1, within), TOY, "test_x")  # type: ignore[arg-type]
        run_lock = RunLock(self.folder)
        asked_for = options.TestOptions(course=inherited_course(), submission=HERE, record=record, **more)
        launcher = Distrusting(inherited_course(), "verdicts") if asked_for.sandbox else None
        runner = Runner("verdicts", asked_for, run_lock=run_lock, launcher=launcher)
        try:
            return runner.run(Case(item, "process", [1], self.folder / "test_x"))
        finally:
            runner.close()


@pytest.fixture
def bench(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Bench:
    bench = Bench(tmp_path, [])
    monkeypatch.setattr(in_processes, "RETRY_DELAY", 0.0)
    monkeypatch.setattr(load_monitor, "RESOURCE_POLL_INTERVAL", 0.0)
    monkeypatch.setattr(LoadThrottle, "wait", lambda _: None)
    monkeypatch.setattr(stack_snapshots, "SNAPSHOT_TIMEOUT", 60.0)
    monkeypatch.setattr(
        LoadMonitor, "overload_reason", lambda _: "somebody else is busy" if bench.busy and bench.busy.pop(0) else ""
    )
    return bench


async def passes(cluster: Cluster) -> None:
    """A test that passes."""


async def fails(cluster: Cluster) -> None:
    """A test that fails."""
    raise AssertionError("expected 1, got 2")


async def is_inconclusive(cluster: Cluster) -> None:
    """A test that ends without a verdict."""
    raise Inconclusive("too slow")


async def is_not_linearizable(cluster: Cluster) -> None:
    """A test whose history is not linearizable: a client reads a value that was never written."""
    history = cluster.history
    history.end(history.begin("ck-1", "get", "k", None, 0.0), "x", 1.0)


def fails_in(*wrong: int) -> Test:
    """Return a test that fails only in the runs with these numbers. The first run has number 1."""
    runs = 0

    async def test(cluster: Cluster) -> None:
        nonlocal runs
        runs += 1
        assert runs not in wrong, "this run has to fail"

    return test


@pytest.mark.parametrize(("busy", "status"), [([], "error"), ([True], "passed")])
def test_an_error_in_the_test_itself_is_repeated_if_the_machine_was_busy(
    bench: Bench, busy: list[bool], status: str
) -> None:
    """Servers that were delayed can be in a state that the test does not expect."""
    errors = [KeyError("no backup")]

    async def stumbles(cluster: Cluster) -> None:
        if errors:
            raise errors.pop()

    bench.busy = busy
    assert bench.run(stumbles).status == status


def test_a_busy_machine_does_not_excuse_a_wrong_answer(bench):
    async def notices_it_itself(cluster):
        cluster.history.end(cluster.history.begin("c", "get", "k", None, 0.0), "never written", 1.0)
        raise AssertionError("expected nothing")

    bench.busy = [True] * 3
    report = bench.run(notices_it_itself)
    assert (report.status, report.starved) == ("failed", 0)


def test_the_time_to_save_the_history_does_not_make_the_machine_busy(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    done: list[str] = []
    monkeypatch.setattr(LoadMonitor, "overload_reason", lambda _: done.append("judged"))
    monkeypatch.setattr(History, "write", lambda *_: done.append("saved"))

    async def reads_and_fails(cluster: Cluster) -> None:
        cluster.history.begin("c", "get", "k", None, 0.0)
        raise AssertionError

    assert bench.run(reads_and_fails).status == "failed"
    assert done == ["judged", "saved"]


def test_delays_after_a_failure_do_not_make_the_machine_busy(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """A server notices when the harness asks it why it is stuck, and could then keep the processors busy."""
    done: list[str] = []
    stop = LoadMonitor.stop

    def stop_measuring(watch: LoadMonitor) -> None:
        stop(watch)
        done.append("stopped")

    async def describe(*_: object) -> str:
        done.append("described")
        return ""

    monkeypatch.setattr(LoadMonitor, "stop", stop_measuring)
    monkeypatch.setattr(process_run, "_stuck", describe)

    async def gets_no_answer(cluster: Cluster) -> None:
        raise CallFailed("no answer")

    assert bench.run(gets_no_answer).status == "failed"
    assert done[:2] == ["stopped", "described"]


@pytest.mark.parametrize(("busy", "status"), [(True, "passed"), (False, "failed")])
def test_a_slow_check_of_the_sandbox_counts_only_on_a_calm_machine(bench: Bench, busy: bool, status: str) -> None:
    errors = [process_cluster.ServerSuspected("it prevented a search for hidden files")]

    async def is_suspected_once(cluster: Cluster) -> None:
        if errors:
            raise errors.pop()

    bench.busy = [busy]
    assert bench.run(is_suspected_once).status == status


def test_a_test_waits_for_room_on_the_processors_before_it_starts(bench, monkeypatch):
    done = []

    async def starts(cluster):
        done.append("started")

    monkeypatch.setattr(LoadThrottle, "wait", lambda _: done.append("waited"))
    assert bench.run(starts).status == "passed"
    assert done == ["waited", "started"]


def test_a_new_runner_remembers_that_waiting_was_in_vain(bench, monkeypatch):
    rooms = []

    async def passes(cluster):
        pass

    monkeypatch.setattr(LoadThrottle, "wait", lambda room: rooms.append(room))
    bench.run(passes)
    bench.run(passes)
    assert rooms[0] is rooms[1]


def test_a_failure_on_a_calm_machine_counts(bench: Bench) -> None:
    report = bench.run(fails)
    assert (report.status, report.runs, report.failed_seeds, report.starved) == ("failed", 1, [1], 0)


def test_a_failure_on_a_busy_machine_is_repeated_and_then_counts(bench: Bench) -> None:
    bench.busy = [True]
    report = bench.run(fails)
    assert (report.status, report.runs, report.failed_seeds, report.starved) == ("failed", 1, [1], 1)


def test_a_failure_on_a_busy_machine_is_repeated_and_may_pass(bench: Bench) -> None:
    bench.busy = [True]
    report = bench.run(fails_in(1))
    assert (report.status, report.runs, report.failed_seeds, report.starved) == ("passed", 1, [], 1)
    assert report.failure is None


def test_after_a_failure_on_a_busy_machine_four_passes_are_not_enough(bench: Bench) -> None:
    bench.busy = [True]
    assert bench.run(fails_in(1, 6)).status == "failed"


def test_a_harness_without_memory_gives_no_points_even_if_only_a_callback_notices_it(bench: Bench) -> None:
    """The callback may be the one that accepts connections for a tap. A server could then take the tap's port."""

    async def lacks_memory(cluster: Cluster) -> None:
        asyncio.get_running_loop().call_soon(bytes, 2**60)
        await cluster.sleep(0.01)

    bench.busy = [True]
    report = bench.run(lacks_memory, sandbox=True)
    assert report.status == "error"
    assert report.failure
    assert "ran out of memory" in report.failure.message


def test_failures_on_a_machine_that_stays_busy_are_inconclusive(bench: Bench) -> None:
    bench.busy = [True] * retries.MAX_STARVED_RUNS
    report = bench.run(fails)
    assert (report.status, report.runs, report.failed_seeds, report.undecided) == ("inconclusive", 1, [], 1)
    assert report.failure
    assert "somebody else is busy" in report.failure.message
    assert "expected 1, got 2" in report.failure.message
    assert not bench.busy, "there were fewer runs than expected"


def test_a_test_that_passes_on_a_busy_machine_counts(bench: Bench) -> None:
    bench.busy = [True] * 10
    report = bench.run(passes)
    assert (report.status, report.starved) == ("passed", 0)
    assert len(bench.busy) == 10


def test_a_history_that_is_not_linearizable_counts_even_on_a_busy_machine(bench: Bench) -> None:
    bench.busy = [True] * 10
    assert bench.run(is_not_linearizable).status == "failed"


def test_an_inconclusive_test_is_repeated(bench: Bench) -> None:
    report = bench.run(is_inconclusive)
    assert (report.status, report.starved) == ("inconclusive", retries.MAX_STARVED_RUNS - 1)


def test_until_confident_repeats_a_test_until_there_is_a_decision(bench: Bench) -> None:
    report = bench.run(passes, until_confident=True)
    assert (report.status, report.runs, report.decision) == ("passed", 31, "reliable")
    report = bench.run(fails, until_confident=True)
    assert (report.status, report.failed_seeds, report.decision) == ("failed", [1, 2], "unreliable")
    report = bench.run(fails_in(1), until_confident=True)
    assert (report.status, report.runs, report.failed_seeds, report.decision) == ("failed", 57, [1], "reliable")


def test_until_confident_makes_no_decision_on_a_machine_that_stays_busy(bench: Bench) -> None:
    bench.busy = [True] * 100
    report = bench.run(fails, until_confident=True)
    assert (report.status, report.runs, report.decision) == ("inconclusive", 1, "")


def test_a_test_that_takes_too_long_reports_where_it_waits(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    within = 61.0
    time_limits: dict[float | None, asyncio.Timeout] = {}
    original = asyncio.timeout

    def remembered(seconds: float | None) -> asyncio.Timeout:
        time_limits[seconds] = original(seconds)
        return time_limits[seconds]

    async def run_out_of_time(cluster: Cluster) -> None:
        await cluster.call("a", Echo(""), timeout=None)  # it follows the test's request on the same connection
        time_limits[within].reschedule(0.0)

    async def test(cluster: Cluster) -> None:
        await cluster.start("adder", "a")
        await cluster.call("a", Echo(""), timeout=None)  # opens the connection
        cluster.history.begin("ck-1", "get", "k", None, cluster.now())
        cluster.spawn(run_out_of_time(cluster))
        await cluster.call("a", Echo("", seconds=1000.0), timeout=None)

    monkeypatch.setattr(asyncio, "timeout", remembered)
    report = bench.run(test, within)
    assert report.status == "failed"
    assert report.failure
    assert "the test had not finished after 61 s" in report.failure.message
    assert 'await cluster.call("a", Echo("", seconds=1000.0), timeout=None)' in report.failure.where
    said = (Path(report.failure.folder) / "stuck.txt").read_text()
    assert report.failure.hang_report in said
    assert report.failure.hang_report in report.failure.text()
    assert "in handle_echo: await host.sleep(request.seconds)" in said
    assert 'ck-1: get "k"' in said


def test_other_failures_do_not_report_where_servers_wait(bench: Bench) -> None:
    report = bench.run(fails)
    assert report.failure
    assert report.failure.hang_report == ""
    assert not (Path(report.failure.folder) / "stuck.txt").exists()


# --- traces ----------------------------------------------------------------------------------------------------------


def trace_of(folder: Path) -> tuple[Header, list[Event]]:
    return read(folder / FILE)


def calls_between_servers(events: list[Event]) -> int:
    return sum(event.kind == "request" and event.src == "a" for event in events)


async def sends(cluster: Cluster) -> None:
    """Let one server call another."""
    await cluster.start("adder", "a")
    await cluster.start("adder", "b")
    await cluster.call("a", Send("b", [1]))


async def sends_and_fails(cluster: Cluster) -> None:
    """Let one server call another, and then fail."""
    await sends(cluster)
    raise AssertionError("expected 1, got 2")


def test_a_trace_ends_with_the_verdict(bench: Bench) -> None:
    bench.run(fails)
    header, events = trace_of(bench.folder / "test_x")
    assert (header.world, header.package, header.test, header.suite, header.seed) == (
        *("process", "toy_lab", "test_x", "toy", 1),
    )
    assert not header.complete
    assert (events[-1].kind, events[-1].text) == ("verdict", "expected 1, got 2")
    assert events[-1].body["status"] == "failed"
    assert events[-1].body["where"].endswith('raise AssertionError("expected 1, got 2")')
    bench.run(passes)
    assert trace_of(bench.folder / "test_x")[1][-1].body == {"status": "passed"}


def test_the_verdict_names_the_operations_that_prove_it(bench: Bench) -> None:
    bench.run(is_not_linearizable)
    _, events = trace_of(bench.folder / "test_x")
    assert [event.kind for event in events] == ["call", "answer", "verdict"]
    assert events[-1].body["proof"] == [events[0].id]


def test_all_messages_are_recorded_on_request(bench: Bench) -> None:
    bench.run(sends)
    assert calls_between_servers(trace_of(bench.folder / "test_x")[1]) == 0
    bench.run(sends, record=True)
    header, events = trace_of(bench.folder / "test_x")
    assert header.complete
    assert calls_between_servers(events) == 1


def test_a_failed_test_is_run_again_to_record_all_messages(bench: Bench) -> None:
    report = bench.run(sends_and_fails, record=None)
    assert (report.status, report.runs, report.failed_seeds) == ("failed", 1, [1])
    assert report.failure
    assert Path(report.failure.folder) == bench.folder / "test_x" / "recorded"
    assert not report.failure.rerun_note, "the second run failed in the same way, so there is nothing to report"
    assert not report.failure.search
    header, events = trace_of(Path(report.failure.folder))
    assert header.complete
    assert calls_between_servers(events) == 1
    assert calls_between_servers(trace_of(bench.folder / "test_x")[1]) == 0


def test_a_failure_counts_even_if_the_recorded_run_passes(bench: Bench) -> None:
    report = bench.run(fails_in(1), record=None)
    assert (report.status, report.runs, report.failed_seeds) == ("failed", 1, [1])
    assert report.failure
    assert Path(report.failure.folder) == bench.folder / "test_x"
    assert "and passed" in report.failure.rerun_note
    assert report.failure.rerun_note in report.failure.text()
    assert "::test_x --world sim --for 2m --submission " in report.failure.search
    assert report.failure.search in report.failure.text()


def test_a_test_that_hangs_is_not_run_again(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process_run, "MIN_HANG_SECONDS", 0.0)
    report = bench.run(lambda cluster: cluster.sleep(1000), within=0.01, record=None)
    assert report.status == "failed"
    assert report.failure
    assert "--trace" in report.failure.rerun_note
    assert not (bench.folder / "test_x" / "recorded").exists()


def test_only_a_few_failed_tests_are_run_again(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(in_processes, "MAX_RECORDING_RERUNS", 0)
    report = bench.run(fails, record=None)
    assert report.failure
    assert report.failure.rerun_note == ""
    assert not (bench.folder / "test_x" / "recorded").exists()


def test_the_large_trace_of_a_test_that_passed_is_deleted(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(in_processes, "MAX_PASSED_TRACE_BYTES", 100)
    bench.run(passes)
    assert not (bench.folder / "test_x" / FILE).exists()
    bench.run(passes, record=True)
    assert (bench.folder / "test_x" / FILE).exists()


def test_files_are_deleted_when_earlier_tests_have_left_too_many(tmp_path: Path) -> None:
    runner = Runner("verdicts", options.TestOptions(course=inherited_course(), submission=HERE, record=False))
    item = GradedItem("test_x", Path(__file__), fails, GradingInfo("x", "A", 1, 60.0), TOY, "test_x")
    runner.processes._launcher.max_kept_bytes = 2000
    try:
        reports = [runner.run(Case(item, "process", [1], tmp_path / str(number))) for number in range(10)]
    finally:
        runner.close()
    assert (tmp_path / "0" / FILE).exists()
    assert [path.name for path in (tmp_path / "9").iterdir() if path.is_file()] == ["deleted.txt"]
    assert all(report.failure and "expected 1, got 2" in report.failure.message for report in reports)


def test_in_the_sandbox_a_repetition_waits_for_memory_for_tcp(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    """The closed connections of an earlier submission can hold this memory for minutes."""
    answers = [False, False, True]
    monkeypatch.setattr(load_monitor, "has_tcp_memory", lambda: answers.pop(0) if answers else True)
    monkeypatch.setattr(LoadMonitor, "_watch", lambda _: None)

    async def needs_memory(cluster: Cluster) -> None:
        assert not answers

    bench.busy = [True]
    assert bench.run(needs_memory, sandbox=True).status == "passed"


def test_files_also_count_if_the_harness_fails_after_the_test(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def runs_out_of_memory(*_: object) -> Event:
        raise MemoryError

    monkeypatch.setattr(in_processes, "verdict_of", runs_out_of_memory)
    runner = Runner("verdicts", options.TestOptions(course=inherited_course(), submission=HERE, record=False))
    item = GradedItem("test_x", Path(__file__), fails, GradingInfo("x", "A", 1, 60.0), TOY, "test_x")
    runner.processes._launcher.max_kept_bytes = 0
    with contextlib.closing(runner), pytest.raises(MemoryError):
        runner.run(Case(item, "process", [1], tmp_path))
    assert [path.name for path in tmp_path.rglob("*") if path.is_file()] == ["deleted.txt"]


def test_the_import_does_not_count_towards_the_time_of_the_first_test(tmp_path: Path) -> None:
    (tmp_path / "slow_lab").mkdir()
    (tmp_path / "slow_lab/__init__.py").touch()
    (tmp_path / "slow_lab/roles.py").write_text("import time\ntime.sleep(4)\nROLES = {}\n")

    async def needs_the_lab(cluster: Cluster) -> None:
        assert isinstance(cluster, process_cluster.ProcessCluster)
        await cluster.prepare()

    suite = Suite("slow", "slow", "slow_lab", "Slow servers", Path())
    item = GradedItem("test_x", Path(__file__), needs_the_lab, GradingInfo("x", "A", 1, within=3.0), suite, "test_x")
    runner = Runner("verdicts", options.TestOptions(course=inherited_course(), submission=tmp_path, record=False))
    try:
        assert runner.run(Case(item, "process", [1], tmp_path / "test_x")).status == "passed"
    finally:
        runner.close()


@pytest.mark.parametrize(("has_ports", "status"), [(True, "failed"), (False, "inconclusive")])
def test_a_test_does_not_start_without_free_ports(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, has_ports: bool, status: str
) -> None:
    """An earlier submission may have occupied them for a long time."""
    monkeypatch.setattr(in_processes, "wait_for_ports", lambda: has_ports)
    runner = Runner("verdicts", options.TestOptions(course=inherited_course(), submission=HERE, record=False))
    runner.processes._launcher.shares_ports = True
    item = GradedItem("test_x", Path(__file__), fails, GradingInfo("x", "A", 1, 60.0), TOY, "test_x")
    try:
        assert runner.run(Case(item, "process", [1], bench.folder / "test_x")).status == status
    finally:
        runner.close()
