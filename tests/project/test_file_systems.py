"""The commands work in folders that a file manager has shown, and on drives without links."""

import errno
import os
import shutil
import zipfile
from pathlib import Path

import pytest

from common import links
from common.storage import FileDisk
from labs import doctor, make_venv
from labs.archives import unpacking
from labs.course import inherited_course, read_course
from labs.course.version_hash import version
from labs.handout.new_lab import new_lab
from labs.processes.process_cluster import _hard_link
from labs.support import files, run_folders
from labs.support.exit_status import BadUsage
from labs.traces import trace_command
from labs.watch.watch_files import syntax_errors
from tests.commands import ROOT, lab_of
from tests.live.test_data import open_folder

BINARY = b"\0\5\26\7\xff"


def browse(top, names=(".DS_Store", "Icon\r", "Thumbs.db")):
    """Add these names to each folder, and a companion to each file, as macOS does on a foreign drive."""
    top.mkdir(exist_ok=True)
    for folder, _, others in os.walk(top):
        for name in (*names, *(f"._{other}" for other in others)):
            Path(folder, name).write_bytes(BINARY)
    return top


@pytest.mark.parametrize("name", ["._a.py", "__MACOSX/a.py", ".Trashes/501/a", "desktop.ini", "a.py:Zone.Identifier"])
def test_system_files_are_not_listed(tmp_path, name):
    files.copy(ROOT / "LICENSE", tmp_path / name)
    assert files.is_empty(tmp_path)
    assert not files.all_files(tmp_path)
    assert not files.glob_files(tmp_path)


@pytest.mark.parametrize("name", [".gitignore", "Icon", "_a.py", "a._b"])
def test_a_folder_with_another_file_is_not_empty(tmp_path, name):
    (tmp_path / name).touch()
    files.remove_if_empty(browse(tmp_path))
    assert files.all_files(tmp_path) == [tmp_path / name]


def test_a_new_lab_works_in_a_browsed_folder(tmp_path):
    folder = browse(tmp_path / "queue")
    new_lab(folder)
    files.copy(ROOT / "LICENSE", folder / "go/roles/queue.go")
    before = version(read_course(str(folder)))
    assert version.__wrapped__(read_course(str(browse(folder)))) == before
    assert not list(syntax_errors([folder]))


@pytest.mark.slow
def test_a_browsed_clone_makes_the_same_autograder(tmp_path):
    others = shutil.ignore_patterns(".git", ".venv", "runs", ".*_cache", ".hypothesis", "__pycache__")
    clone = browse(shutil.copytree(ROOT, tmp_path / "clone", ignore=others))
    done = lab_of(clone, "handout", tmp_path / "out", "--gradescope", "--lab", "lab1", "--language", "go")
    assert done.returncode == 0, done.stdout + done.stderr
    with zipfile.ZipFile(tmp_path / "out/autograder.zip") as archive:
        assert not [name for name in archive.namelist() if BINARY in archive.read(name)[:5]]
        assert f"+{version(inherited_course())}".encode() in archive.read("project/setup.cfg")


def test_a_look_at_a_submission_does_not_change_its_digest(tmp_path):
    (tmp_path / "server.py").touch()
    before = unpacking.digest(tmp_path)
    assert unpacking.digest(browse(tmp_path, [".DS_Store"])) == before


def test_system_files_do_not_count_as_data(tmp_path):
    data = open_folder(browse(tmp_path))
    data.open(tmp_path / "nowhere")
    data.close()
    with pytest.raises(BadUsage, match="the files of kv-0, kv-1, kv-2 are missing"):
        open_folder(browse(tmp_path))


@pytest.mark.anyio
async def test_a_disk_does_not_list_the_files_of_finder(tmp_path):
    (tmp_path / "journal").touch()
    assert await FileDisk(browse(tmp_path, [".DS_Store"])).names() == ["journal"]


@pytest.fixture
def no_links(monkeypatch):
    def refuse(source, target, *_, **__):
        raise PermissionError(errno.EPERM, "Operation not permitted", source, None, target)

    monkeypatch.setattr(os, "link", refuse)
    monkeypatch.setattr(os, "symlink", refuse)


def test_a_copied_socket_file_changes_only_with_its_address(tmp_path, no_links):
    own, link = tmp_path / "b/b", tmp_path / "a/b"
    identities = []
    for port in (1, 1, 2):
        links.publish(tmp_path, "b", "b", links.Endpoint("127.0.0.1", port))
        _hard_link(own, link)
        assert links.read(link).port == port
        identities.append(links.look(link))
    assert identities[0] == identities[1] != identities[2]


def test_the_latest_run_is_found_without_a_link(tmp_path, monkeypatch, no_links):
    monkeypatch.setattr(run_folders, "runs_folder", lambda: tmp_path)
    old, new = tmp_path / "20260101-090000-ffff", tmp_path / "20260101-100000-aaaa"
    for folder in (old, new):
        run_folders.Run("id", folder, prunable=True).make_folder()
        files.copy(ROOT / "LICENSE", folder / "paxos/trace.jsonl")
    assert run_folders.find_run("latest") == run_folders.find_run(f"{tmp_path}/latest") == new
    assert trace_command._files(f"{tmp_path}/latest/paxos") == [new / "paxos/trace.jsonl"]


def test_a_data_folder_without_links_is_refused_unchanged(tmp_path, no_links):
    with pytest.raises(BadUsage, match="Give --data a folder on another file system"):
        open_folder(tmp_path)
    assert not os.listdir(tmp_path)


def test_a_clone_without_links_is_sent_to_the_home_folder(tmp_path, monkeypatch, capsys, no_links):
    monkeypatch.setattr("venv.create", lambda folder, **_: os.symlink("lib", folder / "lib64"))
    assert make_venv.main(tmp_path, "stamp") == 2
    assert "to your home folder" in capsys.readouterr().err


def test_the_doctor_notices_a_folder_without_links(tmp_path, no_links):
    (fact,) = doctor._folder(tmp_path)
    assert "no symbolic links" in fact.found


def test_the_doctor_notices_a_drive_of_windows(tmp_path, monkeypatch):
    monkeypatch.setattr("platform.release", lambda: "5.15.0-microsoft-standard-WSL2")
    (fact,) = doctor._folder(Path("/mnt/d/labs"))
    assert "Linux home folder" in fact.consequence
    assert not doctor._folder(tmp_path)
