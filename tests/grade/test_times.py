"""Every time has a source, no sign of lateness is overlooked, and staff and students can see why."""

import os
import re
import shutil
import subprocess
from datetime import datetime
from pathlib import Path

import pytest

from labs.grade.intake.platforms import brightspace
from labs.support.exit_status import BadUsage
from tests.grade import platforms
from tests.grade.office import DUE, GOOD, OUT, WEAK, column, edit_journal, hand_in, totals, write
from tests.grade.platforms import Upload

IN_TIME, LATE = datetime(2026, 3, 2, 12), datetime(2026, 3, 4, 9, 14)
ASSUMED = "1 attempt has no time. Nothing points to lateness, so it is assumed to be on time."


def text_of(page):
    return " ".join(re.sub("<[^>]*>", " ", Path("out", page).read_text()).split())


def as_an_earlier_release():
    """Remove from the journal what c6dd3a33b did not record."""

    def edit(event):
        for work in event.get("works", ()):
            del work["other_labs"]
        return event["event"] not in ("collected", "listed", "cells", "accepted")

    edit_journal(edit)


# --- commits ---------------------------------------------------------------------------------------------------------


def commit(folder, time):
    dates = {"GIT_AUTHOR_DATE": "2026-03-01T10:00Z", "GIT_COMMITTER_DATE": time}
    git = ["git", "-C", folder, "-c", "user.name=Ann", "-c", "user.email=ann@example.edu"]
    for words in (["init", "-q"], ["add", "."], ["commit", "-qm", "work"]):
        subprocess.run([*git, *words], env=os.environ | dates, check=True)


@pytest.mark.parametrize("form", ["clone", "packed", "zip", "zip in Moodle", "path in the list"])
@pytest.mark.slow
def test_a_commit_after_the_due_date_needs_attention(office, form):
    write(Path("class/ann/mine"), GOOD)
    commit("class/ann", "2026-03-04T14:14Z")
    source = "class"
    if form == "packed":
        subprocess.run(["git", "-C", "class/ann", "gc", "-q"], check=True)
    elif form == "path in the list":
        write(Path("class/bo/mine"), GOOD)
        Path("list.csv").write_text("id,path\nann,class/ann/mine\nbo,class/bo/mine\n")
        source = "--roster list.csv"
    elif form != "clone":
        shutil.make_archive("class/ann" if form == "zip" else "class/Ann_7_assignsubmission_file/a", "zip", "class/ann")
        shutil.rmtree("class/ann")
    said = office.lab(f"grade {source} {OUT} {DUE}", 3)
    assert "its last commit is from 2026-03-04 09:14, after the due date" in said
    assert (column()[0], column("days_late")[0]) == ("", "")
    office.follow(said)
    assert column()[0] == "8"


@pytest.mark.slow
def test_a_commit_within_an_extension_proves_nothing(office):
    write(Path("class/ann"), GOOD)
    commit("class/ann", "2026-03-04T14:14Z")
    office.lab(f"grade class {OUT} {DUE}", 3)
    assert "(assumed to be on time)" in office.lab("regrade out --student ann --extension 2")


@pytest.mark.slow
def test_a_damaged_repository_needs_attention_and_its_settings_are_not_used(office):
    for name in ("ann", "bo", "cy"):
        write(Path("class", name), GOOD)
    for name in ("ann", "bo"):
        commit(f"class/{name}", "2026-03-01T10:00Z")
    Path("class/ann/.git/HEAD").write_text("0123" * 10)
    Path("class/bo/.git/config").write_text("this stops any git that reads it")
    subprocess.run(["git", "init", "-q", "class/cy"], check=True)
    write(Path("class/di"), GOOD)
    Path("class/di/.git").write_text("gitdir: ../../.git/modules/di")
    assert "we cannot read its last commit" in office.lab(f"grade class {OUT} {DUE}", 3)
    assert column("days_late") == ["", "0", "0", ""]


