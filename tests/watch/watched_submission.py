"""The submission that the tests of `--watch` edit."""

import shutil
from pathlib import Path
from typing import Final

from tests.commands import ROOT

WAITS: Final = "\n        if not self.acknowledged:\n            return\n"


def write_mistake(tmp_path: Path) -> Path:
    """Return a new submission of lab 1 whose view service does not wait for the primary's acknowledgement."""
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    core = core_of(tmp_path / "mine")
    text = core.read_text()
    assert text.count(WAITS) == 1
    core.write_text(text.replace(WAITS, "\n"))
    return tmp_path / "mine"


def core_of(submission: Path) -> Path:
    return submission / "lab1_pbservice" / "viewservice" / "core.py"
