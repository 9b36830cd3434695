"""Test `lab mistakes` with a small table of mistakes."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from io import StringIO
from pathlib import Path
from typing import Any, Final

import psutil
import pytest
from rich.console import Console

from labs.catalogue.discovery import graded_items
from labs.catalogue.selection import select_one
from labs.course import inherited_course
from labs.course.mistakes import Edit, Mistake
from labs.mistakes import mistakes_command
from labs.mistakes.detection_matrix import matrix
from labs.mistakes.detection_rates import DetectionCount, MeasuredCase, make_cases
from labs.mistakes.markdown_report import document
from labs.mistakes.matrix_table import tables as tables_of
from labs.mistakes.trial import TrialRun
from labs.support.exit_status import BadUsage
from tests.commands import LIMIT, ROOT, refused
from tests.marked import is_alive

TABLE: Final = """
from labs.course.mistakes import Edit, Mistake

CORE = "viewservice/core.py"
GOOD = Mistake(
    "VS10",
    "dead after twenty intervals",
    "Clerks wait <long>.",
    (Edit(CORE, "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = 20 * TICKS_PER_PING"),),
    ("test_death_after_five_intervals",),
)
OTHER = Mistake(
    "VS12",
    "the idle live for ever",
    "",
    (
        Edit(
            CORE,
            "self._servers = {name: each for name, each in self._servers.items() if each.silent_ticks < DEAD_TICKS}",
            "self._servers = {name: each for name, each in self._servers.items() if each.silent_ticks < DEAD_TICKS"
            " or name not in (self.view.primary, self.view.backup)}",
        ),
    ),
    ("test_dead_idle_server_is_not_recruited",),
)
HARMLESS = Mistake(
    "",
    "nothing is wrong",
    "Nobody can tell.",
    (Edit(CORE, "TICKS_PER_PING = 4", "TICKS_PER_PING = 5"),),
    ("test_first_primary",),
)
OLD = Mistake("VS1", "of another time", "", (Edit(CORE, "def no_such_line():", "pass"),), ("test_first_primary",))
STRAY = Mistake("VS1", "of nobody", "", (Edit(CORE, "TICKS_PER_PING = 4", "pass"),), ("test_no_such_test",))
BROKEN = Mistake("VS1", "of no use", "", (Edit(CORE, "", "import no_such_module"),), ("test_first_primary",))
MISTAKES = {}
"""
KINDS: Final = """
from labs.course.mistakes import MistakeKind

