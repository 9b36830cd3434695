"""`lab regrade`: the old points are kept next to the new ones, and all other grades stay as they are."""

import csv
import html
import json
import os
import re
import shutil
import signal
import site
import tempfile
import zipfile
from pathlib import Path
from typing import Final
from unittest.mock import Mock

import msgspec
import pytest

from labs.catalogue.selection import catalogue
from labs.course import inherited_course
from labs.course.version_hash import suite_version, version
from labs.grade.intake import find_submissions
from labs.grade.ledger.compute_grades import GradingStage, Ledger, PlannedRun
from labs.grade.ledger.facts import GradingSettings, HandedIn, JournalHeader, Work
from labs.grade.ledger.journal import GradingStarted, now
from labs.grade.output import result_files
from labs.grade.running.grader import Grader, GradingResources
from labs.grade.running.job import GradingResult
from labs.grade.student_lookup import NameResolver
from labs.grade.upgrade import open_journal
from labs.runner.retries import REQUIRED_PASSES
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.scoring.results import Attempt
from labs.support.exit_status import BadUsage
from tests.commands import LIMIT, lab
from tests.grade.classes import QUICK, broken, events, finished_tests, results, right, started, until, wrong
from tests.grade.test_compute_grades import entry, grade
from tests.releases.record import RELEASES, unpack


