"""Test `lab test` end to end: exit status, output, files, and the command that replays a failure."""

import json
import math
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final
from xml.etree import ElementTree

import pytest

from labs import cli
from labs.course import inherited_course
from labs.machine import available_resources
from labs.runner import options
from labs.runner.worker_counts import worker_counts
from tests import commands
from tests.commands import ROOT, refused

CRASH: Final = 'ROLES["viewserver"] = lambda host: 1 / 0\n'
"""With this line, the view service crashes. Unlike a wrong view, that counts as a failure even on a busy machine."""

Lab = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture
def lab(tmp_path: Path) -> Lab:
    """Run `lab` with these arguments in the test's own folder, and wait for its end."""

    return partial(commands.lab, folder=tmp_path)


@pytest.fixture
def broken(tmp_path: Path) -> Path:
    """A submission of lab 1 whose view service does not wait for the primary's acknowledgement."""
    submission = tmp_path / "broken"
    shutil.copytree(ROOT / "lab1_pbservice", submission / "lab1_pbservice")
    core = submission / "lab1_pbservice" / "viewservice" / "core.py"
    text = core.read_text()
    waits = "        if not self.acknowledged:\n            return\n"
    assert text.count(waits) == 1, "the reference has changed: update this mistake"
    core.write_text(text.replace(waits, ""))
    return submission


# --- options ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "words",
    [
        "",
        "lab1 a.py::test_a -k x --world sim --seeds 3 --seed 0 -n 0 --submission mine --patience 2.5",
        "--repeat 3 --policy best --json r.json --junit r.xml --out run --no-trace --sandbox --limits disk=1GiB",
        "--until-confident --trace",
    ],
)
def test_options_can_be_turned_back_into_arguments(words: str) -> None:
    """Replays, `--watch` and grading turn the options back into arguments and start `lab test` with them."""
    read = cli.lab.commands["test"].make_context("test", words.split()).params
    assert (read.pop("lists"), read.pop("watch"), read.pop("seconds")) == (False, False, None)
    assert options.TestOptions(course=inherited_course(), **read).words() == words.split()


# --- which tests -----------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_run_that_the_sandbox_refuses_is_bad_usage_and_has_no_results(tmp_path: Path) -> None:
    words = "test", "test_first_primary", "--sandbox", "--limits", "foo=1"
    assert "'foo=1' is not a limit" in refused(*words, folder=tmp_path)
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_a_folder_given_as_a_suite_leads_to_a_hint_about_submission(lab: Lab, broken: Path) -> None:
    done = lab("test", broken, status=2)
    assert f"test lab1 --submission {broken}" in done.stderr


# --- runs ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("world", "workers"), [("both", 2), ("process", 0), ("sim", 0)])
@pytest.mark.command("test")
@pytest.mark.sampled
def test_a_run_that_passes(lab: Lab, tmp_path: Path, world: str, workers: int) -> None:
    seeds = [] if world == "process" else ["--seeds", "3"]
    words = ["-k", "first_primary or first_backup", "--world", world, *seeds, "-n", workers]
    done = lab("test", "viewservice", *words, "--out", tmp_path / "run", status=0)
    assert "First primary" in done.stdout
    assert "4/4" in done.stdout
    assert "left behind" not in done.stdout


@pytest.mark.slow
def test_json_has_one_entry_per_test(lab: Lab, tmp_path: Path) -> None:
    file = tmp_path / "results.json"
    words = ["-k", "first_primary", "--world", "both", "--seeds", "3", "--repeat", "2", "-n0", "--json", file]
    lab("test", "viewservice", *words, "--out", tmp_path / "run", status=0)
    found = json.loads(file.read_text())
    seconds = [test.pop("seconds") for test in found["tests"]]
    assert all(0 < each < commands.LIMIT for each in seconds)
    test = "tests/graded/lab1/test_viewservice.py::test_first_primary"
    common: dict[str, Any] = {"title": "First primary", "suite": "viewservice", "status": "passed", "failed_seeds": []}
    common |= {"pass_rate": 1.0, "decision": "", "starved": 0, "message": "", "replay": "", "essential": False}
    common |= {"cause": "", "repeat": "", "stage": 1, "rank": 0}
    twice = {"points": 2, "max_points": 2, "runs": 2, "passes": 2, "interval": [0.3424, 1.0]}
    thrice = {"points": 0, "max_points": 0, "runs": 3, "passes": 3, "interval": [0.4385, 1.0]}
    assert found == {
        "version": 1,
        "lab": "lab1",
        "submission": None,
        "world": "both",
        "points": 2,
        "max_points": 2,
        "interrupted": False,
        "missing_layers": [],
        "limits": [],
        "tests": [
            {"id": f"{test}[process]", **twice, **common},
            {"id": f"{test}[sim]", **thrice, **common},
        ],
    }
    assert json.loads((tmp_path / "run" / "result.json").read_text())["points"] == 2


