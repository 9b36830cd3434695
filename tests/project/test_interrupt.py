"""Test that Ctrl-C prints no traceback, even while Python starts or imports."""

import os
import signal
import subprocess

import pytest

from labs.__main__ import is_interruption
from tests.commands import LAB, LIMIT

ON_IMPORT = """
import os, signal, sys
class Finder:
    def find_spec(self, name, *_):
        if name == {module!r}:
            os.killpg(0, signal.SIGINT)
sys.meta_path.insert(0, Finder())
"""
IN_A_WORKER = """
import os, signal, sys
if "-c" in sys.orig_argv:
    os.killpg(0, signal.SIGINT)
"""


@pytest.mark.parametrize(
    "code",
    [ON_IMPORT.format(module="click"), ON_IMPORT.format(module="pytest"), IN_A_WORKER],
    ids=["first import", "later import", "start of a worker"],
)
def test_ctrl_c_during_the_start_prints_no_traceback(tmp_path, code):
    (tmp_path / "sitecustomize.py").write_text(code)
    done = subprocess.run(
        [*LAB, "test", "viewservice", "-n2", "--out", tmp_path / "run"],
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
        start_new_session=True,  # the signal reaches only this command
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=False,
    )
    assert done.returncode in (130, -signal.SIGINT)
    assert "Traceback" not in done.stdout + done.stderr


def test_an_interruption_is_recognised_inside_another_error():
    error = RuntimeError("Error calling __set_name__")
    assert not is_interruption(error)
    error.__context__ = KeyboardInterrupt()
    assert is_interruption(error)