@pytest.fixture(scope="module")
def once(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Grade two submissions, and return the output folder."""
    folder = tmp_path_factory.mktemp("class")
    right(folder / "class" / "alice")
    wrong(folder / "class" / "bob")
    lab("grade", folder / "class", "--out", folder / "out", *QUICK, status=0)
    return folder / "out"


@pytest.fixture
def graded(once: Path, tmp_path: Path) -> Path:
    """A copy of the output folder, with the same modification times."""
    shutil.copytree(once, tmp_path / "out")
    return tmp_path / "out"


def correct_bob(out: Path) -> None:
    """Correct bob's submission in the output folder. This has the same effect as correcting a wrong test."""
    shutil.copy(
        out / "submissions/alice/lab1_pbservice/viewservice/core.py",
        out / "submissions/bob/lab1_pbservice/viewservice/core.py",
    )


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.slow
def test_a_folder_of_a_release_can_be_regraded(release, tmp_path):
    """The submission is the release's solution. One of the tests has moved to another file since d1997bd79."""
    out = unpack(release, tmp_path) / "grading"
    old = results(out)["solved"]
    lab("regrade", out, "--workers", "1", status=0)
    new = results(out)["solved"]
    assert {test["id"].split("::")[1]: (test["status"], test["before"]) for test in new["tests"]} == {
        test["id"].split("::")[1]: ("passed", test["points"]) for test in old["tests"]
    }
    assert (new["before"], new["points"]) == (old["points"], new["max_points"])


@pytest.mark.slow
def test_a_test_that_no_longer_exists_keeps_its_result(graded, tmp_path):
    file = graded / "journal.jsonl"
    file.write_text(file.read_text().replace("::test_first_primary", "::test_removed"))
    points = results(graded)["alice"]["points"]
    done = lab("regrade", graded, "--student", "alice", "--workers", "1", status=0)
    assert "test_removed no longer exists" in done.stdout
    assert results(graded)["alice"]["points"] == points
    late = lab("grade", right(tmp_path / "late" / "carol").parent, "--out", graded)
    assert "tests that no longer exist" in late.stderr
    assert "carol" not in results(graded)


@pytest.mark.parametrize(
    ("file", "text", "options", "reason"),
    [
        ("lab1_pbservice/roles.py", "import common.renamed", (), "common.renamed"),
        ("lab1_pbservice/roles.py", "import common.renamed", ("--no-sandbox",), "common.renamed"),
        ("lab.toml", "[renamed]", (), "this is not a lab package"),
    ],
)
@pytest.mark.slow
def test_no_grade_changes_if_a_submission_no_longer_loads(graded, file, text, options, reason):
    correct_bob(graded)
    (graded / "submissions/alice" / file).write_text(text)
    before = open_journal(inherited_course(), graded).grades, results(graded)
    done = lab("regrade", graded, "-k", "waits_for_ack", *options, status=2)
    assert "loaded before and no longer do: alice\n" in done.stderr
    assert reason in done.stderr
    assert (open_journal(inherited_course(), graded).grades, results(graded)) == before
    assert not open_journal(inherited_course(), graded).begun, "the next regrade would take over the failures"


@pytest.mark.slow
def test_a_submission_that_never_loaded_does_not_stop_a_regrade(tmp_path):
    broken(tmp_path / "class" / "carol")
    lab("grade", tmp_path / "class", "--out", tmp_path / "out", *QUICK)
    lab("regrade", tmp_path / "out", status=0)
    assert results(tmp_path / "out")["carol"]["before"] == 0


@pytest.mark.command("grade", "regrade")
def test_some_tests_of_one_student_run_again(graded: Path) -> None:
    correct_bob(graded)
    untouched = [graded / "students" / "alice.html", graded / "gradescope" / "alice.json"]
    before = [file.stat().st_mtime_ns for file in untouched]
    began = events(graded, "began")
    alice = results(graded)["alice"]
    done = lab("regrade", graded, "--student", "bob", "--only", "failed", status=0)
    assert "+2" in done.stdout
    assert "failed → passed" in done.stdout

    bob = results(graded)["bob"]
    assert (bob["before"], bob["points"]) == (4, 6)
    assert [test["before"] for test in bob["tests"]] == [None, None, 0]  # only this test has run again
    assert events(graded, "began") == [*began, "bob"]
    assert results(graded)["alice"] == alice
    assert [file.stat().st_mtime_ns for file in untouched] == before
    rows = list(csv.DictReader((graded / "grades.csv").read_text().splitlines()))
    assert [(row["points"], row["before"]) for row in rows] == [("6", ""), ("6", "4")]
    assert "Before the last change, you had 4." in (graded / "students" / "bob.html").read_text()
    assert "4 (+2)" in (graded / "index.html").read_text()
    assert "before: 4 points" in json.loads((graded / "gradescope" / "bob.json").read_text())["output"]


@pytest.mark.slow
def test_a_dry_run_lists_the_grades_that_would_change(graded: Path) -> None:
    correct_bob(graded)
    before = {file: file.read_bytes() for file in graded.glob("*.*") if file.name != "journal.jsonl"}
    done = lab("regrade", graded, "-k", "waits_for_ack", "--dry-run", status=0)
    assert "These would change" in done.stdout
    assert re.search(r"bob .* 4 .* 6 .* \+2 .*failed → passed", done.stdout)
    assert "1 of 2 keeps its grade" in done.stdout
    assert {file: file.read_bytes() for file in before} == before
    applied = lab("regrade", graded, "-k", "waits_for_ack")
    assert "These have changed" in applied.stdout
    assert results(graded)["bob"]["points"] == 6


@pytest.mark.parametrize("dry_run", [(), ("--dry-run",)])
@pytest.mark.slow
def test_an_interrupted_regrade_continues_where_it_stopped(graded: Path, dry_run: tuple[str, ...]) -> None:
    correct_bob(graded)
    before, ran = results(graded), len(finished_tests(graded))
    words = ("regrade", graded, "-n", "1", "--workers", "1", *dry_run)
    regrade = started(*words)
    try:
        until(lambda: len(finished_tests(graded)) > ran, "a test to finish")
        regrade.send_signal(signal.SIGINT)
        said, _ = regrade.communicate(timeout=LIMIT)
    finally:
        regrade.kill()
    assert regrade.returncode == 130
    assert "the same command continues" in said
    assert "no grade changes" in said
    assert "keep their grade" not in said
    assert results(graded) == before

    done = lab(*words, status=0)
    assert re.search(r"bob .* 4 .* 6 .* \+2 .*failed → passed", done.stdout)
    assert results(graded)["bob"]["points"] == (4 if dry_run else 6)
    assert len(finished_tests(graded)) == 2 * ran, "a test that had finished should not run again"
    assert lab(*words).returncode == 0
    assert len(finished_tests(graded)) == 3 * ran, "after a regrade that has finished, all tests should run again"


@pytest.mark.slow
def test_a_grade_names_the_versions_of_its_tests(graded: Path) -> None:
    assert {each["version"] for each in results(graded).values()} == {version(inherited_course())}
    assert version(inherited_course()) in (graded / "students" / "bob.html").read_text()
    journal = graded / "journal.jsonl"
    for each in version(inherited_course()), suite_version(inherited_course(), "viewservice"):
        journal.write_text(journal.read_text().replace(each, "before"))
    done = lab("regrade", graded, "--student", "bob", "-k", "first_primary")
    assert "2 of 2 grades are from an older version" in done.stdout, "bob keeps older results of the other tests"
    assert {each["version"] for each in results(graded).values()} == {"before", f"before {version(inherited_course())}"}


@pytest.mark.slow
def test_a_correction_by_hand_stays_and_is_shown(graded: Path) -> None:
    lab("regrade", graded, "--student", "bob", "--add", "-1.5", "--reason", "two days <late>", status=0)
    assert (results(graded)["bob"]["points"], results(graded)["bob"]["before"]) == (2.5, 4)
    correct_bob(graded)
    assert "+2" in lab("regrade", graded, "--student", "bob", "--only", "failed").stdout
    assert (results(graded)["bob"]["points"], results(graded)["bob"]["before"]) == (4.5, 2.5)
    remark = "corrected by -1.5 points: two days <late>"
    rows = {row["id"]: row["note"] for row in csv.DictReader((graded / "grades.csv").read_text().splitlines())}
    assert rows == {"alice": "", "bob": remark}
    assert remark in json.loads((graded / "gradescope" / "bob.json").read_text())["output"]
    for page in ("students/bob.html", "index.html"):
        assert html.escape(remark) in (graded / page).read_text()
    assert results(graded)["alice"]["corrections"] == []


@pytest.mark.slow
def test_a_correction_replaces_an_earlier_one_with_the_same_reason(graded: Path) -> None:
    words = ("regrade", graded, "--student", "bob", "--reason", "bonus", "--add")
    said = lab(*words, "3").stdout
    assert results(graded)["bob"]["points"] == 7
    assert re.search(r"bob: from 4 to 7 of 6: .*\+3 .*bonus.* more than the maximum", said)
    assert "took" not in said, "no tests have run"
    assert "No earlier grade has changed" in lab(*words, "3").stdout
    for points in (1, 0):
        lab(*words, points)
        assert results(graded)["bob"]["points"] == 4 + points
    assert results(graded)["bob"]["corrections"] == []


CANVAS: Final = """\
Student,ID,SIS Login ID
"Lee, Bo",bob,blee
"Lee, Al",alice,alee
"Lee, Al",al2,alee2
"""


@pytest.mark.parametrize(
    ("student", "found"),
    [
        ("bob", "bob"),
        ("blee", "bob"),
        ("lee, bo", "bob"),
        ("ALEE2", "al2"),
        ("Lee, Al", r"several students are called 'Lee, Al'\. Choose one of al2 \(Lee, Al\), alice \(Lee, Al\)$"),
        ("Lee", r"has no grade of 'Lee'\. Choose one of al2 \(Lee, Al\), alice \(Lee, Al\), bob \(Lee, Bo\)$"),
    ],
)
def test_a_student_can_be_named_by_id_login_or_name(tmp_path: Path, student: str, found: str) -> None:
    (tmp_path / "roster.csv").write_text(CANVAS)
    names = {"bob": "Lee, Bo", "alice": "Lee, Al", "al2": "Lee, Al"}
    grades = {name: msgspec.structs.replace(grade(), id=name, name=full) for name, full in names.items()}
    if found in grades:
        assert NameResolver(grades, tmp_path).ids([student, student]) == (found,)
    else:
        with pytest.raises(BadUsage, match=found):
            NameResolver(grades, tmp_path).ids([student])


def test_a_submission_that_is_not_in_the_class_list_takes_no_login(tmp_path: Path) -> None:
    """Otherwise, it would get the corrections that are meant for the student with this login."""
    (tmp_path / "roster.csv").write_text("id,username\n101,ann\n102,bob\n104,eve\n")
    grades = {name: msgspec.structs.replace(grade(), id=name, name=name) for name in ("101", "102", "104", "eve", "x")}
    assert NameResolver(grades, tmp_path).ids(["eve", "x"]) == ("104", "x")


@pytest.mark.slow
def test_nothing_runs_if_no_test_matches(graded: Path) -> None:
    began = events(graded, "began")
    done = lab("regrade", graded, "--only", "inconclusive", status=0)
    assert "nothing to grade again" in done.stdout
    assert events(graded, "began") == began


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        (("--student", "zoe"), "has no grade of 'zoe'"),
        (("-k", "no_such_test"), "matches -k 'no_such_test'"),
        (("--student", "bob", "--add", "5"), "needs all of"),
        (("--add", "5", "--reason", "x"), "needs all of"),
        (("--student", "bob", "--add", "nan", "--reason", "x"), "needs a number of points, got nan"),
        (("--student", "bob", "--add", "5", "--reason", "x", "-k", "ack"), "--add does not go with -k"),
        (("--limits", "memory=1GiB", "--no-sandbox"), "leave out --no-sandbox"),
    ],
)
@pytest.mark.slow
def test_options_that_do_not_fit_together_are_refused(graded: Path, words: tuple[str, ...], complaint: str) -> None:
    done = lab("regrade", graded, *words, status=2)
    assert complaint in done.stderr


