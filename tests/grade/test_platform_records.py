"""All that the grader knows about a gradebook platform is in the platform's record."""

from pathlib import Path

import pytest

from labs.grade import upgrade
from labs.grade.intake import downloads, platforms
from labs.grade.intake.platforms.download_format import DownloadFormat, DownloadPart, LatenessSource
from labs.grade.intake.platforms.record import Platform
from tests.commands import python
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, write

# The known headings are collected on import, so the platform is registered first, in a new Python.
LAB_WITH_SLATE = """
import os, sys
from labs.grade.intake import platforms
from tests.grade import made_up_platform
platforms.PLATFORMS += (made_up_platform.PLATFORM,)
from tests.grade.office import Office
office = Office()
os.chdir(sys.argv[1])
office.lab(sys.argv[2])
"""


@pytest.mark.slow
def test_a_new_platform_needs_only_its_module_and_the_registry(tmp_path):
    write(tmp_path / "download/L1~2026-03-02T2114~lab", WEAK)
    write(tmp_path / "download/L3~2026-03-03T0900~lab", GOOD)
    (tmp_path / "list.csv").write_text(
        "Learner Ref,Learner,Squad,Quiz {out of 5},Views {out of 20}\nL1,Ann,red,5,\nL2,Bob,red,4,\nL3,Cy,,3,\n"
    )
    done = python("-c", LAB_WITH_SLATE, tmp_path, f"grade download {OUT} {DUE} --roster list.csv --column Views")
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "out/import.csv").read_text().splitlines() == ["ref|mark", "L1|12", "L2|12", "L3|18"]


def test_the_journal_remembers_that_a_platform_marks_late_work(office, monkeypatch):
    def read(names, _content):
        return [DownloadPart(name, name.removesuffix("@slate")) for name in names if name.endswith("@slate")]

    write(Path("mail/ann"), GOOD)
    office.lab(f"grade mail {OUT} {DUE}")
    write(Path("download/bob@slate"), GOOD)
    with monkeypatch.context() as patch:
        for module in (platforms, downloads):
            patch.setattr(
                module, "PLATFORMS", [Platform("Slate", DownloadFormat(read, LatenessSource.MARK_IN_DOWNLOAD))]
            )
        office.lab(f"grade download {OUT}")
    office.lab(f"grade mail {OUT}")
    assert column("days_late") == ["0", "0"]


@pytest.mark.parametrize(("platform", "marks_late"), [("Canvas", True), ("Moodle", False), ("", False), (None, False)])
def test_work_in_an_earlier_journal_keeps_the_rule_of_its_platform(platform, marks_late):
    work = {"id": "a", "name": "a", "folder": "a", "source": "", "platform": platform}
    assert upgrade._work(work).platform_marks_late is marks_late
