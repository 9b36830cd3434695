"""Stop a pytest from outside the handout's environment with one line, instead of a long traceback.

A handout loads this plugin before `pytest_plugin`, whose imports would fail.
"""

from importlib.util import find_spec

import pytest

for package in ("msgspec", "msgpack", "psutil", "rich", "click"):
    if find_spec(package) is None:
        raise pytest.UsageError(f"This pytest lacks {package}. Use ./lab test, or .venv/bin/pytest.")
