"""A failure of git is never taken for an empty answer: the command shows git's message, and changes nothing."""

import os
import shutil
from pathlib import Path

import pytest

from labs.course import inherited_course, lab_switch
from labs.handout.publishing import publish
from labs.starter import handout_notices
from labs.support.exit_status import BadUsage
from labs.update import git
from labs.update.release import RELEASE_FILE, write_checksums
from labs.update.update_command import update
from tests.update.repositories import commit, sh

CODE = "mine/lab1_pbservice/server.py"
OFFICIAL = "common/host.py"


def release(folder, text):
    """Write a tiny handout."""
    for name, content in {CODE: text, OFFICIAL: text, RELEASE_FILE: "number = 1"}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(f"{content}\n")
    write_checksums(folder)
    return folder


def files(folder):
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file()}


@pytest.fixture
def student(tmp_path):
    folder = release(tmp_path / "above/student", "old")
    commit(folder)
    return folder


@pytest.fixture
def newer(tmp_path):
    return release(tmp_path / "newer", "new")


def lose(folder, name):
    digest = sh(folder, f"git rev-parse {name}").strip()
    (folder / ".git/objects" / digest[:2] / digest[2:]).unlink()


def replace_git(folder, monkeypatch, script=""):
    monkeypatch.setenv("PATH", str(folder))
    if script:
        (folder / "git").write_text(f"#!/bin/sh\n{script}\n")
        (folder / "git").chmod(0o755)


def damage(kind, folder, monkeypatch):
    """Make git fail in a repository."""
    match kind:
        case "another owner" | "another owner above":
            if kind.endswith("above"):
                shutil.rmtree(folder / ".git")
                commit(folder.parent)
            monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
            monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
            monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
        case "no git":
            replace_git(folder.parent, monkeypatch)
        case "stub of macOS":
            replace_git(folder.parent, monkeypatch, "echo 'xcrun: error: invalid active developer path' >&2; exit 1")
        case "killed":
            replace_git(folder.parent, monkeypatch, "kill -9 $$")
        case "damaged index":
            (folder / ".git/index").write_text("not an index")
        case "pointer to nothing":
            shutil.rmtree(folder / ".git")
            (folder / ".git").write_text("gitdir: ../gone\n")
        case "no HEAD, inside another repository":
            (folder / ".git/HEAD").unlink()
            sh(folder.parent, "git init -q")
        case "empty branch file":
            (folder / ".git/refs/heads/main").write_text("")
        case "lost commit":
            lose(folder, "HEAD")
    monkeypatch.setenv("LC_ALL", "C")


FAILURES = {
    "another owner": "safe.directory",
    "another owner above": "safe.directory",
    "no git": "cannot start git",
    "stub of macOS": "xcrun: error",
    "killed": "status -9",
    "damaged index": "index file",
    "pointer to nothing": "not a git repository",
    "no HEAD, inside another repository": "not a git repository",
    "empty branch file": "fatal: .*HEAD",
    "lost commit": "bad object",
}


@pytest.mark.parametrize("kind", FAILURES)
def test_updates_and_releases_stop_with_the_message_of_git(student, newer, monkeypatch, kind):
    damage(kind, student, monkeypatch)
    before = files(student)
    for source in (str(newer), ""):
        with pytest.raises(git.GitFailed, match=FAILURES[kind]):
            update(source, student)
    with pytest.raises(git.GitFailed, match=FAILURES[kind]):
        publish(inherited_course(), newer, student, {})
    assert files(student) == before


def test_committed_code_stays_if_the_index_is_lost(student, newer):
    (student / ".git/index").unlink()
    update(str(newer), student)
    assert ((student / CODE).read_text(), (student / OFFICIAL).read_text()) == ("old\n", "new\n")


def test_the_first_release_stops_before_it_renames_the_readme(tmp_path, newer, monkeypatch):
    (tmp_path / "course").mkdir()
    (tmp_path / "course/README.md").write_text("Our course")
    commit(tmp_path / "course")
    damage("damaged index", tmp_path / "course", monkeypatch)
    with pytest.raises(git.GitFailed):
        publish(inherited_course(), newer, tmp_path / "course", {})
    assert sorted(os.listdir(tmp_path / "course")) == [".git", "README.md"]