@pytest.mark.slow
def test_a_folder_without_grades_is_refused(tmp_path: Path) -> None:
    done = lab("regrade", tmp_path, status=2)
    assert "expected the output folder of a lab grade" in done.stderr


# --- the jobs --------------------------------------------------------------------------------------------------------

WORK: Final = Work("x", "x", "x", "class/x", "digest")
A_TEST: Final = Attempt("a", "a", "A", "viewservice", "lab1", "process", 2)


def new_grader(out: Path, tests=(A_TEST,), reference=None) -> Grader:
    """Make a grader that has one submission, and 100 seconds for it."""
    ledger = Ledger(JournalHeader(GradingSettings((), None, False, "all", 1.0, reference), list(tests), 0.0))
    ledger.note(HandedIn([WORK], 0.0))
    return Grader(
        open_journal(inherited_course(), out),
        GradingResources(seconds=100.0),
        Mock(ledger=ledger, save=Mock(return_value=[])),
    )


def test_a_repetition_gets_only_the_remaining_time(tmp_path: Path) -> None:
    """Gradescope stops autograders that take longer, and then shows no results."""
    job = new_grader(tmp_path)._job(PlannedRun([WORK], [A_TEST], spent=30.0, needs_repeated_passes=True), 1)
    assert (job.seconds, job.spent) == (100.0, 30.0)
    assert job.repeat == REQUIRED_PASSES, "otherwise, a test that fails now and then could pass by luck"


