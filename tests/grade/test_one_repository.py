"""Grade lab 1 from repositories that hold all labs of a term."""

import shutil
import subprocess
from pathlib import Path
from unittest.mock import patch

import pytest

from labs.archives import unpacking
from labs.course import inherited_course
from labs.grade.ledger.journal import Journal
from labs.support.exit_status import BadUsage
from labs.update.release import CHECKSUM_FILE, write_checksums
from tests.grade.office import DUE, GOOD, OUT, WEAK, Code, column, write
from tests.grade.test_times import commit

ANN = Path("class/ann")
LAB1 = ANN / "mine/lab1_pbservice"
GRADE = f"grade class {OUT} {DUE}"
COLLECT = "grade class --out out --handed-in '2026-03-04 09:00'"
PUNCTUAL, LATE = "2026-03-01T10:00Z", "2026-03-04T14:14Z"


def hand_out(top=ANN):
    """Make a handout whose skeletons differ from ours, as older ones do."""
    for package in ("lab1_pbservice", "lab2_kvpaxos"):
        write(top / "mine", Code([0, 1, 2, 3], 4, False), "skeleton", package)
    (top / "labs").mkdir()
    write_checksums(top)


def solve(top=ANN):
    hand_out(top)
    write(top / "mine", GOOD, top.name)
    (top / "mine/lab1_pbservice/extra.py").write_text("import shared")
    (top / "mine/lab1_pbservice/unused.py").touch()
    (top / "mine/shared.py").write_text("TIMES = 'times.json'")
    (top / "mine/times.json").write_text("1")


def move_on(top=ANN):
    write(top / "mine", WEAK, package="lab2_kvpaxos")
    (top / "mine/paxos_helper.py").touch()
    (top / "mine/lab1_pbservice/README.md").write_text("A corrected assignment")


def journal():
    return Journal(inherited_course(), Path("out"))


def test_the_next_lab_is_no_new_hand_in_and_changes_nobodys_time(office):
    clones = [ANN, Path("class/bo")]
    for top in clones:
        solve(top)
    office.lab(GRADE)
    write(Path("class/bo/mine"), GOOD, "later")
    office.lab(COLLECT)
    for top in clones:
        move_on(top)
    with pytest.raises(BadUsage, match="For another lab, use a new --out"):
        office.run(GRADE.replace("--lab viewservice", "").replace("03-02", "04-02"))
    assert "Graded already: 2" in office.run(f"{GRADE} --dry-run")[1]
    office.lab(COLLECT.replace("03-04", "03-09"))
    assert (column(), journal().runs) == (["10", "8"], {"ann": 1, "bo": 2})


@pytest.mark.parametrize("name", ["shared.py", "times.json", "lab1_pbservice/new.py", "lab1_pbservice/unused.py"])
def test_a_late_change_to_a_source_is_late(office, name):
    solve()
    office.lab(GRADE)
    move_on()
    if "unused" in name:
        (ANN / "mine" / name).unlink()
    else:
        (ANN / "mine" / name).write_text("2")
    office.lab(COLLECT)
    assert column() == ["8"]


def test_a_correction_by_staff_stays_when_the_student_moves_on_and_gets_a_partner(office):
    solve()
    office.lab(GRADE)
    Path("out/submissions/ann/shared.py").write_text("# corrected")
    Path("out/submissions/ann/shared.py.orig").touch()
    move_on()
    Path("list.csv").write_text("id,team\nal,red\nann,red\n")
    office.lab("grade class --out out --roster list.csv", None)
    assert column() == ["10", "10"]
    assert len(journal().ledger.history("ann")) == 1
    assert Path("out/submissions/al/shared.py").read_text() == "# corrected"


def test_a_late_attempt_with_the_same_sources_does_not_count(office):
    for day in (1, 4):
        solve()
        if day == 4:
            move_on()
        ANN.rename(f"class/Lab_100_attempt_2026-03-0{day}-10-00-00_lab")
    office.lab(GRADE)
    assert column() == ["10"]


def test_a_lab_that_is_moved_away_and_back_keeps_its_grade(office):
    solve()
    office.lab(GRADE)
    move_on()
    LAB1.rename(ANN / "mine/my_lab1")
    assert "mine/my_lab1" in office.lab(COLLECT)
    assert column() == ["10"]
    (ANN / "mine/my_lab1").rename(LAB1)
    office.lab(COLLECT.replace("03-04", "03-09"))
    assert (column(), journal().runs) == (["10"], {"ann": 1})


def test_late_work_can_be_collected_after_everybody_has_switched_to_a_given_lab(office):
    clones = [ANN, Path("class/bo")]
    for top in clones:
        solve(top)
    office.lab(GRADE)
    for top in clones:
        write(top, GOOD, package="lab2_kvpaxos")
        write_checksums(top)
        move_on(top)
        (top / "mine/lab1_pbservice").rename(top / "mine/my_lab1")
    office.lab(COLLECT)
    assert column() == ["10", "10"]


@pytest.mark.slow
def test_only_a_commit_to_the_labs_sources_can_be_late(office):
    for name in ("ann", "bo", "cy", "di"):
        solve(Path("class", name))
        commit(f"class/{name}", PUNCTUAL)
        move_on(Path("class", name))
    Path("class/bo/mine/times.json").write_text("2")
    Path("class/cy/mine/lab1_pbservice/unused.py").unlink()
    for top in Path("class").iterdir():
        commit(top, LATE)
    shutil.make_archive("class/di", "zip", "class", "di")
    shutil.rmtree("class/di")
    subprocess.run(["git", "clone", "-q", "--depth=1", ANN.absolute().as_uri(), "class/shallow"], check=True)
    office.lab(GRADE, 3)
    assert column("days_late") == ["0", "", "", "0", ""]


def test_mine_counts_and_only_other_work_is_named(office):
    solve()
    shutil.copytree(ANN / "mine", ANN / "same")
    hand_out(ANN / "runs/before-update")
    shutil.copytree(ANN / "runs/before-update/mine", ANN / "start")
    write(ANN / "attic", WEAK)
    office.lab(GRADE)
    assert (column(), column("note")) == (["10"], ["a second copy of a lab was not graded: attic/lab1_pbservice"])


def test_large_files_beside_mine_do_not_matter(office, monkeypatch):
    solve()
    monkeypatch.setattr(unpacking, "MAX_UNPACKED_BYTES", 5000)
    (ANN / "traces.zip").write_bytes(bytes(6000))
    office.lab(GRADE)
    assert column() == ["10"]


def test_a_handout_that_an_earlier_release_refused_does_not_become_late(office):
    solve()
    write(ANN / "attic", WEAK)
    with patch.object(unpacking, "_work_folder", lambda _, tree: tree):
        office.lab(GRADE, None)
    assert "has no time" in office.lab(COLLECT, 3)
    assert column() == ["10"]


def test_an_older_skeleton_is_recognised_even_in_a_conflicted_list(office):
    hand_out()
    listed = (ANN / CHECKSUM_FILE).read_text()
    theirs = f"{'0' * 64}  mine/lab1_pbservice/roles.py"
    (ANN / CHECKSUM_FILE).write_text(f"<<<<<<< HEAD\n{listed}=======\n{theirs}\n>>>>>>> release\n")
    write(ANN, GOOD)
    office.lab(GRADE, None)
    work = journal().ledger.works["ann"]
    assert (work.labs, work.remark) == ((), "a second copy of a lab was not graded: lab1_pbservice")


def test_work_that_the_list_calls_a_skeleton_gets_its_points(office):
    solve()
    write_checksums(ANN)
    office.lab(GRADE, None)
    assert column() == ["10"]
