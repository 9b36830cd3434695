"""Tests that need Go are skipped without it. In CI, they fail."""

import os
import shutil

import pytest


@pytest.fixture(scope="session")
def compiler():
    if not shutil.which("go"):
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)("Go is not installed")
