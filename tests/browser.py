"""A real Chromium for the tests of the report and the panel.

If Chromium is not installed, these tests are skipped. In CI, they fail.
"""

from collections.abc import Iterator
from typing import Final

import pytest
from playwright.sync_api import Browser, ConsoleMessage, Dialog, Page, Request

from labs.report.headless_browser import NOT_INSTALLED_MESSAGE, chromium, find_executable
from tests.programs import missing

LOCAL: Final = ("file:", "data:", "blob:", "about:", "http://127.0.0.1:", "ws://127.0.0.1:")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """One browser for all tests of a file. It is closed afterwards, because other tests need their own event loop."""
    if not find_executable():
        missing(NOT_INSTALLED_MESSAGE)
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A new page. The test fails if the page has an error, or requests anything from another machine."""
    context = browser.new_context(viewport={"width": 1280, "height": 860})
    opened = context.new_page()
    problems: list[str] = []

    def dismiss(dialog: Dialog) -> None:
        problems.append(f"dialog: {dialog.message}")
        dialog.dismiss()

    def note_request(asked: Request) -> None:
        if not asked.url.startswith(LOCAL):
            problems.append(f"asked for {asked.url}")

    def note_console(said: ConsoleMessage) -> None:
        if said.type == "error":
            problems.append(said.text)

    opened.on("pageerror", lambda error: problems.append(str(error)))
    opened.on("console", note_console)
    opened.on("request", note_request)
    opened.on("dialog", dismiss)
    yield opened
    context.close()
    assert not problems
