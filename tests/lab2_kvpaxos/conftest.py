"""The option `--rewrite-situations`."""

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add an option. To use it, also name this folder or a file in it on the command line."""
    parser.addoption(
        "--rewrite-situations", action="store_true", help="update the expected output in the situations of lab 2"
    )
