"""Test the saved schedules: with each one, a solution with a mistake fails, and the reference solution passes."""

from pathlib import Path
from typing import Final

import pytest

from labs.course import inherited_course
from labs.debugger.schedule_files import Schedule
from tests.commands import ROOT, planted

FOLDER: Final = ROOT / "tests" / "schedules"
MISTAKES: Final = {
    "duplicates_looked_for_too_early.json": (
        "duplicates are looked for when a request comes, and not when it is executed"
    ),
    "gets_do_not_ask_the_backup.json": "Gets do not ask the backup",
    "views_need_no_acknowledgement.json": "views need no acknowledgement",
}
"""For each file, the name of the mistake that it reveals."""


def test_each_file_has_its_mistake() -> None:
    assert sorted(file.name for file in FOLDER.glob("*.json")) == sorted(MISTAKES)


@pytest.mark.parametrize("file", MISTAKES)
@pytest.mark.sampled
def test_the_reference_passes(file: str) -> None:
    outcome = Schedule.read(FOLDER / file).replay(inherited_course())
    assert outcome.status == "passed", outcome.message


@pytest.mark.parametrize("file", MISTAKES)
@pytest.mark.sampled
def test_the_mistake_fails(file: str, tmp_path: Path) -> None:
    schedule = Schedule.read(FOLDER / file)
    planted(schedule.item(inherited_course()).suite.package, MISTAKES[file], tmp_path)
    outcome = schedule.replay(inherited_course(), tmp_path)
    assert outcome.status == "failed", (
        f"the mistake passes {file} now. The README beside it explains how to create the file again"
    )