@pytest.mark.slow
def test_the_options_of_pytest_work_without_the_command(tmp_path: Path) -> None:
    words = ["-q", "-k", "first_primary", "--world=both", "--seeds=2", "-n2", f"--out={tmp_path / 'run'}"]
    done = commands.python("-m", "pytest", "tests/graded/lab1/test_viewservice.py", *words)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "2 passed" in done.stdout
    assert "left behind" not in done.stdout


@pytest.mark.slow
def test_a_run_has_a_folder_with_logs_and_history(lab: Lab, tmp_path: Path) -> None:
    lab("test", "pbservice", "-k", "single_primary", "-n0", "--out", tmp_path / "run", status=0)
    (folder,) = (tmp_path / "run" / "pbservice").iterdir()
    assert {"logs", "history.jsonl"} <= {file.name for file in folder.iterdir()}
    assert list((folder / "logs").glob("*.log"))


@pytest.mark.parametrize(
    ("world", "asked", "tests", "shared"),
    [
        ("sim", None, 60, (0, 8)),  # one test at a time, and each uses all cores
        ("sim", None, 1, (0, 8)),
        ("sim", 3, 60, (0, 3)),
        ("sim", 0, 60, (0, 1)),
        ("process", None, 60, (32, 1)),
        ("process", None, 1, (0, 1)),
        ("both", None, 60, (32, 1)),
        ("both", None, 2, (2, 4)),
        ("both", 0, 60, (0, 8)),
    ],
)
def test_the_number_of_worker_processes(
    world: Any, asked: int | None, tests: int, shared: tuple[int, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(available_resources, "cores", lambda: 8)
    monkeypatch.setattr(available_resources, "memory", lambda: math.inf)
    assert worker_counts(options.TestOptions(course=inherited_course(), world=world, workers=asked), tests) == shared


@pytest.mark.slow
def test_seeds_of_one_test_run_in_parallel_and_their_rate_is_shown(lab: Lab, tmp_path: Path) -> None:
    words = ["-k", "first_primary", "--world", "sim", "--seeds", "60", "-n", "2", "--json", tmp_path / "x.json"]
    done = lab("test", "viewservice", *words, "--out", tmp_path / "run", status=0)
    assert re.search(
        r"^passed +sim +viewservice First primary \(.* s, 60 seeds at .* a second\)$", done.stdout, re.MULTILINE
    )
    assert "left behind" not in done.stdout
    (test,) = json.loads((tmp_path / "x.json").read_text())["tests"]
    assert (test["runs"], test["failed_seeds"]) == (60, [])


# --- failures --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("words", [["--world", "sim", "--seeds", "1", "-n", "0"], ["-n", "2"]])
@pytest.mark.slow
def test_a_run_can_stop_after_the_first_failure(lab: Lab, tmp_path: Path, broken: Path, words: list[str]) -> None:
    if "sim" not in words:
        with (broken / "lab1_pbservice" / "roles.py").open("a") as roles:
            roles.write(CRASH)
    done = lab("test", "viewservice", "-x", *words, "--submission", broken, "--out", tmp_path / "run", status=1)
    assert re.search(r"^(\d+ passed, )?[1-3] failed, \d+ not finished in ", done.stdout, re.MULTILINE), done.stdout


@pytest.mark.parametrize("world", ["process", "sim"])
@pytest.mark.slow
def test_a_failure_is_shown_with_a_command_that_repeats_it(lab: Lab, tmp_path: Path, broken: Path, world: str) -> None:
    junit, results = tmp_path / "junit.xml", tmp_path / "results.json"
    seeds = [] if world == "process" else ["--seeds", "5"]
    words = ["-k", "waits_for_ack", "--world", world, *seeds, "-n0", "--junit", junit, "--json", results]
    done = lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / "run", status=1)
    assert "expected View(viewnum=2" in done.stdout
    assert "What happened" in done.stdout
    assert "left behind" not in done.stdout

    found = json.loads(results.read_text())
    (test,) = found["tests"]
    assert (found["points"], found["submission"]) == (0, str(broken))
    assert (test["status"], test["points"], test["max_points"]) == ("failed", 0, 2)
    assert "expected View(viewnum=2" in test["message"]
    assert test["failed_seeds"] == [1]

    (case,) = ElementTree.parse(junit).iter("testcase")
    failure = case.find("failure")
    assert failure is not None
    assert "expected View(viewnum=2" in (failure.text or "")

    (shown,) = re.findall(r"^replay +(.+)$", done.stdout, re.MULTILINE)
    assert shown == test["replay"]
    command, *again = shlex.split(shown)
    assert (tmp_path / command).samefile(ROOT / "lab")
    lab(*again, "--json", results, "--out", tmp_path / "again", status=1)
    (retested,) = json.loads(results.read_text())["tests"]
    assert retested["runs"] == 1
    if world == "sim":
        assert retested["message"] == test["message"]


@pytest.mark.slow
def test_a_server_that_crashes_is_shown_with_its_traceback(lab: Lab, tmp_path: Path, broken: Path) -> None:
    server = broken / "lab1_pbservice" / "viewservice" / "server.py"
    text = server.read_text()
    server.write_text(
        text.replace(
            "view = self.service.ping(", 'assert request.viewnum < 2, "too new"\n        view = self.service.ping('
        )
    )
    for world in ("process", "sim"):
        words = ["-k", "backup_takes_over", "--world", world, "-n0"]
        done = lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / world, status=1)
        assert "AssertionError: too new" in done.stdout
        assert "viewservice/server.py" in done.stdout.replace("\n  ", "")


