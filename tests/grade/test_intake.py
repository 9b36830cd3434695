"""How `lab grade` finds submissions: in folders, archives, downloads and rosters."""

import os
import zipfile
from pathlib import Path
from typing import Final

import pytest

from labs.archives import unpacking
from labs.course import inherited_course
from labs.grade.intake import find_submissions
from labs.support.exit_status import BadUsage


def submission(folder: Path) -> Path:
    """Make a submission with a lab."""
    (folder / "lab1_pbservice").mkdir(parents=True)
    (folder / "lab1_pbservice" / "roles.py").touch()
    return folder


def ids(*sources: Path) -> list[str]:
    """Return the ids of the submissions in these files and folders."""
    return [entry.id for entry in find_submissions.find(inherited_course(), sources, None)]


def test_a_folder_with_a_lab_is_a_submission(tmp_path: Path) -> None:
    assert ids(submission(tmp_path / "alice")) == ["alice"]


def test_a_folder_can_contain_several_submissions(tmp_path: Path) -> None:
    submission(tmp_path / "bob")
    submission(tmp_path / "alice")
    (tmp_path / "_empty").mkdir()
    (tmp_path / "carol.tar.gz").touch()
    (tmp_path / "dave").symlink_to("nowhere")
    (tmp_path / "notes.txt").touch()
    (tmp_path / "__MACOSX").mkdir()
    (tmp_path / ".hidden").mkdir()
    assert ids(tmp_path) == ["_empty", "alice", "bob", "carol", "dave"]


@pytest.mark.parametrize("other", ["ann/homework/lab1_pbservice/roles.py", "ann/first try/lab1.zip", "ann.zip"])
@pytest.mark.parametrize(
    ("stray", "found"),
    [
        ("lab.toml", ["ann"]),
        ("roles.py", ["ann"]),
        ("lab1_pbservice/roles.py", ["ann", "lab1_pbservice"]),
        ("labs/handout.sha256", ["ann", "labs"]),
    ],
)
def test_a_stray_file_does_not_turn_a_class_into_one_submission(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], other: str, stray: str, found: list[str]
) -> None:
    for name in (other, stray):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert ids(tmp_path) == found
    said = capsys.readouterr().out
    assert f"{tmp_path.name}: a folder with {len(found)} submission" in said
    assert ("Left out" in said and stray in said) == ("/" not in stray)


