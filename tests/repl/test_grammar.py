"""Test how command lines are parsed, completed and explained."""

from typing import Final

import pytest
from syrupy.assertion import SnapshotAssertion

from labs.debugger import shell
from labs.repl.grammar import (
    Arguments,
    BadCommand,
    Command,
    complete,
    completions,
    find,
    format_help,
    forms,
    read,
    split,
)


def nothing() -> None:
    """Does nothing.

    It is an example.
    """


COMMANDS: Final = tuple(
    Command(usage, "Examples", example, nothing)
    for usage, example in (
        ("step [N]", "step 3"),
        ("state [SERVERS...]", "state a b"),
        ("put KEY VALUE [by CLERK]", "put a 1"),
        ("join SRC DST", "join a b"),
        ("join GROUP", "join 101"),
        ("help [COMMAND]", "help put"),
    )
)


def arguments_of(usage: str, line: str) -> dict[str, list[str]] | None:
    """Return the arguments of a line, or None if it does not match the usage."""
    for form in forms(usage):
        arguments = read(form, split(line)[1:])
        if arguments is not None:
            return arguments
    return None


def parsed(line: str) -> tuple[str, dict[str, list[str]]]:
    """Find the command in a line, and return its usage and the arguments."""
    found = find(COMMANDS, line)
    assert found is not None
    return found[0].usage, found[1]


def test_words_are_assigned_to_arguments() -> None:
    put = "put KEY VALUE [by CLERK]"
    assert arguments_of(put, "put a 1") == {"KEY": ["a"], "VALUE": ["1"]}
    assert arguments_of(put, 'put a "b c" by ck-2') == {"KEY": ["a"], "VALUE": ["b c"], "CLERK": ["ck-2"]}
    assert arguments_of("tap DST [from SRC] FAULTS...", "tap a from b x y") == {
        "DST": ["a"],
        "SRC": ["b"],
        "FAULTS": ["x", "y"],
    }
    assert arguments_of("tap DST [from SRC] FAULTS...", "tap a x y") == {"DST": ["a"], "FAULTS": ["x", "y"]}
    assert arguments_of("stop [CLERK]", "stop") == {}


@pytest.mark.parametrize("line", ["put a", "put a 1 by", "put a 1 in ck-2", "put a 1 by ck-2 too"])
def test_a_line_that_does_not_match_the_usage_is_refused(line: str) -> None:
    assert arguments_of("put KEY VALUE [by CLERK]", line) is None


def test_the_arguments_decide_between_commands_with_the_same_name() -> None:
    assert parsed("join a b") == ("join SRC DST", {"SRC": ["a"], "DST": ["b"]})
    assert parsed("join 101") == ("join GROUP", {"GROUP": ["101"]})


def test_a_shortened_name_means_the_first_command_that_matches() -> None:
    assert parsed("s 3") == ("step [N]", {"N": ["3"]})
    assert parsed("sta") == ("state [SERVERS...]", {})


def test_comments_are_ignored_and_quotes_must_be_closed() -> None:
    assert find(COMMANDS, "") is None
    assert find(COMMANDS, "  # put a 1") is None
    with pytest.raises(BadCommand, match="A quotation mark is missing"):
        find(COMMANDS, 'put a "1')


def test_an_invalid_command_gets_a_message_with_the_usage() -> None:
    with pytest.raises(BadCommand, match=r'There is no command "kill"\. `help` lists all commands\.'):
        find(COMMANDS, "kill pb-1")
    with pytest.raises(BadCommand, match=r"Usage: join SRC DST or join GROUP \(for example: join a b\)"):
        find(COMMANDS, "join")


@pytest.mark.parametrize("text", ["soon", "0", "-1", "1.5", "²"])
def test_an_invalid_number_is_refused(text: str) -> None:
    assert Arguments(N=["12"]).number("N") == 12
    assert Arguments().number("N", otherwise=5) == 5
    with pytest.raises(BadCommand, match="N must be a whole number, 1 or more, not "):
        Arguments(N=[text]).number("N", least=1)


def test_completion_offers_the_possible_next_words() -> None:
    (longer, shorter) = forms("get KEY [by CLERK]")
    choices = {"KEY": ["a", "b"], "CLERK": ["ck-1"]}
    assert completions(longer, [], choices) == ["a", "b"]
    assert completions(longer, ["a"], choices) == ["by"]
    assert completions(longer, ["a", "by"], choices) == ["ck-1"]
    assert completions(longer, ["a", "of"], choices) == []
    assert completions(shorter, ["a"], choices) == []
    assert completions(forms("partition NAMES...")[0], ["x", "y"], {"NAMES": ["z"]}) == ["z"]


def test_completion_begins_with_the_names_of_commands() -> None:
    names = ["step", "state", "put", "join", "help"]
    assert complete(COMMANDS, [], {}) == names
    assert complete(COMMANDS, ["help"], {}) == names
    assert complete(COMMANDS, ["p"], {"KEY": ["a"]}) == ["a"]
    assert complete(COMMANDS, ["kill"], {}) == []


def test_help_lists_all_commands_or_explains_one(snapshot: SnapshotAssertion) -> None:
    overview, details = format_help(COMMANDS), format_help(COMMANDS, "put")
    assert "join SRC DST" in overview
    assert "join" not in details
    assert "put a 1" in details
    assert "End the session" in format_help(COMMANDS, "quit")
    assert overview == snapshot(name="all")
    assert details == snapshot(name="put")


@pytest.mark.parametrize("command", shell.COMMANDS, ids=lambda command: command.usage)
def test_every_command_of_the_debugger_has_an_example_that_fits(command: Command) -> None:
    assert command.summary.endswith(".")
    found = find(shell.COMMANDS, command.example)
    assert found is not None
    assert found[0] is command
