"""Locks, deletions and quotas work with an imitation of the rules that the manual pages state for NFS."""

import errno
import fcntl
import os
import secrets
import tempfile
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from common.disk import DiskFailed
from common.storage import FileDisk
from labs.building import build_cache
from labs.grade.folder_access import locked
from labs.support import disk_space, files, paths
from labs.support.exit_status import BadUsage
from labs.support.run_folders import Run, RunLock
from labs.support.run_pruning import MARKER_FILE, MAX_KEPT_RUNS, prune
from tests.live.test_data import open_folder
from tests.support.test_run_pruning import existing, fill, make_runs

ALLOWED_MODES = {fcntl.LOCK_SH: (os.O_RDONLY, os.O_RDWR), fcntl.LOCK_EX: (os.O_WRONLY, os.O_RDWR)}


def error(number):
    return OSError(number, os.strerror(number))


def is_open(name, folder=None):
    status = os.lstat(name, dir_fd=folder)
    return any(os.path.samestat(status, os.fstat(file.fd)) for file in psutil.Process().open_files())


@pytest.fixture(autouse=True)
def nfs(monkeypatch):
    """Imitate flock(2), "NFS details", and the "silly rename" of unlink(2). Each caller is on another machine."""
    flock, unlink, rename = fcntl.flock, os.unlink, os.rename

    def nfs_flock(file, operation):
        if os.path.isdir(file if isinstance(file, int) else file.fileno()):
            return  # the server does not hear of it
        mode = fcntl.fcntl(file, fcntl.F_GETFL) & os.O_ACCMODE
        if mode not in ALLOWED_MODES.get(operation & ~fcntl.LOCK_NB, [mode]):
            raise error(errno.EBADF)
        flock(file, operation)

    def nfs_unlink(name, *, dir_fd=None):
        if not is_open(name, dir_fd):
            unlink(name, dir_fd=dir_fd)
        elif Path(name).name.startswith(".nfs"):
            raise error(errno.EBUSY)
        else:
            rename(name, Path(name).with_name(f".nfs{secrets.token_hex(12)}"), src_dir_fd=dir_fd, dst_dir_fd=dir_fd)

    def nfs_rename(source, target):
        if os.path.exists(target) and is_open(target):
            nfs_unlink(target)
        rename(source, target)

    monkeypatch.setattr(fcntl, "flock", nfs_flock)
    monkeypatch.setattr(os, "unlink", nfs_unlink)
    monkeypatch.setattr(os, "rename", nfs_rename)
    monkeypatch.setattr(files.subprocess, "run", lambda *_, **__: None)  # `rm` would not follow these rules


@pytest.fixture
def no_locks(nfs, monkeypatch):
    def refuse(*_):
        raise error(errno.ENOLCK)

    monkeypatch.setattr(fcntl, "flock", refuse)


def begin_run(folder):
    run = Run("id", folder / "20250101-000000-abcd", prunable=True)
    run.make_folder()
    for alone in (False, True):
        with RunLock(run.folder).hold(alone):
            fill(run.folder / "paxos/test_a/history.jsonl", 1)
    return run.folder


def test_a_run_takes_its_locks_and_old_runs_vanish_completely(tmp_path):
    in_progress = begin_run(tmp_path)
    runs = make_runs(tmp_path, MAX_KEPT_RUNS + 2)
    prune(tmp_path)
    assert existing(in_progress / "paxos/test_a", *runs) == [in_progress / "paxos/test_a", *runs[2:]]


def test_a_run_with_an_open_log_is_deleted_when_the_log_is_closed(tmp_path):
    oldest, *_ = make_runs(tmp_path, MAX_KEPT_RUNS + 1)
    with fill(oldest / "paxos/test_a/logs/px-0.log", 1).open():
        prune(tmp_path)
        assert list(oldest.rglob(".nfs*"))
    prune(tmp_path)
    assert not oldest.exists()