def test_a_submission_can_contain_other_files(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    submission(tmp_path / "alice")
    for name in ("notes.txt", "docs/lab1.md", "runs/before-update/counter/roles.py"):
        (tmp_path / "alice" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "alice" / name).touch()
    assert ids(tmp_path / "alice") == ["alice"]
    assert not capsys.readouterr().out


def test_a_whole_handout_is_one_submission(tmp_path: Path) -> None:
    submission(tmp_path / "alice" / "mine")
    submission(tmp_path / "alice" / ".venv" / "lib")
    (tmp_path / "alice" / "labs").mkdir()
    (tmp_path / "alice" / "labs" / "handout.sha256").touch()
    assert ids(tmp_path / "alice") == ["alice"]


def test_an_empty_folder_is_an_empty_submission(tmp_path: Path) -> None:
    assert ids(tmp_path) == [tmp_path.name]


def test_a_single_submission_is_not_searched_for_others(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    submission(tmp_path / "repository")
    assert [entry.source for entry in find_submissions.find(inherited_course(), [tmp_path], None, single=True)] == [
        tmp_path
    ]


def test_submissions_with_the_same_name_get_different_ids(tmp_path: Path) -> None:
    submission(tmp_path / "alice")
    (tmp_path / "alice.zip").touch()
    found = {entry.id: entry.name for entry in find_submissions.find(inherited_course(), [tmp_path], None)}
    assert found == {"alice (folder)": str(tmp_path / "alice"), "alice.zip": str(tmp_path / "alice.zip")}


def test_names_that_differ_only_in_case_lead_to_different_folders(tmp_path: Path) -> None:
    """On some file systems, ALICE and alice are the same folder. Then one of them would get the other's points."""
    for name in ("alice.zip", "ALICE.tar.gz", "Alice.zip", "bob.zip"):
        (tmp_path / name).touch()
    folders = [entry.folder.lower() for entry in find_submissions.find(inherited_course(), [tmp_path], None)]
    assert "bob" in folders
    assert len({*folders}) == 4


def test_equal_file_names_keep_their_ids_if_another_student_renames_a_file(tmp_path: Path) -> None:
    """Corrections by staff belong to an id, so they must not move to another student."""
    for eve in ("lab1.tar", "final.tar"):
        files = [tmp_path / name for name in ("ann/lab1.tar", f"eve/{eve}", "fred/lab1.tar")]
        for file in files:
            file.parent.mkdir(exist_ok=True)
            file.touch()
        found = {entry.source: entry.id for entry in find_submissions.find(inherited_course(), files, None)}
        assert (found[files[0]], found[files[2]]) == ("ann/lab1.tar", "fred/lab1.tar")


@pytest.mark.parametrize("other", ["Bob\xa0Ray_2_{}", "Bob\tRay_2_{}"])
def test_a_name_that_looks_like_that_of_another_student_overwrites_nothing(tmp_path: Path, other: str) -> None:
    for name in ("Ann Lee_1_{}", "Bob Ray_2_{}", other):
        (tmp_path / name.format("assignsubmission_file_")).mkdir()
    ann, bob = find_submissions.find(inherited_course(), [tmp_path], None)
    assert not ann.refused
    assert "several files or folders have a name like Bob Ray_2_" in bob.refused


def test_names_in_other_encodings_are_accepted(tmp_path: Path) -> None:
    for name in (b"Jos\xe9", "Jos\u00e9".encode(), b"\x1b[2J\n"):
        (tmp_path / os.fsdecode(name)).mkdir()
    assert ids(tmp_path) == ["Jos\u00e9 (folder)", "Jos\u00e9 (folder) (2)", r"\x1b[2J"]


# --- downloads from learning platforms -------------------------------------------------------------------------------


MOODLE: Final = {
    "Ann\u00a0Lee_101_assignsubmission_file_/lab1.zip",
    "Ann\u00a0Lee_101_assignsubmission_onlinetext_/onlinetext.html",
    "Bo M\u00fcller_102_assignsubmission_file_/lab1_pbservice/roles.py",
}
CANVAS: Final = {
    "leeann_LATE_101_70001_lab1.zip",
    "leeann_LATE_101_70002_notes_1_2.pdf",
    "m\u00fcllerbo_102_70003_lab1-2.zip",
    "wuzoe_103_text.html",
}


@pytest.mark.parametrize(
    ("files", "students"),
    [
        (MOODLE, {"101": "Ann Lee", "102": "Bo M\u00fcller"}),
        (CANVAS, {"101": "leeann", "102": "m\u00fcllerbo", "103": "wuzoe"}),
        ({f"submissions/{name}" for name in MOODLE}, {"101": "Ann Lee", "102": "Bo M\u00fcller"}),
    ],
)
def test_all_students_in_a_download_are_found(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], files: set[str], students: dict[str, str]
) -> None:
    with zipfile.ZipFile(tmp_path / "submissions.zip", "w") as archive:
        for name in files:
            archive.writestr(name, name)
            archive.writestr(f"._{name}", "added by macOS")
        archive.extractall(tmp_path / "submissions")
    inner = tmp_path / "submissions" / "submissions"
    for source in (tmp_path / "submissions.zip", inner if inner.is_dir() else inner.parent):
        found = find_submissions.find(inherited_course(), [source], None)
        assert {entry.id: entry.name for entry in found} == students
        assert [entry.id for entry in found if entry.late] == (["101"] if files is CANVAS else [])
        theirs = [{item.name for item in unpacking.file_entries(source, entry.only)} for entry in found]
        assert all(theirs)
        assert sum(map(len, theirs)) == len(files)
    platform = "Canvas" if files is CANVAS else "Moodle"
    assert f"submissions.zip: a download from {platform} with {len(students)} submissions" in capsys.readouterr().out


@pytest.mark.parametrize("file", ["raybob_1040000_105555_7000002_lab1.zip", "ray_1040000_12345_x_777_88888_lab1.zip"])
def test_nobody_can_hand_in_a_file_for_another_student(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], file: str
) -> None:
    """Students can choose their names, such as "raybob_1040000"."""
    for name in ("raybob_1040000_7000001_lab1.zip", file, "_LATE_106_7000003_lab1.zip"):
        zipfile.ZipFile(tmp_path / name, "w").close()
    found = find_submissions.find(inherited_course(), [tmp_path], None)
    assert {entry.id: entry.only for entry in found} == {
        "1040000": ("raybob_1040000_7000001_lab1.zip/",),
        "106": ("_LATE_106_7000003_lab1.zip/",),
    }
    assert [entry.late for entry in found] == [False, True]
    assert f"not clear whose file this is: {file}" in capsys.readouterr().out