@pytest.mark.parametrize("has_lab_2", [False, True])
def test_a_lab_2_that_is_graded_cannot_use_the_reference_that_lab_3_borrows(tmp_path: Path, has_lab_2: bool) -> None:
    """This also holds for a job that has only tests of lab 3, such as hidden ones."""
    tests = catalogue(inherited_course(), ("kvpaxos", "shardmaster"), "test_basic")
    grader = new_grader(tmp_path, tests, "lab2")
    folder = grader.folder(WORK)
    folder.mkdir(parents=True)
    labs = ["lab3_shardkv", "lab2_kvpaxos"] if has_lab_2 else ["lab3_shardkv"]
    (folder / "lab.toml").write_text("".join(f'[{lab}]\ncommand = ["sh"]\n' for lab in labs))
    job = grader._job(PlannedRun([WORK], tests[-1:], 0.0, needs_repeated_passes=False), 1)
    assert ({test.lab for test in job.tests}, job.reference) == ({"lab3"}, None if has_lab_2 else "lab2")


def test_other_users_cannot_read_the_file_for_gradescope(tmp_path: Path) -> None:
    """It is written while servers run, and contains the seed."""
    result_files.write_autograder_result(tmp_path / "results.json", grade(entry("a", 0)), "")
    assert (tmp_path / "results.json").stat().st_mode & 0o077 == 0


def find_again(out: Path, *sources: Path) -> set[Path]:
    """Find submissions as `lab grade` does. Return the files that a later call would close to the servers."""
    out.mkdir(exist_ok=True)
    journal = open_journal(inherited_course(), out)
    journal.note_sources(find_submissions.real_paths(sources, find_submissions.find(inherited_course(), sources, None)))
    journal.save()
    return set(new_grader(out)._handed_in())


