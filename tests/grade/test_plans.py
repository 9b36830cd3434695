"""A command decides first, and then writes once. It does no work twice."""

import errno
import itertools
import json
import os
import random
import shutil
import sys
import tempfile
from pathlib import Path
from unittest.mock import Mock
from xml.etree import ElementTree

import msgspec
import pytest

from labs import cli
from labs.archives import unpacking
from labs.course import lab_files, read_course
from labs.grade import plan, regrade_tasks
from labs.grade.ledger import compute_grades
from labs.grade.ledger.journal import ColumnChosen
from labs.grade.output import student_page
from labs.grade.running import copy_submissions, grader
from labs.grade.upgrade import open_journal
from labs.support import jsonlines
from labs.support.exit_status import BadUsage
from tests.grade import laws
from tests.grade.classes import journal
from tests.grade.office import DUE, GOOD, OUT, WEAK, Code, column, hand_in, imported, write

FIRST = f"grade class {OUT} --roster list.csv {DUE}"
LATE = "grade late --out out --roster new.csv --handed-in '2026-03-03 10:00'"


def files(folder="out"):
    return {file: file.read_bytes() for file in Path(folder).rglob("*") if file.is_file()}


def spy(monkeypatch, owner, name):
    monkeypatch.setattr(owner, name, calls := Mock(wraps=getattr(owner, name)))
    return calls


@pytest.fixture
def term(office):
    """A graded class. In `LATE`, a team hands in again, `cem` joins it, and `dan` has left."""
    for name in ("ann", "dan", "eve"):
        write(Path("class", name), WEAK)
    write(Path("late/bob"), GOOD)
    Path("list.csv").write_text("id,team\nann,red\nbob,red\ncem,\ndan,\neve,\n")
    office.run(FIRST)
    Path("new.csv").write_text("id,team\nann,red\nbob,red\ncem,red\neve,\n")
    return office


# --- commands that do not finish -------------------------------------------------------------------------------------

STEPS = ("os.mkdir", "os.rename", "os.remove", "os.rmdir", "os.truncate", "open")


def stop_at(office, line, step, is_disk_full):
    """Run a command in a child that is killed before this change of a file. Return whether there is such a step."""
    if pid := os.fork():
        return os.waitpid(pid, 0)[1] != 0
    steps, tempfile.tempdir = itertools.count(), os.getcwd()

    def before_change(event, arguments):
        is_change = event in STEPS and (event != "open" or arguments[2] & (os.O_WRONLY | os.O_RDWR))
        if is_change and "lab-" not in str(arguments[0]) and next(steps) >= step:
            if not is_disk_full:
                os._exit(1)
            if event in ("open", "os.mkdir"):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    sys.addaudithook(before_change)
    try:
        office.run(line)
    finally:
        os._exit(next(steps) > step)


