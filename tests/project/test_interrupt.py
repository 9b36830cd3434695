"""Test that Ctrl-C prints no traceback, even while Python starts or imports, or pytest goes from test to test."""

import os
import signal
import subprocess
import sys

import pytest

from labs.__main__ import is_interruption
from labs.processes.shutdown_signals import hide_errors_of_abandoned_generators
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
if "viewservice" in sys.orig_argv:
    os.register_at_fork(after_in_child=lambda: os.killpg(0, signal.SIGINT))
"""
IN_PYTEST = """
import contextlib, os, signal
leave, signals = contextlib._GeneratorContextManager.__exit__, [signal.SIGTERM]
def interrupt_and_leave(self, *error):
    is_in_phase = os.environ.get("PYTEST_CURRENT_TEST", "").endswith("({phase})")
    if signals and is_in_phase and "_pytest" in self.gen.gi_code.co_filename:
        os.killpg(0, signals.pop())
    return leave(self, *error)
contextlib._GeneratorContextManager.__exit__ = interrupt_and_leave
os.environ.pop("PYTEST_CURRENT_TEST", None)
"""


def interrupted(folder, code, *words):
    """Run `lab test` with this code in each of its Pythons. Check that it prints no traceback."""
    (folder / "sitecustomize.py").write_text(code)
    done = subprocess.run(
        [*LAB, "test", *words, "--out", folder / "run"],
        env=os.environ | {"PYTHONPATH": str(folder)},
        start_new_session=True,  # the signal reaches only this command
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=False,
    )
    assert "Traceback" not in done.stdout + done.stderr
    return done


@pytest.mark.parametrize(
    "code",
    [ON_IMPORT.format(module="click"), ON_IMPORT.format(module="pytest"), IN_A_WORKER],
    ids=["first import", "later import", "start of a worker"],
)
@pytest.mark.slow
def test_ctrl_c_during_the_start_prints_no_traceback(tmp_path, code):
    assert interrupted(tmp_path, code, "viewservice", "-n2").returncode in (130, -signal.SIGINT)


@pytest.mark.parametrize("phase", ["setup", "call"], ids=["before a test", "after a test"])
@pytest.mark.slow
def test_a_signal_inside_pytest_ends_the_run_without_a_traceback(tmp_path, phase):
    """After Ctrl-C, each worker gets SIGTERM. Here it comes at the end of a `with` block of pytest."""
    done = interrupted(tmp_path, IN_PYTEST.format(phase=phase), "viewservice", "-n1")
    assert done.returncode == 130
    assert "not finished" in done.stdout


@pytest.mark.parametrize(("error", "is_shown"), [(AssertionError, False), (KeyboardInterrupt, True)])
def test_only_the_errors_of_abandoned_generators_are_hidden(monkeypatch, error, is_shown):
    """Another Ctrl-C must still reach the usual hook, which repeats it. So must the error of a destructor."""

    def with_cleanup():
        try:
            yield
        finally:
            raise error

    class WithDestructor:
        def __del__(self):
            raise ValueError

    shown = []
    monkeypatch.setattr(sys, "unraisablehook", lambda thrown: shown.append(thrown.exc_type))
    hide_errors_of_abandoned_generators()
    next(with_cleanup())
    WithDestructor()
    assert shown == ([error, ValueError] if is_shown else [ValueError])


def test_an_interruption_is_recognised_inside_another_error():
    error = RuntimeError("Error calling __set_name__")
    assert not is_interruption(error)
    error.__context__ = KeyboardInterrupt()
    assert is_interruption(error)