def test_a_link_that_a_student_makes_after_the_grading_is_not_followed(tmp_path: Path) -> None:
    """Otherwise, the grader would close its target to all servers, or refuse to grade."""
    for name in ("ann", "eve"):
        (tmp_path / name / "lab1/lib").mkdir(parents=True)
    ann, eve = tmp_path / "ann/lab1/lib", tmp_path / "ann/../eve/lab1/lib"
    assert find_again(tmp_path / "out", ann, eve) == {ann, eve.resolve()}
    shutil.rmtree(tmp_path / "eve/lab1")
    (tmp_path / "eve/lab1").symlink_to("/usr")
    assert new_grader(tmp_path / "out")._handed_in() == [ann]
    assert find_again(tmp_path / "out", ann, eve) == {ann}


def test_a_link_of_a_student_is_not_followed_if_it_gets_a_second_id(tmp_path: Path) -> None:
    (folder := tmp_path / "class").mkdir()
    (folder / "eve").symlink_to("/usr")
    assert find_again(tmp_path / "out", folder) == {folder}
    (folder / "eve.zip").touch()
    assert find_again(tmp_path / "out", folder) == {folder, folder / "eve.zip"}


def test_a_download_is_secret_even_if_staff_name_it_through_a_link(tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "download.zip", "w") as download:
        download.writestr("leeann_123_45678_lab1.zip", "")
    (tmp_path / "latest.zip").symlink_to("download.zip")
    assert find_again(tmp_path / "out", tmp_path / "latest.zip") == {tmp_path / "download.zip"}


def test_submissions_are_secret_even_if_their_names_are_no_text(tmp_path: Path) -> None:
    (ann := tmp_path / "class" / os.fsdecode(b"ann\xff")).mkdir(parents=True)
    (tmp_path / "latest").symlink_to("class")
    assert find_again(tmp_path / "out", tmp_path / "latest") == {ann, ann.parent}


def test_the_folders_of_all_calls_are_secret(tmp_path: Path) -> None:
    """A later folder can have submissions that are not graded again, and files that are left out."""
    for name in ("first", "second"):
        (tmp_path / name / "ann").mkdir(parents=True)
        secret = find_again(tmp_path / "out", tmp_path / name)
    assert secret >= {tmp_path / "first", tmp_path / "second"}


@pytest.mark.parametrize(("text", "seconds", "is_continued"), [("", 3600, True), ("changed = 1", -3600, False)])
def test_the_text_of_hidden_tests_decides_whether_a_run_is_continued(tmp_path, text, seconds, is_continued):
    """Their dates do not. Public tests that ran again beside the hidden ones could show the student what these do."""
    (hidden := tmp_path / "test_hidden.py").touch()
    test = Attempt(f"{hidden}::test_x", "", "A", "viewservice", "lab1", "process", 1)
    grader = new_grader(tmp_path, [test])
    started = GradingStarted("eve", "digest", "public", now(), grader._tests_version, grader._hidden_digest)
    hidden.write_text(text)
    os.utime(hidden, (now() + seconds, now() + seconds))
    later = new_grader(tmp_path, [test])
    later._journal.note(started)
    assert later._earlier_runs("eve", "digest") == ([tmp_path / "public"] if is_continued else [])


def test_temporary_files_and_a_second_installation_of_the_reference_are_secret(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "lab1_pbservice").mkdir()
    monkeypatch.setattr(site, "getsitepackages", lambda _: [str(tmp_path)])
    sandbox = Mock()
    monkeypatch.setattr(Sandbox, "prepare", lambda *_: sandbox)
    grader = new_grader(tmp_path)
    grader._resources = GradingResources(limits=Limits())
    grader._why_one_by_one()
    assert {tmp_path / "lab1_pbservice", Path(tempfile.gettempdir())} <= set(sandbox.check_secret.call_args.args)


def test_students_see_no_details_of_a_test_that_was_repeated_after_the_hidden_ones(tmp_path: Path) -> None:
    grader = new_grader(tmp_path)
    grader._hidden, grader._stage, grader._board = {tmp_path / "hidden"}, GradingStage.UNCLEAR, Mock()
    grader._runs, grader._began = {"x": PlannedRun([WORK], [A_TEST], 0.0, needs_repeated_passes=True)}, {"x": 0.0}
    grader._versions = {"x": {"a": ""}}
    failed = msgspec.structs.replace(entry("a", 0), status="failed", message="a secret", logs={"vs": "a secret"})
    grader.finish(WORK, GradingResult("graded", "", [failed], 1.0), 0)
    assert b"secret" not in msgspec.json.encode(grader._receiver.save.call_args.args)
