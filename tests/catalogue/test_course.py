"""A course's own labs, points and checkpoints."""

import json
import re
import shutil

import pytest

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.discovery import graded_items
from labs.course import ENVIRONMENT_VARIABLE, inherited_course
from labs.grade.upgrade import open_journal
from labs.support.exit_status import BadUsage
from tests.commands import ROOT, lab, python

MESSAGES = "from common.wire import Request\nclass Draw(Request[int]):\n    customer: str\n"
ROLES = """
import itertools
from ticket_messages import Draw
async def machine(host):
    numbers = itertools.count()
    await host.serve({Draw: lambda request: next(numbers)})
ROLES = {"machine": machine}
"""
TEST = '''
@graded(part="{part}", points=10, within=20)
async def test_{name}(cluster):
    """Draw {name}."""
    await cluster.start("machine", "m")
    for _ in range({times}):
        await cluster.call("m", Draw("ann"))
'''
FILES = {
    "course.toml": 'labs = ["own"]\n',
    "own/manifest.toml": 'name = "tickets"\ntitle = "Tickets"\npackage = "ticketing"\nmessages = "ticket_messages.py"\n'
    'history = "unique.py"\nsuites = [{name = "draw", title = "Drawing"}]\n',
    "own/ticket_messages.py": MESSAGES,
    "own/unique.py": "def check(history):\n"
    "    assert len({call.reply for call in history.calls}) == len(history.calls), 'a ticket was sold twice'\n",
    "own/test_draw.py": 'from labs.cluster.grading import graded\nfrom ticket_messages import Draw\nSUITE = "draw"\n'
    + TEST.format(part="A", name="once", times=1)
    + TEST.format(part="A+", name="twice", times=2),
    "own/solution/ticketing/__init__.py": "",
    "own/solution/ticketing/roles.py": ROLES,
    "wrong/ticketing/__init__.py": "",
    # This solution has its own classes for the messages.
    "wrong/ticketing/roles.py": ROLES.replace("next(numbers)", "7").replace(
        "from ticket_messages import Draw", MESSAGES
    ),
    "wrong/course.toml": "never read",
    "wrong/manifest.toml": "never read",
}


@pytest.fixture
def staff(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


@pytest.fixture
def settings(staff, monkeypatch):
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(staff))
    return (staff / "course.toml").write_text


def results(staff, *words):
    done = lab("test", *words, "-n", 0, "--json", "result.json", "--out", "run", folder=staff)
    assert done.returncode in (0, 1), done.stderr
    return json.loads((staff / "result.json").read_text())


@pytest.mark.slow
def test_own_lab_passes_in_both_worlds(staff):
    found = results(staff, "--course", "own", "--world", "both", "--seeds", 2)
    assert [test["status"] for test in found["tests"]] == ["passed"] * 4


@pytest.mark.slow
def test_own_check_fails_a_run_in_both_worlds_and_its_trace_has_names(staff):
    found = results(staff, "--course", "own", "--world", "both", "--submission", "wrong")
    assert ["sold twice" in test["message"] for test in found["tests"]] == [False, False, True, True]
    assert "customer" in lab("trace", "run/draw/test_twice.sim/1/trace.jsonl", "--course", "own", folder=staff).stdout
    again = lab("recheck", "run", "--course", "own", folder=staff, status=1).stdout
    assert "draw/test_twice.process\n  a ticket was sold twice" in again
    assert "draw/test_twice.sim/1\n  a ticket was sold twice" in again
    assert "test_once" not in again
    assert "Name its lab with --course" in lab("recheck", "run", folder=staff, status=2).stderr


@pytest.mark.slow
def test_stuck_servers_are_asked_the_questions_of_their_lab(staff):
    (staff / "own/ticket_messages.py").write_text(MESSAGES + 'QUESTIONS = [Draw("nobody")]')
    (staff / "own/test_draw.py").write_text(FILES["own/test_draw.py"] + '    await cluster.until(bool, 0.1, "nothing")')
    results(staff, "--course", "own", "--world", "sim", "-k", "twice")
    assert "Draw() returned 2" in next(staff.glob("run/**/stuck.txt")).read_text()


