"""The time of a submission's last commit is the true one, or an error with git's message."""

import shutil
from pathlib import Path

import pytest

from labs.archives.commit_time import checksum, last_commit_time
from labs.archives.limited_process import SubmissionRefused
from tests.update.repositories import sh


@pytest.fixture
def clone(tmp_path):
    """The lab was committed on March 1, and a report on March 5."""
    (tmp_path / "ann").mkdir()
    sh(tmp_path / "ann", "git init -q -b main")
    for name, day in (("lab.py", 1), ("report.md", 5)):
        dates = " ".join(f"GIT_{role}_DATE=2026-03-0{day}T10:00Z" for role in ("AUTHOR", "COMMITTER"))
        sh(tmp_path / "ann", f"echo {name} > {name} && git add -A && {dates} git commit -qm {name}")
    return tmp_path / "ann"


def time_of(clone):
    return last_commit_time(clone, (), None, lambda: ([Path("lab.py")], [Path("report.md")]))


def test_a_lost_commit_does_not_give_the_lab_the_time_of_another(clone):
    assert time_of(clone).startswith("2026-03-01")
    digest = sh(clone, "git rev-parse HEAD^").strip()
    (clone / ".git/objects" / digest[:2] / digest[2:]).unlink()
    with pytest.raises(SubmissionRefused, match=f"git fails: .*{digest}"):
        time_of(clone)


@pytest.mark.parametrize("lost", ["objects", "refs"])
def test_a_repository_that_has_lost_a_part_is_not_one_without_commits(clone, lost):
    shutil.rmtree(clone / ".git" / lost)
    with pytest.raises(SubmissionRefused, match="git fails: fatal: "):
        time_of(clone)


@pytest.mark.parametrize("command", ["git init -q", "git init -q && git add -A"])
def test_a_repository_without_commits_has_no_time(clone, command):
    shutil.rmtree(clone / ".git")
    sh(clone, command)
    assert time_of(clone) == ""


def test_only_a_repository_needs_git(clone, monkeypatch):
    monkeypatch.setenv("PATH", str(clone.parent))
    with pytest.raises(SubmissionRefused, match="cannot start git"):
        time_of(clone)
    shutil.rmtree(clone / ".git")
    assert time_of(clone) == ""


def test_the_checksum_notices_a_new_commit_but_no_compiled_file(clone):
    first = checksum(clone, (), None)
    sh(clone, "mkdir __pycache__ && echo x > __pycache__/lab.pyc && git status")
    assert checksum(clone, (), None) == first
    sh(clone, "git commit -q --allow-empty -m again")
    assert checksum(clone, (), None) != first
