"""Why a grade is pending, and the command that settles it. The `laws` check that no output has its points."""

import json
import re
from datetime import datetime, timedelta
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
from msgspec.structs import replace

from labs.course import read_course, version_hash
from labs.grade.running import grader, local
from labs.grade.running.job import GradingResult
from labs.support.exit_status import BadUsage
from tests.grade import laws, platforms
from tests.grade.office import DUE, GOOD, LONG, OUT, WEAK, Code, column, edit_journal, imported, write

GRADE = f"grade class {OUT} --roster list.csv"


def make_class(**work):
    """Write the work of each student, or nothing for None, and a roster of all."""
    Path("list.csv").write_text("id,name\n" + "".join(f"{name},{name.title()} Lee\n" for name in work))
    for name, code in work.items():
        if code:
            write(Path("class", name), code)


def answer(label, said):
    return re.search(f"{label}: lab (.*)", said)[1]


@pytest.mark.parametrize("options", ["--only inconclusive", "--points"])
def test_a_regrade_with_nothing_to_do_leaves_no_old_import(office, options):
    make_class(ann=GOOD)
    office.lab(GRADE)
    assert imported()
    assert ("export the roster again" in office.lab(f"regrade out {options}"), imported()) == (True, [])


def test_accepted_results_are_asked_about_again_after_staff_have_corrected_the_files(office):
    make_class(ann=Code([], 1, is_slow=False), bo=GOOD)
    office.lab(answer("to give no points for them", office.lab(GRADE, 3)))
    office.lab("regrade out --student ann")
    Path("out/submissions/ann/lab1_pbservice/roles.py").write_text(json.dumps([Code([2], 1, is_slow=False), ""]))
    assert "3 of 4 tests did not run" in office.lab("regrade out --student ann", 3)


def test_missing_work_is_one_question_with_all_names(office):
    make_class(ann=GOOD, **dict.fromkeys(["bo", "cy", "di", "ed", "flo"]))
    said = office.lab(GRADE, 3)
    assert said.count("Please decide") == 1
    assert re.findall(r"- \w+ \((\w+) Lee\)", said) == ["Bo", "Cy", "Di", "Ed", "Flo"]
    assert imported() == [["ann", "Ann Lee", "10"]]
    office.lab(answer("to give 0", said))
    assert office.fresh_import() == ["10", "0", "0", "0", "0", "0"]


def test_work_that_arrives_after_a_confirmed_zero_counts(office):
    make_class(ann=GOOD, bo=None)
    office.confirmed(GRADE)
    write(Path("late/bo"), WEAK)
    assert "bo: from 0 to 6" in office.lab("grade late --out out")


def test_a_running_extension_keeps_its_student_out_of_the_question(office):
    make_class(ann=GOOD, bo=None, cy=None)
    today = datetime.now().date()
    office.lab(f"{GRADE} --due '{today - timedelta(days=3)} UTC'", 3)
    office.lab("regrade out --student cy --extension 10", 3)
    said = office.lab("grade --out out", 3)
    assert "Please decide: bo: no work" in said
    assert "No grade yet: cy: no work was found, but it is not due until" in said
    office.lab("regrade out --accept zero", 3)
    assert column() == ["10", "0", ""]
    office.lab("regrade out --student cy --accept grade")
    assert column() == ["10", "0", "0"]


@pytest.mark.parametrize("options", ["--student bo --extension 10", "--due '{later} UTC'"])
def test_more_time_takes_a_confirmed_zero_back(office, options):
    make_class(ann=GOOD, bo=None)
    office.confirmed(f"{GRADE} --due '{datetime.now().date() - timedelta(days=3)} UTC'")
    later = datetime.now().date() + timedelta(days=3)
    assert "bo: from 0 to no grade" in office.lab(f"regrade out {options.format(later=later)}", 3)


@pytest.mark.parametrize(("options", "points"), [(f"--only not-run --seconds {LONG}", "10"), ("--accept grade", "0")])
def test_work_that_has_timed_out_is_pending(office, options, points):
    make_class(ann=GOOD, bo=Code([], 4, is_slow=True))
    assert "bo: 4 of 4 tests did not run" in office.lab(GRADE, 3)
    assert column() == ["10", ""]
    office.lab(f"regrade out --student bo {options}")
    assert column() == ["10", points]


@pytest.mark.parametrize(("label", "points"), [("to run them again", "10"), ("to give no points for them", "7")])
def test_an_inconclusive_test_leaves_the_grade_pending(office, label, points):
    make_class(ann=GOOD)
    office.unclear_tests = [1]
    said = office.lab(GRADE, 3)
    assert (column(), imported()) == ([""], [])
    office.unclear_tests = []
    office.lab(answer(label, said))
    assert column() == [points]


def test_accepting_a_timeout_does_not_waive_the_question_about_lateness(office):
    write(Path("class/lee_LATE_7_50001_lab"), Code([], 3, False))
    said = office.lab(f"grade class {OUT} {DUE}", 3)
    office.lab(answer("to give no points for them", said), 3)
    assert laws.seen()["7"].questions == ["the attempt is marked as late, but has no time"]