def test_a_new_handout_does_not_need_the_repository_around_it(student, newer, monkeypatch):
    damage("another owner", student, monkeypatch)
    publish(inherited_course(), newer, student / "course", {})
    assert (student / "course" / CODE).read_text() == "new\n"


def test_a_folder_that_does_not_exist_yet_has_nothing_under_git(student):
    assert git.added_or_committed(student / "course") == set()


@pytest.mark.parametrize("above", ["nothing", "an empty .git", "a repository behind a ceiling"])
def test_a_folder_outside_of_repositories_needs_no_git(student, newer, monkeypatch, above):
    shutil.rmtree(student / ".git")
    if above == "an empty .git":
        (student.parent / ".git").mkdir()
    elif above != "nothing":
        commit(student.parent)
        monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(student.parent))
    damage("no git", student, monkeypatch)
    assert update(str(newer), student) == 0
    assert (student / CODE).read_text() == "new\n"
    with pytest.raises(BadUsage, match="without git"):
        update(str(student.parent / "course.git"), student)


@pytest.mark.parametrize(("where", "code"), [(".", "new\n"), ("..", "old\n")], ids=["no commits", "committed above"])
def test_true_answers_of_git_count(student, newer, where, code):
    shutil.rmtree(student / ".git")
    sh(student / where, "git init -q")
    if where == "..":
        commit(student.parent)
    assert update(str(newer), student) == 0
    assert [(student / name).read_text() for name in (CODE, OFFICIAL)] == [code, "new\n"]


def test_a_locked_index_stops_the_repair_of_a_merge_before_it_begins(student):
    sh(student, "git branch partner")
    for branch in ("partner", "main"):
        sh(student, f"git checkout -q {branch}")
        commit(release(student, branch))
    sh(student, "git merge partner", status=1)
    (student / ".git/index.lock").touch()
    before = files(student)
    with pytest.raises(git.GitFailed, match=r"index\.lock"):
        update("", student)
    assert files(student) == before
    (student / ".git/index.lock").unlink()
    assert update("", student) == 0
    assert not git.unmerged(student)


def test_a_copy_in_mine_stays_if_git_takes_it_for_a_rename(student, tmp_path):
    """Both partners' updates have deleted the original, as with the kit for Go in the harness of 0.9.0."""
    sh(student, "git branch partner")
    for branch in ("partner", "main"):
        sh(student, f"git checkout -q {branch}")
        if branch == "partner":
            shutil.copy(student / OFFICIAL, student / "mine/copy.py")
        sh(student, f"git rm -q {OFFICIAL} && sed -i /common/d labs/handout.sha256")
        commit(student)
    assert "rename/delete" in sh(student, "git merge partner", status=1)
    assert update("", student) == 0
    assert (student / "mine/copy.py").read_text() == "old\n"


@pytest.mark.parametrize("lost", [f"HEAD:{CODE}", "HEAD:mine"])
def test_a_lost_object_is_not_an_absent_file(student, lost):
    assert git.content(student, "HEAD", CODE) == b"old\n"
    for revision, name in [("HEAD", "absent"), ("HEAD^2", CODE), ("MERGE_HEAD", CODE), (":2", CODE)]:
        assert git.content(student, revision, name) is None
    lose(student, lost)
    with pytest.raises(git.GitFailed):
        git.content(student, "HEAD", CODE)


@pytest.mark.parametrize("kind", ["stub of macOS", "lost commit"])
def test_a_history_that_cannot_be_read_is_not_empty(student, monkeypatch, kind):
    damage(kind, student, monkeypatch)
    with pytest.raises(git.GitFailed, match=FAILURES[kind]):
        git.commits(student, CODE)


def test_the_tests_still_run_after_a_warning(student, monkeypatch, capsys):
    damage("stub of macOS", student, monkeypatch)
    monkeypatch.setattr(handout_notices, "root", lambda: student)
    handout_notices.show(inherited_course(), ["lab1"], student / "mine")
    assert capsys.readouterr().err.count("xcrun: error") == 1
    assert lab_switch.command_off(student / Path(CODE).parent).startswith("git mv ")
