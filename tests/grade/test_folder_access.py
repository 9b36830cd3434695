"""A grading folder has everybody's grades, so other users must not read it."""

import os
import stat
from pathlib import Path

import pytest

from tests.grade.office import GOOD, OUT, write


def mode():
    return stat.S_IMODE(Path("out").stat().st_mode)


@pytest.mark.parametrize(("umask", "expected"), [(0o022, 0o700), (0o077, 0o700), (0o002, 0o770), (0, 0o770)])
def test_a_new_folder_is_open_to_its_group_only_if_the_group_may_write(office, umask, expected):
    write(Path("class/ann"), GOOD)
    office.stack.callback(os.umask, os.umask(umask))
    assert "open to all" not in office.lab(f"grade class {OUT}")
    assert mode() == expected


@pytest.mark.parametrize("command", ["grade --out out", "regrade out --student ann --add 1 --reason bonus"])
@pytest.mark.parametrize(("before", "after"), [(0o755, 0o700), (0o2775, 0o2770), (0o750, 0o750)])
def test_the_next_command_closes_a_folder_to_other_users_and_says_so(office, command, before, after):
    write(Path("class/ann"), GOOD)
    office.lab(f"grade class {OUT}")
    Path("out").chmod(before)
    _, said = office.run(command)
    assert (mode(), "out was open to all users" in said) == (after, before != after)


def test_an_empty_folder_that_staff_have_made_is_closed_too(office):
    write(Path("class/ann"), GOOD)
    Path("out").mkdir()
    Path("out").chmod(0o755)
    office.run(f"grade class {OUT}")
    assert mode() == 0o700
