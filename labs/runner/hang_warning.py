"""Explain an essential test that has hung, before it is repeated.

The second run only decides about the points, so the user need not wait for it to read the explanation.
The text is sent as a pytest warning, because workers forward warnings while a test is still running.
"""

from warnings import WarningMessage

import pytest

from labs.runner.graded_item import GradedItem
from labs.scoring.results import Failure


class HangWarning(Warning):
    """The explanation of a test whose result is not final yet."""


def send(config: pytest.Config, item: GradedItem, failure: Failure) -> None:
    """Send the explanation to the process that has the terminal."""
    heading = f"{item.grade.title}: this essential test hangs. It now runs once more, only for the points."
    warning = WarningMessage(
        HangWarning(f"{heading}\n{failure.message}\n{failure.hang_report}"), HangWarning, str(item.file), 0
    )
    config.hook.pytest_warning_recorded.call_historic(
        kwargs={"warning_message": warning, "when": "runtest", "nodeid": item.id, "location": None}
    )
