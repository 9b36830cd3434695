"""`--submission` takes the archive that was handed in."""

import shutil
from pathlib import Path

import pytest

from labs import cli
from labs.archives import submission_option, unpacking
from labs.course import inherited_course
from labs.support.exit_status import BadUsage
from tests.grade.classes import right


@pytest.fixture(autouse=True)
def _archive(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(submission_option, "runs_folder", lambda: tmp_path / "runs")
    right(Path("mine"))
    shutil.make_archive("work", "zip", ".", "mine")


def test_the_command_gets_a_folder_that_stays(monkeypatch, capsys):
    monkeypatch.setattr("labs.screen.run_command.run", lambda options, _: options.submission)
    folder = cli.lab.main(["test", "--submission", "work.zip"], standalone_mode=False)
    assert unpacking.digest(folder) == unpacking.digest(Path("mine"))
    assert f"files {unpacking.fingerprint(folder)}" in capsys.readouterr().out


def test_an_edited_copy_is_neither_tested_nor_lost():
    first = submission_option.unpack(inherited_course(), Path("work.zip"))
    (first / ".DS_Store").touch()
    assert submission_option.unpack(inherited_course(), Path("work.zip")) == first
    (first / "notes").touch()
    second = submission_option.unpack(inherited_course(), Path("work.zip"))
    assert (first / "notes").exists()
    assert not (second / "notes").exists()


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("test --watch --submission work.zip", "name the folder"),
        ("pack lab1 --submission work.zip", "name the folder"),
        ("test --submission mine/lab1_pbservice/roles.py", "neither a folder nor an archive"),
        ("test --submission damaged.zip", "the archive is damaged"),
        ("up lab1 --submission part.zip", "there is no lab in part.zip"),
    ],
)
def test_a_file_that_cannot_be_used_is_refused(line, error):
    Path("damaged.zip").write_text("no archive")
    shutil.make_archive("part", "zip", "mine/lab1_pbservice/viewservice")
    with pytest.raises(BadUsage, match=error):
        cli.lab.main(line.split(), standalone_mode=False)
    assert not list(Path().glob("runs/archives/*"))
