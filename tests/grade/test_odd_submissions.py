"""Grade a class in which nearly all submissions are damaged, hostile or odd. None may affect another submission."""

import csv
import os
import zipfile
from collections.abc import Callable
from pathlib import Path
from shutil import rmtree
from typing import Final
from xml.etree import ElementTree

import pytest

from tests.commands import lab
from tests.grade.classes import events, results, right, runs_of

pytestmark = pytest.mark.slow


ONE_TEST: Final = ("--lab", "viewservice", "-k", "first_primary")


def toml(text: bytes) -> Callable[[Path], None]:
    """Make submissions that have only this `lab.toml`."""

    def make(folder: Path) -> None:
        folder.mkdir()
        (folder / "lab.toml").write_bytes(text)

    return make


def file(name: str, content: bytes) -> Callable[[Path], None]:
    """Make submissions that are correct, except for this file."""

    def make(folder: Path) -> None:
        right(folder)
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(content)

    return make


def zipped(folder: Path) -> None:
    """Make a zip file whose names are marked as UTF-8, but are not valid UTF-8."""
    source = folder.with_name(f"{folder.name}.zip")
    with zipfile.ZipFile(source, "w") as archive:
        archive.writestr("\u00e9\u00e9", b"")
    source.write_bytes(source.read_bytes().replace("\u00e9\u00e9".encode(), b"\xe9\xe9\xe9\xe9"))


ODD: Final[dict[str, tuple[Callable[[Path], object], int, str, str]]] = {
    "brackets": (toml(b"a=" + b"[" * 4000), 0, "refused", "too many nested brackets"),
    "digits": (toml(b"a=" + b"1" * 5000), 0, "refused", "cannot read lab.toml"),
    "latin": (toml(b"# caf\xe9"), 0, "refused", "cannot read lab.toml"),
    "long": (toml(b"a." * 30_000), 0, "refused", "more than 8,192 characters"),
    "neighbour": (toml(b'[lab1_pbservice]\ncommand = ["../right/run"]'), 0, "refused", "outside of the submission"),
    "names": (zipped, 0, "refused", "cannot be read"),
    "nulls": (file("lab1_pbservice/roles.py", b"\0" * 1000), 0, "graded", ""),
    "deep": (file("lab1_pbservice/roles.py", b"x=" + b"-" * 100_000 + b"1"), 0, "graded", ""),
    "cache": (file("lab1_pbservice/__pycache__/roles.cpython-311.pyc", b"\0"), 2, "graded", ""),
    "Jos\udce9\n": (right, 2, "graded", ""),
    "right": (right, 2, "graded", ""),
}
"""For each submission, the function that makes it, and the expected result: points, outcome, and a text in the note."""


@pytest.fixture(scope="module")
def odd(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Grade the class, and return its folder."""
    folder = tmp_path_factory.mktemp("odd")
    (folder / "class").mkdir()
    for name, (make, *_) in ODD.items():
        make(folder / "class" / name)
    lab("grade", folder / "class", "--out", folder / "out", *ONE_TEST, status=3)
    lab("regrade", folder / "out", "--accept", "zero", status=0)
    return folder


def test_a_refused_archive_leaves_no_files(odd: Path) -> None:
    assert not list((odd / "out" / "submissions").glob(".*"))


def test_each_submission_gets_the_expected_points(odd: Path) -> None:
    found = results(odd / "out")
    for name, (_, points, outcome, note) in ODD.items():
        grade = found[name.replace("\udce9\n", "\u00e9")]
        assert (grade["points"], grade["outcome"]) == (points, outcome), name
        assert note in grade["note"], name
    assert len(found) == len(ODD)


def test_all_output_files_can_be_read(odd: Path) -> None:
    out = odd / "out"
    assert len(list(csv.reader((out / "grades.csv").read_text().splitlines()))) == 1 + len(ODD)
    assert len(list(ElementTree.parse(out / "junit.xml").iter("testsuite"))) == len(ODD)
    assert "Jos\u00e9" in (out / "index.html").read_text()
    assert len(list((out / "students").iterdir())) == len(ODD)
    assert not runs_of(out)


def test_grading_such_a_class_can_be_continued(odd: Path) -> None:
    out = odd / "out"
    began = events(out, "began")
    lab("grade", odd / "class", "--out", out, *ONE_TEST, status=0)
    assert events(out, "began") == began
    os.rename(out / "submissions" / "deep", odd / "gone")
    regraded = lab("regrade", out, "--only", "failed", status=0)
    assert "deep is left out" in regraded.stdout
    assert events(out, "began") == [*began, "nulls"]


def test_two_submissions_for_one_student_do_not_stop_the_others(tmp_path: Path) -> None:
    """After staff have removed one of the two submissions, the same command grades only this student."""
    for name in ("101", "102", "Participant 101", "lab1_pbservice"):
        right(tmp_path / "class" / name)
    (tmp_path / "class" / "lab.toml").touch()
    (tmp_path / "class.csv").write_text("id\nParticipant 101\n102\n")
    words = ("grade", tmp_path / "class", "--roster", tmp_path / "class.csv", "--out", tmp_path / "out", *ONE_TEST)
    lab(*words, status=3)
    found = results(tmp_path / "out")
    assert {name: (each["points"], each["outcome"]) for name, each in found.items()} == {
        "101": (None, "refused"),
        "102": (2, "graded"),
        "lab1_pbservice": (None, "refused"),
    }
    assert "class/101, class/Participant 101" in found["101"]["note"]
    rmtree(tmp_path / "class" / "Participant 101")
    assert lab(*words).returncode == 3
    assert results(tmp_path / "out")["101"]["points"] == 2
    assert set(events(tmp_path / "out", "began")[1:]) == {"101"}


def test_a_further_lab_of_one_student_does_not_count_for_the_class(tmp_path: Path) -> None:
    right(tmp_path / "class" / "101")
    (right(tmp_path / "class" / "102") / "lab.toml").write_text('[lab2_kvpaxos]\ncommand = ["true"]\n')
    done = lab("grade", tmp_path / "class", "--out", tmp_path / "out", "-k", "first_backup or single_proposer")
    assert {test["suite"] for test in results(tmp_path / "out")["101"]["tests"]} == {"viewservice"}, done.stdout