def outcome():
    grades = {name: grade.grade for name, grade in laws.seen().items()}
    return (
        grades,
        column("note"),
        files("out/submissions"),
        sorted(files("out/hand-ins")),
        sorted(files("out/feedback")),
    )


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
@pytest.mark.parametrize(
    ("earlier", "line"),
    [("", LATE), (LATE, "regrade out --student ann --choose 1"), ("", "regrade out --team red --add 1 --reason x")],
    ids=["late work", "choice", "correction"],
)
def test_a_command_that_is_killed_or_fills_the_disk_can_be_repeated(term, earlier, line):
    if earlier:
        term.run(earlier)
    shutil.copytree("out", "start")
    term.run(line)
    expected = outcome()
    rng, step, stops = random.Random(1), 0, 0
    while True:
        shutil.rmtree("out")
        shutil.copytree("start", "out")
        if not stop_at(term, line, step, is_disk_full=rng.random() < 0.3):
            break
        term.run(line)
        assert outcome() == expected, f"after step {step}"
        step, stops = step + rng.randint(1, 5 + step // 5), stops + 1
    assert stops > 5


def test_half_a_line_has_none_of_the_facts_of_a_command(term, monkeypatch):
    before = open_journal(read_course(""), Path("out")).grades
    monkeypatch.setattr(plan, "_run_and_publish", lambda *_: 0)
    term.run(LATE)
    os.truncate("out/journal.jsonl", os.path.getsize("out/journal.jsonl") - 10)
    assert open_journal(read_course(""), Path("out")).grades == before


def test_a_command_that_stops_among_the_pages_has_not_used_up_its_roster(term, monkeypatch):
    with monkeypatch.context() as full:
        full.setattr(student_page, "page", Mock(side_effect=OSError(errno.ENOSPC, "")))
        with pytest.raises(BadUsage, match="the disk is full"):
            term.run(LATE)
    term.run(LATE)
    assert [row[-1] for row in imported()] == ["9", "9", "9", "6"]


# --- refusals and dry runs -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("line", [f"{LATE} --late-days x", f"{LATE} --column y", "regrade out --student x --choose 1"])
def test_a_refused_command_changes_no_file(term, line):
    before = files()
    with pytest.raises(BadUsage):
        term.run(line)
    assert files() == before


def test_a_refused_first_command_leaves_no_folder(office, monkeypatch):
    monkeypatch.setattr(grader.Grader, "_why_one_by_one", Mock(side_effect=BadUsage("no sandbox")))
    with pytest.raises(BadUsage, match="no sandbox"):
        hand_in(office, "class/ann", GOOD)
    assert not Path("out").exists()


@pytest.mark.parametrize("line", [LATE, "regrade out --due none", "regrade out --student cem --accept zero"])
def test_a_dry_run_changes_no_file(term, line):
    before = files()
    term.run(f"{line} --dry-run")
    assert files() == before


def while_planning(monkeypatch, action):
    monkeypatch.setattr(plan, "_print", lambda _: action())


def test_a_plan_is_not_committed_after_another_command(term, monkeypatch):
    while_planning(monkeypatch, lambda: jsonlines.append(Path("out/journal.jsonl"), ColumnChosen("x", 0.0)))
    with pytest.raises(BadUsage, match="another command has changed out"):
        term.run(LATE)
    assert journal(Path("out"))[-1]["event"] == "column"


def test_work_that_changes_after_it_was_examined_is_not_graded(term, monkeypatch):
    """Each item is done twice, as after a batch has failed."""
    monkeypatch.setattr(
        copy_submissions, "map_with_limits", lambda work, items: [(work(each), work(each))[1] for each in items]
    )
    write(Path("late/cem"), GOOD)
    Path("new.csv").write_text("id,team\nann,red\nbob,red\ncem,\n")
    before = files()
    while_planning(monkeypatch, lambda: write(Path("late/cem"), Code([1], 4, False)))
    with pytest.raises(BadUsage, match="the work of cem has changed while it was read"):
        term.run(LATE)
    assert files() == before


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--student ann --add 1 --reason x --best", "--add does not go with --best"),
        ("--student ann --extension 1 --best", "--extension does not go with --best"),
        ("--points --team red -k x", "--points does not go with --team and -k"),
        ("--corrections list.csv --student ann", "--corrections does not go with --student"),
        ("--due none -n 3 --cluster x", "--due does not go with -n and --cluster"),
        ("--hand-ins --due none", "--hand-ins does not go with --due"),
        ("--student ann --add 1 --reason x --tests class", "hidden tests are added for the whole class"),
    ],
)
def test_an_option_that_does_not_apply_to_the_task_is_refused(term, options, message):
    with pytest.raises(BadUsage, match=message):
        term.run(f"regrade out {options}")


def test_each_option_of_regrade_has_a_task():
    for_all_tasks = {
        "course",
        "out",
        "dry_run",
        "tests",
        "at_once",
        "workers",
        "seconds",
        "limits",
        "sandbox",
        "cluster",
    }
    options = {each.name for each in cli.lab.commands["regrade"].params if each.expose_value} - for_all_tasks
    for name in options:
        assert getattr(regrade_tasks.parse({name: "1"}), name) == "1"


# --- work that is not repeated ---------------------------------------------------------------------------------------


def test_only_changed_work_is_unpacked_again(term, monkeypatch):
    unpacked = spy(monkeypatch, copy_submissions, "_unpack")
    term.run(FIRST)
    assert not unpacked.called
    file = Path("class/dan/lab1_pbservice/roles.py")
    stamp = file.stat().st_mtime_ns
    file.write_text(file.read_text().replace("[0]", "[1]"))  # the same size, and the same time
    os.utime(file, ns=(stamp, stamp))
    Path("class/eve/lab1_pbservice/roles.py").chmod(0o755)
    term.run(f"{FIRST} --handed-in 2026-03-01")
    assert ([call.args[1].id for call in unpacked.call_args_list], column()[3]) == (["dan", "eve"], "7")


