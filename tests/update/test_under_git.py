"""Whole handouts under git: releases, conflicts, and the commands that students are told to run."""

import re
import shutil

import pytest

from labs.course import read_course
from labs.handout import build, handout
from labs.handout.publishing import publish
from labs.support.files import copy_all, glob_files
from tests.commands import ROOT, lab_of
from tests.update.repositories import append, commit, sh, update

pytestmark = pytest.mark.slow

RSM = "mine/lab2_kvpaxos/paxosrsm/rsm.py"
SWITCH = "mv mine/lab2_kvpaxos/__init__.py mine/lab2_kvpaxos/__init__.off"
PULL = "git pull --no-rebase --allow-unrelated-histories ../course main"


@pytest.fixture(scope="module")
def published(tmp_path_factory):
    """A course with a release for each lab. The third also has the solution of lab 2."""
    folder = tmp_path_factory.mktemp("published")
    for number in (1, 2, 3):
        settings = folder / f"{number}.toml"
        settings.write_text(f"labs = {['lab1', 'lab2', 'lab3'][:number]}")
        handout(read_course(str(settings)), folder / "course", ["lab2"] if number == 3 else [])
        commit(folder / "course")
        sh(folder / "course", f"git tag release{number}")
    sh(folder, "git clone -q -b release2 course second")
    return folder


@pytest.fixture
def student(published, tmp_path):
    """A clone of the second release, with work on lab 2."""
    (tmp_path / "course").symlink_to(published / "course")
    sh(tmp_path, "git clone -qn course student && git -C student reset -q --hard release2")
    begin(tmp_path / "student")
    return tmp_path / "student"


def begin(student):
    append(student / RSM, "# begun")
    (student / RSM).with_name("waiters.py").write_text("WAITING = {}\n")
    (student / "mine/lab2_kvpaxos/kvpaxos/messages.py").unlink()
    commit(student)
    sh(student, "git tag -f work")


def check_whole(student):
    """The student has the course's files, and lab 2 as it was."""
    assert not sh(student, "git status --porcelain && git diff work -- mine/lab2_kvpaxos")
    assert not sh(student, "git fetch -q ../course main && git diff FETCH_HEAD -- . ':!mine/lab2_kvpaxos'")


def simulate(student, test="shardmaster::test_basic"):
    return lab_of(student, "test", test, "--world", "sim", "--seed", 1, "-n", 0)


@pytest.mark.parametrize("is_under_git", [True, False])
def test_the_assignment_of_a_given_lab_still_gets_its_hints(tmp_path, is_under_git):
    """A course that is not under git has no `mine/lab2_kvpaxos` any more, so only the student has that page."""
    course, page = tmp_path / "course", "mine/lab2_kvpaxos/README.md"

    def release(name, hints, references):
        (tmp_path / name).write_text(f"labs = ['lab2', 'lab3']\nhints = {hints}")
        handout(read_course(str(tmp_path / name)), course, references)
        if is_under_git:
            commit(course)

    release("1.toml", "false", [])
    plain, with_notes = (shutil.copytree(course, tmp_path / name) for name in ("plain", "with_notes"))
    append(with_notes / page, "My notes")
    notes = (with_notes / page).read_text()
    release("2.toml", "false", ["lab2"])
    for student in plain, with_notes:
        append(student / RSM, "# begun")
        update(student, "../course")
    assert "<details" not in (plain / page).read_text()
    release("3.toml", "true", ["lab2"])
    update(plain, "../course")
    assert "<details" in (plain / page).read_text()
    assert "# begun" in (plain / RSM).read_text()
    assert "Read the course's new text in" in update(with_notes, "../course")
    assert (with_notes / page).read_text() == notes
    assert not is_under_git or (course / page).read_text() == (plain / page).read_text()


