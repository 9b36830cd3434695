"""Grade lab 1 from repositories that hold all labs of a term."""

import re
import shutil
import subprocess
from datetime import datetime
from pathlib import Path
from unittest.mock import patch

import pytest

from labs.archives import lab_search, unpacking
from labs.course import choices, inherited_course
from labs.course.submission import packages
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.upgrade import open_journal
from labs.support.exit_status import BadUsage
from labs.update.release import CHECKSUM_FILE, write_checksums
from tests.commands import lab
from tests.grade.classes import examined
from tests.grade.office import DUE, GOOD, OUT, WEAK, Code, column, totals, write
from tests.grade.test_times import commit

ANN = Path("class/ann")
LAB1 = ANN / "mine/lab1_pbservice"
GRADE = f"grade class {OUT} {DUE}"
COLLECT = "grade class --out out --handed-in '2026-03-04 09:00'"
LAB2, LAB3 = "lab2_kvpaxos", "lab3_shardkv"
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


def switch_off(package):
    (package / "__init__.py").rename(package / "__init__.off")


def journal():
    return open_journal(inherited_course(), Path("out"))


@pytest.mark.slow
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
@pytest.mark.sampled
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


@pytest.mark.slow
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
    LAB1.rename(ANN / "mine/attic")
    assert "mine/attic" in office.lab(COLLECT)
    assert column() == ["10"]
    (ANN / "mine/attic").rename(LAB1)
    office.lab(COLLECT.replace("03-04", "03-09"))
    assert (column(), journal().runs) == (["10"], {"ann": 1})


@pytest.mark.slow
def test_late_work_can_be_collected_after_everybody_has_switched_to_a_given_lab(office):
    clones = [ANN, Path("class/bo")]
    for top in clones:
        solve(top)
    office.lab(GRADE)
    for top in clones:
        move_on(top)
        switch_off(top / "mine/lab1_pbservice")
    office.lab(COLLECT)
    assert (column(), column("note"), journal().runs) == (["10", "10"], ["", ""], {"ann": 1, "bo": 1})


def test_a_late_correction_counts_even_if_the_lab_was_switched_off_afterwards(office):
    solve()
    write(ANN / "mine", WEAK)
    office.lab(GRADE)
    write(ANN / "mine", GOOD)
    switch_off(LAB1)
    office.lab(COLLECT)
    assert column() == ["8"]


@pytest.mark.parametrize("is_back", [False, True])
@pytest.mark.parametrize(
    ("graded", "usable"), [([LAB2], [LAB2, LAB3]), ([LAB3], [LAB3]), ([LAB2, LAB3], [LAB3]), ([], [LAB3])]
)
def test_a_lab_is_switched_on_only_to_grade_it_even_if_git_has_undone_the_switch(tmp_path, graded, usable, is_back):
    source, target = tmp_path / "ann", tmp_path / "taken"
    for package in (LAB2, LAB3):
        write(source, GOOD, package=package)
    switch_off(source / LAB2)
    if is_back:
        (source / LAB2 / "__init__.py").touch()
    unpacked = unpacking.unpack(inherited_course(), source, target, (), None, graded)
    assert unpacked.remark == (f"the student uses the given {LAB2}" if LAB3 in graded else "")
    assert packages(inherited_course(), target) == usable
    assert (target / LAB2 / "__init__.py").exists() == (LAB2 in usable)


@pytest.mark.slow
def test_a_late_change_to_a_shared_module_is_named_and_the_punctual_work_is_offered(office):
    solve()
    office.lab(GRADE)
    (ANN / "mine/shared.py").write_text("TIMES = 'times.json'\nFOR_LAB_2 = 1")
    said = office.lab(GRADE, 3)
    assert "ann: the new attempt changes shared.py\n" in said
    office.follow(said)
    office.lab(COLLECT)
    assert (column(), journal().ledger.students["ann"].number) == (["10"], 1)


@pytest.mark.slow
def test_earlier_late_work_is_offered_too(office):
    solve()
    office.lab(GRADE)
    (ANN / "mine/shared.py").write_text("# late")
    office.lab(COLLECT)
    (ANN / "mine/shared.py").write_text("# for lab 2")
    office.follow(office.lab(GRADE, 3).partition("1 grade has changed")[0])
    assert column() == ["8"]


def test_a_copy_of_the_given_solution_is_not_taken_for_work(office):
    for top in (ANN, Path("class/bo")):
        write(top, GOOD, "staff")
        hand_out(top)
    write(ANN / "mine", WEAK)
    shutil.copytree("class/bo/lab1_pbservice", "class/bo/mine/lab1_pbservice", dirs_exist_ok=True)
    with patch.object(choices, "_references", lambda *_: ("lab1",)):
        assert "bo: the graded files are the solution that was handed out" in office.lab(GRADE, 3)
        before = column()
        shutil.copytree(ANN / "lab1_pbservice", LAB1, dirs_exist_ok=True)
        office.lab(GRADE, 3)
    assert (before, totals()) == (["6", ""], ["6", "10"])
    office.lab("regrade out --accept zero", 3)
    office.lab(re.search("take these points away: lab (.*)", office.lab("grade --out out", 3))[1], 3)
    assert (column(), totals()) == (["", "0"], ["6", "0"]), "ann now has two labs to choose from"