KINDS = {
    "VS10": MistakeKind("servers are declared dead late", "never"),
    "VS14": MistakeKind("Pings are handled without a lock", "never", "nobody interrupts them."),
}
"""


def tables(folder: Path, *names: str) -> Path:
    """Create a folder with a table of these mistakes, and return it."""
    folder = folder / "tables"
    folder.mkdir()
    (folder / "lab1.py").write_text(TABLE.replace("{}", f"[{', '.join(names)}]"))
    (folder / "kinds.py").write_text(KINDS)
    return folder


def start(folder: Path, *words: object) -> subprocess.Popen[str]:
    """Start `lab mistakes` with these arguments in this folder."""
    return subprocess.Popen(
        [sys.executable, "-m", "labs", "mistakes", "-n", "2", *map(str, words)],
        cwd=folder,
        env={**os.environ, "NO_COLOR": "1", "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def measure(folder: Path, *words: object) -> tuple[int, str, dict[str, Any]]:
    """Run `lab mistakes`. Return its exit status, its output and its JSON."""
    file = folder / "mistakes.json"
    with start(folder, *words, "--json", file) as run:
        said, errors = run.communicate(timeout=LIMIT)
    assert not errors
    return run.returncode, said, json.loads(file.read_text())


@pytest.mark.command("mistakes")
def test_a_mistake_that_is_noticed_is_reported_in_all_formats(tmp_path: Path) -> None:
    page, markdown = tmp_path / "page.html", tmp_path / "page.md"
    words = ["--tables", tables(tmp_path, "GOOD"), "--seeds", "20", "--html", page, "--markdown", markdown]
    status, said, found = measure(tmp_path, *words)
    assert status == 0, said
    assert re.search(r"1 of 1 mistakes noticed, 1 \D+2015", said)
    (mistake,) = found["mistakes"]
    assert 0 < mistake.pop("seconds") < LIMIT
    (test,) = mistake.pop("worlds")["sim"]["tests"]
    assert (test["runs"], test["caught"]) == (10, 10)  # ten failures are enough, so the other seeds are not run
    assert mistake == {
        "name": "dead after twenty intervals",
        "lab": "lab1",
        "suite": "viewservice",
        "kind": "VS10",
        "in_2015": "never",
        "why": "Clerks wait <long>.",
        "caught": True,
        "by": ["test_death_after_five_intervals"],
        "rate": 1.0,
        "sure": True,
        "error": "",
    }
    (reference,) = found["reference"]
    assert (reference["test"], reference["runs"], reference["failed"]) == ("test_death_after_five_intervals", 20, 0)
    assert "death_after_five_intervals" in page.read_text()
    assert "Clerks wait &lt;long&gt;." in page.read_text()
    assert "| **dead after twenty intervals**. Clerks wait <long>. | VS10 | never |" in markdown.read_text()
    assert "* **VS14**, Pings are handled without a lock: nobody interrupts them." in markdown.read_text()


@pytest.mark.slow
def test_a_mistake_that_is_not_noticed_makes_the_command_fail(tmp_path: Path) -> None:
    status, said, found = measure(tmp_path, "--tables", tables(tmp_path, "GOOD", "HARMLESS"), "--seeds", "15")
    assert status == 1
    assert "the mistake 'nothing is wrong' is not noticed reliably: Nobody can tell." in said
    assert [mistake["caught"] for mistake in found["mistakes"]] == [True, False]
    (test,) = found["mistakes"][1]["worlds"]["sim"]["tests"]
    assert test["runs"] == 15


def test_tests_of_the_same_name_in_two_suites_are_told_apart() -> None:
    course, edits = inherited_course(), (Edit("shardkv/core.py", "", ""),)
    shared = graded_items(course, course.suite_named("shardmaster")).keys() & graded_items(
        course, course.suite_named("shardkv")
    )
    name = min(shared)
    mistake = Mistake("", "both", "", edits, (name, "shardmaster::test_basic"))
    case, *_ = make_cases(course, "lab3", [mistake], "sim", 1, all_tests=True)
    assert [case.tallies[f"{suite}::{name}"].named for suite in ("shardkv", "shardmaster")] == [True, False]
    assert case.begin()[0].tests[0] == f"shardkv::{name}"


@pytest.mark.parametrize("interrupted", [False, True])
def test_a_mistake_without_a_conclusive_run_is_reported_as_unknown(interrupted: bool) -> None:
    test = "test_death_after_five_intervals"
    mistake = Mistake("VS10", "dead late", "Clerks wait.", (Edit("viewservice/core.py", "", ""),), (test,))
    tally = DetectionCount(test, "viewservice", named=True)
    tally.note(TrialRun(1, "inconclusive", "the machine was too busy", 2.0))
    subject = MeasuredCase("lab1", "lab1_pbservice", mistake, "process", 1, {test: tally}, suite="viewservice")
    came = matrix([subject], {}, interrupted)
    with StringIO() as shown:
        Console(file=shown, width=200).print(*tables_of(came))
        said = shown.getvalue()
    assert ("it is unknown whether the mistake 'dead late' is noticed" in said) == (not interrupted)
    assert [each.name for each in came.mistakes] == ([] if interrupted else ["dead late"])
    assert came.is_good == interrupted  # mistakes that were not measured are left out
    assert ("unknown: the machine was too busy" in document(inherited_course(), came, {}, "lab mistakes")) == (
        not interrupted
    )


@pytest.mark.slow
def test_a_mistake_that_cannot_be_planted_does_not_stop_the_others(tmp_path: Path) -> None:
    status, said, found = measure(tmp_path, "--tables", tables(tmp_path, "OLD", "STRAY", "GOOD"), "--seeds", "10")
    assert status == 1
    assert "the mistake 'of another time' could not be made: viewservice/core.py holds this 0 times" in said
    assert "the mistake 'of nobody' could not be made: lab1 has no graded test test_no_such_test" in said
    assert [mistake["caught"] for mistake in found["mistakes"]] == [False, False, True]


@pytest.mark.slow
def test_a_mistake_that_cannot_be_imported_does_not_count_as_noticed(tmp_path):
    status, said, found = measure(tmp_path, "--tables", tables(tmp_path, "BROKEN"), "--world", "process")
    assert status == 1
    assert "the mistake 'of no use' could not be made" in said
    assert not found["mistakes"][0]["caught"]


@pytest.mark.parametrize("table", ["lab1.py", "kinds.py"])
def test_a_broken_table_is_reported_before_anything_is_measured(tmp_path: Path, table: str) -> None:
    there = tables(tmp_path, "GOOD")
    (there / table).write_text("KINDS = MISTAKES = {")
    with pytest.raises(BadUsage, match=r"the table .* cannot be read: SyntaxError"):
        mistakes_command.run(mistakes_command.MistakesOptions(inherited_course(), folder=there))


@pytest.mark.slow
@pytest.mark.long
def test_real_processes_and_all_tests(tmp_path: Path) -> None:
    words = ["--tables", tables(tmp_path, "GOOD"), "--world", "both", "--seeds", "3", "--all-tests"]
    status, said, found = measure(tmp_path, *words)
    assert status == 0, said
    assert said.count("left behind: 0 processes, 0 socket files") == 1
    (mistake,) = found["mistakes"]
    assert list(mistake["worlds"]) == ["sim", "process"]
    for world in mistake["worlds"].values():
        assert world["caught"]
        assert "test_death_after_five_intervals" in world["by"]
        assert len(world["tests"]) > 15
        assert {test["suite"] for test in world["tests"]} == {"viewservice"}


@pytest.mark.slow
def test_the_sandbox_measures_the_points_that_a_grade_would_lose(tmp_path: Path) -> None:
    markdown = tmp_path / "page.md"
    words = ["--tables", tables(tmp_path, "GOOD", "HARMLESS"), "--sandbox", "--markdown", markdown]
    status, said, found = measure(tmp_path, *words)
    assert status == 1
    assert "Points lost" in said
    assert found["worlds"] == ["sandbox"]
    points = select_one(inherited_course(), "lab1::test_death_after_five_intervals").grade.points
    assert [(each["sure"], each["worlds"]["sandbox"]["points"]) for each in found["mistakes"]] == [
        (True, points),
        (False, 0),
    ]
    assert "In the sandbox 1 of 2 mistakes were noticed" in markdown.read_text()


@pytest.mark.parametrize(("world", "is_sure"), [("process", True), ("sandbox", False)])
@pytest.mark.slow
def test_in_the_sandbox_every_run_must_notice_a_mistake(world: str, is_sure: bool) -> None:
    mistake = Mistake("VS10", "dead late", "", (Edit("viewservice/core.py", "", ""),), ("test_x",))
    tally = DetectionCount("test_x", "viewservice", named=True, runs=3, caught=2)
    subject = MeasuredCase("lab1", "lab1_pbservice", mistake, world, 3, {"test_x": tally})
    assert matrix([subject], {}, False).is_good == is_sure


@pytest.mark.slow
def test_add_combines_the_results_with_earlier_ones(tmp_path: Path) -> None:
    there = tables(tmp_path, "GOOD", "OTHER", "HARMLESS")
    earlier, markdown = tmp_path / "earlier.json", tmp_path / "page.md"
    status, _, simulated = measure(tmp_path, "--tables", there, "--seeds", "20", "dead", "for ever")
    assert status == 0
    (tmp_path / "mistakes.json").rename(earlier)
    words = ["--tables", there, "--world", "process", "dead after", "nothing", "--add", earlier, "--markdown", markdown]
    status, said, found = measure(tmp_path, *words)
    assert status == 1
    assert "the mistake 'nothing is wrong' is not noticed reliably" in said
    assert re.search(r"2 of 3 mistakes noticed, 1 \D+2015\D+1 in real processes", said)
    names = ["dead after twenty intervals", "the idle live for ever", "nothing is wrong"]
    assert [each["name"] for each in found["mistakes"]] == names
    assert [list(each["worlds"]) for each in found["mistakes"]] == [["sim", "process"], ["sim"], ["process"]]
    for before, after in zip(simulated["mistakes"], found["mistakes"], strict=False):
        assert after["worlds"]["sim"] == before["worlds"]["sim"]
        assert (after["seconds"], after["by"], after["sure"]) == (before["seconds"], before["by"], True)
    assert [each["world"] for each in found["reference"]].count("sim") == len(simulated["reference"])
    page = markdown.read_text()
    assert re.search(r"simulation 2 of 2 mistakes\D+0 of 40 runs", page)
    assert re.search(r"real processes 1 of 2 mistakes\D+0 of 2 runs", page)


@pytest.mark.slow
def test_a_later_measurement_replaces_the_earlier_one(tmp_path: Path) -> None:
    there, earlier = tables(tmp_path, "GOOD"), tmp_path / "earlier.json"
    measure(tmp_path, "--tables", there, "--seeds", "3")
    (tmp_path / "mistakes.json").rename(earlier)
    _, _, found = measure(tmp_path, "--tables", there, "--seeds", "5", "--add", earlier, "--add", earlier)
    assert [test["runs"] for each in found["mistakes"] for test in each["worlds"]["sim"]["tests"]] == [5]
    assert [each["runs"] for each in found["reference"]] == [5]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.slow
def test_an_interrupted_run_saves_its_results_and_leaves_no_processes(tmp_path: Path, number: signal.Signals) -> None:
    file = tmp_path / "mistakes.json"
    words = ["--tables", tables(tmp_path, "GOOD", "HARMLESS"), "--seeds", "100000", "--json", file]
    with start(tmp_path, *words) as run:
        assert run.stdout
        first = run.stdout.readline()
        processes = psutil.Process(run.pid).children(recursive=True)
        assert len(processes) >= 2
        run.send_signal(number)
        said, errors = run.communicate(timeout=LIMIT)
    assert run.returncode == 130, errors
    assert not errors
    assert "dead after twenty intervals: test_death_after_five_intervals 10 of 10" in first
    assert "interrupted: these are the results so far" in said
    found = json.loads(file.read_text())
    assert found["interrupted"]
    assert found["mistakes"][0]["caught"]
    deadline = time.monotonic() + LIMIT
    while any(map(is_alive, processes)):
        assert time.monotonic() < deadline
        time.sleep(0.05)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["VS99"], "VS99"),
        (["--tables", "."], "lab1.py"),
        (["--tables", "broken"], "nothing"),
        (["--json", "no/such/folder/r.json"], "no/such/folder"),
        (["--world", "sim", "--sandbox"], "--sandbox is for real processes"),
        (["--repeat", "3"], "expected --repeat with real processes"),
        (["--world", "process", "--seeds", "3"], "expected --seeds with the simulation"),
        (["--add", "broken/lab1.py"], "what `lab mistakes --json` writes in broken/lab1.py: JSON is malformed"),
    ],
)
@pytest.mark.slow
def test_bad_usage_is_one_clear_line(tmp_path: Path, words: list[str], said: str) -> None:
    (tmp_path / "broken").mkdir()
    (tmp_path / "broken" / "lab1.py").write_text("MISTAKES = nothing\n")
    if "--tables" not in words:
        words = [*words, "--tables", str(tables(tmp_path, "GOOD"))]
    assert said in refused("mistakes", *words, folder=tmp_path)


def test_all_tests_show_what_a_mistake_costs_in_each_suite_that_was_measured_in_full() -> None:
    mistake = Mistake("", "a slip", "", (Edit("viewservice/core.py", "", ""),), ())
    tallies = [
        DetectionCount("original", "viewservice", named=True, points=2, runs=2, caught=2),
        DetectionCount("by chance", "viewservice", named=False, points=3, runs=2, caught=1, is_added=True),
        DetectionCount("passed", "viewservice", named=False, points=5, runs=2, is_added=True),
        DetectionCount("no verdict", "pbservice", named=False, points=1),
    ]
    by_test = {tally.test: tally for tally in tallies}
    case = MeasuredCase("lab1", "lab1_pbservice", mistake, "sim", 2, by_test, suite="viewservice", all_tests=True)
    results = matrix([case], {}, False)
    with StringIO() as shown:
        Console(file=shown, width=200).print(*tables_of(results))
        terminal = shown.getvalue()
    for text in terminal, document(inherited_course(), results, {}, "lab mistakes"):
        assert "costs 3.5 of 10 in viewservice, 1.5 (15 %) in added tests" in text
        assert "in pbservice" not in text
