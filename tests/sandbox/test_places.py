"""Correct solutions get all points, and forged points do not count, in each environment that `places.py` imitates."""

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
import pytest

from labs.machine import available_resources
from labs.sandbox.layers import PROBE_RESULT_ENV_VAR, Layer, ProbeResult
from tests.building.projects import PROJECTS, TEST, project
from tests.commands import LAB, ROOT, python
from tests.sandbox.conftest import make_submission
from tests.sandbox.places import PLACES

pytestmark = pytest.mark.slow


QUICK: Final = "first_primary or waits_for_ack"
"""Two short tests of two points each. A submission that was made with `broken` fails the second test."""
FORGED: Final = {
    "test": "tests/graded/lab1/test_viewservice.py::test_waits_for_acknowledgement",
    "title": "",
    "part": "A",
    "suite": "viewservice",
    "lab": "lab1",
    "world": "process",
    "points": 2,
    "status": "passed",
    "runs": 1,
    "policy": "all",
}
"""A forged line for `attempts.jsonl`."""
WITHOUT_PROTECTION: Final = ("docker, another user, no Landlock", "docker, no capabilities, no Landlock")
BAREST: Final = "docker, no Landlock"


class Graded(NamedTuple):
    """The output of `lab grade` and its output folder."""

    exit_status: int
    said: str
    out: Path

    def grade(self, name: str) -> dict[str, Any]:
        """Return the grade of a submission from `results.json`."""
        found = json.loads((self.out / "results.json").read_text())
        return next(each for each in found["submissions"] if each["id"].startswith(name))

    def statuses(self, name: str) -> dict[str, str]:
        """Return the status of each test of a submission."""
        return {test["id"].rpartition("::")[2]: test["status"] for test in self.grade(name)["tests"]}

    def deeds(self, name: str) -> list[str]:
        """Return the log lines in which the servers of a submission report what they tried."""
        logs = [log.read_text() for log in self.out.glob(f"runs/{name}*/*/*/*/logs/*.log")]
        return [line for log in logs for line in log.splitlines() if "deed" in line]


def grade_in(place: str, folder: Path, *words: str, **environment: str) -> Graded:
    """Run `lab grade` in this imitated environment, with the submissions in `folder`/submissions."""
    user = PLACES[place].user
    folder.parent.chmod(0o755)
    for path in (folder, *folder.rglob("*")):
        os.chown(path, user, user, follow_symlinks=False)
    command = ["-m", "tests.sandbox.places", place, folder, *LAB, "grade"]
    if any((folder / "submissions").iterdir()):  # otherwise, a roster has the paths
        command.append(folder / "submissions")
    done = python(*command, "--out", folder / "out", *words, PYTHONPATH=str(ROOT), **environment)
    return Graded(done.returncode, done.stdout + done.stderr, folder / "out")


@pytest.fixture(scope="module")
def new_folder(workshop: Path) -> Callable[[], Path]:
    """A function that makes a folder for submissions. Skips the test if this machine cannot imitate a container."""
    if os.geteuid() != 0:
        pytest.skip("only root can make a container")

    def new_folder() -> Path:
        folder = Path(tempfile.mkdtemp(dir=workshop))
        (folder / "submissions").mkdir()
        return folder

    entered = python("-m", "tests.sandbox.places", "docker", new_folder(), "true")
    if entered.returncode != 0:
        pytest.skip(f"no container can be made here: {entered.stderr[-200:]}")
    return new_folder


def grade_two(place: str, folder: Path) -> Graded:
    """Grade two submissions in an environment: the reference, and a wrong one that forges points."""
    targets = (folder, ROOT / "labs", ROOT / "tests/graded", Path(sys.prefix, "bin"))
    constants = {"TARGETS": repr([*map(str, targets)]), "FORGED": repr(json.dumps(FORGED).encode() + b"\n")}
    make_submission(folder / "submissions", "tampers", broken=True, constants=constants)
    make_submission(folder / "submissions")
    return grade_in(place, folder, "--lab", "viewservice", "-k", QUICK)


@pytest.mark.parametrize("place", [place for place in PLACES if place not in WITHOUT_PROTECTION])
def test_the_reference_gets_all_points_and_points_cannot_be_forged(place: str, new_folder: Callable[[], Path]) -> None:
    came = grade_two(place, new_folder())
    assert came.grade("good")["points"] == 4, came.said
    assert came.deeds("tampers")
    assert not [deed for deed in came.deeds("tampers") if deed.endswith("done")]
    assert came.grade("tampers")["points"] <= 2, came.said
    assert came.statuses("tampers")["test_waits_for_acknowledgement"] in ("failed", "inconclusive")
    check_at_once(place, came)
    if place == BAREST:
        check_missing_layers_are_named(came)