@pytest.mark.slow
def test_own_check_judges_a_live_session(staff):
    (staff / "own/manifest.toml").write_text(FILES["own/manifest.toml"] + 'layout = "layout.py"')
    layouts = 'LAYOUTS = {"draw": lambda: Layout([Start("machine", "m")])}'
    (staff / "own/layout.py").write_text(f"from labs.live.layouts import Layout, Start\n{layouts}")
    typed = "send m Draw a\nuntil answered\ncheck\n" * 2
    done = lab("up", "draw", "--course=own", "--submission=wrong", "--out=run", folder=staff, typed=typed, status=1)
    assert re.findall("the history (passes|fails)", done.stdout) == ["passes", "fails"]


@pytest.mark.slow
def test_only_the_original_tests_are_graded(staff):
    words = "grade", "wrong", "--course", ".", "--out", "grades", "--no-sandbox", "--original"
    done = lab(*words, folder=staff, status=0)
    assert [test.title for test in open_journal(inherited_course(), staff / "grades").grades["wrong"].tests] == [
        "Draw once"
    ]
    assert "out of 100: 100 to 100, median 100" in done.stdout
    assert "which is 100%" in (staff / "grades/students/wrong.html").read_text()


@pytest.mark.slow
def test_the_original_tests_are_also_shown_out_of_100(staff):
    words = "test", "--course", "own", "--world", "sim", "--submission", "wrong", "--out", "run", "--original"
    assert "points (100 out of 100)" in lab(*words, folder=staff, status=0).stdout


@pytest.mark.slow
def test_the_printed_replay_command_finds_the_course(staff):
    done = lab("test", "--course", "own", "--world", "sim", "--submission", "wrong", "--out", "run", folder=staff)
    words = re.search(r"(?m)^replay +\S+ (.*)", done.stdout)[1].split()
    assert "sold twice" in lab(*words, "--out", "again", folder=staff).stdout


@pytest.mark.slow
def test_a_submission_borrows_the_solution_of_an_own_lab_in_both_worlds(staff, settings):
    settings('labs = ["own", "next"]')
    (staff / "next/mine/more").mkdir(parents=True)
    (staff / "next/mine/more/__init__.py").touch()
    (staff / "next/mine/more/roles.py").write_text("from ticketing.roles import ROLES")
    (staff / "next/test_more.py").write_text(FILES["own/test_draw.py"].replace('"draw"', '"more"'))
    (staff / "next/manifest.toml").write_text(
        'name = "more"\ntitle = ""\npackage = "more"\nbuilds_on = ["tickets"]\nsuites = [{name = "more", title = ""}]'
    )
    found = results(staff, "--submission", "next/mine", "--world", "both", "-k", "once")
    assert [test["status"] for test in found["tests"]] == ["passed"] * 2


@pytest.mark.parametrize(
    ("text", "word"),
    [("", "--original"), ('leave_out = ["draw::A+"]', "tickets"), ('checkpoints.week1 = ["draw::Draw once"]', "week1")],
)
@pytest.mark.slow
def test_only_the_chosen_tests_run(staff, settings, text, word):
    settings(f'labs = ["own"]\n{text}')
    assert [test["title"] for test in results(staff, word, "--world", "sim")["tests"]] == ["Draw once"]


