"""The browser for the tests of this folder."""

from tests.browser import browser, page

__all__ = ["browser", "page"]
