"""Programs written for a release keep working, and its stored data keeps opening.

`record.py` describes the files. The folder `grading` is tested in `tests/grade/test_regrade.py`.
"""

import json
import re
import shutil
import subprocess
import sys

import msgspec
import pytest

from labs.archives import unpacking
from labs.course import read_course
from labs.grade.ledger.export_history import CellComparison, CellHistory, ExportedGrade
from labs.grade.upgrade import open_journal
from labs.handout import handout
from labs.scoring.results import read_attempts
from labs.starter import update
from labs.traces import events
from tests.commands import ROOT, lab, lab_of
from tests.grade.classes import results
from tests.releases.names import accepts, problem
from tests.releases.record import (
    CHECK,
    FAILING_TESTS,
    HERE,
    ONE_TEST,
    RELEASES,
    SINCE_0_5,
    SINCE_0_6,
    SINCE_0_7,
    SINCE_0_8,
    SWEEP,
    WITH_NAMES,
    deferred_traces,
    record_of_failures,
    run_on_data,
    unpack,
)
from tests.update.repositories import append, commit, sh

CONTRADICTED = {
    "common.wire:Methods(requests)": "common.wire:Methods(handlers)",
    "labs.faults:Faults(request_lost=, reply_lost=, duplicate=, reorder=, delay=, silent=)": (
        "labs.faults:Faults(request_lost=, reply_lost=, duplicate=, reorder=, delay=, *, silent=)"
    ),
}
"""Two signatures of d1997bd79 that were released differently in 36feb87c8, and what holds instead."""
EDITIONS_OF_RELEASES = [("c6dd3a33b", "mit2015"), *((release, "eecs491") for release in SINCE_0_5)]
"""Both editions have the same formats, and each case takes seconds. So only one release is tested with both."""
STALE_ANSWER = 'gave "1234", expected "1234(3)"'
"""What the solution `programs/wrong` answers in the recorded program."""


