"""A build gets a whole copy of a toolchain that its user cannot reach, or else it does not start."""

import os
import sys

import pytest

from labs.sandbox import confined_build

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the sandbox needs Linux")


@pytest.fixture
def toolchain(tmp_path):
    (tmp_path / "go").mkdir()
    for name in ("compile", "link"):
        (tmp_path / "go" / name).write_text(name)
    return tmp_path / "go"


def replace_cp(folder, monkeypatch, script):
    (folder / "cp").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "cp").chmod(0o755)
    monkeypatch.setenv("PATH", str(folder), prepend=os.pathsep)


def test_files_are_copied_if_only_some_can_be_linked(toolchain, tmp_path, monkeypatch):
    link_one = 'mkdir "$3"; ln "$2/link" "$3/link"; exit 1'
    replace_cp(tmp_path, monkeypatch, f'if [ "$1" = -alT ]; then {link_one}; fi; exec /bin/cp "$@"')
    confined_build._copy(toolchain, tmp_path / "copy")
    for folder in (toolchain, tmp_path / "copy"):
        assert sorted(file.read_text() for file in folder.iterdir()) == ["compile", "link"]


def test_a_failed_copy_is_an_error_of_the_machine(toolchain, tmp_path, monkeypatch):
    replace_cp(tmp_path, monkeypatch, "echo 'cp: No space left on device' >&2; exit 1")
    confined_build._copy(toolchain / "absent", tmp_path / "copy")
    with pytest.raises(OSError, match="cp: No space left on device"):
        confined_build._copy(toolchain, tmp_path / "copy")
