"""Test `Edit`, which replaces whole lines. They must occur exactly once, but their indentation does not matter."""

import pytest

from labs.course.mistakes import Edit

TEXT = """\
class Door:
    def open(self) -> None:
        if self.locked:
            raise Locked

        self.is_open = True
"""


def test_replaced_lines_keep_their_indentation() -> None:
    edit = Edit("door.py", "if self.locked:\n    raise Locked\n\nself.is_open = True", "if True:\n    return")
    assert edit.apply(TEXT) == "class Door:\n    def open(self) -> None:\n        if True:\n            return\n"


def test_without_old_lines_the_new_ones_are_appended() -> None:
    assert Edit("door.py", "", "  front = Door()").apply(TEXT) == f"{TEXT}\nfront = Door()\n"


def test_a_part_of_a_line_does_not_match() -> None:
    with pytest.raises(ValueError, match="holds this 0 times, expected once"):
        Edit("door.py", "if self.lock", "if True").apply(TEXT)


def test_lines_that_occur_twice_are_an_error() -> None:
    with pytest.raises(ValueError, match="holds this 2 times, expected once"):
        Edit("door.py", "self.is_open = True", "pass").apply(TEXT + "        self.is_open = True\n")