def test_staff_see_the_message_of_git_even_without_a_due_date(office):
    for name in ("ann", "bo"):
        write(Path("class", name), GOOD)
        commit(f"class/{name}", "2026-03-01T10:00Z")
    Path("class/ann/.git/HEAD").write_text("0123" * 10)
    warning = "Warning: cannot read the last commit of ann: git fails: fatal: bad object"
    assert warning in office.lab(f"grade class {OUT} --dry-run")
    assert warning in office.lab(f"grade class {OUT}")
    assert column() == ["10", "10"]


# --- Moodle ----------------------------------------------------------------------------------------------------------


def from_moodle(office, uploads, status=0, edit=("", ""), has_list=True):
    platforms.download(platforms.moodle, "class", uploads)
    platforms.class_list(platforms.moodle, {"ann": ""}, uploads)
    Path("list.csv").write_text(Path("list.csv").read_text().replace(*edit))
    return office.lab(f"grade class {OUT} {DUE} {'--roster list.csv' if has_list else ''}", status)


def test_moodles_worksheet_has_the_time(office):
    from_moodle(office, [Upload("ann", 1, LATE, GOOD)])
    assert column() == ["8"]
    assert "Handed in 2026-03-04 09:14 (from the roster)" in text_of("students/100.html")


@pytest.mark.parametrize(("maximum", "clock"), [('"10,00"', "09:14"), ('"10,00"', "09.14"), ("10", "09:14")])
def test_a_translated_worksheet_has_the_time_in_the_same_place(office, maximum, clock):
    write(Path("class/Ann Lee_7_assignsubmission_file"), GOOD)
    Path("list.csv").write_text(
        "Identificador,Nombre completo,Estado,Calificación,Calificación máxima,Entrega,Nota,Comentarios\n"
        f'Participante 7,Ann Lee,Enviado,,{maximum},"miércoles, 4 de marzo de 2026, {clock}",-,\n'
    )
    office.lab(f"grade class {OUT} {DUE} --roster list.csv")
    assert column() == ["8"]


def test_an_old_worksheet_does_not_make_new_work_punctual(office):
    first = Upload("ann", 1, IN_TIME, WEAK)
    from_moodle(office, [first])
    from_moodle(office, [first, Upload("ann", 2, LATE, GOOD)], status=3, has_list=False)
    from_moodle(office, [first, Upload("ann", 2, LATE, GOOD)])
    assert column() == ["8"]


def test_another_time_for_the_same_files_needs_attention(office):
    """The student may have uploaded them again, or the first worksheet was that of the last lab."""
    from_moodle(office, [Upload("ann", 1, IN_TIME, GOOD)])
    said = from_moodle(office, [Upload("ann", 1, LATE, GOOD)], 3)
    assert (column(), totals()) == ([""], ["10"])
    office.follow(re.search("if the second is right: .*", said)[0])
    assert column() == ["8"]


@pytest.mark.parametrize("names_it_again", [False, True])
def test_the_time_of_a_repeated_upload_is_not_that_of_later_work(office, names_it_again):
    from_moodle(office, [Upload("ann", 1, datetime(2026, 3, 1), WEAK)])
    from_moodle(office, [Upload("ann", 1, IN_TIME, WEAK)])
    platforms.download(platforms.moodle, "class", [Upload("ann", 2, LATE, GOOD)])
    assert "has no time" in office.lab(f"grade class {OUT} {'--roster list.csv' if names_it_again else ''}", 3)


def test_the_worksheet_of_the_last_lab_needs_attention(office):
    uploads = [Upload(name, number, datetime(2026, 2, 9), GOOD) for number, name in enumerate(("ann", "bo", "cy"))]
    platforms.download(platforms.moodle, "class", uploads)
    platforms.class_list(platforms.moodle, {"ann": "", "bo": "", "cy": ""}, uploads)
    assert "roster fit this lab?" in office.lab(f"grade class {OUT} {DUE} --roster list.csv", 3)


