"""The programs that some tests need besides Python."""

import os
import shutil

import pytest


def missing(reason):
    """Skip this test. In CI, fail it: `.ci/run` installs all programs, and nobody would notice a skipped test."""
    (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)


def need(*programs):
    """End this test as `missing` does, unless all these programs are installed."""
    for program in programs:
        if not shutil.which(program):
            missing(f"{program} is not installed")
