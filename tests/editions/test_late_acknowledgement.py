"""In EECS 491, the primary acknowledges a view only after its transfer, and the backup reports nothing."""

import pytest

from labs.course.mistakes import Edit, Mistake, plant
from labs.support.paths import root
from tests.commands import lab

EDITS = [
    Edit(
        "viewservice/core.py",
        "elif backup and self._newest_ping(backup) == viewnum:",
        "elif self._newest_ping(backup) > 0:",
    ),
    Edit("viewservice/core.py", "TICKS_PER_PING = 4", "TICKS_PER_PING = 1"),
    Edit("viewservice/core.py", "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = DEAD_PINGS"),
    Edit("pbservice/core.py", "self.pinged = 0", "self.pinged = self.transferred_in = 0"),
    Edit(
        "pbservice/core.py",
        "if self.has_data or self.name not in (self.view.primary, self.view.backup):",
        """
        if self.is_primary and self.view.backup and self.transferred_in != self.view.viewnum:
            return self.view.viewnum - 1
        if self.has_data or self.name != self.view.primary:
        """,
    ),
    Edit("pbservice/server.py", "elif self.replica.acknowledged:", "else:"),
    Edit(
        "pbservice/server.py",
        "for reply in self.replica.execute(batch):",
        "self.replica.transferred_in = view.viewnum\nfor reply in self.replica.execute(batch):",
    ),
]


@pytest.mark.parametrize("edition", ["eecs491", "mit2015"])
def test_a_late_acknowledgement_gets_full_points(edition, tmp_path):
    plant(Mistake("", "acknowledges late", "", EDITS, ()), root() / "lab1_pbservice", tmp_path)
    options = "--edition", edition, "--world", "sim", "--seeds", "1"
    result = lab("test", "lab1", *options, "--submission", tmp_path, "--out", tmp_path / "run")
    assert result.returncode == 0, result.stdout
    assert "100/100" in result.stdout
