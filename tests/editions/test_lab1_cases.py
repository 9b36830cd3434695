"""The tests of lab 1 say only what they have established, and ask only what a course's rules demand."""

from functools import partial

import pytest

from labs.catalogue.selection import select
from labs.course import ENVIRONMENT_VARIABLE, editions, inherited_course, mistakes, read_course
from labs.course.freedoms import Freedom, load_all, merged, write_solution
from labs.course.mistakes import Edit
from labs.mistakes.trial import trial_of
from labs.runner.options import TestOptions as Options
from tests.commands import lab

pytestmark = pytest.mark.slow


COURSE = inherited_course()
ROWS = {each.name: each for each in load_all(COURSE)["lab1"]}
BLOCKING_PRIMARY = ROWS["Pings wait for a call to the backup, which ends after a second"]
IGNORED_RESTART = ROWS["the view service ignores the restart of a lone primary"]


def output(folder, rows, *arguments, status):
    """Run `lab test` on the reference with these changes, and return its output as one line."""
    write_solution(merged(rows), COURSE, COURSE.known["lab1"], folder / "solution")
    options = "--submission", folder / "solution", "--out", folder / "run", "--world", "sim", "--seed", 1
    return " ".join(lab("test", *arguments, *options, status=status).stdout.split())


@pytest.mark.parametrize("edition", ["mit2015", "eecs491"])
def test_a_clerk_without_a_timeout_may_know_the_old_primary(tmp_path, edition):
    rows = [
        ROWS["the clerk asks for the view when it is made"],
        ROWS["the clerk waits for the primary without a timeout"],
    ]
    tests = "pings_that_hang or primary_that_slept or ping_confirms_no_get or old_primary"
    output(tmp_path, rows, "pbservice", "-k", tests, "--edition", edition, status=0)


def test_without_b12_the_next_primary_may_answer_for_one_that_waits(tmp_path):
    output(tmp_path, [BLOCKING_PRIMARY], "pbservice::test_silent_backup", "--edition", "eecs491", status=0)


def test_with_b12_the_failure_names_the_server_that_answered(tmp_path):
    said = output(tmp_path, [BLOCKING_PRIMARY], "pbservice::test_silent_backup", status=1)
    assert 'pb-2 answered Put("alone", "1")' in said
    assert "both servers could reach the view service" in said
    assert "pb-1, the primary, answered" not in said


def test_without_b12_a_replaced_primary_must_not_take_a_timeout_for_a_confirmation(tmp_path):
    edits = (
        Edit("pbservice/server.py", "reply = None", "return True"),
        Edit("pbservice/clerk.py", "OPERATION_TIMEOUT: Final = 0.8", "OPERATION_TIMEOUT: Final = 60.0"),
        Edit("pbservice/server.py", "PEER_TIMEOUT: Final = 1.0", "PEER_TIMEOUT: Final = 2.0"),
        Edit(
            "pbservice/server.py",
            "if view.backup and not await self.forward(batch):",
            "if view.backup and batch and not await self.forward(batch):",
        ),
    )
    rows = [BLOCKING_PRIMARY, Freedom("gives up", "", edits)]
    said = output(tmp_path, rows, "pbservice::test_silent_backup", "--edition", "eecs491", status=1)
    assert "pb-1 answered that Put while it could not reach the other server" in said


def test_the_failure_shows_that_the_view_service_has_ignored_a_restart(tmp_path):
    said = output(tmp_path, [IGNORED_RESTART], "pbservice::test_lone_primary_restarts", status=1)
    assert "The view is still View(" in said


def test_in_2015_no_sweep_restarts_the_first_primary_while_it_is_alone(tmp_path):
    episode = "--episode", "pb-2:vs:Ping:request:1:held:the_primary_restarts"
    sweep = "pbservice::test_sweep_of_a_new_backup"
    output(tmp_path / "ours", [IGNORED_RESTART], sweep, *episode, status=1)
    output(tmp_path / "2015", [IGNORED_RESTART], sweep, *episode, "--edition", "mit2015", status=0)


def test_without_b12_two_servers_may_wait_for_each_other_in_a_sweep(tmp_path):
    rows = [ROWS["a server holds its one lock during each call, and has no timeouts"]]
    episode = "--episode", "pb-1:pb-2:Forward:request:1:held:primary_and_backup_swap_roles_twice"
    sweep = "pbservice::test_sweep_of_an_append"
    (tmp_path / "course.toml").write_text('without_rules = ["lab1::B12"]')
    assert "a cycle" in output(tmp_path / "ours", rows, sweep, *episode, status=1)
    output(tmp_path / "without", rows, sweep, *episode, "--course", tmp_path / "course.toml", status=0)


@pytest.mark.parametrize(
    ("name", "test"),
    [
        ("a repeated transfer replaces newer data", "test_overtaken_transfer"),
        ("a transfer is for one life of the backup, and not for a view", "test_overtaken_transfer"),
        ("a transfer is for a view, and not for one life of the backup", "test_old_data_for_a_restarted_backup"),
        ("a server that leaves the view keeps its duplicate table", "test_backup_comes_back"),
    ],
)
@pytest.mark.parametrize("edition", ["mit2015", "eecs491"])
def test_an_edition_notices_wrong_answers_in_the_design_that_it_suggests(edition, name, test, monkeypatch):
    course = read_course(str(editions.file_of(edition)))
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    (mistake,) = [each for each in mistakes.load_all(COURSE)["lab1"] if each.name == name]
    rows = [
        ROWS["the primary acknowledges a view after its transfer, and the backup reports nothing"],
        ROWS["the primary answers before it has acknowledged its view"],
        Freedom(name, "", mistake.edits),
    ]
    write = partial(write_solution, merged(rows), course, course.known["lab1"])
    (item,) = select(course, [f"pbservice::{test}"])
    with trial_of(write, Options(course=course, world="sim")) as solution:
        (run,) = solution.run(item, [1], digests=False)
    assert run.status == "failed"