def test_a_student_switches_to_the_given_lab_2_and_back(student):
    sh(student, PULL)
    check_whole(student)
    copy_all(glob_files(ROOT, ["lab3_shardkv/**/*.py"]), student / "mine")
    with_own = simulate(student)
    assert with_own.returncode == 1
    sh(student, re.search("To use the given one: (.*)", with_own.stderr)[1])
    assert "R  mine/lab2_kvpaxos/__init__.py -> " in sh(student, "git status --porcelain")
    update(student, "../course")
    with_given = simulate(student)
    assert with_given.returncode == 0
    for options in ([], ["--sandbox"]):
        assert lab_of(student, "test", "shardmaster::test_basic", "-n", 0, *options).returncode == 0
    packed = lab_of(student, "pack", "lab3")
    assert (packed.returncode, "Packed from mine: lab3_shardkv\n" in packed.stdout) == (0, True)
    back = re.search("To use yours: (.*)", with_given.stderr)[1]
    assert simulate(student, "paxos").stderr.endswith(f"To switch back, run: {back}\n")
    sh(student, back)
    assert not sh(student, "git diff work -- mine/lab2_kvpaxos")


@pytest.mark.parametrize("how", ["--no-rebase", "--rebase"])
def test_a_pull_after_an_update_is_repaired(student, published, how):
    sh(student, "git reset -q --hard release1")
    sh(student, f"./lab update {published}/second")
    begin(student)
    sh(student, f"git pull {how}", status=1)
    assert "run: ./lab update" in sh(student, "./lab test lab2", status=2)
    update(student)
    check_whole(student)


def test_a_repository_from_a_template_is_repaired_after_a_pull(student):
    shutil.rmtree(student / ".git")
    commit(student)
    sh(student, f"git tag work && {PULL}", status=1)
    append(student / RSM, "# typed during the merge\n")
    output = sh(student, "./lab update ../course")
    assert "typed during the merge" in (student / re.search("saved as: (.*)", output)[1]).read_text()
    commit(student)
    check_whole(student)


def test_work_comes_back_if_staff_have_deleted_its_skeleton(student, published, tmp_path):
    """A handout of 0.7.0 does this, and git takes it for a rename."""
    sh(tmp_path, f"rm course && git clone -q {published}/course && git -C course rm -qr mine/lab2_kvpaxos")
    handout(read_course(str(published / "3.toml")), tmp_path / "course", ["lab2"])
    commit(tmp_path / "course")
    sh(student, PULL, status=1)
    assert not (student / "mine/lab2_kvpaxos/roles.py").exists()
    assert "Run: ./lab update" in simulate(student, "paxos").stderr
    update(student)
    check_whole(student)


def test_a_conflict_between_partners_is_left_to_them(student):
    sh(student, "git checkout -qb partner release3")
    append(student / RSM, "# begun by the partner")
    commit(student)
    sh(student, "git merge work", status=1)
    before = (student / RSM).read_text()
    assert f"both sides have work in: {RSM}" in sh(student, "./lab update", status=1)
    assert (student / RSM).read_text() == before
    assert f"UU {RSM}" in sh(student, "git status --porcelain")
    assert "Git has left a conflict here" in simulate(student, "kvpaxos::test_basic").stdout


def test_a_partner_who_has_only_written_a_report_is_not_taken_for_a_release(student, published):
    sh(student, f"git checkout -qb partner release1 && ./lab update {published}/course")
    (student / "mine/report.md").write_text("Our design")
    commit(student)
    sh(student, "git checkout -q main && git merge partner", status=1)
    update(student)
    assert (student / "mine/report.md").read_text() == "Our design"
    assert not sh(student, "git diff work --diff-filter=a -- 'mine/lab2_kvpaxos/*.py'")


def test_a_pull_brings_the_skeleton_of_a_lab_that_was_begun_early(student):
    sh(student, "git reset -q --hard release1")
    (student / RSM).parent.mkdir(parents=True)
    append(student / RSM, "# early")
    commit(student)
    sh(student, PULL, status=1)
    update(student)
    assert sh(student, "git diff release3 --name-only").split() == [RSM]
    assert (student / RSM).read_text() == "# early"


