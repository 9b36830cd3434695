"""Check that Ctrl-C is postponed in this process and in the children that it starts meanwhile."""

import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from labs.processes.shutdown_signals import defer_interrupt
from labs.support.exit_status import signal_handler


def value_in_child(expression):
    return subprocess.check_output([sys.executable, "-c", f"from signal import *; print({expression})"], text=True)


def test_ctrl_c_that_another_thread_takes_comes_once_after_the_block():
    steps = []
    with signal_handler(signal.SIGINT, lambda *_: steps.append("Ctrl-C")), ThreadPoolExecutor(1) as thread:
        thread.submit(signal.pthread_sigmask, signal.SIG_UNBLOCK, {signal.SIGINT}).result()
        with defer_interrupt():
            thread.submit(signal.raise_signal, signal.SIGINT).result()
            steps.append("end of the block")
    assert steps == ["end of the block", "Ctrl-C"]


@pytest.mark.parametrize(("handler", "is_ignored"), [(signal.default_int_handler, False), (signal.SIG_IGN, True)])
def test_a_child_has_ctrl_c_postponed_and_ignores_it_only_if_we_do(handler, is_ignored):
    with signal_handler(signal.SIGINT, handler), defer_interrupt():
        answer = value_in_child("SIGINT in pthread_sigmask(SIG_BLOCK, []), getsignal(SIGINT) == SIG_IGN")
    assert answer == f"True {is_ignored}\n"
