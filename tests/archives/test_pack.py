"""`lab pack` makes an archive in which the grader finds all that a lab needs."""

import os
from pathlib import Path
from zipfile import ZipFile

import pytest

from labs import cli, starter
from labs.archives import unpacking
from labs.course import choices, inherited_course
from labs.grade.intake import find_submissions
from labs.grade.running.submission_store import inactive_folder
from labs.presubmit import checks
from labs.screen import run_command
from labs.support.exit_status import BadUsage
from tests.grade.classes import examined

MINE = Path("mine")
LAB1 = MINE / "lab1_pbservice"


@pytest.fixture(autouse=True)
def skeletons(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(checks, "check", lambda *_: [])  # see tests/presubmit
    for name in ("lab1", "lab2", "lab3"):
        starter.new(inherited_course(), name, MINE)


def lab(line):
    return cli.lab.main(line.split(), standalone_mode=False)


def received(archive):
    """Return the folder that the grader makes of an archive."""
    (entry,) = find_submissions.find(inherited_course(), [Path(archive)], None)
    taken = examined(entry, Path("grades"))
    assert taken.packages
    return inactive_folder(taken.work(), Path("grades"))


def test_the_grader_gets_a_lab_and_the_one_that_it_builds_on():
    assert lab("pack lab3 --submission mine/lab3_shardkv") == 0
    got = {folder.name: unpacking.digest(folder) for folder in received("lab3.zip").iterdir()}
    assert got == {name: unpacking.digest(MINE / name) for name in ("lab2_kvpaxos", "lab3_shardkv")}


def test_imported_helpers_are_packed_and_other_files_are_named(capsys):
    (MINE / "lab2_kvpaxos/extra.py").write_text("import helper")
    (MINE / "helper.py").write_text("from lab1_pbservice.roles import ROLES")
    (MINE / "diary.txt").touch()
    assert lab("pack lab2 --submission mine") == 0
    assert sorted(os.listdir(received("lab2.zip"))) == ["helper.py", "lab1_pbservice", "lab2_kvpaxos"]
    assert "diary.txt, lab3_shardkv" in capsys.readouterr().out


def test_files_that_the_code_names_are_packed_and_the_printed_digest_is_the_graders(capsys):
    (LAB1 / "settings.py").write_text("Path(__file__).parents[1] / 'times.json'; import_module('plugin'); 'a.log'")
    (LAB1 / "words.py").write_text("print(__file__)\nrole = 'backup'")
    for name in ("times.json", "plugin.py", "a.log", "backup"):
        (MINE / name).touch()
    assert lab("pack lab1 --submission mine") == 0
    folder = received("lab1.zip")
    assert sorted(os.listdir(folder)) == ["lab1_pbservice", "plugin.py", "times.json"]
    assert f"files {unpacking.fingerprint(folder)}" in capsys.readouterr().out


def test_the_record_of_the_choices_reaches_the_grader_and_changes_no_digest(monkeypatch):
    works = []
    for record in ("", '{"references":["lab2"]}'):
        monkeypatch.setattr(choices, "record", lambda _, record=record: record)
        assert lab("pack lab1 --submission mine") == 0
        (entry,) = find_submissions.find(inherited_course(), [Path("lab1.zip")], None)
        works.append(examined(entry, Path("grades")).work())
        assert works[-1].choices == record
    assert works[0].digest == works[1].digest


@pytest.mark.slow
def test_the_archive_is_written_even_without_its_compiler(capsys):
    (LAB1 / "roles.py").unlink()
    (MINE / "lab.toml").write_text('[lab1_pbservice]\nbuild = ["no-such-compiler"]\ncommand = ["./server"]')
    assert lab("pack lab1 --submission mine") == 1
    assert "was not checked, because it needs the program 'no-such-compiler'" in capsys.readouterr().out
    assert (received("lab1.zip") / "lab.toml").is_file()


def test_a_command_stays_executable_and_neither_git_nor_the_last_archive_is_packed():
    Path("go/.git").mkdir(parents=True)
    Path("go/.git/HEAD").touch()
    Path("go/run").touch(0o755)
    Path("go/lab.toml").write_text('[lab1_pbservice]\ncommand = ["./run"]')
    for _ in range(2):
        assert lab("pack lab1 --submission go --out go/out/a.zip") == 0
    with ZipFile("go/out/a.zip") as archive:
        assert archive.namelist() == ["lab.toml", "run"]
    assert os.access(received("go/out/a.zip") / "run", os.X_OK)


def test_a_link_is_a_warning_and_an_unused_draft_is_not(capsys):
    (LAB1 / "draft.py").write_text("\ndef f(:")
    (LAB1 / "link.py").symlink_to("roles.py")
    assert lab("pack lab1 --submission mine") == 1
    shown = capsys.readouterr().out
    assert "draft.py" not in shown
    assert "link.py is left out" in shown
    assert (received("lab1.zip") / "lab1_pbservice/draft.py").is_file()


def test_an_archive_that_the_grader_refuses_does_not_replace_the_last_one(monkeypatch):
    Path("lab1.zip").write_text("the last one")
    monkeypatch.setattr(unpacking, "MAX_FILES", 3)
    with pytest.raises(BadUsage, match="more than 3 files"):
        lab("pack lab1 --submission mine")
    assert Path("lab1.zip").read_text() == "the last one"


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("pack lab1", "name the folder"),
        ("pack lab9 --submission mine", "no lab or suite"),
        ("pack counter --submission mine", "not in the submission"),
        ("pack lab1 --submission nowhere", "no folder"),
        ("pack lab1 --submission mine --out notes.txt", "must end in"),
        ("test lab1 --sandbox --submission mine/lab1_pbservice", "folder that contains it: mine"),
    ],
)
def test_bad_input_is_explained(line, message):
    with pytest.raises(BadUsage, match=message):
        lab(line)
    assert os.listdir() == ["mine"]


def test_the_folder_of_a_lab_stands_for_its_submission_and_its_tests(monkeypatch):
    monkeypatch.setattr(run_command, "run", lambda options, *_: (str(options.submission), *options.targets))
    assert lab("test --submission mine/lab2_kvpaxos/") == ("mine", "lab2_kvpaxos")
    monkeypatch.chdir(LAB1)
    assert lab("test viewservice --submission .") == ("..", "viewservice")
    starter.new(inherited_course(), "lab1", Path())
    assert lab("test --submission .") == (".",)
