"""The class of the guides to grading: Ann's work is right, Bo's has a bug, and Cy hands in late."""

import shutil
import zipfile
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.commands import ROOT, lab, planted
from tests.docs.scenes.files import copy_package

PACKAGE = "lab1_pbservice"
BOS_BUG = "a clerk is known by its name"
"""It causes a wrong answer, so the test fails however busy the machine is."""
COURSE = """\
labs = ["lab1"]
leave_out = [
    "lab1::stage2", "lab1::stage3", "lab1::stage4", "lab1::stage6", "lab1::stage7", "lab1::stage8", "lab1::stage9",
    "viewservice::test_late_first_ping", "pbservice::test_at_most_once", "pbservice::test_equal_appends",
]

[points]
"viewservice::test_first_primary" = 15
"pbservice::test_clerk_restarts" = 5
"""
"""Two quick tests. There is one of each suite, so that the points go into the column of the whole lab."""
ROSTER = """\
Student,ID,SIS User ID,SIS Login ID,Section,Lab 1 (4711)
    Points Possible,,,,,100
"Lee, Ann",101,,alee,A,
"Ray, Bo",102,,bray,A,
"Fox, Cy",103,,cfox,A,
"""


def _archive(student, bug=""):
    """Return a student's upload. Each has other files, as in a real class."""
    with TemporaryDirectory() as temporary:
        submission = Path(temporary, "mine")
        if bug:
            planted(PACKAGE, bug, submission)
        else:
            copy_package(ROOT / PACKAGE, submission)
        with (submission / PACKAGE / "__init__.py").open("a") as file:
            file.write(f"# Written by {student}.\n")
        return Path(shutil.make_archive(str(submission), "zip", submission)).read_bytes()


def download(folder):
    """The two files from Canvas."""
    (folder / "class.csv").write_text(ROSTER)
    with zipfile.ZipFile(folder / "submissions.zip", "w") as archive:
        archive.writestr("leeann_101_45678_lab1.zip", _archive("Ann"))
        archive.writestr("raybo_102_45679_lab1.zip", _archive("Bo", BOS_BUG))


def graded(folder):
    """The folder `grades`. It remembers the small course, so the commands on the pages need no `--course`."""
    if not (folder / "submissions.zip").exists():
        download(folder)
    (folder / "course.toml").write_text(COURSE)
    words = "grade submissions.zip --roster class.csv --lab lab1 --out grades --course course.toml"
    lab(*words.split(), folder=folder, status=3)  # Cy has no work
    (folder / "class.csv").touch()  # so it is fresh for the command on the page


def mailed(folder):
    (folder / "mailed").mkdir()
    (folder / "mailed/103.zip").write_bytes(_archive("Cy"))


def typed_grade(folder):
    """A fresh roster, after somebody has typed a grade for Bo into the gradebook."""
    (folder / "class.csv").write_text(ROSTER.replace("bray,A,", "bray,A,90"))


def bug_fixed_by_staff(folder):
    submission = folder / "grades/submissions/102"
    shutil.rmtree(submission / PACKAGE)
    copy_package(ROOT / PACKAGE, submission)