@pytest.mark.parametrize("has_conflict", [False, True])
def test_a_switch_to_the_given_lab_2_survives_a_pull_after_an_update(student, published, has_conflict):
    sh(student, f"git reset -q --hard release1 && ./lab update {published / ('second' if has_conflict else 'course')}")
    sh(student, SWITCH)
    commit(student)
    sh(student, PULL, status=int(has_conflict))
    update(student)
    copy_all(glob_files(ROOT, ["lab3_shardkv/**/*.py"]), student / "mine")
    if not has_conflict:  # git has brought the file back
        sh(student, re.search("given solution, run: (.*)", simulate(student).stderr)[1])
    assert simulate(student).returncode == 0


def test_a_switch_without_git_is_not_forgotten(student):
    sh(student, f"{PULL} && {SWITCH} && git commit -qam switched")
    sh(student, re.search("switch yet. Run: (.*)", simulate(student).stderr)[1])
    assert sh(student, "git status --porcelain") == f"A  {SWITCH.split()[-1]}\n"
    (student / SWITCH.split()[1]).write_text("# another version")
    assert "first copy your changes" in simulate(student).stderr


def test_a_switch_merges_with_a_partners_work_on_lab_2(student):
    append(student / "mine/lab2_kvpaxos/paxos/server.py", "# a change to a given file")
    commit(student)
    sh(student, f"git tag -f work && git checkout -qb partner release3 && {SWITCH}")
    commit(student)
    sh(student, "git merge --no-edit work")
    assert "Nothing needed a repair" in update(student)
    assert sh(student, "git diff work --name-only -- mine/lab2_kvpaxos").split() == [SWITCH.split()[-1]]


def test_a_folder_that_git_has_left_behind_does_not_hide_the_given_lab_2(student):
    sh(student, f"{PULL} && cd mine && mv lab2_kvpaxos old && mkdir -p lab2_kvpaxos/paxos/__pycache__")
    copy_all(glob_files(ROOT, ["lab3_shardkv/**/*.py"]), student / "mine")
    assert simulate(student).returncode == 0


def test_a_corrected_skeleton_is_offered_only_for_a_lab_that_is_not_begun(student, published, tmp_path):
    course, view_server = read_course(str(published / "2.toml")), "mine/lab1_pbservice/viewservice/server.py"
    sh(tmp_path, f"rm course && git clone -q {published}/course && git -C course reset -q --hard release2")
    build(course, tmp_path / "fresh")
    for name in (RSM, view_server):
        for file in (tmp_path / "fresh").glob(name.replace("mine", "**")):
            append(file, "# corrected\n")
    changes = publish(course, tmp_path / "fresh", tmp_path / "course", {})
    assert changes.committed == ["mine/lab1_pbservice", "mine/lab2_kvpaxos"]
    commit(tmp_path / "course")
    sh(student, PULL)
    assert not sh(student, "git diff work -- mine")
    assert "run: ./lab new lab1 mine" in simulate(student, "lab1::stage1").stderr
    assert [lab_of(student, "new", name, "mine").returncode for name in ("lab1", "lab2")] == [0, 2]
    update(student, "../course")
    assert sh(student, "git diff work --name-only -- mine").split() == [view_server]


def test_tools_look_only_at_the_students_files(student):
    (student / "lab2.zip").touch()
    assert not sh(student, "git status --porcelain")
    linted = sh(student, '"$LAB_PYTHON" -m ruff check --show-files').split()
    assert str(student / RSM) in linted
    assert all(name.startswith(f"{student}/mine/") for name in linted)
    not_searched = set(sh(student, "git ls-files --cached --ignored --exclude-from=.ignore").split())
    folded = set(sh(student, "git ls-files ':(attr:linguist-generated)'").split())
    assert {RSM.replace("mine", "tests/graded/lab2/start")} <= not_searched <= folded
    assert not [name for name in folded if name.startswith(("mine/", "common/", "tests/graded/lab2/test_"))]
