"""Start Chromium with Playwright, for tests, measurements and screenshots. Nothing else needs a browser."""

import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # Playwright is only installed for development
    from playwright.sync_api import Browser, Page

EXECUTABLE_NAMES: Final = (
    "chromium-headless-shell",
    "chromium",
    "chromium-browser",
    "google-chrome",
    "google-chrome-stable",
)
"""Chromium's names on different systems, the fastest first. The variable `LAB_BROWSER` overrides them."""
NOT_INSTALLED_MESSAGE: Final = (
    f"Found none of {', '.join(EXECUTABLE_NAMES)}. On Debian: apt-get install chromium-headless-shell"
)
FLAGS: Final = (
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


POLL_INTERVAL: Final = 0.05
"""Seconds between two checks of a condition."""


def find_executable() -> str:
    """Return the browser's program, or an empty string if there is none."""
    if chosen := os.environ.get("LAB_BROWSER"):
        return chosen
    for name in EXECUTABLE_NAMES:
        if path := shutil.which(name):
            return path
    return ""


@contextmanager
def chromium() -> Iterator[Browser]:
    """Start a headless browser. Until it is closed, this thread cannot start an event loop."""
    from playwright.sync_api import sync_playwright

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=find_executable(), args=list(FLAGS))
        try:
            yield browser
        finally:
            browser.close()


def wait_until(page: Page, condition: Callable[[], object], what: str, within: float = 30.0) -> None:
    """Wait for a condition while the page keeps running.

    If the condition is still false after `within` seconds, raise an `AssertionError` that contains the text `what`.

    Playwright's own `wait_for_function` cannot be used: it evaluates a string in the page, which the security policy of
    our pages forbids.
    """
    for _ in range(int(within / POLL_INTERVAL)):
        if condition():
            return
        page.wait_for_timeout(1000 * POLL_INTERVAL)
    raise AssertionError(f"expected {what}")


def wait_for_redraw(page: Page) -> None:
    """Wait until the page has been drawn again."""
    page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))")