def test_old_builds_vanish_completely_unless_they_are_in_use(tmp_path):
    with build_cache.claim_folder(tmp_path / "used"), build_cache.exclusive_lock(tmp_path / "lock"):
        fill(tmp_path / "used/server", 2)
    for age, name in enumerate(["new", "old"]):
        fill(tmp_path / name / "server", 2)
        fill(tmp_path / name / "in-use", 0)
        os.utime(fill(tmp_path / name / "lock", 0), (0, 100 - age))
    os.utime(tmp_path / "used/lock", (0, 0))
    build_cache.prune(tmp_path, disk_space.Usage(3 * 10**6, 100))
    assert sorted(os.listdir(tmp_path)) == ["gate", "lock", "new", "used"]


def test_a_data_folder_is_locked_against_other_machines(tmp_path):
    first = open_folder(tmp_path)
    with pytest.raises(BadUsage, match="in use by another"):
        open_folder(tmp_path)
    first.close()
    open_folder(tmp_path).close()


def test_a_grading_folder_is_locked_against_other_machines(tmp_path):
    with locked(tmp_path), pytest.raises(BadUsage, match="another lab grade"), locked(tmp_path):
        pass


def test_a_deleted_file_that_is_still_open_does_not_count(tmp_path):
    with fill(tmp_path / ".server.py.swp", 0).open():
        (tmp_path / ".server.py.swp").unlink()
        assert os.listdir(tmp_path)
        assert files.is_empty(tmp_path)


@pytest.mark.anyio
async def test_a_disk_closes_a_file_before_it_replaces_or_removes_it(tmp_path):
    disk = FileDisk(tmp_path)
    for name in ("journal", "next", "other"):
        await disk.write(name, name.encode())
    await disk.rename("next", "journal")
    await disk.remove("other")
    await disk.sync()
    assert os.listdir(tmp_path) == ["journal"]
    assert await disk.read("journal") == b"next"


@pytest.mark.anyio
async def test_a_disk_fails_if_closing_a_file_reports_a_quota(tmp_path, monkeypatch):
    disk, close = FileDisk(tmp_path), os.close
    await disk.write("journal", b"x")

    def close_over_quota(descriptor):
        close(descriptor)
        raise error(errno.EDQUOT)

    with monkeypatch.context() as patch:
        patch.setattr(os, "close", close_over_quota)
        with pytest.raises(DiskFailed, match="quota"):
            await disk.remove("journal")


def test_a_quota_is_noticed_although_only_closing_reports_it(tmp_path, monkeypatch):
    @contextmanager
    def file_over_quota(**_):
        with (tmp_path / "probe").open("wb") as file:
            yield file
        raise error(errno.EDQUOT)

    assert not disk_space.is_full(tmp_path)
    monkeypatch.setattr(tempfile, "TemporaryFile", file_over_quota)
    assert disk_space.is_full(tmp_path)
    with pytest.raises(disk_space.DiskFull, match="quota"):
        disk_space.check(tmp_path / "runs/not-made-yet")


def test_without_locks_only_runs_that_have_ended_are_deleted(tmp_path, no_locks):
    in_progress = begin_run(tmp_path)
    killed, finished, recent, *_ = make_runs(tmp_path, MAX_KEPT_RUNS + 3)
    os.utime(killed / MARKER_FILE, (0, 0))
    prune(tmp_path, finished)
    prune(tmp_path, tmp_path / f"20260101-{MAX_KEPT_RUNS:06}-abcd")
    assert existing(in_progress, killed, finished, recent) == [in_progress, recent]


def test_without_locks_a_build_is_made_and_kept(tmp_path, no_locks):
    with build_cache.claim_folder(tmp_path / "used"), build_cache.exclusive_lock(tmp_path / "lock"):
        server = fill(tmp_path / "used/server", 1)
    build_cache.prune(tmp_path, disk_space.Usage(0, 0))
    assert server.exists()


def test_without_locks_data_and_grades_are_sent_to_a_local_disk(tmp_path, no_locks):
    with pytest.raises(BadUsage, match=r"no locks.*local disk"):
        open_folder(tmp_path)
    with pytest.raises(BadUsage, match=r"no locks.*local disk"), locked(tmp_path):
        pass


def test_a_checkout_of_another_user_leaves_the_runs_in_the_current_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert paths.runs_folder() == paths.root() / "runs"
    monkeypatch.setattr(os, "access", lambda *_: False)
    assert paths.runs_folder() == tmp_path / "runs"