@pytest.mark.slow
def test_a_package_that_cannot_be_imported_fails_every_test(lab: Lab, tmp_path: Path, broken: Path) -> None:
    (broken / "lab1_pbservice" / "roles.py").write_text("import nothing_of_that_name\n")
    words = ["-k", "first_primary", "--world", "both", "--seeds", "2", "-n0"]
    done = lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / "run", status=1)
    assert "No module named 'nothing_of_that_name'" in done.stdout
    assert "1 failed, 1 error" in done.stdout


# --- many runs -------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_until_confident_repeats_a_test_until_it_is_known_to_be_reliable(lab: Lab, tmp_path: Path) -> None:
    file = tmp_path / "results.json"
    words = ["-k", "test_restarted_backup_is_announced", "--until-confident", "-n0", "--json", file]
    done = lab("test", "viewservice", *words, "--out", tmp_path / "run", status=0)
    assert "passed (31 of 31 passed)" in done.stdout
    assert "89% to 100%, reliable" in done.stdout
    (test,) = json.loads(file.read_text())["tests"]
    assert (test["runs"], test["passes"], test["decision"]) == (31, 31, "reliable")


OWN: Final = """
from labs.cluster import Cluster
from labs.cluster.grading import graded

SUITE = "viewservice"


@graded(part="A", points=1, within=10.0)
async def test_wrong(cluster: Cluster) -> None:
    \"""Nothing is right.\"""
    assert cluster.now() < 0
"""


@pytest.mark.parametrize("world", ["process", "sim"])
@pytest.mark.slow
def test_the_replay_command_of_a_users_own_test_has_the_same_options(lab: Lab, tmp_path: Path, world: str) -> None:
    file = tmp_path / "test my own.py"
    file.write_text(OWN)
    words = ["--world", world, "--patience", "2.5"]
    if world == "process":
        words.append("--no-trace")
    done = lab("test", file, *words, "-v", "--out", tmp_path / "run", status=1)
    (replay,) = re.findall("^replay  (.*)$", done.stdout, re.MULTILINE)
    assert replay.endswith(f"::test_wrong' --world {world} --seed 1 --patience 2.5")
    assert ("\ndebug   " in done.stdout) == (world == "sim")
    again = lab(*shlex.split(replay)[1:], "--out", tmp_path / "again", status=1)
    assert replay in again.stdout


