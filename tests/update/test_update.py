"""Test `lab update`: students get corrections of the handout during the term, and their own code is not changed."""

import shutil
import subprocess
from pathlib import Path
from typing import Final

import pytest

from labs.archives import unpacking
from labs.course import inherited_course
from labs.course.version_hash import version
from labs.grade.intake import find_submissions
from labs.handout import handout
from labs.support.exit_status import BadUsage
from labs.update.backups import UNDO_FOLDER
from labs.update.install import apply
from labs.update.release import write_checksums
from tests.commands import lab_of

OWN: Final = "mine/lab1_pbservice/viewservice/server.py"
TEST: Final = "tests/graded/lab1/test_viewservice.py"
GUIDE: Final = "mine/lab1_pbservice/README.md"
LATER: Final = "mine/lab3_shardkv/shardkv/server.py"


@pytest.fixture(scope="module")
def first(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The handout at the beginning of the term."""
    folder = tmp_path_factory.mktemp("term") / "first"
    handout(inherited_course(), folder)
    return folder


@pytest.fixture
def repository(first: Path, tmp_path: Path) -> Path:
    """The repository of a student who has begun lab 1, and written notes into the README."""
    folder = tmp_path / "student"
    shutil.copytree(first, folder)
    (folder / OWN).write_text("my code")
    (folder / "mine/lab1_pbservice/viewservice/core.py").write_text("my other code")
    (folder / "README.md").write_text("my notes")
    (folder / "setup.cfg").write_text("[metadata]\nversion = 0.1.0+older\n")
    (folder / "docs/students/python.md").unlink()
    return folder


@pytest.fixture
def corrected(first: Path, tmp_path: Path) -> Path:
    """A newer handout: some files are corrected, one guide is new, and another guide is missing."""
    folder = tmp_path / "corrected"
    shutil.copytree(first, folder)
    for name in (TEST, GUIDE, OWN, LATER, "docs/new.md"):
        (folder / name).write_text("corrected")
    (folder / "docs/students/live.md").unlink()
    write_checksums(folder)
    return folder


def contents(folder: Path) -> dict[str, bytes]:
    """Return all files of a repository, except those that were created by running tests."""
    files = (file for file in folder.rglob("*") if file.is_file())
    return {
        name: file.read_bytes()
        for file in files
        if not (name := str(file.relative_to(folder))).startswith(("runs/", ".backups/")) and "__pycache__" not in name
    }


@pytest.mark.parametrize("form", ["folder", "zip", "gztar", "git"])
@pytest.mark.command("update")
@pytest.mark.sampled
def test_an_update_changes_the_handout_but_not_the_students_code(
    repository: Path, corrected: Path, form: str, tmp_path: Path
) -> None:
    source = str(corrected)
    if form == "git":
        git = ("git", "-c", "user.name=x", "-c", "user.email=x@example.org", "-C", source)
        for words in (("init", "-q"), ("add", "."), ("commit", "-qm", "Corrected")):
            subprocess.run([*git, *words], check=True)
        source = f"file://{source}"
    elif form != "folder":
        source = shutil.make_archive(str(tmp_path / "published"), form, tmp_path, corrected.name)
    before = contents(repository)
    done = lab_of(repository, "update", source)
    assert done.returncode == 0, done.stderr
    for name in (TEST, GUIDE, LATER, "docs/new.md"):
        assert (repository / name).read_text() == "corrected"
        assert f"changed: {name}" in done.stdout
    assert not (repository / "docs/students/live.md").exists()
    assert (repository / OWN).read_text() == "my code"
    assert "left alone, because you have changed it: mine/lab1_pbservice\n" in done.stdout
    assert (repository / "README.md").read_text() == "my notes"
    assert f"+{version(inherited_course())} (before: 0.1.0+older)" in done.stdout
    assert (repository / "lab").stat().st_mode & 0o100

    assert "To undo this" not in lab_of(repository, "update", source).stdout  # a second update has nothing to do
    undone = lab_of(repository, "update", UNDO_FOLDER)
    assert undone.returncode == 0, undone.stderr
    assert contents(repository) == before


def test_new_code_is_never_mixed_with_the_students_code(repository: Path, corrected: Path) -> None:
    """The new handout can contain the official solution of a lab that the student has begun."""
    for name in ("mine/lab1_pbservice/viewservice/core.py", "mine/lab1_pbservice/viewservice/more.py"):
        (corrected / name).write_text("official")
    write_checksums(corrected)
    apply(corrected, repository)
    assert (repository / "mine/lab1_pbservice/viewservice/core.py").read_text() == "my other code"
    assert not (repository / "mine/lab1_pbservice/viewservice/more.py").exists()


@pytest.mark.parametrize("begun", [False, True])
@pytest.mark.sampled
@pytest.mark.slow
def test_an_official_lab_2_does_not_replace_the_students_lab_2(repository: Path, tmp_path: Path, begun: bool) -> None:
    own = repository / "mine/lab2_kvpaxos"
    if begun:
        (own / "paxos/paxos.py").write_text("my Paxos")
    handout(inherited_course(), tmp_path / "later", ["lab2"])
    apply(tmp_path / "later", repository)
    assert (repository / "lab2_kvpaxos/paxos/core.py").is_file()
    assert own.exists() == begun  # lab 3 uses the official lab 2 only if the student has none
    assert not begun or (own / "paxos/paxos.py").read_text() == "my Paxos"
    assert not begun or (own / "roles.py").is_file()


@pytest.mark.parametrize("form", ["folder", "zip"])
@pytest.mark.slow
def test_a_whole_repository_is_graded_by_the_students_own_code(repository: Path, tmp_path: Path, form: str) -> None:
    """The repository can also contain an official solution, and the files from before the last update."""
    handout(inherited_course(), tmp_path / "later", ["lab2"])
    assert lab_of(repository, "update", tmp_path / "later").returncode == 0
    source = repository if form == "folder" else Path(shutil.make_archive(str(tmp_path / "x"), form, repository))
    (entry,) = find_submissions.find(inherited_course(), [source], None)
    unpacking.unpack_submission(inherited_course(), entry.source or source, tmp_path / "taken")
    assert {file.name for file in (tmp_path / "taken").iterdir()} == {"lab1_pbservice", "lab3_shardkv", "transactions"}
    assert (tmp_path / "taken" / OWN.removeprefix("mine/")).read_text() == "my code"


@pytest.mark.slow
def test_an_invalid_handout_changes_nothing(repository: Path, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "notes.txt").touch()
    before = contents(repository)
    for source in (tmp_path / "empty", tmp_path / "notes.txt", "nowhere", repository):
        done = lab_of(repository, "update", source)
        assert done.returncode == 2
        assert str(source) in done.stderr
    assert contents(repository) == before


@pytest.mark.slow
def test_lab_handout_also_updates_an_existing_handout(first: Path, tmp_path: Path) -> None:
    folder = tmp_path / "course"
    (folder / ".git").mkdir(parents=True)
    handout(inherited_course(), folder)
    assert contents(folder) == contents(first)
    (folder / TEST).write_text("old")
    assert handout(inherited_course(), folder).changed == [TEST]
    assert contents(folder) == contents(first)


@pytest.mark.parametrize("deleted", ["mine/lab3_shardkv", "mine/lab3_shardkv/shardkv"])
@pytest.mark.sampled
def test_code_that_the_student_has_deleted_does_not_come_back(repository: Path, corrected: Path, deleted: str) -> None:
    shutil.rmtree(repository / deleted)
    assert "mine/lab3_shardkv" in apply(corrected, repository).kept
    assert not apply(corrected, repository).changed
    assert not (repository / deleted).exists()


@pytest.mark.slow
def test_an_update_keeps_the_language_that_the_student_has_chosen(repository: Path, corrected: Path) -> None:
    done = lab_of(repository, "new", "lab2", "mine", "--language", "go")
    assert "Replaced the unchanged Python skeleton of lab3" in done.stdout
    apply(corrected, repository)
    assert not [*repository.glob("mine/lab[23]_*/**/*.py")]
    assert (repository / "mine/shardkv/server.go").is_file()


@pytest.mark.parametrize(
    ("lost", "written", "comes_back"),
    [
        ("roles.py", {}, True),
        ("paxos/server.py", {}, True),
        ("paxos/server.py", {"lab2_kvpaxos/roles.py": "from lab2_kvpaxos.paxos import paxos, server"}, True),
        ("paxos/messages.py", {}, False),
        ("paxosrsm/server.py", {"lab2_kvpaxos/roles.py": "", "lab2_kvpaxos/durable/replica.py": ""}, False),
        ("roles.py", {"lab.toml": 'lab2_kvpaxos.command = ["node", "main.mjs"]'}, False),
    ],
)
@pytest.mark.sampled
def test_a_given_file_comes_back_if_the_code_needs_it(repository, first, lost, written, comes_back):
    for name, text in {"lab2_kvpaxos/paxos/paxos.py": "my Paxos", **written}.items():
        (repository / "mine" / name).write_text(text)
    (repository / "mine/lab2_kvpaxos" / lost).unlink()
    apply(first, repository)
    assert (repository / "mine/lab2_kvpaxos" / lost).exists() == comes_back
    assert (repository / "mine/lab2_kvpaxos/paxos/paxos.py").read_text() == "my Paxos"


def test_a_lab_that_was_begun_before_its_release_gets_the_rest_of_its_skeleton(repository, first):
    shutil.rmtree(repository / "mine/lab3_shardkv")
    write_checksums(repository)
    (repository / LATER).parent.mkdir(parents=True)
    (repository / LATER).write_text("an early start")
    apply(first, repository)
    expected = contents(first / "mine/lab3_shardkv") | {"shardkv/server.py": b"an early start"}
    assert contents(repository / "mine/lab3_shardkv") == expected


def test_each_edit_of_an_official_file_is_saved(repository, first):
    for text in ("my test", "my second test"):
        (repository / TEST).write_text(text)
        apply(first, repository)
    assert {file.read_text() for file in repository.glob(f".backups/replaced/*/{TEST}*")} == {
        "my test",
        "my second test",
    }


def test_a_given_solution_does_not_replace_work_beside_mine(repository, corrected):
    for folder, text in ((repository, "mine"), (corrected, "official")):
        (folder / "lab2_kvpaxos").mkdir()
        (folder / "lab2_kvpaxos/__init__.py").write_text(text)
    write_checksums(corrected)
    before = contents(repository)
    with pytest.raises(BadUsage, match="mv lab2_kvpaxos my_lab2_kvpaxos"):
        apply(corrected, repository)
    assert contents(repository) == before
