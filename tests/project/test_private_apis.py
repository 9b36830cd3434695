"""The private names of Python and of our dependencies that `labs` and `common` use, for lack of a public way.

A new version may drop such a name, or stop using it. Each test then fails, and its name says what has gone. CI also
runs this file with the newest dependencies. Add a test here when you use another private name.
"""

import _thread
import asyncio
import gc
import io
import os
import random
import sys
import traceback
import warnings
from collections import namedtuple
from contextlib import closing
from types import ModuleType

import openpyxl
import pytest

from common.snapshot import failed_tasks
from labs.grade.intake import workbook


@pytest.fixture
def loop():
    with closing(asyncio.new_event_loop()) as loop:
        yield loop


def start(loop, coroutine):
    """Return a task that has run until it first waits."""
    task = loop.create_task(coroutine)
    loop.run_until_complete(asyncio.sleep(0))
    return task


async def wait_for(future):
    await future


def test_task_exception_and_log_traceback_show_an_error_that_nobody_has_seen(loop):
    task = start(loop, wait_for(None))
    assert isinstance(task._exception, TypeError)
    assert [failed for failed, _ in failed_tasks([task])] == [task]
    task.exception()
    assert not failed_tasks([task])


def test_the_future_of_gather_has_its_tasks_as_children(loop):
    failed, pending = start(loop, wait_for(None)), loop.create_future()
    group = asyncio.gather(failed, pending, return_exceptions=True)
    assert not failed_tasks([failed, group])
    pending.set_result(None)
    loop.run_until_complete(group)


def test_task_fut_waiter_is_the_future_that_the_task_awaits(loop):
    future = loop.create_future()
    task = start(loop, wait_for(future))
    assert task._fut_waiter is future
    future.set_result(None)
    loop.run_until_complete(task)


@pytest.mark.parametrize("is_logged", [True, False])
def test_task_log_destroy_pending_decides_whether_an_abandoned_task_is_reported(loop, is_logged):
    reports = []
    loop.set_exception_handler(lambda _, context: reports.append(context["message"]))
    start(loop, wait_for(loop.create_future()))._log_destroy_pending = is_logged
    gc.collect()
    assert bool(reports) == is_logged


def test_traceback_asks_one_function_about_the_files_of_a_missing_module(monkeypatch):
    monkeypatch.setattr(traceback, "_find_incompatible_extension_module", lambda name: f"{name}.so")
    assert "gone.so" in traceback.format_exception_only(ModuleNotFoundError("missing", name="gone"))[0]


def test_set_running_loop_changes_the_running_loop(loop):
    asyncio.events._set_running_loop(loop)
    try:
        assert asyncio.get_running_loop() is loop
    finally:
        asyncio.events._set_running_loop(None)


def test_warn_unawaited_coroutine_is_called_for_a_forgotten_await(monkeypatch):
    names = []
    monkeypatch.setattr(warnings, "_warn_unawaited_coroutine", lambda coroutine: names.append(coroutine.__name__))
    wait_for(None)
    assert "wait_for" in names


def test_random_urandom_is_the_source_of_system_random(monkeypatch):
    monkeypatch.setattr(random, "_urandom", bytes)
    assert random.SystemRandom().random() == random.SystemRandom().getrandbits(64) == 0


def test_the_names_that_python_documents_despite_their_underscore_exist():
    assert sys._getframe().f_globals is globals()
    assert callable(os._exit)
    assert callable(_thread.start_new_thread)
    assert {"_asdict", "_fields", "_replace"} <= vars(namedtuple("Empty", "")).keys()


def test_openpyxl_cells_has_only_the_stored_cells():
    sheet = openpyxl.Workbook().active
    sheet["B900"] = "x"
    assert sheet._cells == {(900, 2): sheet["B900"]}


def test_openpyxl_lets_us_replace_its_reader_of_merged_ranges_and_hyperlinks():
    book, content = openpyxl.Workbook(), io.BytesIO()
    book.active.merge_cells("A1:B2")
    book.active["A1"].hyperlink = "mailto:ann@example.org"
    book.save(content)
    sheet = workbook.load(content.getvalue(), values=False).active
    assert (list(sheet._cells), sheet["A1"].hyperlink.target) == ([(1, 1)], "mailto:ann@example.org")


def test_pytest_getobj_supplies_the_module_of_a_file(request):
    module = ModuleType("supplied")

    class File(pytest.Module):
        def _getobj(self):
            return module

    assert File.from_parent(request.session, path=request.path).obj is module
