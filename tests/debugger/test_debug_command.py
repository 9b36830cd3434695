"""Test `lab debug` with commands from a pipe, on a submission with a mistake."""

import re
from pathlib import Path
from typing import Final

import pytest

from labs.debugger.schedule_files import Schedule
from tests.commands import lab, planted, refused

TEST: Final = "pbservice::test_old_primary_serves_no_gets"
MISTAKE: Final = "Gets do not ask the backup"


@pytest.fixture(scope="module")
def mine(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A submission of lab 1 with a mistake."""
    return planted("lab1_pbservice", MISTAKE, tmp_path_factory.mktemp("mine"))


@pytest.mark.command("debug")
def test_the_cause_of_a_failure_can_be_found_by_going_back(mine: Path) -> None:
    typed = "failure\nlast ck-old\nlast Read\nstate pb-1\nlinks\nwhere"
    done = lab("debug", TEST, "--seed", 1, "--submission", mine, typed=typed, status=0)
    _, failure, last, read, state, links, where = done.stdout.split(" s> ")
    assert 'ck-old: Get("a") is answered: "1"' in failure
    assert 'pb-1 > ck-old: Value(value="1") arrives, the reply to Read(key="a")' in last
    assert 'pb-1 > ck-old: Value(value="1") is sent' in read
    assert 'replica.view = View(viewnum=2, primary="pb-1", backup="pb-2")' in state
    assert "pb-1 cannot call vs: the links are cut" in links
    assert "in test_old_primary_serves_no_gets: await late_get(" in where


@pytest.mark.slow
def test_a_changed_run_can_be_saved_and_replayed_exactly(mine: Path, tmp_path: Path) -> None:
    file = tmp_path / "my run.json"
    first = "next 'ck-old > pb-1: Read'"
    found = re.search(r"Read\(.*#(\d+)", lab("debug", TEST, "--seed", 1, "--submission", mine, typed=first).stdout)
    assert found is not None
    read = found[1]
    typed = f"{first}\nflight\ndelay {read} 400\nchoices\ngoto end\nback 3\nchoices\nsave '{file}'\nundo\nchoices"
    done = lab("debug", TEST, "--seed", 1, "--submission", mine, typed=typed, status=0)
    said = done.stdout.split(" s> ")
    assert f"Read #{read} (request ck-old > pb-1) arrives 400 ms later. Now the test" in said[3]
    assert said[4].splitlines()[1] == said[7].splitlines()[1]
    assert said[4].splitlines()[1].endswith(f"Read #{read} (request ck-old > pb-1) arrives 400 ms later")
    assert f"replay '{file}'" in said[8]
    assert f"undone: Read #{read}" in said[9]
    assert "you have not changed this run" in said[10]
    schedule = Schedule.read(file)
    assert any(choice.of == "delay of ck-old > pb-1" and choice.value > 0.4 for choice in schedule.choices)
    replayed = lab("replay", file, "--submission", mine)
    assert "This is exactly the run that was saved." in replayed.stdout
    again = lab("debug", "--schedule", file, "--submission", mine, typed="goto end", status=0)
    assert said[5].splitlines()[1:3] == again.stdout.split(" s> ")[1].splitlines()[1:3]


REFUSED: Final = (
    ("jump", 'There is no command "jump". `help` lists all commands.'),
    ("back", "this is the beginning of the run"),
    ("bac 3", "this is the beginning of the run"),
    ("de", "Usage: deliver NUMBER (for example: deliver 43)"),
    ("goto 100000", "there is no moment 100000: choose one from 0 to "),
    ("goto soon", 'WHERE must be a whole number, 0 or more, not "soon".'),
    ("goto 1..5s", '"1..5" is not a number.'),
    ("next nothing", "there is no event with 'nothing' in it after this moment"),
    ("deliver 1", "no message in flight has the number 1. There are: none"),
    ("state pb-9", "no server is running yet. Use `step` to continue"),
    ("undo", "there is nothing to undo"),
    ("failure", "this run passes"),
    ("diverge", "this run passes"),
    ('step "', "A quotation mark is missing."),
    ("delay 1", "Usage: delay NUMBER MS (for example: delay 43 400)"),
)


@pytest.mark.slow
def test_an_impossible_command_gets_an_error_message() -> None:
    done = lab("debug", "viewservice::test_first_primary", typed="\n".join(typed for typed, _ in REFUSED))
    said = done.stdout.split(" s> ")[1:]
    assert len(said) == len(REFUSED)
    for came, (typed, message) in zip(said, REFUSED, strict=True):
        assert came.startswith(f"{typed}\n! {message}"), came
    assert done.returncode == 1


@pytest.mark.slow
def test_bad_usage_is_one_line(tmp_path: Path) -> None:
    (tmp_path / "bad.json").write_text("{")
    for words, message in [
        (("debug", "test_nothing"), "'test_nothing' names no test"),
        (("debug", "--schedule", tmp_path / "bad.json"), "is not a schedule from `lab shrink` or `lab debug`"),
        (("debug", "pbservice::test_add_backup", "--submission", tmp_path), "there is no lab in"),
    ]:
        assert message in refused(*words)