@pytest.mark.slow
def test_new_points_need_no_new_runs_and_the_lab_may_move(staff):
    done = lab("grade", "wrong", "--course", ".", "--out", "grades", "--no-sandbox", "--workers=1", folder=staff)
    assert (
        "sold twice"
        in open_journal(inherited_course(), staff / "grades").grades["wrong"].for_student().tests[1].message
    ), done.stdout
    shutil.move(staff / "own", staff / "moved")
    (staff / "course.toml").write_text('labs = ["moved"]\npoints = {tickets = 50, "draw::test_once" = 30}')
    runs = open_journal(inherited_course(), staff / "grades").runs
    done = lab("regrade", "grades", "--points", folder=staff)
    journal = open_journal(inherited_course(), staff / "grades")
    grade = journal.grades["wrong"]
    assert (grade.before, grade.total, grade.max_points, journal.runs) == (10, 30, 50, runs), done.stderr


def test_a_total_is_shared_exactly_among_the_remaining_tests(settings):
    settings('essential = false\nleave_out = ["viewservice::A+"]\npoints.lab1 = 33.33')
    items = [
        item
        for suite in inherited_course().find_suites("lab1")
        for item in graded_items(inherited_course(), suite).values()
    ]
    grades = [
        course_tests(inherited_course()).grade(item)
        for item in items
        if not course_tests(inherited_course()).is_left_out(item)
    ]
    assert {grade.part for grade in grades} == {"A", "B", "B+"}
    assert sum(grade.points for grade in grades) == pytest.approx(33.33)
    assert not any(grade.essential for grade in grades)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ('labs = ["durabilty"]', "Did you mean 'durability'?"),
        ('labs = ["owm"]', "Did you mean 'own'?"),
        ("leaveout = []", "Did you mean 'leave_out'?"),
        ('leave_out = ["viewservice::test_frist_primary"]', "Did you mean 'viewservice::test_first_primary'?"),
        ('labs = ["lab1"]\npoints.pbservise = 3', "Did you mean 'pbservice'?"),
        ("points.lab1 = -1", ">= 0"),
        ('points = {lab1 = 50, lab2 = "20"}', "'lab2' in [points]: Expected `float`, got `str`"),
        ("points = {lab1 = 10, viewservice = 20}", "other lines give its tests 20"),
        ('leave_out = ["viewservice"]\ncheckpoints.first = ["lab1::A"]', "is left out"),
        ('checkpoints.lab1 = ["viewservice"]', "use the name 'lab1'"),
    ],
)
def test_a_mistake_in_the_course_is_explained(settings, text, error):
    settings(text)
    with pytest.raises(BadUsage, match=re.escape(error)):
        course_tests(inherited_course())


@pytest.mark.parametrize(
    ("line", "error"),
    [("skelton = 'x'", "mean 'skeleton'"), ("layout = 'x.py'", "no such file"), ("builds_on = ['lab22']", "'lab2'")],
)
def test_a_mistake_in_a_manifest_is_explained(staff, settings, line, error):
    (staff / "own/manifest.toml").write_text(FILES["own/manifest.toml"] + line)
    with pytest.raises(BadUsage, match=error):
        inherited_course()


@pytest.mark.parametrize(
    ("code", "error"), [("", "needs a function check"), ("\nchek", "unique.py, line 2: NameError")]
)
def test_a_mistake_in_the_own_check_is_explained(staff, settings, code, error):
    (staff / "own/unique.py").write_text(code)
    with pytest.raises(BadUsage, match=error):
        inherited_course().rules("ticketing")


@pytest.mark.slow
def test_plain_pytest_accepts_a_package_as_the_submission_and_reads_no_course_there(staff):
    shutil.copytree(ROOT / "examples/counter/solution/counter", staff / "wrong/counter")
    words = [ROOT / "examples/counter/test_counter.py", "--world=sim", "--seed=1", "--submission=counter", "--out=run"]
    done = python("-m", "pytest", *words, folder=staff / "wrong")
    assert "7 passed" in done.stdout, done.stderr


@pytest.mark.slow
def test_one_suite_is_not_shown_as_a_lab_out_of_100(tmp_path):
    done = lab("test", "viewservice", "--original", "--world", "sim", "--seeds", 1, "--out", tmp_path / "run", status=0)
    assert "out of 100" not in done.stdout