def test_an_archive_with_other_files_is_not_a_download(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Otherwise, a student could hand in an archive that seems to contain the submissions of others."""
    with zipfile.ZipFile(tmp_path / "102.zip", "w") as archive:
        for name in (*MOODLE, "lab1_pbservice/roles.py"):
            archive.writestr(name, "")
    assert ids(tmp_path / "102.zip") == ["102"]
    assert "counts as one submission, because the name of lab1_pbservice/roles.py" in capsys.readouterr().out


def test_an_archive_among_others_is_not_a_download(tmp_path: Path) -> None:
    """Otherwise, student 102 could hand in worthless files in the name of student 101."""
    for name in ("101.zip", "102.zip"):
        with zipfile.ZipFile(tmp_path / name, "w") as archive:
            archive.writestr("Ann Lee_101_assignsubmission_file_/lab1_pbservice/roles.py", "")
    assert ids(tmp_path / "101.zip", tmp_path / "102.zip") == ["101", "102"]


@pytest.mark.parametrize(
    ("name", "complaint"), [("nobody", "there is no"), ("thesis.pdf", "expected a folder or an archive")]
)
def test_other_files_are_an_error(tmp_path: Path, name: str, complaint: str) -> None:
    (tmp_path / "thesis.pdf").touch()
    with pytest.raises(BadUsage, match=complaint):
        ids(tmp_path / name)


def test_each_id_gets_its_own_folder_with_a_safe_name() -> None:
    names = ["alice", "alice.", "Alice B.", "../x", "..", "-rf", "a/b", "a_b", "ä", "", "x" * 300, "x" * 301, "con\n"]
    folders = [find_submissions.StudentEntry(name, name, None).folder for name in names]
    assert len(set(folders)) == len(names)
    assert folders[0] == "alice"
    for folder in folders:
        assert folder == Path(folder).name
        assert folder.isascii()
        assert folder[0] not in ".-"
        assert not folder.endswith(".")
        assert len(folder) < 100


def test_no_id_leads_to_the_folder_of_another_student() -> None:
    """Otherwise, the files of one of them would be graded twice."""
    folder = find_submissions.StudentEntry("Zoë Lee", "Zoë Lee", None).folder
    assert find_submissions.StudentEntry(folder, folder, None).folder != folder


# --- the roster ------------------------------------------------------------------------------------------------------


def roster(tmp_path: Path, *lines: str) -> Path:
    """Write a roster next to the submissions of alice and bob."""
    for name in ("alice", "bob"):
        if not (tmp_path / name).exists():
            submission(tmp_path / name)
    file = tmp_path / "class.csv"
    file.write_text("\n".join(lines))
    return file


def test_a_roster_lists_the_submissions_to_grade(tmp_path: Path) -> None:
    file = roster(tmp_path, "\ufeffID,Name,Section,Path", "s1,Alice,2,alice", "", 's2,"Bob, Jr.",1,bob', "s3,Carol,1,")
    assert [(entry.id, entry.name, entry.source) for entry in find_submissions.find(inherited_course(), [], file)] == [
        ("s1", "Alice", tmp_path / "alice"),
        ("s2", "Bob, Jr.", tmp_path / "bob"),
        ("s3", "Carol", None),
    ]


def test_a_roster_without_paths_is_matched_with_submissions_by_id(tmp_path: Path) -> None:
    file = roster(tmp_path, "id,name", "alice,Alice", "zoe,Zoe", "bob,Bob")
    found = {
        entry.id: entry.source
        for entry in find_submissions.find(inherited_course(), [tmp_path / "alice", tmp_path / "bob"], file)
    }
    assert found == {"alice": tmp_path / "alice", "bob": tmp_path / "bob", "zoe": None}


@pytest.mark.parametrize(
    ("lines", "complaint"),
    [
        ([], "expected the columns id"),
        (["name,path", "Alice,alice"], "expected the columns id"),
        (["id,path", "s1,alice", "s2"], "line 3: expected 2 cells"),
        (["id,path", "s1,alice", "s2,bob,too much"], "line 3: expected 2 cells"),
        (["id,path", "s1,alice", "", "s1,bob"], "line 4: the id 's1' is there already, in line 2"),
        (["id,path", " ,alice"], "line 2: expected an id"),
        (["id,path", "s1,nowhere"], "line 2: expected a folder or an archive, but .*nowhere is not there"),
        (["id,path", "s1,class.csv"], "line 2: .* is no archive that can be unpacked"),
        (["id,path", 's1,"alice'], "cannot read the roster"),
    ],
)
def test_an_error_in_the_roster_names_the_line(tmp_path: Path, lines: list[str], complaint: str) -> None:
    with pytest.raises(BadUsage, match=complaint):
        find_submissions.find(inherited_course(), [], roster(tmp_path, *lines))


def test_a_submission_without_a_row_does_not_stop_the_others(tmp_path: Path) -> None:
    file = roster(tmp_path, "id", "alice")
    alice, bob = find_submissions.find(inherited_course(), [tmp_path / "alice", tmp_path / "bob"], file)
    assert (alice.id, alice.source, alice.refused) == ("alice", tmp_path / "alice", "")
    assert bob.id == "bob"
    assert "class.csv has no row for this submission" in bob.refused


def test_a_submission_with_a_path_in_the_roster_belongs_only_to_that_row(tmp_path: Path) -> None:
    file = roster(tmp_path, "id,path", "s1,alice", "alice,")
    found = find_submissions.find(inherited_course(), [tmp_path / "alice", tmp_path / "bob"], file)
    assert [(entry.id, entry.source) for entry in found if not entry.refused] == [
        ("alice", None),
        ("s1", tmp_path / "alice"),
    ]


@pytest.mark.parametrize(
    ("earlier", "expected"),
    [
        (["alice", "eve"], ["alice", "eve"]),
        (["alice"], ["alice", "eve"]),
        (["somebody"], ["101", "104"]),
        (["A"], ["101", "104"]),
    ],
)
def test_students_keep_the_ids_of_their_earlier_grades(tmp_path: Path, earlier: list[str], expected: list[str]) -> None:
    (tmp_path / "class.csv").write_text("id,login,section\n101,alice,A\n104,eve,A\n")
    late = submission(tmp_path / "104")
    found = find_submissions.find(inherited_course(), [late], tmp_path / "class.csv", earlier=earlier)
    assert [(entry.id, entry.source) for entry in found] == list(zip(expected, (None, late), strict=True))


def test_a_roster_of_another_class_is_an_error(tmp_path: Path) -> None:
    file = roster(tmp_path, "id", "carol")
    with pytest.raises(BadUsage, match="no row for these submissions: alice, bob"):
        find_submissions.find(inherited_course(), [tmp_path / "alice", tmp_path / "bob"], file)


@pytest.mark.parametrize("other", ["4711.zip", "Ann Lee_4711_assignsubmission_file_"])
def test_of_two_submissions_for_one_student_neither_is_graded(tmp_path: Path, other: str) -> None:
    """Otherwise, a student who names an archive `4711.zip` could replace the work of student 4711."""
    file = roster(tmp_path, "id,name", "4711,Ann Lee", "4712,Bo")
    for name in ("4711", "4712"):
        submission(tmp_path / "class" / name)
    if other.endswith(".zip"):
        (tmp_path / "class" / other).touch()
    else:
        submission(tmp_path / "class" / other)
    ann, bo = find_submissions.find(inherited_course(), [tmp_path / "class"], file)
    assert (ann.id, ann.name, ann.source) == ("4711", "Ann Lee", None)
    assert "class/4711" in ann.refused
    assert other in ann.refused
    assert (bo.source, bo.refused) == (tmp_path / "class" / "4712", "")


@pytest.mark.parametrize("own", ["4711", "Participant 4711"])
@pytest.mark.parametrize("other", ["eve 4711", "4711.0"])
def test_a_name_that_only_contains_an_id_replaces_no_work(tmp_path: Path, own: str, other: str) -> None:
    file = roster(tmp_path, "Identifier", "Participant 4711", "Participant 4712")
    for name in (own, other):
        submission(tmp_path / "class" / name)
    found = {entry.id: entry for entry in find_submissions.find(inherited_course(), [tmp_path / "class"], file)}
    assert (found["4711"].source, found["4711"].unmatched) == (None, True)
    assert "there are 2 submissions for this student" in found["4711"].refused


def test_a_student_with_the_id_of_another_as_name_keeps_the_own_row(tmp_path: Path) -> None:
    file = roster(tmp_path, "id", "101", "102")
    for name in ("Ann_101_assignsubmission_file_", "101_102_assignsubmission_file_"):
        submission(tmp_path / "class" / name)
    found = find_submissions.find(inherited_course(), [tmp_path / "class"], file)
    assert [(entry.id, entry.name, entry.refused) for entry in found] == [("101", "Ann", ""), ("102", "101", "")]


def test_a_submission_that_is_not_in_the_roster_takes_no_id_away(tmp_path: Path) -> None:
    """With another id, the points of s1 would be missing in the export."""
    file = roster(tmp_path, "id", "s1")
    submission(tmp_path / "class" / "s1")
    (tmp_path / "class" / "S1.zip").touch()
    found = find_submissions.find(inherited_course(), [tmp_path / "class"], file)
    assert [(entry.id, bool(entry.refused)) for entry in found] == [("S1.zip", True), ("s1", False)]


@pytest.mark.parametrize("source", ["class.zip", "class"])
@pytest.mark.parametrize(
    ("ann", "eve"),
    [
        ("ann_7_44444_lab1.zip", r"eve_9_55555_\ann_7_11111_x\lab.toml"),
        ("Ann_7_assignsubmission_file_/lab1.zip", r"Ann_7_assignsubmission_file_\x_9_assignsubmission_file_/roles.py"),
    ],
)
def test_a_backslash_in_a_download_does_not_change_the_owner(tmp_path: Path, source: str, ann: str, eve: str) -> None:
    with zipfile.ZipFile(tmp_path / "class.zip", "w") as archive:
        for name in (ann, eve):
            archive.writestr(name, "")
        archive.extractall(tmp_path / "class")
    entry = find_submissions.find(inherited_course(), [tmp_path / source], None)[0]
    assert (entry.id, entry.refused) == ("7", "")
    assert [item.name for item in unpacking.file_entries(tmp_path / source, entry.only)] == [ann]


def test_a_file_that_was_on_time_does_not_hide_lateness(tmp_path: Path) -> None:
    """Staff may unpack a later download into the same folder."""
    (tmp_path / "eve_102_50002_notes.txt").touch()
    (tmp_path / "eve_LATE_102_50900_lab1.zip").touch()
    assert [entry.late for entry in find_submissions.find(inherited_course(), [tmp_path], None)] == [True]


def test_a_backslash_does_not_hide_lateness(tmp_path: Path) -> None:
    (tmp_path / r"eve_103_00000_x\_LATE_103_70003_lab1.zip").touch()
    assert [entry.late for entry in find_submissions.find(inherited_course(), [tmp_path], None)] == [True]


def test_a_link_in_the_middle_of_a_path_does_not_lead_to_the_work_of_others(tmp_path: Path) -> None:
    submission(tmp_path / "elsewhere/alice/mine")
    (tmp_path / "repos").symlink_to("elsewhere")  # the staff made this one
    (tmp_path / "repos/eve").mkdir()
    (tmp_path / "repos/eve/mine").symlink_to("../alice/mine")
    rows = [f"{name},repos/{name}/mine/lab1_pbservice\n" for name in ("alice", "eve")]
    (tmp_path / "class.csv").write_text("".join(["id,path\n", *rows]))
    alice, eve = find_submissions.find(inherited_course(), [], tmp_path / "class.csv")
    assert (alice.source, alice.refused) == (tmp_path / "repos/alice/mine/lab1_pbservice", "")
    assert (eve.source, eve.refused) == (None, "mine is a symbolic link: hand in the folder itself")


def test_a_student_who_deletes_the_folder_in_the_roster_stops_nobody_else(tmp_path: Path) -> None:
    submission(tmp_path / "alice/mine")
    (tmp_path / "class.csv").write_text("id,path\nalice,alice/mine\neve,eve/mine\n")
    assert [entry.refused for entry in find_submissions.find(inherited_course(), [], tmp_path / "class.csv")] == [
        "",
        "eve/mine is not there",
    ]


def test_a_link_that_leads_nowhere_stops_nobody_else(tmp_path: Path) -> None:
    (tmp_path / "eve").symlink_to("nowhere")
    assert ids(submission(tmp_path / "alice"), tmp_path / "eve") == ["alice", "eve"]


def test_a_link_to_an_impossible_name_stops_nobody_else(tmp_path: Path) -> None:
    submission(tmp_path / "alice")
    (tmp_path / "eve").symlink_to("x" * 300)
    assert ids(tmp_path) == ids(tmp_path / "alice", tmp_path / "eve") == ["alice", "eve"]
    (tmp_path / "class.csv").write_text("id,path\nalice,alice\neve,eve/mine\n")
    assert [entry.refused for entry in find_submissions.find(inherited_course(), [], tmp_path / "class.csv")] == [
        "",
        "eve/mine is not there",
    ]


def test_staff_are_told_what_to_do_with_an_unreadable_download(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "class.zip").write_bytes(b"PK\3\4 and nothing else")
    assert ids(tmp_path / "class.zip") == ["class"]
    assert "unpack it with another program" in capsys.readouterr().out


def test_a_name_from_canvas_does_not_make_the_staff_s_link_suspicious(tmp_path: Path) -> None:
    submission(tmp_path / "real" / "alice")
    (tmp_path / "real" / "eve_7_12345_lab1.zip").touch()
    (tmp_path / "class").symlink_to("real")
    assert [
        (entry.id, entry.refused) for entry in find_submissions.find(inherited_course(), [tmp_path / "class"], None)
    ] == [
        ("7", ""),
        ("alice", ""),
    ]


def test_an_unclear_name_neither_hides_lateness_nor_replaces_another_one(tmp_path: Path) -> None:
    for name in ("eve_103_55555_LATE_103_70003", "aaa_101_55555_107_70004", "leeann_101_70001_20231234"):
        (tmp_path / f"{name}_lab1.zip").touch()
    ann, eve = find_submissions.find(inherited_course(), [tmp_path], None)
    assert ann.refused.startswith("it is not clear whose files aaa_101_55555_107_70004_lab1.zip and leeann_")
    assert (eve.late, eve.refused) == (True, "")


def test_a_plain_file_among_several_submissions_does_not_stop_the_others(tmp_path: Path) -> None:
    (tmp_path / "eve").touch()
    ann, eve = find_submissions.find(inherited_course(), [submission(tmp_path / "ann"), tmp_path / "eve"], None)
    assert not ann.refused
    assert eve.refused.startswith("expected a folder or an archive")


def test_a_repository_is_secret_unless_servers_need_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(find_submissions, "root", lambda: tmp_path / "staff" / "checkout")
    sources = [submission(tmp_path / place) for place in ("eve/labs/mine", "bob", "staff/example")]
    assert list(find_submissions.repositories(find_submissions.find(inherited_course(), sources, None))) == [
        tmp_path / "eve"
    ]


def test_one_submission_cannot_make_the_names_count_as_ids(tmp_path: Path) -> None:
    """Moodle's folders have the number and the name of a student. Two students can have the same name."""
    names = {101: "Wei Li", 102: "Wei Li", 103: "Bob Ray", 104: "Cy Dee"}
    for folder in (*(f"{name}_{number}_assignsubmission_file_" for number, name in names.items()), "Eve Adams"):
        (tmp_path / "in" / folder).mkdir(parents=True)
    rows = "".join(f"Participant {number},{name}\n" for number, name in {**names, 105: "Eve Adams"}.items())
    (tmp_path / "class.csv").write_text(f"Identifier,Full name\n{rows}")
    found = find_submissions.find(inherited_course(), [tmp_path / "in"], tmp_path / "class.csv")
    assert [entry.id for entry in found if entry.source and not entry.refused] == ["101", "102", "103", "104"]


@pytest.mark.parametrize("has_path", [True, False])
def test_a_submission_that_is_named_like_a_group_does_not_stop_the_grading(tmp_path: Path, has_path: bool) -> None:
    for name in ("ann-v2", "bob_lab", "Group A"):
        (tmp_path / "in" / name).mkdir(parents=True)
    eve = "in/Group A" if has_path else ""
    (tmp_path / "class.csv").write_text(
        f"id,group,path\n101,Group A,in/ann-v2\n102,Group A,in/bob_lab\n103,Group B,{eve}\n"
    )
    found = find_submissions.find(inherited_course(), [tmp_path / "in"], tmp_path / "class.csv")
    expected = ["101", "102", "103"] if has_path else ["101", "102"]
    assert [entry.id for entry in found if entry.source and not entry.refused] == expected