@pytest.mark.slow
def test_stopping_after_a_failure_prints_no_traceback_while_a_worker_ends(lab: Lab, tmp_path: Path) -> None:
    slow = "import gc, time\n    gc.callbacks.append(lambda _, info: info['generation'] == 2 and time.sleep(0.1))"
    (tmp_path / "test_own.py").write_text(OWN.replace("assert", f"{slow}\n    assert"))  # pytest collects at its end
    assert not lab("test", tmp_path / "test_own.py", "-x", "-n2", "--no-trace", "--out", tmp_path / "run").stderr


@pytest.mark.slow
def test_an_interrupted_run_is_reported_as_interrupted(lab: Lab, tmp_path: Path) -> None:
    first = OWN.partition("@")[1] + OWN.partition("@")[2].replace("test_wrong", "test_first")
    first = first.replace("assert cluster.now() < 0", "raise KeyboardInterrupt  # as with Ctrl-C")
    (tmp_path / "test_own.py").write_text(OWN.replace("@", f"{first}\n\n@", 1))
    words = ["-n0", "--no-trace", "--json", tmp_path / "f.json", "--out", tmp_path / "run"]
    lab("test", tmp_path / "test_own.py", *words, status=130)
    found = json.loads((tmp_path / "f.json").read_text())
    assert (found["interrupted"], found["points"], found["max_points"], found["tests"]) == (True, 0, 2, [])


@pytest.mark.parametrize("policy", ["weighted", "majority", "best"])
@pytest.mark.slow
def test_a_wrong_solution_gets_no_points_under_any_policy(lab: Lab, tmp_path: Path, broken: Path, policy: str) -> None:
    with (broken / "lab1_pbservice" / "roles.py").open("a") as roles:
        roles.write(CRASH)
    file = tmp_path / "results.json"
    words = ["-k", "waits_for_ack", "--repeat", "3", "--policy", policy, "-n2", "--json", file]
    lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / "run", status=1)
    found = json.loads(file.read_text())
    (test,) = found["tests"]
    assert (found["points"], test["status"], test["runs"], test["pass_rate"]) == (0, "failed", 3, 0.0)


# --- bad usage -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["test", "lab9"], "lab1"),
        (["test", "--submission", "nowhere"], "nowhere"),
        (["test", "--submission", "."], "lab1_pbservice"),
        (["test", "--world", "moon"], "moon"),
        (["test", "--seeds", "0"], "--seeds"),
        (["test", "--patience", "0"], "--patience"),
        (["test", "--patience", "nan"], "not a number above 0"),
        (["test", "--patience", "inf"], "not a number above 0"),
        (["test", "--seeds", "5"], "use --repeat N"),
        (["test", "--world", "sim", "--repeat", "5"], "use --seeds N"),
        (["test", "--world", "sim", "--until-confident"], "use --seeds N"),
        (["test", "--world", "sim", "--policy", "best"], "--policy is for real processes"),
        (["test", "--until-confident", "--repeat", "5"], "choose either"),
        (["test", "--for", "5m"], "use --world sim"),
        (["test", "--world", "sim", "--for", "5x"], "90s, 5m or 2h"),
        (["test", "--world", "sim", "--for", "0"], "90s, 5m or 2h"),
        (["test", "--world", "sim", "--for", "5m", "--seeds", "9"], "choose either"),
        (["test", "--world", "sim", "--for", "5m", "--watch"], "choose either"),
        (["test", "--world", "sim", "--for", "5m", "--json", "r.json"], "--json"),
        (["test", "lab1", "--watch", "--json", "r.json"], "--json does not work with --watch"),
        (["test", "--policy", "lucky"], "lucky"),
        (["test", "--json", "no/such/folder/r.json"], "no/such/folder"),
        (["test", "--out", "full"], "full"),
        (["test", "--out", "full/file/run"], "full/file/run"),
        (["tset"], "tset"),
        (["test", "--sumbission", "x"], "--sumbission"),
        (["test", "lab1", "-k", "no_such_test"], "no_such_test"),
        (["test", "lab1", "-k", "not ("], "not ("),
        (["test", "full/file"], "full/file"),
        (["test", str(ROOT / "tests/graded/lab1/test_viewservice.py::test_nothing")], "test_nothing"),
    ],
)
@pytest.mark.slow
def test_bad_usage_is_one_clear_line(tmp_path: Path, words: list[str], said: str) -> None:
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "file").touch()
    assert said in refused(*words, folder=tmp_path)


