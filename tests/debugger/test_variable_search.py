"""Test `next NAME` and `last NAME`, which go to a change of a variable."""

import asyncio
import io
import signal

import pytest
from rich.console import Console

from labs.debugger.session import DebugSession
from labs.debugger.shell import Shell
from labs.debugger.variable_search import NameMatcher, parse_name
from labs.debugger.worker_protocol import VariableName
from tests.debugger.test_worker_client import backend_of
from tests.simulation.test_python_variables import Thing, read


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("ballot", ("", "ballot")),
        ("px-1.log[0].ballot", ("px-1", "log[0].ballot")),
        ('values["a b"]', ("", "values[a b]")),
        ("px-2.ballot", None),
        ("ballot=", None),
        ("#57", None),
        ("two words", None),
    ],
)
def test_only_some_texts_can_name_a_variable(text, name):
    assert parse_name(text, ["px-1", "px"]) == name


@pytest.mark.parametrize(
    ("path", "found"),
    [
        ("ballot", ["log[0].ballot", "log[1].ballot"]),
        ("log[0].ballot", ["log[0].ballot"]),
        ("log[1].ballot", ["log[1].ballot"]),
        ("log", ["log[0].ballot", "log[1]"]),
        ("values[a]", ['values["a"]']),
        ("value", ["log[1].value"]),
        ("allot", []),
    ],
)
def test_a_name_matches_whole_fields_at_any_depth(path, found):
    old = read(log={0: Thing(ballot=1, value="v")}, values={"a": 1}, ballots=1)
    new = read(log={0: Thing(ballot=2, value="v"), 1: Thing(ballot=2, value="w")}, values={"a": 2}, ballots=2)
    assert [change.path for change in NameMatcher(VariableName("", path)).changes(old, new)] == found


def test_a_search_knows_which_variables_are_too_large_to_be_read():
    state = read(large={"a": list(range(5000))}, small=[1])
    assert [NameMatcher(VariableName("", name)).is_partly_read(state) for name in ("large", "small")] == [True, False]


@pytest.fixture(scope="module")
def shell():
    with backend_of("test_restart_between_letters") as backend:
        yield Shell(DebugSession(backend), Console(file=io.StringIO(), width=200), str)


def output(shell, *lines):
    """Type the lines, and return the output of the last one."""
    for line in lines:
        shell.console.file = io.StringIO()
        asyncio.run(shell.do(line))
    return shell.console.file.getvalue()


CHANGES = [
    'a.texts[0]: "first" (new)',
    'b.texts[0]: "its texts" (new)',
    'a.texts[0]: "first" is gone',
    'a.texts[0]: "again" (new)',
]


def test_next_and_last_visit_every_change_also_that_of_a_restart(shell):
    output(shell, "goto start")
    for change in CHANGES:
        assert output(shell, "next texts").count(change) == 1
    assert output(shell, "next texts") == "! texts does not change after this moment\n"
    for change in reversed(CHANGES[:-1]):
        assert change in output(shell, "last texts")
    assert output(shell, "last texts") == "! texts does not change before this moment\n"


def test_a_server_in_front_limits_the_search(shell):
    assert CHANGES[1] in output(shell, "goto end", "last b.texts")
    assert output(shell, "last b.texts") == "! b.texts does not change before this moment\n"
    assert output(shell, "last b.nothing") == "! b has no variable nothing before this moment\n"


def test_text_that_is_no_variable_finds_events(shell):
    assert 'Echo(text="again"' in output(shell, "goto start", "next again")
    assert 'Echo(text="its texts"' in output(shell, "goto start", "next its texts")
    assert output(shell, "goto end", "next again") == "! there is no event with 'again' in it after this moment\n"
    assert output(shell, "last nothing") == (
        "! there is no event with 'nothing' in it before this moment,"
        " and no server has a variable nothing before this moment\n"
    )


def test_a_search_at_either_end_of_the_run_finds_nothing(shell):
    assert output(shell, "goto start", "last a.kept") == "! a has no variable kept before this moment\n"
    assert output(shell, "goto end", "next b.kept") == "! b.kept does not change after this moment\n"


def test_state_says_why_it_has_no_variables_and_shows_the_last_ones_of_a_killed_server(shell):
    assert "its variables cannot be read: it has not called host.serve yet" in output(shell, "goto 1", "state a")
    assert 'texts = ["first"]' in output(shell, "next fault", "state a")


@pytest.mark.slow
def test_a_run_with_an_endless_loop_can_be_searched():
    with backend_of("test_ends_in_an_endless_loop") as backend:
        shell = Shell(DebugSession(backend), Console(file=io.StringIO(), width=200), str)
        assert CHANGES[0] in output(shell, "goto end", "last texts")
        assert output(shell, "next texts") == "! texts does not change after this moment\n"


def test_a_long_search_reports_progress_and_ends_with_ctrl_c(shell):
    def interrupt(seen, total):
        assert 0 < seen < total == len(session.timeline) + 1
        signal.raise_signal(signal.SIGINT)

    session = shell.session
    session.go(len(session.timeline))
    with pytest.raises(KeyboardInterrupt):
        session.find_change(VariableName("", "lock"), True, interrupt)
    assert session.place == len(session.timeline)
    assert CHANGES[-1] in output(shell, "last a.texts")
