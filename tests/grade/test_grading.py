"""`lab grade` end to end, with a few short tests."""

import csv
import json
import re
import shutil
import signal
import subprocess
from html.parser import HTMLParser
from pathlib import Path
from xml.etree import ElementTree

import pytest

from labs.course import inherited_course
from labs.grade.folder_access import locked, writing
from labs.grade.upgrade import open_journal
from tests.commands import LIMIT, ROOT, lab, python
from tests.grade.classes import (
    QUICK,
    broken,
    check_gradescope,
    events,
    finished_tests,
    journal,
    results,
    right,
    runs_of,
    started,
    until,
    wrong,
)

EVIL = '<script>alert(1)</script>"\'=HYPERLINK("x")'


@pytest.fixture(scope="module")
def graded(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Grade a class of six students, and return the output folder."""
    folder = tmp_path_factory.mktemp("class")
    right(folder / "alice")
    wrong(folder / "bob")
    broken(folder / "carol")
    (folder / "dave").mkdir()
    shutil.make_archive(str(folder / "erin"), "gztar", folder / "alice")
    (folder / "class.csv").write_text(
        "id,name,path,Lab 1\nalice,Alice,alice,\nbob,Bob,bob,\ncarol,=1+1,carol,\n"
        f'dave,"{EVIL.replace(chr(34), chr(34) * 2)}",dave,\nerin,Erin,erin.tar.gz,\nfrank,Frank,,\n'
    )
    words = "--roster", folder / "class.csv", "--out", folder / "out", *QUICK
    done = lab("grade", *words, status=3)
    assert "6 students, 3 tests: 0 to 6 of 6 points" in done.stdout
    lab("regrade", folder / "out", "--accept", "zero", status=0)
    (folder / "class.csv").touch()
    lab("grade", *words, status=0)
    return folder / "out"


@pytest.mark.slow
def test_each_submission_gets_the_expected_points(graded: Path) -> None:
    found = {name: (each["points"], each["outcome"]) for name, each in results(graded).items()}
    assert found == {
        "alice": (6, "graded"),
        "bob": (4, "graded"),
        "carol": (0, "graded"),
        "dave": (0, "refused"),
        "erin": (6, "graded"),
        "frank": (0, "missing"),
    }
    assert all(each["max_points"] == 6 for each in results(graded).values())


@pytest.mark.slow
def test_failure_messages_contain_no_paths_of_this_machine(graded: Path) -> None:
    (failed,) = [test for test in results(graded)["bob"]["tests"] if test["status"] == "failed"]
    assert "expected View(viewnum=2" in failed["message"]
    assert failed["logs"]
    replay = r"./lab test viewservice::test_waits_for_acknowledgement --sandbox --seed \d+ --submission mine"
    assert re.fullmatch(replay, failed["replay"])
    assert "What happened to view 3" in (graded / "students/bob.html").read_text()
    crashed = results(graded)["carol"]["tests"][0]
    assert "nothing_that_exists" in crashed["message"]
    assert 'File "lab1_pbservice/roles.py"' in crashed["message"]
    assert str(graded) not in crashed["message"]


@pytest.mark.slow
def test_grades_csv_has_a_row_for_each_student_and_no_formulas(graded: Path) -> None:
    rows = list(csv.DictReader((graded / "grades.csv").read_text().splitlines()))
    assert [(row["id"], row["points"], row["percent"]) for row in rows[:2]] == [
        ("alice", "6", "100.0"),
        ("bob", "4", "66.7"),
    ]
    assert rows[2]["name"] == "'=1+1"
    assert rows[3]["name"] == EVIL
    assert "there is no lab in" in rows[3]["note"]


@pytest.mark.slow
def test_points_of_a_part_of_a_lab_do_not_get_into_the_column_of_the_lab(graded: Path) -> None:
    rows = csv.DictReader((graded / "import.csv").read_text(encoding="utf-8-sig").splitlines())
    assert [(row.get("Lab 1"), row["viewservice"]) for row in rows][:3] == [(None, "6"), (None, "4"), (None, "0")]


@pytest.mark.slow
def test_junit_xml_has_a_suite_for_each_student(graded: Path) -> None:
    suites = {suite.get("name"): suite for suite in ElementTree.parse(graded / "junit.xml").iter("testsuite")}
    assert [suites["bob"].get(what) for what in ("tests", "failures", "errors", "skipped")] == ["3", "1", "0", "0"]
    assert [suites["frank"].get(what) for what in ("tests", "skipped")] == ["3", "3"]
    (failure,) = suites["bob"].iter("failure")
    assert "expected View(viewnum=2" in (failure.text or "")


@pytest.mark.slow
def test_files_for_gradescope_have_its_format(graded: Path) -> None:
    for file in (graded / "gradescope").iterdir():
        check_gradescope(json.loads(file.read_text()))
    bob = json.loads((graded / "gradescope" / "bob.json").read_text())
    assert bob["score"] == 4
    assert [(test["score"], test["max_score"], test["status"]) for test in bob["tests"]] == [
        (2, 2, "passed"),
        (2, 2, "passed"),
        (0, 2, "failed"),
    ]


class Page(HTMLParser):
    """The tags and the text of an HTML page."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.text = ""
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.append(tag)
        assert not any(name.startswith("on") for name, _ in attrs)

    def handle_data(self, data: str) -> None:
        self.text += data


@pytest.mark.slow
def test_pages_show_names_as_text(graded: Path) -> None:
    text = (graded / "index.html").read_text()
    page = Page(text)
    assert page.tags.count("script") == 1  # our own script, which sorts the table
    assert EVIL in page.text
    assert "://" not in text
    student = Page((graded / "students" / "dave.html").read_text())
    assert "script" not in student.tags
    assert EVIL in student.text


@pytest.mark.slow
def test_a_students_page_explains_failures(graded: Path) -> None:
    page = Page((graded / "students" / "bob.html").read_text())
    assert "expected View(viewnum=2" in page.text
    assert "end of the log of vs-1" in page.text
    assert str(graded) not in page.text


@pytest.mark.slow
def test_a_graded_submission_is_not_graded_again(graded: Path) -> None:
    files = [file for file in graded.rglob("*.*") if "runs" not in file.parts]
    before = {file: file.stat().st_mtime_ns for file in files if file.name not in ("import.csv", "journal.jsonl")}
    (graded.parent / "class.csv").touch()
    done = lab("grade", "--roster", graded.parent / "class.csv", "--out", graded, *QUICK, status=0)
    assert "6 of 6 submissions have their results already" in done.stdout
    assert events(graded, "began").count("alice") == 1
    after = {file: file.stat().st_mtime_ns for file in before}
    assert after == before


@pytest.mark.slow
def test_one_output_folder_cannot_mix_different_tests(graded: Path) -> None:
    done = lab("grade", graded.parent / "alice", "--out", graded, "--lab", "viewservice", "-k", "first_primary")
    assert done.returncode == 2
    assert "3 tests there, 1 here" in done.stderr
    assert "another --out" in done.stderr


@pytest.mark.slow
def test_a_folder_with_other_files_is_refused_as_output(tmp_path: Path) -> None:
    (tmp_path / "thesis.txt").touch()
    done = lab("grade", tmp_path, "--out", tmp_path, status=2)
    assert "expected a new or empty folder for --out" in done.stderr


@pytest.mark.slow
def test_git_ignores_the_output_folder(tmp_path: Path) -> None:
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    with writing(new := open_journal(inherited_course(), tmp_path / "grades")):
        new.save()
    (tmp_path / "grades" / "results.json").touch()
    done = subprocess.run(["git", "status", "--short"], cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout == ""


@pytest.mark.slow
def test_only_a_changed_submission_is_graded_again(tmp_path: Path) -> None:
    quick = ("--lab", "viewservice", "-k", "first_primary")
    for name in ("alice", "bob"):
        right(tmp_path / "class" / name)
    assert lab("grade", tmp_path / "class", "--out", tmp_path / "out", *quick).returncode == 0
    began = events(tmp_path / "out", "began")
    assert set(began) == {"alice", "bob"}
    (tmp_path / "class" / "bob" / "lab1_pbservice" / "roles.py").write_text("raise OSError('mine')")
    done = lab("grade", tmp_path / "class", "--out", tmp_path / "out", *quick, status=0)
    assert "bob: the files have changed" in done.stdout
    assert "bob: from 2 to 0" in done.stdout
    # Only bob is graded again. Bob may be in the list twice, because a test that fails on a busy machine is repeated.
    assert set(events(tmp_path / "out", "began")[len(began) :]) == {"bob"}
    assert [each["points"] for each in results(tmp_path / "out").values()] == [2, 0]
    (tmp_path / "class" / "bob").rename(tmp_path / "elsewhere")
    (tmp_path / "class" / "bob").symlink_to(tmp_path / "elsewhere")
    done = lab("grade", tmp_path / "class", "--out", tmp_path / "out", *quick)
    assert "bob: attempt 3 (class/bob) cannot be used. Attempt 2 (class/bob) still counts" in done.stdout


@pytest.mark.slow
def test_late_work_that_is_named_by_another_column_of_the_roster_changes_no_other_grade(tmp_path: Path) -> None:
    (tmp_path / "class.csv").write_text("id,login\n101,alice\n104,eve\n")
    options = ("--roster", tmp_path / "class.csv", "--out", tmp_path / "out", "--lab", "viewservice")
    for place in ("class/alice", "late/104"):
        (tmp_path / "class.csv").touch()
        lab("grade", right(tmp_path / place).parent, *options, "-k", "first_primary")
    assert list(results(tmp_path / "out")) == ["alice", "eve"]
    assert (tmp_path / "out/import.csv").read_text().split()[1:] == ["101,alice,2", "104,eve,2"]


@pytest.mark.slow
def test_a_loose_file_among_the_submissions_is_not_run_with_the_hidden_tests(tmp_path: Path) -> None:
    (tmp_path / "hidden").mkdir()
    (tmp_path / "hidden/test_more.py").write_text(
        "from labs.cluster.grading import graded\nSUITE = 'viewservice'\n"
        "@graded(part='A', points=7, within=9)\nasync def test_more(cluster): 'One more test.'"
    )
    for folder in (tmp_path, tmp_path / "hidden"):
        (folder / "__init__.py").write_text(f"open('{tmp_path}/ran', 'w').close()")
    options = ("--tests", tmp_path / "hidden", "--out", tmp_path / "out", "--lab", "viewservice", "-k", "test_more")
    done = lab("grade", right(tmp_path / "alice"), *options)
    assert "7 of 7 points" in done.stdout, done.stderr
    assert not (tmp_path / "ran").exists()


@pytest.mark.slow
def test_late_work_in_a_folder_of_its_own_changes_no_other_grade_unnoticed(tmp_path: Path) -> None:
    (tmp_path / "class.csv").write_text("id\nalice\nbob\ncarol\n")
    options = ("--roster", tmp_path / "class.csv", "--out", tmp_path / "out", "--lab", "viewservice")
    for place in ("class/alice", "class/bob", "late/carol"):
        right(tmp_path / place)
    broken(tmp_path / "late/bob")
    assert lab("grade", tmp_path / "class", *options, "-k", "first_primary").returncode == 3
    said = lab("grade", tmp_path / "late", *options, "-k", "first_primary").stdout
    assert [each["points"] for each in results(tmp_path / "out").values()] == [2, 0, 2]
    assert re.findall(r"(\w+): .*/late/\w+ replaces .*/class/\w+", said) == ["bob"]
    assert "bob: from 2 to 0" in said
    shutil.rmtree(tmp_path / "class/alice")
    lab("grade", tmp_path / "class", *options, "-k", "first_primary")
    assert results(tmp_path / "out")["alice"]["outcome"] == "missing"


# --- interrupted -----------------------------------------------------------------------------------------------------


SLOW = ("--lab", "viewservice", "-k", "first_primary or first_backup or waits_for_ack or random_lives")


def count_finished(out: Path) -> int:
    """Return the number of finished tests."""
    return sum(file.read_bytes().count(b"\n") for file in out.glob("runs/*/*/attempts.jsonl"))


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
@pytest.mark.slow
def test_an_interrupted_grader_continues_where_it_stopped(tmp_path: Path, number: int) -> None:
    for name in ("alice", "bob", "carol"):
        right(tmp_path / "class" / name)
    out = tmp_path / "out"
    words = ("grade", tmp_path / "class", "--out", out, *SLOW, "-n", "2", "--workers", "1")
    grader = started(*words)
    try:
        until(lambda: count_finished(out) >= 3, "some tests to finish")
        grader.send_signal(number)
        said, _ = grader.communicate(timeout=LIMIT)
    finally:
        grader.kill()
    assert grader.returncode == (130 if number == signal.SIGINT else -number)
    if number == signal.SIGINT:
        assert "the same command continues from here" in said
    until(lambda: not runs_of(out), "its tests to stop")
    done_before = finished_tests(out)
    with (out / "journal.jsonl").open("a") as file:
        file.write('{"event":"tested","students":["alice"],"res')  # an incomplete line, as after a crash
    lab(*words, status=0)
    assert [each["points"] for each in results(out).values()] == [6.5, 6.5, 6.5]
    assert len(journal(out)) > 4  # each line can be parsed again
    after = finished_tests(out)
    assert sorted(after) == sorted(set(after)), "no test should run twice"
    assert set(done_before) <= set(after)
    assert len(after) == 12


@pytest.mark.slow
def test_two_graders_cannot_use_the_same_folder(tmp_path: Path) -> None:
    right(tmp_path / "alice")
    (tmp_path / "out").mkdir()
    with locked(tmp_path / "out"):
        (tmp_path / "out" / "journal.jsonl").touch()
        done = lab("grade", tmp_path / "alice", "--out", tmp_path / "out", *QUICK)
    assert done.returncode == 2
    assert "another lab grade works in" in done.stderr


@pytest.mark.parametrize("sources", [["alice", "grades"], ["."]])
@pytest.mark.slow
def test_a_submission_cannot_pose_as_the_output_folder(tmp_path: Path, sources: list[str]) -> None:
    right(tmp_path / "alice")
    (tmp_path / "grades").mkdir()
    (tmp_path / "grades" / "journal.jsonl").touch()
    done = lab("grade", *sources, "--out", "grades", *QUICK, folder=tmp_path)
    assert (done.returncode, "is among the submissions" in done.stderr) == (2, True), done.stdout + done.stderr


@pytest.mark.slow
def test_a_damaged_file_with_the_name_of_another_student_is_named(tmp_path: Path) -> None:
    right(tmp_path / "class" / "ann_1_45678_lab1")
    (tmp_path / "class" / "bob_2_45679_lab1.zip").touch()
    (tmp_path / "class" / "bob_2_99999_x.zip").touch()
    (tmp_path / "class" / "--out").mkdir()  # this is no option if the command names the whole folder
    lab("grade", ".", "--out", "../out", "--lab", "viewservice", "-k", "first_primary", folder=tmp_path / "class")
    note = results(tmp_path / "out")["2"]["note"]
    assert "2 files have the name of this student: bob_2_45679_lab1.zip, bob_2_99999_x.zip" in note


@pytest.mark.slow
def test_a_submission_cannot_pose_as_an_option(tmp_path: Path) -> None:
    right(tmp_path / "alice")
    (tmp_path / "--no-sandbox").touch()
    done = lab("grade", "--no-sandbox", "alice", "--out", "out", "-k", "test_first_primary", folder=tmp_path)
    assert (done.returncode, "is both an option and a file" in done.stderr) == (2, True), done.stdout + done.stderr


@pytest.mark.slow
def test_a_copy_that_is_not_installed_grades_with_its_own_harness(tmp_path: Path) -> None:
    """The installed harness would give the tests other ids, and so none of their results would count."""
    copy = shutil.copytree(ROOT, tmp_path / "copy", ignore=shutil.ignore_patterns(".*", "__pycache__", "runs", "mine"))
    right(tmp_path / "alice")
    done = python("-m", "labs", "grade", tmp_path / "alice", "--out", tmp_path / "out", *QUICK, folder=copy)
    assert done.returncode == 0, done.stdout + done.stderr
    assert results(tmp_path / "out")["alice"]["points"] == 6