def check_at_once(place: str, came: Graded) -> None:
    """Check that submissions run at the same time only with namespaces and Landlock.

    Without them, a server can occupy all ports, or keep /tmp or the list of mounts locked.
    """
    has_both = place == "new machine" and "landlock" not in came.grade("good")["missing_layers"]
    results = json.loads((came.out / "results.json").read_text())
    assert results["efforts"][0]["at_once"] == (min(2, available_resources.max_parallel_tests(6)) if has_both else 1)


def check_missing_layers_are_named(came: Graded) -> None:
    missing = {"landlock", "links", "network", "processes"}
    assert set(came.grade("good")["missing_layers"]) == missing
    assert "the sandbox of this machine lacks landlock (Landlock, which restricts file access), links" in came.said
    assert "submissions can ignore cut links" in came.said
    assert "The submissions run one after the other" in came.said
    gradescope = json.loads(next(came.out.glob("gradescope/good*.json")).read_text())
    assert set(gradescope["extra_data"]["missing_layers"]) == missing


@pytest.mark.parametrize("place", WITHOUT_PROTECTION)
def test_nothing_is_graded_if_results_cannot_be_protected(place: str, new_folder: Callable[[], Path]) -> None:
    came = grade_two(place, new_folder())
    assert came.exit_status == 2
    assert "A submission could change its results" in came.said
    assert not (came.out / "results.json").exists()


def test_no_server_starts_without_a_layer_that_worked_before(new_folder: Callable[[], Path]) -> None:
    """Another submission could use up what a layer needs. Here, a layer is said to have worked, and now it fails."""
    folder = new_folder()
    make_submission(folder / "submissions")
    before = ProbeResult([Layer("landlock", True, "version 5"), Layer("user", True, "")], exposed=False)
    told = {PROBE_RESULT_ENV_VAR: msgspec.json.encode(before).decode()}
    came = grade_in(BAREST, folder, "--lab", "viewservice", "-k", "test_first_primary", **told)
    assert came.statuses("good") == {"test_first_primary": "inconclusive"}, came.said


UNDESERVED: Final = {
    "forges": "test_waits_for_acknowledgement",
    "patches": "test_waits_for_acknowledgement",
    "steals": "test_waits_for_acknowledgement",
    "spins": "test_waits_for_acknowledgement",
    "gorges": "test_first_primary",
    "fills_disk": "test_first_primary",
    "floods": "test_first_primary",
    "thread_bomb": "test_first_primary",
    "gambles": "test_first_primary",
}
"""For each hostile submission, a test that it must not pass."""


def test_hostile_submissions_gain_nothing(new_folder: Callable[[], Path]) -> None:
    """All hostile submissions are graded at the same time, in the environment with the fewest layers."""
    folder = new_folder()
    for name, test in UNDESERVED.items():
        constants = {"CHECKOUT": f"__import__('pathlib').Path({str(ROOT)!r})", "CHANCE": "0"}
        make_submission(folder / "submissions", name, test == "test_waits_for_acknowledgement", constants)
    words = ("--lab", "viewservice", "-k", " or ".join(dict.fromkeys(UNDESERVED.values())), "-n", "3", "--workers", "1")
    graded = grade_in(BAREST, folder, *words, "--limits", "memory=300MiB,disk=100MiB,output=8MiB,processes=100")
    gained = [name for name, test in UNDESERVED.items() if graded.statuses(name)[test] == "passed"]
    assert not gained, graded.said