@pytest.mark.parametrize("damage", [b"", b"[1]", b'{"other": {}}'])
def test_a_damaged_cache_and_deleted_files_are_replaced(term, damage):
    before = files("out/submissions")
    shutil.rmtree("out/submissions/dan")
    term.run(FIRST)
    Path("out/.findings.json").write_bytes(damage)
    shutil.rmtree("out/submissions/ann")
    term.run(FIRST)
    assert files("out/submissions") == before


def test_work_is_examined_on_the_file_system_that_will_store_it(office, monkeypatch, tmp_path):
    """Otherwise the copy could have another digest. A killed command may leave this scratch folder behind."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    Path("out/.lab-grade-killed").mkdir(parents=True)
    unpacked = spy(monkeypatch, copy_submissions, "_unpack")
    hand_in(office, "class/ann", GOOD)
    assert unpacked.call_args_list[0].args[2].parents[2].stat().st_dev == Path("out").stat().st_dev


def test_without_a_repository_no_code_is_parsed(office, monkeypatch):
    parsed = spy(monkeypatch, lab_files, "parse")
    hand_in(office, "class/ann", GOOD)
    assert not parsed.called


def test_a_correction_computes_each_other_grade_once_and_writes_only_its_page(term, monkeypatch):
    computed, drawn = spy(monkeypatch, compute_grades, "_compute"), spy(monkeypatch, student_page, "page")
    term.run("regrade out --student dan --add 1 --reason x")
    with_results = [call.args[1].work.id for call in computed.call_args_list if call.args[1].results]
    assert with_results.count("eve") == 1
    assert [call.args[0].id for call in drawn.call_args_list] == ["dan"]
    assert json.loads(Path("out/gradescope/dan.json").read_text())["score"] == 7


def test_the_archive_of_pages_is_written_only_if_it_would_change(office, monkeypatch):
    hand_in(office, "class/Ann Lee_7_assignsubmission_file", WEAK)
    archive = Path("out/feedback.zip")
    first = archive.read_bytes()
    archive.write_bytes(b"damaged")
    office.run("grade --out out")
    assert archive.read_bytes() == first
    office.run("regrade out --student 7 --add 1 --reason x")
    assert b"7 of 10 points" in unpacking.read_file(archive, next(unpacking.file_entries(archive)).name)


def test_the_files_of_the_class_are_well_formed(office):
    name = "a\"<&>'b"
    hand_in(office, f"class/{name}", Code([0], 3, False), status=3)
    hand_in(office, "class/bob", GOOD, status=3)
    content = Path("out/results.json").read_bytes()
    assert content == msgspec.json.format(content, indent=2) + b"\n"
    suite = ElementTree.parse("out/junit.xml").getroot()[0]
    assert [suite.get(key) for key in ("name", "tests", "failures", "skipped")] == [name, "4", "1", "1"]
    assert [[why.tag for why in case] for case in suite] == [["failure"], [], [], ["skipped"]]
    assert 'title="a&#34;&lt;&amp;&gt;&#39;b: test_first_primary: failed">✗' in Path("out/index.html").read_text()


# --- formats ---------------------------------------------------------------------------------------------------------


def test_a_journal_of_format_2_is_upgraded_once(term):
    before, events = laws.seen(), journal(Path("out"))
    assert (events[0]["event"], events[0]["number"]) == ("format", 3)
    events[0]["number"] = 2
    for work in (work for event in events for work in event.get("works", ())):
        work["platform"] = None  # as if it were copied from format 1
    jsonlines.write(Path("out/journal.jsonl"), events)
    for _ in range(2):
        term.run("grade --out out")
    assert [event["number"] for event in journal(Path("out")) if event["event"] == "format"] == [2, 3]
    assert all("earlier release" in grade.questions[0] for name, grade in laws.seen().items() if before[name].digest)


def test_a_journal_of_a_newer_format_is_refused(term):
    for event in ({"event": "format", "number": 4}, {"event": "unknown"}):
        jsonlines.append(Path("out/journal.jsonl"), event)
    with pytest.raises(BadUsage, match="from a newer release"):
        term.run("grade --out out")
