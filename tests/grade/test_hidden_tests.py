"""`lab grade --tests`: tests that students do not have. Students see only the titles of these tests."""

import json
import shutil
from pathlib import Path
from typing import Final

import msgspec
import pytest

from labs.catalogue.selection import catalogue
from labs.course import inherited_course
from labs.grade.running import dask_cluster
from labs.grade.running.job import GradingJob
from labs.grade.upgrade import open_journal
from labs.sandbox.limits import Limits
from labs.scoring.results import ATTEMPTS_FILE, read_attempts
from tests.commands import lab
from tests.grade.classes import results, right

pytestmark = pytest.mark.slow


HIDDEN: Final = '''
from common.protocol import View
from labs.cluster import Cluster
from labs.cluster.grading import graded
from viewservice_helpers import Players, expect_view, play

SUITE = "viewservice"


@graded(part="A", points=5, within=20.0)
async def test_hidden(cluster: Cluster) -> None:
    """The view service is patient.

    Catches: the secret mistake.
    """

    async def scenario(players: Players) -> None:
        view = await players.rounds({"ck1": 0}, lambda view: view.primary == "ck1")
        expect_view(view, View(7, "ck1", ""), "the secret reason")

    await play(cluster, scenario)
'''


@pytest.fixture(scope="module")
def graded(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Grade a submission with a hidden test that nobody can pass."""
    folder = tmp_path_factory.mktemp("class")
    right(folder / "class" / "alice")
    (folder / "hidden").mkdir()
    (folder / "hidden" / "test_more.py").write_text(
        f"from reasons import REASON{HIDDEN}".replace('"the secret reason"', "REASON")
    )
    (folder / "hidden" / "reasons.py").write_text('REASON = "the secret reason"')
    words = ("--tests", folder / "hidden", "--lab", "viewservice", "-k", "first_primary or hidden")
    lab("grade", folder / "class", "--out", folder / "out", *words, status=0)
    return folder / "out"


def test_staff_see_why_it_failed_and_students_only_the_title(graded: Path) -> None:
    alice = results(graded)["alice"]
    assert (alice["points"], alice["max_points"]) == (2, 7)
    (failed,) = [test for test in alice["tests"] if test["status"] == "failed"]
    assert "the secret reason" in failed["message"]
    for file in ("students/alice.html", "gradescope/alice.json"):
        text = (graded / file).read_text()
        assert "The view service is patient" in text
        assert "secret" not in text
        assert "hidden test" in text or file.endswith("json")
        assert "test_more" not in text
        assert "test_hidden" not in text


def test_gradescope_shows_a_hidden_test_only_after_publication(graded: Path) -> None:
    found = json.loads((graded / "gradescope" / "alice.json").read_text())
    assert [test["visibility"] for test in found["tests"]] == ["visible", "after_published"]
    assert "of 7" not in found["output"], "the total shows what the hidden test gave"


def test_students_do_not_see_how_long_the_hidden_tests_took(graded: Path) -> None:
    """The servers of a hidden test could wait for as many seconds as they have received of something secret."""
    assert results(graded)["alice"]["seconds"] > 1
    assert "graded in" not in (graded / "students" / "alice.html").read_text()
    assert json.loads((graded / "gradescope" / "alice.json").read_text())["execution_time"] == 0


def test_hidden_tests_run_when_all_public_tests_are_over(graded: Path) -> None:
    """Otherwise, their servers could tell those of a public test what to write into a log that students see."""
    runs = [read_attempts(graded / "runs" / "alice" / str(number) / ATTEMPTS_FILE) for number in (1, 2)]
    assert [[attempt.test.partition("::")[2] for attempt in run] for run in runs] == [
        ["test_first_primary"],
        ["test_hidden"],
    ]


def test_a_corrected_hidden_test_is_run_again(graded: Path) -> None:
    file = graded.parent / "hidden" / "test_more.py"
    file.write_text(file.read_text().replace("View(7", "View(1"))
    done = lab("regrade", graded, "-k", "test_hidden")
    assert "The view service is patient: failed → passed" in done.stdout, done.stdout + done.stderr
    assert results(graded)["alice"]["points"] == 7


def test_a_copied_folder_uses_its_own_hidden_tests_or_those_that_staff_name(graded: Path, tmp_path: Path) -> None:
    copy = shutil.copytree(graded.parent, tmp_path / "copy")
    for named, place in ((None, copy / "hidden"), (tmp_path / "new", tmp_path / "new"), (None, tmp_path / "new")):
        journal = open_journal(inherited_course(), copy / "out", named)
        journal.note_places()
        journal.save()
        assert journal.grades["alice"].tests[1].id == f"{place}/test_more.py::test_hidden"
        assert journal.grades["alice"].total == results(graded)["alice"]["points"]


def test_hidden_tests_are_added_to_a_graded_folder(graded: Path, tmp_path: Path) -> None:
    first = "grade", right(tmp_path / "ann"), "--out", tmp_path / "out", "--lab", "viewservice::test_first_primary"
    hidden = "--tests", graded.parent / "hidden"
    lab(*first, status=0)
    assert "To add them" in lab(*first, *hidden, status=2).stderr
    lab("regrade", tmp_path / "out", *hidden, status=0)
    assert results(tmp_path / "out")["ann"]["max_points"] == 7
    assert len(read_attempts(tmp_path / "out/runs/ann/2" / ATTEMPTS_FILE)) == 1


def test_a_dask_worker_gets_the_hidden_tests_with_its_job(graded: Path, tmp_path: Path, monkeypatch) -> None:
    hidden = shutil.copytree(graded.parent / "hidden", tmp_path / "hidden")
    tests = catalogue(inherited_course(), [str(hidden / "test_more.py")])
    job = GradingJob("ann", tests, 1, Limits(), 100.0, None, False, "all", 1.0)
    files = dask_cluster._hidden_files(job)
    shutil.rmtree(hidden)
    sent = Path(shutil.make_archive(tmp_path / "sent", "gztar", right(tmp_path / "ann"))).read_bytes()
    monkeypatch.setattr(dask_cluster, "_is_wanted", lambda: lambda: True)
    (test,) = json.loads(dask_cluster.work_on(dask_cluster.own_identity(), msgspec.json.encode(job), sent, files))[
        "tests"
    ]
    assert (test["id"], test["runs"]) == (tests[0].test, 1)


@pytest.mark.parametrize(("files", "complaint"), [((), "there are no tests"), (("a", "b"), "are called test_hidden")])
def test_a_folder_without_usable_tests_is_refused(tmp_path: Path, files: tuple[str, ...], complaint: str) -> None:
    right(tmp_path / "alice")
    (tmp_path / "hidden").mkdir()
    for name in files:
        (tmp_path / "hidden" / f"test_{name}.py").write_text(HIDDEN)
    done = lab("grade", tmp_path / "alice", "--out", tmp_path / "out", "--tests", tmp_path / "hidden", "--lab", "lab1")
    assert done.returncode == 2
    assert complaint in done.stderr


def test_a_hidden_test_that_cannot_be_imported_is_reported(tmp_path: Path) -> None:
    right(tmp_path / "alice")
    (tmp_path / "hidden").mkdir()
    (tmp_path / "hidden" / "test_more.py").write_text(f"import nothing_that_exists\n{HIDDEN}")
    done = lab("grade", tmp_path / "alice", "--out", tmp_path / "out", "--tests", tmp_path / "hidden", "--lab", "lab1")
    assert done.returncode == 2
    assert "No module named 'nothing_that_exists'" in done.stderr


def test_hidden_tests_inside_the_project_are_refused(tmp_path: Path) -> None:
    """They would count as public ones."""
    done = lab("grade", right(tmp_path / "101"), "--out", tmp_path / "out", "--tests", "examples/counter", status=2)
    assert "tests in there are public" in done.stderr
