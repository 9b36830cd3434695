"""An update or a release that stops at any write can be repeated, and the undo is still right."""

import errno
import itertools
import os
import shutil
from contextlib import suppress
from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.handout.publishing import check_folder, publish
from labs.update import transaction
from labs.update.backups import BACKUPS_FOLDER, REPLACED_FOLDER, UNDO_FOLDER
from labs.update.release import RELEASE_FILE, write_checksums
from labs.update.update_command import update

OLD = {"lab": "1", "common/a.py": "1", "common/gone.py": "1", "mine/one/a.py": "1", "mine/one/b.py": "1"}
NEW = {"lab": "2", "common/a.py": "2", "mine/one/a.py": "2", "mine/one/c.py": "2", "mine/two/a.py": "2"}
NEW["README.md"] = "for students"
GIVEN = {"given/__init__.py": "", "given/secret.py": "a solution"}


def release(folder, files):
    for name, text in (files | {RELEASE_FILE: f"number = {files['lab']}"}).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    write_checksums(folder)
    return folder


def contents(folder):
    files = {str(file.relative_to(folder)): file for file in folder.rglob("*") if file.is_file()}
    return {name: file.read_bytes() for name, file in files.items() if not name.startswith(BACKUPS_FOLDER)}


class Killed(BaseException):
    """After this, the process changes no file any more."""


def is_stopped(action, step, error, monkeypatch):
    """Run the action, and let its change of a file with this number fail. Return whether it had that many."""
    steps = itertools.count()

    def failing(function):
        def call(*arguments, **options):
            number = next(steps)
            if number == step or (number > step and isinstance(error, Killed)):
                raise error
            return function(*arguments, **options)

        return call

    with monkeypatch.context() as patch, suppress(type(error)):
        for owner, names in (
            (os, "rename replace unlink rmdir mkdir"),
            (Path, "write_bytes write_text"),
            (shutil, "copy"),
        ):
            for name in names.split():
                patch.setattr(owner, name, failing(getattr(owner, name)))
        action()
    return next(steps) > step


@pytest.mark.parametrize("error", [OSError(errno.ENOSPC, "full"), Killed()], ids=["full disk", "killed"])
@pytest.mark.slow
def test_a_repeated_update_loses_nothing_and_can_be_undone(tmp_path, monkeypatch, error):
    new = release(tmp_path / "new", NEW | GIVEN)
    for step in itertools.count():
        student = release(tmp_path / str(step), OLD)
        (student / "common/a.py").write_text("edited")
        before = contents(student)
        has_stopped = is_stopped(lambda: update(str(new), student), step, error, monkeypatch)  # noqa: B023
        assert contents(student).items() <= before.items() | contents(new).items()
        update(str(new), student)
        assert contents(student) == contents(new)
        assert [file.read_text() for file in student.glob(f"{REPLACED_FOLDER}/*/common/*")] == ["edited"]
        update(str(student / UNDO_FOLDER), student)
        assert contents(student) == before
        if not has_stopped:
            break
    assert step > 30


def test_a_repeated_undo_does_not_undo_itself(tmp_path, monkeypatch):
    student = release(tmp_path / "student", OLD)
    before = contents(student)
    update(str(release(tmp_path / "new", NEW)), student)
    with monkeypatch.context() as patch:
        patch.setattr(transaction, "remove", interrupt)
        with pytest.raises(KeyboardInterrupt):
            update(str(student / UNDO_FOLDER), student)
    (student / "mine/two/a.py").write_text("typed meanwhile")
    update(str(student / UNDO_FOLDER), student)
    assert contents(student) == before | {"mine/two/a.py": b"typed meanwhile"}


def test_files_that_git_has_put_back_are_replaced_again(tmp_path, monkeypatch):
    student, new = release(tmp_path / "student", OLD), release(tmp_path / "new", NEW)
    with monkeypatch.context() as patch:
        patch.setattr(transaction, "remove", interrupt)
        with pytest.raises(KeyboardInterrupt):
            update(str(new), student)
    (student / "README.md").unlink()
    (student / "mine/one/a.py").write_text("1")
    update(str(new), student)
    assert contents(student) == contents(new)


def test_the_undo_comes_from_the_backup_of_an_earlier_release_that_was_interrupted(tmp_path):
    student = release(tmp_path / "student", OLD)
    before = contents(student)
    release(student / "runs/before-update.new", OLD)
    (student / "lab").write_text("2")
    (student / "common/gone.py").unlink()
    update(str(release(tmp_path / "new", NEW)), student)
    update(str(student / UNDO_FOLDER), student)
    assert contents(student) == before


def interrupt(*_):
    raise KeyboardInterrupt


@pytest.mark.parametrize("is_first", [True, False])
def test_an_interrupted_release_leaves_no_solution_behind(tmp_path, monkeypatch, is_first):
    def hand_out(folder, files):
        check_folder(folder)
        publish(inherited_course(), release(folder.with_suffix(f".{len(files)}"), files), folder, {})

    monkeypatch.setattr("labs.handout.publishing._kinds_of_code", lambda *_: {"given": []})
    for step in itertools.count():
        course = tmp_path / str(step)
        course.mkdir()
        if is_first:
            (course / "README.md").write_text("ours")
        else:
            release(course, OLD)
        has_stopped = is_stopped(lambda: hand_out(course, NEW | GIVEN), step, Killed(), monkeypatch)  # noqa: B023
        hand_out(course, NEW)
        found = {name: text.decode() for name, text in contents(course).items() if not name.startswith("labs/")}
        assert found == NEW | ({"COURSE.md": "ours"} if is_first else {})
        if not has_stopped:
            break
    assert step > 30


def test_saved_files_of_an_earlier_release_leave_the_folder_that_may_be_deleted(tmp_path):
    student = release(tmp_path / "student", OLD)
    release(student / "runs/before-update", OLD)
    release(student / "runs/replaced/2026-09-01", {"lab": "0"})
    update(str(release(tmp_path / "new", NEW)), student)
    assert not os.listdir(student / "runs")
    assert (student / REPLACED_FOLDER / "2026-09-01/lab").read_text() == "0"


def test_an_edited_file_is_repaired_without_git(tmp_path):
    student = release(tmp_path / "student", OLD)
    update(str(release(tmp_path / "new", NEW)), student)
    (student / "common/a.py").write_text("edited")
    update("", student)
    assert (student / "common/a.py").read_text() == "2"