def test_an_edit_of_a_given_solution_is_named(office):
    write(ANN, GOOD, package="lab2_kvpaxos")
    solve()
    write(ANN, WEAK, package="lab2_kvpaxos")
    office.lab(GRADE)
    assert column("note") == ["changes to given files were ignored: lab2_kvpaxos/roles.py"]


def write_go(folder, text):
    for package in ("viewservice", "paxos"):
        (folder / package).mkdir(parents=True, exist_ok=True)
        (folder / package / "server.go").write_text(f"package {package} // {text}")
    (folder / "go.mod").write_text("module labs")


@pytest.mark.parametrize(("copy", "has_go_mod"), [("mine_backup", False), ("mine_backup", True), ("mine/new", True)])
def test_mine_counts_in_go_and_only_copies_of_the_graded_lab_are_named(tmp_path, copy, has_go_mod):
    top, target = tmp_path / "ann", tmp_path / "taken"
    (top / "labs").mkdir(parents=True)
    write_go(top / "mine", "skeleton")
    write_checksums(top)
    write_go(top / "mine", "today")
    write_go(top / copy, "other")
    if not has_go_mod:
        (top / "mine/go.mod").unlink()
    unpacked = unpacking.unpack(inherited_course(), top, target, (), None, ["lab1_pbservice"])
    assert "today" in (target / "viewservice/server.go").read_text()
    assert unpacked.remark == f"a second copy of a lab was not graded: {copy}/viewservice"


def test_one_clone_with_a_backup_is_no_class(office):
    solve()
    shutil.copytree(ANN / "mine", ANN / "mine_backup")
    office.lab(f"grade {ANN} {OUT}")
    assert (column("id"), column()) == (["ann"], ["10"])


@pytest.mark.slow
def test_a_switch_to_the_given_lab_2_or_back_changes_lab_3_but_not_lab_2(tmp_path):
    top = tmp_path / "ann"
    own = top / "mine" / LAB2
    entry = StudentEntry("ann", "ann", top)

    def last_changes(day):
        """Commit on this day. Return the days on which labs 2 and 3 have last changed."""
        commit(top, f"2026-03-0{day}T10:00Z")

        times = [examined(entry, tmp_path / "out", [lab]).commit for lab in (own.name, "lab3_shardkv")]
        return [datetime.fromisoformat(time).day for time in times]

    hand_out(top)
    write(top / "mine", GOOD, package="lab3_shardkv")
    assert last_changes(1) == [1, 1]
    switch_off(own)
    assert last_changes(2) == [1, 2]
    (own / "__init__.off").rename(own / "__init__.py")
    assert last_changes(3) == [1, 3]
    write(top / "mine", WEAK, package=own.name)
    switch_off(own)
    assert last_changes(4) == [4, 4]


def test_work_that_staff_hand_out_later_stays_work(office):
    solve()
    office.lab(GRADE)
    write_checksums(ANN)
    office.lab(COLLECT)
    assert column("note") == [""]


@pytest.mark.slow
@pytest.mark.parametrize("lost", ["lab1_pbservice/roles.py", "*/roles.py"])
def test_a_grade_names_a_lost_given_file(tmp_path, lost):
    solve(tmp_path / "ann")
    for file in tmp_path.glob(f"ann/mine/{lost}"):
        file.unlink()
    said = lab("grade", tmp_path / "ann", "--lab", "viewservice", "--out", tmp_path / "out", status=3).stdout
    assert "the given file lab1_pbservice/roles.py is missing" in said


@pytest.mark.slow
def test_a_lab_that_is_switched_off_gets_no_silent_zero_beside_lab_3(tmp_path):
    for package in (LAB2, LAB3):
        write(tmp_path / "ann", GOOD, package=package)
    switch_off(tmp_path / "ann" / LAB2)
    options = ("--lab", "paxos", "--lab", "shardmaster", "--reference", "lab2", "--out", tmp_path / "out")
    assert "refused: the student has switched" in lab("grade", tmp_path / "ann", *options, status=3).stdout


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
    with patch.object(lab_search, "work_folder", lambda _, tree: tree):
        office.lab(GRADE, None)
    assert "has no time" in office.lab(COLLECT, 3)
    assert (totals(), column("days_late")) == (["10"], [""])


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
    office.lab(GRADE, 3)
    office.lab("regrade out --student ann --accept zero")
    assert column() == ["10"]


def test_partners_with_different_work_still_differ_after_both_have_moved_on(office):
    for top in (ANN, Path("class/bo")):
        solve(top)
    Path("list.csv").write_text("id,team\nann,red\nbo,red\n")
    office.lab(f"{GRADE} --roster list.csv", 3)
    for top in (ANN, Path("class/bo")):
        move_on(top)
    assert "have handed in different work" in office.lab(GRADE, 3)
    assert column() == ["", ""]


def test_new_partners_with_the_same_sources_get_one_grade_whatever_was_found_before(office):
    solve(Path("class/bo"))
    shutil.copytree("class/bo", "mail/ann")
    Path("mail/ann/mine/lab1_pbservice/README.md").write_text("Ann's notes")
    office.run(GRADE)
    office.run("grade mail --out out --handed-in 2026-03-01")
    move_on(Path("class/bo"))
    office.run(GRADE)
    Path("list.csv").write_text("id,team\nann,red\nbo,red\n")
    office.run(f"{GRADE} --roster list.csv")
    assert column() == ["10", "10"]