def test_confirming_all_zeros_does_not_confirm_that_nobody_has_points(office):
    make_class(ann=Code([0, 1, 2, 3], 4, False), bo=Code([3, 2, 1, 0], 4, False), cy=None)
    said = office.lab(GRADE, 3)
    office.lab("regrade out --accept zero", 3)
    assert column() == ["", "", "0"]
    office.lab(answer("if so", said))


def test_an_acceptance_does_not_cover_later_work(office):
    make_class(ann=GOOD, bo=Code([], 3, False))
    office.lab(answer("to give no points for them", office.lab(GRADE, 3)))
    write(Path("class/bo"), Code([0], 3, False))
    office.lab(GRADE, 3)
    assert column() == ["10", ""]


def test_a_grade_is_accepted_only_for_students_who_are_named(office):
    make_class(ann=GOOD, bo=None)
    office.lab(GRADE, 3)
    with pytest.raises(BadUsage, match="--student"):
        office.lab("regrade out --accept grade")


def test_an_autograder_reports_what_has_run(office):
    write(Path("class/ann"), Code([], 3, False))
    assert office.run(f"grade class/ann {OUT} --gradescope results.json")[0] == 0
    assert json.loads(Path("results.json").read_text())["score"] == 5


def test_an_autograder_saves_its_results_while_the_tests_run(office, monkeypatch):
    """Gradescope may stop it at any time."""
    write(Path("class/ann"), GOOD)
    job = Mock(attempts=[replace(office.catalogue()[0], status="passed", runs=1)])
    seen = []

    def poll():
        if Path("results.json").exists():
            seen.append(json.loads(Path("results.json").read_text()))
            return GradingResult("refused", "the end of this test", [], 1.0)
        return None

    job.poll = poll
    monkeypatch.setattr(local, "PROGRESS_INTERVAL", 0)
    with patch.object(grader, "RunningJob", return_value=job):
        office.run(f"grade class/ann {OUT} --gradescope results.json")
    assert (seen[0]["score"], "1 of 4 tests have run until now" in seen[0]["output"]) == (4, True)


# --- the tests of the rest of the class ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("label", "points"),
    [("for all who had another one", ["10", "10", "10"]), ("if the difference does not matter", ["5", "5", "10"])],
)
def test_equal_work_gets_no_other_points_after_a_hidden_test_was_corrected(office, label, points):
    work = Code([3], 4, False)
    make_class(ann=work, bo=work, cy=None)
    office.lab(f"{GRADE} {office.hide_last_test()}", 3)
    office.correct_hidden_test()
    write(Path("late/cy"), work)
    said = office.lab("grade late --out out", 3)
    assert "cy: the rest of the class had another version of 1 hidden test" in said
    assert column() == ["5", "5", ""]
    office.lab(answer(label, said))
    assert column() == points


def test_a_regrade_of_one_student_with_a_corrected_test_is_pending(office):
    make_class(**dict.fromkeys(["ann", "bo"], Code([3], 4, False)))
    office.lab(f"{GRADE} {office.hide_last_test()}")
    office.correct_hidden_test()
    assert "from an older version of the tests" in office.lab(GRADE)
    office.lab("regrade out --student ann", 3)
    assert column() == ["", "5"]


def test_a_run_without_a_verdict_keeps_the_earlier_one_unless_the_test_has_changed(office):
    make_class(ann=GOOD)
    office.lab(f"{GRADE} {office.hide_last_test()}")
    office.unclear_tests = [3]
    assert "keep their earlier one: ann" in office.lab("regrade out")
    assert column() == ["10"]
    office.correct_hidden_test()
    office.lab("regrade out", 3)
    assert column() == [""]


def as_of_0_9(event):
    for test in event.get("results", {}).get("tests", []):
        del test["version"]


def test_results_of_an_earlier_release_are_compared_from_the_upgrade_on(office, monkeypatch):
    make_class(ann=GOOD, bo=GOOD)
    office.lab(GRADE)
    edit_journal(as_of_0_9)
    office.unclear_tests = [1]
    office.lab("regrade out --student ann")
    office.unclear_tests = []
    office.lab("regrade out --student bo")
    monkeypatch.setattr(grader, "test_versions", lambda _, tests: dict.fromkeys(tests, "corrected"))
    assert "bo: the rest of the class had another version" in office.run("regrade out --student bo")[1]


def test_an_old_export_stays_final_but_gets_no_page_while_a_question_is_open(office):
    make_class(ann=GOOD)
    Path("list.csv").write_text("id,handed in\nann,2026-03-05 10:00\n")
    office.lab(GRADE)
    edit_journal(as_of_0_9)
    office.lab("grade --out out")
    office.lab(f"regrade out {DUE}", 3)
    assert (column(), laws.table("feedback.csv")) == (["10"], [])


