"""In real processes, the view service's test of memory can tell a leak from a debug print."""

import json
import shutil

import pytest

from tests.commands import ROOT, lab

AT_EACH_TICK = """
from lab1_pbservice.viewservice.core import ViewService

tick, names = ViewService.tick, set()
ViewService.tick = lambda self: (tick(self), {})
"""


@pytest.mark.parametrize(("code", "leaks"), [("print(vars(self))", False), ("names.update(self._servers)", True)])
def test_only_a_leak_fails(code, leaks, tmp_path):
    package = shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    with (package / "roles.py").open("a") as roles:
        roles.write(AT_EACH_TICK.format(code))
    words = ["--submission", tmp_path / "mine", "--no-trace", "--out", tmp_path / "run"]
    done = lab("test", "viewservice", "-k", "test_dead_servers_are_forgotten", *words)
    (result,) = json.loads((tmp_path / "run" / "result.json").read_text())["tests"]
    assert (done.returncode != 0) == leaks, done.stdout
    assert ("must forget dead servers" in result["message"]) == leaks