@pytest.mark.parametrize("words", [[], ["--help"], ["test", "--help"], ["check", "--help"], ["doctor"], ["--version"]])
@pytest.mark.slow
def test_help_is_printed(lab: Lab, words: list[str]) -> None:
    done = lab(*words, status=0)
    assert done.stdout
    assert not done.stderr


@pytest.mark.slow
def test_help_lists_each_command_once_with_its_full_summary(lab: Lab) -> None:
    listed = re.findall(r"^  ([a-z][a-z-]+) +([A-Z].+)$", lab("--help").stdout, re.MULTILINE)
    assert sorted(name for name, _ in listed) == sorted(
        name for name, each in cli.lab.commands.items() if not each.hidden
    )
    for name, summary in listed:
        assert summary.endswith((".", "?")), f"the summary of {name} does not fit on one line: {summary}"


@pytest.mark.slow
def test_a_failure_in_the_simulation_is_told_by_its_simplest_run(lab: Lab, tmp_path: Path, broken: Path) -> None:
    done = lab(
        *("test", "viewservice", "-k", "waits_for_ack", "--world=sim", "--seeds=3", "-v"),
        *("--submission", broken, "--out", "run"),
    )
    assert "What happened" in done.stdout
    (files,) = re.findall(r"^files +(.+)$", done.stdout, re.MULTILINE)
    again = lab("replay", f"{files}/run.json", "--submission", broken, status=1)
    assert "with these choices: nothing" in again.stdout, "this mistake shows even without any faults"
    assert "This is exactly the run that was saved." in again.stdout
    shown = (tmp_path / "run" / "report.html").read_text()
    assert "What happened" in shown
    lab("show", f"{files}/trace.jsonl", "--no-open")
    assert 'class="rules"' in (tmp_path / files / "trace.html").read_text()


@pytest.mark.slow
def test_one_failure_is_shown_in_full_and_those_of_later_stages_wait(lab: Lab, tmp_path: Path, broken: Path) -> None:
    server = broken / "lab1_pbservice" / "viewservice" / "server.py"
    text = server.read_text()
    assert "        view = self.service.ping(" in text
    server.write_text(
        text.replace("        view = self.service.ping(", "        1 / 0\n        view = self.service.ping(")
    )
    for world in ("process", "sim"):
        words = ["-k", "first_primary or first_backup or waits_for", "--world", world, "-n0"]
        done = lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / world, status=1)
        assert re.findall('in the test "(.*)"', done.stdout) == ["First primary"] * 2
        assert done.stdout.count("Traceback") == 1
        assert "looks for" not in done.stdout  # no test is written for a crash
        assert "Other failures" not in done.stdout
        assert done.stdout.count("replay  ") == 1


@pytest.mark.parametrize("world", ["process", "sim"])
@pytest.mark.slow
def test_a_syntax_error_is_shown_with_its_line(lab: Lab, tmp_path: Path, broken: Path, world: str) -> None:
    server = broken / "lab1_pbservice" / "viewservice" / "server.py"
    server.write_text(server.read_text().replace("class ViewServer:", "class ViewServer"))
    words = ["-k", "first_primary", "--world", world, "-n0", "--json", tmp_path / "results.json"]
    lab("test", "viewservice", "--submission", broken, *words, "--out", tmp_path / "run", status=1)
    (test,) = json.loads((tmp_path / "results.json").read_text())["tests"]
    assert re.search(r'viewservice/server\.py", line \d+\n +class ViewServer\n', test["message"])
    assert "SyntaxError: expected ':'" in test["message"]
    assert "importlib" not in test["message"], "the traceback shows lines of Python's import system"