TESTS = """\
from helper import LIMIT
SUITE = "viewservice"

async def test_a():
    assert LIMIT == 1

async def test_b():
    assert open("answers.txt")
"""


@pytest.mark.parametrize(
    ("file", "old", "new", "changed"),
    [
        ("test_more.py", "== 1", "== 2", ["test_a"]),
        ("test_more.py", "viewservice", "pbservice", ["test_a", "test_b"]),
        ("test_more.py", "async def test_b", "async def test_c():\n    pass\n\nasync def test_b", []),
        ("helper.py", "1", "2", ["test_a", "test_b"]),
        ("answers.txt", "1", "2", ["test_a", "test_b"]),
        ("notes.txt", "1", "2", []),
    ],
)
def test_the_version_of_a_test_changes_only_with_what_it_uses(tmp_path, file, old, new, changed):
    files = {"test_more.py": TESTS, "helper.py": "LIMIT = 1", "answers.txt": "1", "notes.txt": "1"}

    def versions(folder):
        folder.mkdir()
        for name, text in files.items():
            (folder / name).write_text(text)
        ids = [f"{folder}/test_more.py::test_{letter}" for letter in "ab"]
        return list(version_hash.test_versions(read_course(""), ids).values())

    before = versions(tmp_path / "before")
    files[file] = files[file].replace(old, new)
    pairs = zip(("test_a", "test_b"), before, versions(tmp_path / "after"), strict=True)
    assert [name for name, first, second in pairs if first != second] == changed


# --- one question for many students ----------------------------------------------------------------------------------


def canvas_class(late):
    """Write a download in which all students but the first are marked as late."""
    names = "abcdefghijklmnopqrstuvwxyz"[: late + 1]
    days = [1, *[5] * late]
    uploads = [platforms.Upload(name, n + 1, datetime(2026, 3, days[n]), GOOD) for n, name in enumerate(names)]
    platforms.download(platforms.canvas, "class", uploads)
    platforms.class_list(platforms.canvas, dict.fromkeys(names, ""), uploads)
    return uploads


def test_late_work_from_canvas_is_one_question_with_a_table(office):
    canvas_class(late=12)
    assert office.lab(f"{GRADE} {DUE} --dry-run", 3).count("Please decide") == 1
    said = office.lab(f"{GRADE} {DUE}", 3)
    assert (said.count("Please decide"), len(laws.table("times.csv")), len(imported())) == (1, 12, 1)
    laws.fill_in_times("2026-03-03 10:00", **{"101": "2026-03-05 10:00", "102": ""})
    office.lab("grade --out out", 3)
    assert laws.table("times.csv")[0]["handed in"] == "2026-03-05 10:00", "what staff have filled in stays"
    office.lab(re.search(r"lab (regrade out --extensions .*)", said)[1], 3)
    assert column()[:5] == ["10", "7", "", "9", "9"]
    assert [row["student"] for row in laws.table("times.csv")] == ["102"]


def test_a_page_does_not_name_the_points_that_a_pending_grade_would_have_had(office):
    canvas_class(late=1)
    office.lab(f"{GRADE} {DUE}", 3)
    office.lab("regrade out --student 101 --handed-in 2026-03-03")
    assert (column("before"), "you had" in Path("out/students/101.html").read_text()) == (["", ""], False)
    office.lab("regrade out --student 101 --extension 1")
    assert "you had 9." in Path("out/students/101.html").read_text()


def test_a_time_in_the_table_does_not_go_to_a_later_attempt(office):
    uploads = canvas_class(late=1)
    office.lab(f"{GRADE} {DUE}", 3)
    laws.fill_in_times("2026-03-03 10:00")
    Path("filled.csv").write_bytes(Path("out/times.csv").read_bytes())
    platforms.download(platforms.canvas, "class", [*uploads, platforms.Upload("b", 9, datetime(2026, 3, 9), WEAK)])
    office.lab(GRADE, 3)
    with pytest.raises(BadUsage, match="attempt"):
        office.lab("regrade out --extensions filled.csv")


def test_the_extensions_of_a_roster_are_confirmed_in_one_table(office):
    make_class(ann=GOOD, bo=GOOD, cy=GOOD, di=GOOD)
    Path("list.csv").write_text("id,extension\nann,1\nbo,2\ncy,3\ndi,4\ned,\n")
    write(Path("first/ed"), GOOD)
    office.lab(f"grade first {OUT} {DUE} --handed-in 2026-03-01")
    said = office.lab(f"{GRADE} --handed-in '2026-03-05 10:00'", 3)
    assert said.count("Please decide") == 1
    office.lab(re.search(r"lab (regrade out --extensions .*)", said)[1])
    assert column()[:4] == ["8", "9", "10", "10"]


def test_a_team_called_0_is_asked_about(office):
    """A formula that looks up an empty cell gives 0."""
    write(Path("class/ann"), GOOD)
    Path("list.csv").write_text("id,team\nann,0\nbo,0\n")
    assert "the team is called 0" in office.lab(GRADE, 3)
    assert imported() == []