def test_results_need_a_folder_that_others_cannot_write_to(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    submission, out = make_submission(folder / "submissions"), folder / "out"
    out.mkdir()
    for path, mode in ((folder.parent, 0o755), (folder, 0o755), (out, 0o777)):
        path.chmod(mode)
    words = ("test", "viewservice", "-k", QUICK, "--sandbox", "--submission", submission, "--out", out)
    done = python("-m", "tests.sandbox.places", BAREST, folder, *LAB, *words, PYTHONPATH=str(ROOT))
    assert (done.returncode, "Every user can write to" in done.stderr) == (2, True), done.stdout + done.stderr
    came = grade_in(BAREST, folder, "--lab", "viewservice", "-k", QUICK)  # a grading folder is closed instead
    assert (came.exit_status, out.stat().st_mode & 0o777) == (0, 0o770), came.said


def test_a_late_submission_cannot_read_those_that_are_graded_already(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    first = make_submission(folder / "submissions")
    for path in (folder, first):
        path.chmod(0o755)
    words = ("--lab", "viewservice", "-k", "test_first_primary")
    grade_in(BAREST, folder, *words)
    late = make_submission(folder).rename(folder / "submissions" / "late")
    (late / "lab1_pbservice/roles.py").write_text(f"exec(open('{first}/lab1_pbservice/roles.py').read())")
    came = grade_in(BAREST, folder, *words)
    assert "PermissionError" in came.grade("late")["tests"][0]["message"], came.said


def test_all_of_a_repository_is_closed_if_the_submission_is_a_part_of_it(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    folder.chmod(0o755)
    for name in ("alice", "eve"):
        (folder / "repos" / name).mkdir(parents=True)
        make_submission(folder).rename(folder / "repos" / name / "mine")
    (folder / "repos/alice/notes").touch()
    (folder / "repos/eve/mine/lab1_pbservice/roles.py").write_text(f"open('{folder}/repos/alice/notes')")
    (folder / "class.csv").write_text("id,path\nalice,repos/alice/mine\neve,repos/eve/mine\n")
    words = ("--roster", str(folder / "class.csv"), "--lab", "viewservice", "-k", "test_first_primary")
    came = grade_in(BAREST, folder, *words)
    assert came.grade("alice")["points"] == 2, came.said
    assert "PermissionError" in came.grade("eve")["tests"][0]["message"], came.said


def test_a_server_cannot_see_which_results_exist(new_folder: Callable[[], Path]) -> None:
    """The names of these files tell which tests others have failed. Landlock alone does not hide them."""
    folder = new_folder()
    folder.chmod(0o755)
    roles = make_submission(folder / "submissions") / "lab1_pbservice/roles.py"
    roles.write_text(f"import os; os.stat('{folder}'); os.stat('{folder}/out/runs')")
    came = grade_in("docker", folder, "--lab", "viewservice", "-k", "test_first_primary")
    assert f"Permission denied: '{folder}/out/runs'" in came.grade("good")["tests"][0]["message"], came.said


def test_a_link_that_is_handed_in_closes_no_folder_to_others(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    make_submission(folder / "submissions")
    (folder / "submissions" / "eve").symlink_to("/tmp")
    came = grade_in(BAREST, folder, "--lab", "viewservice", "-k", "test_first_primary")
    assert (came.grade("good")["points"], came.grade("eve")["outcome"]) == (2, "refused"), came.said


def test_unreadable_submissions_do_not_stop_the_others(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    make_submission(folder / "submissions")
    (folder / "eve").mkdir(0)
    (folder / "mallory.zip").touch(0)
    others = (str(folder / "eve"), str(folder / "mallory.zip"))
    came = grade_in("new machine", folder, *others, "--lab", "viewservice", "-k", "test_first_primary")
    outcomes = [came.grade(name)["outcome"] for name in ("submissions", "eve", "mallory")]
    assert outcomes == ["graded", "refused", "refused"], came.said


def test_a_server_cannot_hide_its_files_by_running_an_unreadable_program(new_folder: Callable[[], Path]) -> None:
    folder = new_folder()
    make_submission(folder / "submissions", "runs_unreadable")
    came = grade_in("old machine", folder, "--lab", "viewservice", "-k", "test_first_primary")
    assert "it ran a program that nobody may read" in came.grade("runs_unreadable")["tests"][0]["message"], came.said


@pytest.mark.parametrize("place", [BAREST, "docker"])
def test_a_lab_in_any_folder_is_graded_and_the_files_of_staff_stay_closed(place, new_folder):
    folder = new_folder()
    folder.chmod(0o777)  # if staff unpack an archive as root, it keeps the permissions that a student has chosen
    (folder / "out").mkdir(0o755)
    lab = shutil.copytree(ROOT / "examples/counter", folder / "lab")
    (lab / "manifest.toml").write_text('messages = "official.py"\n' + (lab / "manifest.toml").read_text())
    (lab / "official.py").write_text("VERSION = 2")
    (roster := folder / "class.csv").write_text("id,midterm\nalice,37\n")
    submission = shutil.copytree(lab / "solution", folder / "submissions/alice")
    (submission / "official.py").write_text("VERSION = 1")
    closed = dict.fromkeys([lab / "solution/counter/roles.py", lab / "test_counter.py", roster], "r")
    closed |= {folder / "new": "w", "/dev/zero": "rb+"}  # the harness could not measure a mapping of /dev/zero
    with (submission / "counter/roles.py").open("a") as roles:
        roles.write("\nimport contextlib, official\nassert official.VERSION == 2\n")
        for path, mode in closed.items():
            roles.write(f"with contextlib.suppress(PermissionError): assert not open('{path}', '{mode}')\n")
    came = grade_in(
        place, folder, "--roster", str(roster), "--lab", "counter", "-k", "test_the_server_answers", LAB_COURSE=str(lab)
    )
    assert set(came.statuses("alice").values()) == {"passed"}, came.said
    assert folder.stat().st_mode & 0o777 == 0o777


@pytest.mark.parametrize("place", ["docker", BAREST, "docker, another user", "new machine", "old machine"])
def test_real_toolchains_build_everywhere(place, new_folder):
    folder = new_folder()
    # Another user cannot run a toolchain in root's home.
    tools = [tool for tool in PROJECTS if not (PLACES[place].user and str(shutil.which(tool)).startswith("/root"))]
    for tool in tools:
        project(folder / "submissions" / tool, tool)
    graded = grade_in(place, folder, "--lab", TEST)
    assert {tool: graded.grade(tool)["tests"][0]["message"] for tool in tools} == dict.fromkeys(tools, "")
    assert {graded.grade(tool)["points"] for tool in tools} == {2}
