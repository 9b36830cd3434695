"""The terminal while tests run."""

import io
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from rich.console import Console

from labs.course import read_course
from labs.runner import options
from labs.runner.run_events import Explaining, Planned
from labs.screen.display import Display
from labs.support.exit_status import signal_handler

HIDE_CURSOR, SHOW_CURSOR = "\x1b[?25l", "\x1b[?25h"
TESTS_BEGIN = Planned({}, processes=1, may_add_workers=False, forks=False, has_prompt=False)


def raise_in_another_thread(number):
    """The system gives a signal to any thread that does not block it, such as that of the load monitor."""
    with ThreadPoolExecutor(1) as thread:
        thread.submit(signal.pthread_sigmask, signal.SIG_UNBLOCK, {number})
        thread.submit(signal.raise_signal, number)


@pytest.mark.parametrize("event", [TESTS_BEGIN, Explaining("writing the report")], ids=["tests", "explanation"])
@pytest.mark.parametrize("method", ["set_live", "push_render_hook", "clear_live", "pop_render_hook"])
@pytest.mark.parametrize("send", [signal.raise_signal, raise_in_another_thread], ids=["main thread", "other thread"])
def test_ctrl_c_while_an_animation_starts_or_stops_leaves_the_terminal_as_it_was(event, method, send, monkeypatch):
    console = Console(file=(output := io.StringIO()), force_terminal=True, _environ={"TERM": "xterm"})
    original = getattr(console, method)

    def interrupted(*arguments):
        send(signal.SIGINT)
        return original(*arguments)

    monkeypatch.setattr(console, method, interrupted)
    with (
        signal_handler(signal.SIGINT, signal.default_int_handler),
        pytest.raises(KeyboardInterrupt),
        closing(Display(console, options.TestOptions(course=read_course("")))) as display,
    ):
        display.show(event)
    assert output.getvalue().count(HIDE_CURSOR) == output.getvalue().count(SHOW_CURSOR) == 1
    before = output.getvalue()
    console.print("the last screen")
    assert output.getvalue() == before + "the last screen\n"
