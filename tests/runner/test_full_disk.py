"""A full disk or quota ends `lab test` with one line, and no test fails because of it."""

import errno
import os
import tempfile
from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from labs.course import inherited_course
from labs.runner.disk_check import check_attempt, check_space
from labs.runner.options import TestOptions as Options
from labs.scoring.results import Attempt, Failure
from labs.support import disk_space
from labs.support.exit_status import EXIT_INCONCLUSIVE, BadUsage
from tests.commands import ROOT, lab

QUOTA = """
import errno, os, sys

def refuse_writes(event, arguments):
    if event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR) and str(arguments[0]).startswith({out!r}):
        if {fills_at!r} in str(arguments[0]):
            os.makedirs({flag!r}, exist_ok=True)
        if os.path.exists({flag!r}):
            raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))

sys.addaudithook(refuse_writes)
"""
"""In every process, the quota of the folder `out` is used up once a file with `fills_at` in its path is written."""
NO_SPACE = str(OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fills_at", "options"),
    [
        ("", "--world sim"),
        ("attempts.jsonl", "--world sim --seed 1 -n 1"),
        ("attempts.jsonl", "--world both --seed 1 -n 2"),
        (".log", "-n 0"),
        (".log", "-n 2"),
    ],
)
def test_a_quota_is_named_in_one_line(tmp_path, fills_at, options):
    (tmp_path / "out").mkdir()
    quota = QUOTA.format(out=str(tmp_path / "out"), fills_at=fills_at, flag=str(tmp_path / "full"))
    (tmp_path / "sitecustomize.py").write_text(quota)
    words = ["viewservice::test_first_primary", "viewservice::test_first_backup", *options.split()]
    path = f"{tmp_path}{os.pathsep}{ROOT}"
    done = lab("test", *words, "--out", tmp_path / "out", status=EXIT_INCONCLUSIVE, PYTHONPATH=path)
    (line,) = done.stderr.splitlines()
    assert "quota" in line
    assert all(shown.startswith("passed") for shown in done.stdout.splitlines())


@pytest.mark.parametrize(
    ("world", "message", "is_full", "chosen", "stops"),
    [
        ("process", "no reply", True, {}, True),
        ("process", "no reply", False, {}, False),
        ("process", NO_SPACE, False, {}, True),
        ("process", NO_SPACE, False, {"sandbox": True}, False),
        ("process", NO_SPACE, True, {"is_grading": True}, False),
        ("process", NO_SPACE, True, {"builds": ROOT}, True),
        ("sim", "no reply", True, {}, False),
        ("sim", NO_SPACE, False, {}, True),
    ],
)
def test_only_a_failure_that_the_disk_may_have_caused_stops_the_run(
    monkeypatch, world, message, is_full, chosen, stops
):
    monkeypatch.setattr(disk_space, "why_full", lambda _: errno.ENOSPC if is_full else None)
    attempt = Attempt("t", "T", "A", "s", "lab", world, 1, "failed", failure=Failure(message, 1, "", ""))
    with pytest.raises(disk_space.DiskFull) if stops else nullcontext():
        check_attempt(Options(course=inherited_course(), **chosen), attempt)


def test_a_folder_of_another_user_is_refused(monkeypatch, tmp_path):
    monkeypatch.setattr(os, "access", lambda *_: False)
    with pytest.raises(BadUsage, match=f"cannot write in .*{tmp_path.name}"):
        check_space(Options(course=inherited_course(), out=tmp_path / "run"))


def test_a_full_folder_for_temporary_files_is_named(monkeypatch, tmp_path):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr(tempfile, "gettempdir", Mock(side_effect=FileNotFoundError(errno.ENOENT, "No usable folder")))
    monkeypatch.setattr("shutil.disk_usage", lambda _: Mock(total=2**30, free=0))
    with pytest.raises(disk_space.DiskFull, match=tmp_path.name), disk_space.raising_disk_full():
        tempfile.gettempdir()