@pytest.mark.parametrize(
    ("edit", "question"),
    [
        (("March", "maaliskuuta"), "we cannot read the time 'Monday, 02 maaliskuuta 2026"),
        (("Submitted", "Submitted - 3 hours late"), "is marked as late, although the roster has the time"),
    ],
)
def test_a_time_in_doubt_is_not_punctual(office, edit, question):
    assert question in from_moodle(office, [Upload("ann", 1, IN_TIME, GOOD)], 3, edit)
    office.lab("regrade out --student ann --extension 0", 3)
    assert column("days_late") == [""]


def test_an_extension_in_the_worksheet_is_asked_about(office):
    status = '"Submitted - Extension granted until: Thursday, 5 March 2026, 11:59 PM"'
    said = from_moodle(office, [Upload("ann", 1, LATE, GOOD)], 3, ("Submitted", status))
    assert (column(), totals()) == ([""], ["8"])
    office.follow(said)
    assert column() == ["10"]


def test_the_worksheet_changes_no_grade_of_an_earlier_release_without_a_question(office):
    from_moodle(office, [Upload("ann", 1, LATE, GOOD)])
    as_an_earlier_release()
    assert ASSUMED in office.run("regrade out --hand-ins")[1]
    office.run("regrade out --late-days 9")
    said = from_moodle(office, [Upload("ann", 1, LATE, GOOD)], 3)
    assert ("the roster shows 2026-03-04 09:14" in said, column()) == (True, ["10"])


# --- other platforms -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("rule", ["--late-days 1", "--late-penalty 50%", "--late-penalty 50%earned"])
def test_a_punctual_upload_in_gradescopes_history_is_asked_about(office, rule):
    first = Upload("ann", 1, IN_TIME, WEAK)
    platforms.download(platforms.gradescope, "class", [first, Upload("ann", 2, LATE, GOOD)])
    assert "Gradescope has another one from 2026-03-02 12:00" in office.lab(f"grade class {OUT} {DUE} {rule}", 3)
    assert "also uploaded at 2026-03-02 12:00" in office.lab("regrade out --hand-ins", 3)
    platforms.download(platforms.gradescope, "class", [first])
    office.lab(f"grade class {OUT}")
    assert column() == ["6"]


@pytest.mark.parametrize("between", ["...\n", "...\r\n---\r\n"])
def test_gradescopes_metadata_may_have_several_documents(office, between):
    platforms.download(platforms.gradescope, "class", [Upload("ann", 1, IN_TIME, GOOD), Upload("bo", 2, LATE, GOOD)])
    file = Path("class/submission_metadata.yml")
    file.write_text(file.read_text().replace("submission_2:", f"{between}submission_2:"))
    office.lab(f"grade class {OUT} {DUE}")
    assert (column("name"), column()) == (["ann", "bo"], ["10", "8"])


@pytest.mark.parametrize("name", ["1-2 - Ann Lee - 4 maaliskuuta 2026 914", "Lab_ann_attempt_2026-13-04-09-14-00_lab"])
def test_a_time_in_a_download_that_cannot_be_read_needs_attention(office, name):
    assert "has no time, because we cannot read the time" in hand_in(office, f"class/{name}", GOOD, DUE, 3)


def test_a_class_list_of_ones_own_can_show_lateness_and_extensions(office):
    Path("list.csv").write_text("id,handed in,extension\nann,4.3.2026 9:14,1\n")
    said = hand_in(office, "class/ann", GOOD, f"{DUE} --roster list.csv", 3)
    assert said.count("Please decide") == 2
    office.lab("regrade out --extensions list.csv")
    assert column() == ["9"]


@pytest.mark.parametrize("name", ["ann", "Ann_7_assignsubmission_file", "ann_7_50001_lab"])
def test_work_without_any_evidence_is_counted_as_assumed(office, name):
    assert ASSUMED in hand_in(office, f"class/{name}", GOOD, DUE)
    assert column("days_late") == ["0"]


# --- extensions and penalties ----------------------------------------------------------------------------------------