@pytest.fixture(params=RELEASES)
def files(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture(params=SINCE_0_5)
def newer_files(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture(params=SINCE_0_6)
def files_since_0_6(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture(params=SINCE_0_7)
def files_since_0_7(request, tmp_path):
    return unpack(request.param, tmp_path)


@pytest.fixture(params=SINCE_0_8)
def files_since_0_8(request, tmp_path):
    return unpack(request.param, tmp_path)


def with_real_paths(file, files):
    """Return the text of a recorded file, as if this checkout had written it into the folder `files`."""
    return file.read_text().replace('"/course/', f'"{files}/').replace('"/release', f'"{ROOT}')


def output(*words):
    done = lab(*words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("release", WITH_NAMES)
def test_names_and_flags_keep_working(release):
    lines = (HERE / release / "names.txt").read_text().splitlines()
    problems = [found for line in lines if (found := problem(CONTRADICTED.get(line, line)))]
    assert lines
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize(
    "line", ["lab gone", "lab test --gone", "labs.gone:x", "labs.faults:x", "labs.grading:token(x)"]
)
def test_a_broken_promise_is_noticed(line):
    assert problem(line)


@pytest.mark.parametrize(
    ("old", "now", "fits"),
    [
        ("a b", "a b= c=", True),
        ("a * b= c=", "a c= b=", True),
        ("*names", "*servers c=", True),
        ("a b=", "a c= b=", False),
        ("a b=", "a b", False),
        ("a b", "a * b", False),
        ("a", "a * b", False),
        ("a *more", "a", False),
        ("a **more", "a", False),
    ],
)
def test_new_parameters_must_fit_old_calls(old, now, fits):
    assert accepts(now.split(), old.split()) == fits


@pytest.mark.slow
def test_the_given_files_load(files):
    packages = [file.parent.name for file in files.glob("given/*/roles.py")]
    assert len(packages) >= 4
    program = f"""
import os, sys, common.main
for package in {packages}:
    assert common.main.prepare(package)
    assert sys.modules[package].__file__.startswith(os.getcwd())
"""
    subprocess.run([sys.executable, "-c", program], cwd=files / "given", check=True)


@pytest.mark.slow
def test_a_test_with_old_names_runs_on_an_old_solution(tmp_path):
    solution = unpack("d1997bd79", tmp_path) / "grading/submissions/solved"
    (tmp_path / "test_viewservice_staff.py").write_text('''
from labs.faults import NONE
from labs.grading import graded
from labs.live.acting import Player, until_view

SUITE = "viewservice"

@graded(part="A", points=1, within=30)
async def test_staff(cluster):
    """The first server becomes the primary."""
    await cluster.start("viewserver", "vs")
    cluster.tap("vs", NONE)
    player = Player(cluster, "pb-1")
    await until_view(cluster, "pb-1", "")
    player.abandon()
''')
    options = ("--world", "sim", "--seed", 1, "--submission", solution, "--out", tmp_path / "out")
    assert "The first server becomes the primary" in output("test", tmp_path / "test_viewservice_staff.py", *options)


@pytest.mark.command("trace", "recheck")
@pytest.mark.sampled
def test_a_run_opens(files):
    (trace,) = files.glob("run/*/*/trace.jsonl")
    assert "Ping" in output("trace", trace)
    assert "linearizable" in output("recheck", files / "run")
    output("show", files / "run", "--no-open")
    (page,) = files.glob("run/*.html")
    assert "Single primary" in page.read_text()


@pytest.mark.slow
def test_a_shrunk_run_replays(files):
    """The reference solution passes every schedule, even if the test has changed since."""
    assert "It passes. When it was saved, it failed" in output("replay", files / "shrunk.json")


@pytest.mark.parametrize("name", ["lab2", "lab3"])
@pytest.mark.parametrize("release", [each for each in RELEASES if each != "d1997bd79"])  # it had no --data
@pytest.mark.slow
def test_a_data_folder_keeps_its_values(release, name, tmp_path):
    run_on_data(sys.executable, unpack(release, tmp_path) / "data" / name, CHECK)


def points(grading):
    return {student: grade["points"] for student, grade in results(grading).items()}


@pytest.mark.slow
def test_what_0_9_has_exported_stays_final_and_its_question_stays_open(tmp_path):
    """It held back the refused work of 105, and the missing work of 106, which Canvas shows as handed in."""
    canvas = unpack("f495d74d4", tmp_path) / "canvas"
    before = points(canvas)
    said = lab("grade", "--out", canvas, status=3).stdout
    assert points(canvas) == before | {"105": None, "106": None}
    assert (before["101"], before["102"], before["103"]) == (5, 5, 0)
    assert re.findall(r"Please decide: (\d+)", said) == ["102", "105", "106"]
    assert not (canvas / "import.csv").exists()
    output("regrade", canvas, "--student", 102, "--student", 105, "--student", 106, "--accept", "grade")
    assert points(canvas) == before


@pytest.mark.slow
def test_late_work_keeps_its_hand_ins_and_dates(newer_files):
    """The test gives 2 points, and each day late costs a tenth of them."""
    late = newer_files / "late"
    assert points(late) == {"chosen": 2, "extended": 1.8, "late": 1.6}
    hand_ins = output("regrade", late, "--hand-ins")
    assert hand_ins.count("2026-03-02 12:00") == hand_ins.count("2026-03-04 09:30") == 3
    output("regrade", late, "--late-penalty", "25%")
    assert points(late) == {"chosen": 2, "extended": 1.5, "late": 1}
    output("regrade", late, "--student", "chosen", "--choose", 2)
    assert points(late) == {"chosen": 1, "extended": 1.5, "late": 1}


@pytest.mark.parametrize(("newer_files", "edition"), EDITIONS_OF_RELEASES, indirect=["newer_files"])
@pytest.mark.slow
def test_the_grading_folder_of_an_edition_can_be_regraded(newer_files, edition):
    """The folder knows its edition by a path in the release's checkout, which is gone."""
    grading = newer_files / "editions" / edition / "grading"
    (old,) = results(grading)["solved"]["tests"]
    output("regrade", grading, "--workers", 1)
    (new,) = results(grading)["solved"]["tests"]
    assert (new["id"], new["status"], new["before"]) == (old["id"], "passed", old["points"])


@pytest.mark.slow
def test_the_grading_folder_of_an_edition_keeps_its_points_until_it_is_regraded(tmp_path):
    """In 0.5.0, its suites had no whole numbers of points, so each test has another share today."""
    grading = unpack("c6dd3a33b", tmp_path) / "editions/eecs491/grading"
    before = points(grading)["solved"]
    shutil.copytree(grading / "submissions/solved", tmp_path / "more/late")
    output("grade", tmp_path / "more", "--out", grading, "--edition", "eecs491", "--workers", 1)
    assert points(grading) == {"solved": before, "late": before}
    output("regrade", grading, "--points", "--edition", "eecs491")
    assert points(grading)["solved"] == points(grading)["late"] != before


@pytest.mark.parametrize(("newer_files", "edition"), EDITIONS_OF_RELEASES, indirect=["newer_files"])
@pytest.mark.slow
def test_the_handout_of_an_edition_can_be_updated(newer_files, edition):
    """The student has begun lab 3, so the release's skeleton stays, and must still start."""
    old, new = newer_files / "editions" / edition / "handout", newer_files / "today"
    course = read_course(str(old / "course.toml"))
    assert course.settings.edition == edition
    roles = old / "mine/lab3_shardkv/roles.py"
    begun = roles.read_text() + "# begun\n"
    roles.write_text(begun)
    handout(course, new)
    update.apply(new, old)
    assert roles.read_text() == begun
    assert update.version_of(old) == update.version_of(new)
    done = lab_of(old, "test", "shardmaster::test_basic", "--world", "sim", "--seed", 1)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "not implemented" in done.stdout
    assert "stages > " in done.stdout
    assert "## Stage 1: " in roles.with_name("README.md").read_text()


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.slow
def test_a_failed_run_of_a_sweep_opens(newer_files, world):
    run = newer_files / "episodes" / world
    assert re.search("the episode begins|The test's plan: ", output("trace", min(run.rglob("trace.jsonl"))))
    assert "lost write" in lab("recheck", run, status=1).stdout
    output("show", run, "--no-open")
    (page,) = run.glob("*.html")
    assert "is held back while the primary is replaced" in page.read_text()


@pytest.mark.slow
def test_a_shrunk_run_replays_its_episode(newer_files):
    shrunk = newer_files / "episodes/shrunk.json"
    assert "It passes. When it was saved, it failed" in output("replay", shrunk)
    failed = lab("replay", shrunk, "--submission", newer_files / "episodes/wrong", status=1)
    assert "the reply to the Forward from pb-1 to pb-2 is held back" in " ".join(failed.stdout.split())


@pytest.mark.slow
def test_the_name_of_an_episode_keeps_its_meaning(newer_files):
    episode = json.loads((newer_files / "episodes/shrunk.json").read_text())["episode"]
    options = ("--world", "sim", "--seed", 1, "--submission", "episodes/wrong", "--out", "again")
    assert "lost write" in lab("test", SWEEP, "--episode", episode, *options, folder=newer_files, status=1).stdout


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.parametrize("release", SINCE_0_6)
def test_a_failed_run_keeps_its_finding(release, world, tmp_path):
    run = unpack(release, tmp_path) / "episodes" / world
    finding = read_attempts(run / "attempts.jsonl")[0].failure.finding
    _, last = events.header_and_last_event(min(run.rglob("trace.jsonl")))
    verdict = msgspec.convert(last.body, events.RunVerdict)
    assert finding.symptom == verdict.symptom == "wrong"
    assert finding.subject == verdict.subject != events.Subject()
    assert finding.proof
    # Since 0.7.0, a verdict also names the safety rule of its suite. Since 0.8.0, its rules have their own field.
    if verdict.rules:
        assert verdict.catches == finding.episode.catches
        saved_order = (3, 8, 9, 1) if release == "26b0977f3" else (1, 3, 8, 9)
        assert [line.split(":")[0] for line in verdict.rules] == [f"Rule B{number}" for number in saved_order]
    else:
        assert verdict.catches.replace("B1, ", "") == str(finding.episode)


@pytest.mark.slow
def test_a_simulated_run_of_go_opens(files_since_0_6):
    run = files_since_0_6 / "go/run"
    assert "late to the Lock at src/viewservice/tricks.go" in output("trace", min(run.rglob("trace.jsonl")))
    output("show", run, "--no-open")
    assert "the counter gave 5, expected 6" in (run / "report.html").read_text()


@pytest.mark.needs("go")
@pytest.mark.slow
def test_a_shrunk_run_of_go_replays_its_late_lock(files_since_0_6):
    shrunk = files_since_0_6 / "go/shrunk.json"
    shrunk.write_text(with_real_paths(shrunk, files_since_0_6))
    failed = lab("replay", shrunk, "--submission", files_since_0_6 / "go/wrong", status=1)
    assert "the counter gave 5, expected 6" in failed.stdout


@pytest.mark.slow
def test_the_times_of_hand_ins_keep_their_sources(files_since_0_6):
    times = files_since_0_6 / "times"
    hand_ins = lab("regrade", times, "--hand-ins").stdout
    assert "2026-03-03 08:15 (from the roster)" in hand_ins
    assert "2026-03-04 09:30 (from Blackboard)" in hand_ins
    assert "2026-03-05 10:00 (named by staff)" in hand_ins
    assert "its last commit is from 2026-03-03 17:45" in hand_ins
    output("regrade", times, "--student", 104, "--handed-in", "2026-03-03 17:45")
    assert points(times) == {"101": 1.8, "102": 1.6, "103": 1.4, "104": 1.8}


@pytest.mark.slow
def test_the_parameters_of_a_manifest_reach_its_tests(files_since_0_6):
    options = ("--course", "course.toml", "--world", "sim", "--seed", 1, "--out", "run")
    lab("test", "tickets", *options, folder=files_since_0_6 / "author", status=0)
    tests = {
        attempt.test.partition("::")[2] for attempt in read_attempts(files_since_0_6 / "author/run/attempts.jsonl")
    }
    assert "test_parameters" in tests
    assert "test_speed" not in tests


@pytest.mark.slow
def test_passages_give_the_same_assignment(files_since_0_6):
    def pages(folder):
        return {page.name: re.sub(r"\S*/lab ", "lab ", page.read_text()) for page in folder.rglob("*.md")}

    lab("new", "tickets", "today", "--course", "author/course.toml", folder=files_since_0_6, status=0)
    old = pages(files_since_0_6 / "author/given")
    assert "5 customers come." in old["README.md"]
    assert "SPEED.md" not in old
    assert pages(files_since_0_6 / "today") == old


@pytest.mark.slow
def test_a_manifest_keeps_its_stages_and_rules(files_since_0_7):
    tickets = files_since_0_7 / "staged/tickets"
    listed = output("test", "--course", tickets, "--list")
    assert re.search(r"stage1 \(Retries\).*same ticket.*stage2 \(The rest\).*numbered", listed, re.DOTALL)
    (suite,) = read_course(str(tickets)).find_suites("tickets")
    assert (suite.safety, suite.liveness) == (("A1",), ("A2",))


def test_a_packed_archive_keeps_the_hash_that_the_student_saw(files_since_0_7):
    packed = files_since_0_7 / "packed"
    unpacking.unpack_submission(read_course(""), packed / "lab1.zip", packed / "unpacked")
    assert unpacking.fingerprint(packed / "unpacked") == (packed / "hash.txt").read_text()


@pytest.mark.parametrize("run", ["episodes/sim", "episodes/process", "go/run"])
def test_a_trace_keeps_the_data_of_its_events(files_since_0_7, run):
    trace = min((files_since_0_7 / run).rglob("trace.jsonl"))
    stored = [json.loads(line) for line in trace.read_bytes().splitlines()[1:]]
    assert any("data" in line for line in stored)
    for line, event in zip(stored, events.read(trace)[1], strict=True):
        assert event.subkind == line.get("subkind", "")
        assert json.loads(msgspec.json.encode(event.data)).items() >= line.get("data", {}).items()


def test_a_journal_keeps_its_exports_and_the_decisions_of_staff(files_since_0_7):
    assert open_journal(read_course(""), files_since_0_7 / "exports").cells == {
        "101": CellHistory(exports=(ExportedGrade(points=2, max_points=2, number=10),)),
        "102": CellHistory(decided=CellComparison("Grade", listed=7, computed=10), keeps=True),
    }


@pytest.mark.slow
def test_the_steps_of_programs_keep_their_names_and_parameters(files_since_0_8):
    programs = json.loads((files_since_0_8 / "programs/names.json").read_text())
    assert len(programs) == 6
    for suite, program in programs.items():
        run = files_since_0_8 / "played" / suite
        output("test", suite, "--episode", program, "--world", "sim", "--seed", 1, "-n", 0, "--out", run)
        (attempt,) = read_attempts(run / "attempts.jsonl")
        assert (attempt.test.partition("::")[2], attempt.status) == ("test_generated", "passed")


@pytest.mark.slow
def test_a_program_keeps_its_meaning_by_name_and_in_a_shrunk_run(files_since_0_8):
    shrunk, wrong = files_since_0_8 / "programs/shrunk.json", ("--submission", files_since_0_8 / "programs/wrong")
    options = ("--episode", json.loads(shrunk.read_text())["episode"], "--world", "sim", "--seed", 1, "--out", "again")
    for words in (("test", "pbservice", *options), ("replay", shrunk)):
        failure = " ".join(lab(*words, *wrong, folder=files_since_0_8, status=1).stdout.split())
        assert "1. Cut the links from the primary (pb-1) to vs." in failure
        assert STALE_ANSWER in failure
    assert "It passes. When it was saved, it failed" in output("replay", shrunk)


@pytest.mark.slow
def test_a_deferred_trace_is_recorded_unless_the_code_has_changed(files_since_0_8):
    """A trace is recorded only if the run repeats exactly, which a new release does not promise.

    So the three values that recognise the run come from today's run of the same tests.
    """
    (old,) = deferred_traces(files_since_0_8 / "deferred")
    saved = json.loads(with_real_paths(old, files_since_0_8))
    old.write_text(json.dumps(saved | {"code": "other code"}))
    refusal = lab("trace", old.parent, status=2).stderr
    assert "the code has changed" in refusal
    assert "test pbservice -k test_pings_that_hang --world sim --seed 1 --submission programs/wrong" in refusal

    options = ("--submission", "programs/wrong", "--world", "sim", "--out", "today")
    lab("test", *FAILING_TESTS, *options, folder=files_since_0_8, status=1)
    (new,) = files_since_0_8.glob(f"today/**/{old.parents[1].name}/*/deferred.json")
    today = json.loads(new.read_text())
    old.write_text(json.dumps(saved | {key: today[key] for key in ("code", "signature", "steps")}))
    assert "pb-1, which is no longer primary" in output("trace", old.parent)


@pytest.mark.slow
def test_an_open_failure_is_repeated_after_an_update(files_since_0_8):
    """Without the record, the test would draw its own programs, with seeds up to 20."""
    student = files_since_0_8 / "term/handout"
    (record,) = student.glob("runs/.verdicts/*.json")
    text = with_real_paths(record, files_since_0_8)
    record.unlink()
    record_of_failures(student).write_text(text)
    output("handout", files_since_0_8 / "today", "--course", files_since_0_8 / "term/course.toml")
    update.apply(files_since_0_8 / "today", student)

    test = ("test", "pbservice::test_generated", "--world", "sim")
    failure = " ".join(lab_of(student, *test).stdout.split())
    assert STALE_ANSWER in failure
    assert "--seed 184 --episode start:2/fault:cut:primary:vs:all/next_view/" in failure
    shutil.copytree(files_since_0_8 / "grading/submissions/solved", student / "mine", dirs_exist_ok=True)
    assert "1 fixed" in lab_of(student, *test, "--seed", 184).stdout


@pytest.mark.slow
def test_a_handout_keeps_its_saved_options(files_since_0_8):
    """The status is 3 because `mine` has a student's work."""
    term = files_since_0_8 / "term"
    done = lab("handout", "handout", folder=term, status=3)
    options = "--course course.toml --language python --reference lab2 --compiled --github --lab lab1 --seconds 600"
    assert f"keeps these options: {options}" in done.stdout
    assert "--lab lab1 --reference lab2 --seconds 600" in (term / "handout/.github/workflows/classroom.yml").read_text()
    assert (term / "handout/lab2_kvpaxos/paxos/paxos.pyc").is_file()
    assert "lab1::B12" in (term / "handout/course.toml").read_text()


@pytest.mark.slow
def test_an_archive_is_graded_only_with_the_choices_of_its_handout(files_since_0_8):
    term = files_since_0_8 / "term"
    held = lab("grade", "lab1.zip", "--out", "grades", *ONE_TEST, "--workers", 1, folder=term, status=3)
    assert results(term / "grades")["lab1"]["outcome"] == "held"
    assert "viewservice::test_first_primary: 7 in the handout" in held.stdout
    assert "lab1::B12: set in the handout" in held.stdout
    lab("regrade", "grades", "--course", "course.toml", "--workers", 1, folder=term, status=0)
    assert points(term / "grades") == {"lab1": 7}


def test_the_recorded_files_have_no_paths_of_a_machine(files_since_0_6):
    for file in files_since_0_6.rglob("*"):
        if file.is_file():
            assert not re.findall(rb"/(?:tmp/tmp|home/|root/|opt/|Users/)\S*", file.read_bytes()), file


@pytest.mark.parametrize("newer_files", ["0950a89cd"], indirect=True)
@pytest.mark.slow
def test_a_handout_under_git_reaches_this_release_both_ways(newer_files):
    course = newer_files / "editions/eecs491/handout"
    commit(course)
    for name in ("pulls", "updates"):
        sh(newer_files, f"git clone -q {course} {name}")
        append(newer_files / name / "mine/lab2_kvpaxos/paxos/paxos.py", "# begun\n")
        commit(newer_files / name)
    assert "--edition eecs491 --reference lab2" in lab("handout", course, "--reference", "lab2", status=0).stdout
    commit(course)
    sh(newer_files / "pulls", "git tag before && git pull --no-rebase")
    sh(newer_files / "updates", "git tag before")
    update.apply(course, newer_files / "updates")
    for name in ("pulls", "updates"):
        assert update.version_of(newer_files / name) == update.version_of(course)
        assert not sh(newer_files / name, "git diff before -- 'mine/*.py'")
