"""`lab pack` names each line that the grader cannot import."""

from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.presubmit import checks, ruff_check, trial_import
from tests.commands import ROOT

pytestmark = pytest.mark.slow

SLIPS = {
    "misspelled": "\nfrom common.protocol import Putt",
    "unclosed": "\nviews = [1,",
    "stray_return": "\nreturn",
    "exits": "import sys\nsys.exit()",
    "late_import": "def rare():\n from . import gone",
    "silenced": "# ruff: noqa\ndef f(): return Sequence",
    "for_checkers": "def f():\n return Path()\nimport typing\nif typing.TYPE_CHECKING: from pathlib import Path",
    "after_star": "from math import *\ndef f(): return frozenlist([pi])",
    "field": "from common.wire import Request\nclass Ask(Request[int]): keys: list[Missing]",
    "lazy": "\nlazy from . import gone\ndef f(): return gone",
}
"""Modules with a mistake in line 2."""
HARMLESS = {
    "future": "from __future__ import annotations\ndef f(a: Missing) -> 'A' | None: ...",
    "quoted": "import typing\nif typing.TYPE_CHECKING: from .scratch import A\ndef f(a: 'A', b: list['B']): ...",
    "local": "def f(self):\n a: Missing = 1\n self.b: Missing = a",
    "shadowed_later": "class A:\n def list(self) -> list[int]: ...",
    "guarded": "import sys\nif sys.version_info >= (3, 99): EMPTY = frozenlist()",
    "own_class": "class A:\n state: State\n class State: ...\n def copy(self, other: Missing) -> A: ...",
    "new_syntax": "lazy import json\ntype Key = str\nEMPTY = frozendict()\ndef f[T](a: T): return json.dumps(a)",
    "star": "from typing import *\nTs = TypeVarTuple('Ts')\ndef f(*a: *Ts) -> Optional[int]: return cast(int, a)",
    "dynamic": "import builtins\nbuiltins.log = print\nglobals()['OK'] = 1\ndef f(): log(OK)",
    "optional": "def f():\n try: from . import gone\n except ImportError: pass",
    "script": "if __name__ == '__main__':\n from . import scratch\n main()",
    "noisy": "import threading\nprint('hello')\nthreading.Thread(target=threading.Event().wait).start()",
}


def warnings_for(folder: Path, files: dict[str, str], package: str = "counter") -> dict[str, str]:
    for name, text in files.items():
        file = folder / name
        file.parent.mkdir(exist_ok=True)
        file.with_name("__init__.py").touch()
        file.write_text(text)
    return dict(checks.check_code(inherited_course(), package, None, folder, ROOT, {"common", "msgspec"}))


def imported_by_the_clerk(modules: dict[str, str]) -> dict[str, str]:
    roles = "ROLES = {}\nasync def clerk(host):\n" + "".join(f" from . import {name}\n" for name in modules)
    return {f"counter/{name}.py": code for name, code in {**modules, "roles": roles}.items()}


def test_each_slip_is_named_whatever_the_students_settings_for_ruff(tmp_path, monkeypatch):
    monkeypatch.setenv("RUFF_OUTPUT_FILE", str(tmp_path / "report"))
    files = imported_by_the_clerk(SLIPS) | {"counter/ruff.toml": "builtins = ['frozenlist']"}
    assert set(warnings_for(tmp_path, files)) == {f"counter/{name}.py:2" for name in SLIPS}


def test_code_that_the_grader_can_import_gets_no_warning(tmp_path, capsys):
    files = imported_by_the_clerk(HARMLESS) | {"counter/scratch.py": "undefined()", "counter/notes.py": "to do:"}
    assert warnings_for(tmp_path, files) == {}
    assert capsys.readouterr().out == ""


def test_a_slip_in_lab_2_is_named_when_lab_3_is_packed(tmp_path):
    files = {"lab3_shardkv/roles.py": "import lab2_kvpaxos.log", "lab2_kvpaxos/log.py": "from os import pth"}
    assert warnings_for(tmp_path, files, "lab3_shardkv") == {
        "lab2_kvpaxos/log.py:1": "the grader cannot import this code. ImportError: cannot import name 'pth' from 'os'"
    }


def test_a_misspelt_import_comes_before_the_name_that_it_leaves_undefined(tmp_path):
    found = warnings_for(tmp_path, {"counter/roles.py": "from common.host import Hots\ndef clerk(host): Host()"})
    assert list(found) == ["counter/roles.py:1", "counter/roles.py:2"]


def test_an_import_that_never_ends_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(trial_import, "IMPORT_TIMEOUT", 2)
    found = warnings_for(tmp_path, {"counter/roles.py": "import time\ntime.sleep(1000)"})
    assert "has not ended" in found["counter/roles.py:2"]


def test_an_import_that_is_paused_is_not_too_slow(tmp_path, monkeypatch):
    monkeypatch.setattr(trial_import, "IMPORT_TIMEOUT", 4)
    pause = "import os\nos.system('kill -STOP $PPID; sleep 4; kill -CONT $PPID')\n"
    assert warnings_for(tmp_path, {"counter/roles.py": pause + "ROLES = {}\nasync def clerk(host): ..."}) == {}


def test_the_import_is_checked_even_if_ruff_does_not_run(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(ruff_check, "_OPTIONS", ["--no-such-option"])
    assert "needs a dictionary ROLES" in warnings_for(tmp_path, {"counter/roles.py": ""})["counter/roles.py:1"]
    assert "Not checked: whether all names are defined" in capsys.readouterr().out