def test_pages_and_dry_runs_show_why(office):
    hand_in(office, "class/Lab_ann_attempt_2026-03-05-09-14-00_lab", GOOD, DUE)
    office.lab("regrade out --student ann --extension 2")
    due, extension = "Due 2026-03-02 23:59 America/Detroit", "of 2 days, until 2026-03-04 23:59"
    time = "2026-03-05 09:14 (from Blackboard)"
    assert f"{due} Extension {extension} Handed in {time} Days late 1" in text_of("students/ann.html")
    assert "Before the last change, you had 7." in text_of("students/ann.html")
    assert due in text_of("index.html")
    assert f"ann {time} {extension} 1 -1" in text_of("index.html")
    for line in (f"grade class {OUT} --dry-run", "regrade out --late-penalty 1 --dry-run"):
        said = office.lab(line)
        assert due in said
        assert f"extension {extension}; handed in {time}; 1 day late" in said
    assert f"ann: extension {extension}" in office.lab("regrade out --hand-ins")


def test_an_extension_with_the_wrong_year_needs_attention(office):
    hand_in(office, "class/ann", GOOD, f"{DUE} --handed-in 2026-03-04")
    assert "ends before the due date" in office.lab("regrade out --student ann --extension 2025-03-09", 3)


def test_a_time_that_an_earlier_release_could_not_read_only_raises_a_question(office, monkeypatch):
    with monkeypatch.context() as in_english_only:
        in_english_only.setattr(brightspace, "_time", lambda _: None)
        hand_in(office, "class/1-2 - Ann Lee - 4 mars 2026 0914", GOOD)
    as_an_earlier_release()
    assert "its name in the download shows 2026-03-04 09:14" in office.lab(f"grade class {OUT} {DUE}", 3)
    assert (column(), office.lab("regrade out --hand-ins", 3).count("Ann Lee - 4 mars")) == (["10"], 1)


@pytest.mark.parametrize(("penalty", "is_old", "points"), [("1", False, "18"), ("10%", False, "16"), ("1", True, "16")])
def test_a_penalty_in_points_stays_that_many_points(office, penalty, is_old, points):
    hand_in(office, "class/ann", GOOD, f"{DUE} --late-penalty {penalty} --handed-in 2026-03-04")
    if is_old:
        file = Path("out/journal.jsonl")
        old = file.read_text().replace('"penalty":0.0,"most_days":null,"points":1.0', '"penalty":0.1,"most_days":null')
        file.write_text(old)
    office.points_today = [8, 6, 4, 2]
    office.lab("regrade out --points")
    assert column() == [points]


@pytest.mark.parametrize(
    ("penalty", "points"),
    [
        *((text, "4.8") for text in ("10%earned", "'10 % of the points earned'", "10%-of-Earned", "'10% of earned'")),
        *(("60%earned", "0"), ("0%earned", "6"), ("'10% of the maximum'", "4"), ("1", "4")),
    ],
)
def test_a_penalty_can_take_a_share_of_the_points_earned(office, penalty, points):
    hand_in(office, "class/ann", WEAK, f"{DUE} --late-penalty 25%earned --handed-in 2026-03-04")
    assert "2 days late, 50% of the points earned: -3 points" in column("note")[0]
    said = office.lab(f"regrade out --late-penalty {penalty}")
    assert column() == [points]
    assert "Each day late costs 25% of the points earned." in said
    office.follow(said)
    assert column() == ["3"]


@pytest.mark.parametrize("penalty", ["5earned", "earned", "10%earnt", "'10% of'", "%earned"])
def test_an_unclear_penalty_is_refused_with_the_forms_that_work(office, penalty):
    with pytest.raises(BadUsage, match="or 10%earned for a share of the points earned"):
        hand_in(office, "class/ann", GOOD, f"{DUE} --late-penalty {penalty}")


def test_the_undo_of_a_regrade_gives_back_only_what_late_work_has_lost(office):
    hand_in(office, "class/ann", GOOD, f"{DUE} --late-penalty 25%earned --handed-in 2026-03-04")
    office.wrong_tests = [0, 1]
    office.follow(office.lab("regrade out"))
    office.wrong_tests = [0]
    office.lab(re.search("only the difference: lab (.*)", office.lab("regrade out", 3))[1])
    assert column() == ["5"]
