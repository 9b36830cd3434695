"""Test the table of commands of `lab up`, and how `send` reads a request."""

import pytest

from common.protocol import Join, Put
from labs.course import inherited_course
from labs.live.layouts import load_layout, requests_of
from labs.live.message_commands import read_request
from labs.live.up import commands_of
from labs.repl.grammar import BadCommand, find


@pytest.mark.parametrize("suite", [each.name for each in inherited_course().main_suites])
def test_commands_have_help_an_example_and_code_and_experiments_are_valid(suite: str) -> None:
    layout = load_layout(inherited_course(), suite)
    commands = commands_of(inherited_course(), layout)
    operations = {"put", "get", "append", "expect", "until", "send"}  # their code depends on their results
    for command in commands:
        assert command.summary.endswith(".")
        assert len(command.help.splitlines()) > 2, "the help must explain what the command teaches"
        assert (find(commands, command.example) or [None])[0] is command
        assert command.in_test or not command.recorded or command.name in operations
    assert layout.experiments
    assert all(find(commands, step.line) for each in layout.experiments for step in each.steps)


def test_the_examples_name_servers_of_the_cluster() -> None:
    examples = {
        each.name: each.example for each in commands_of(inherited_course(), load_layout(inherited_course(), "counter"))
    }
    assert (examples["kill"], examples["cut"]) == ("kill counter", "cut ck-2 counter")


def test_send_reads_each_field_by_its_type() -> None:
    requests = requests_of(load_layout(inherited_course(), "lab3").lab)
    assert read_request(requests, "Put", ["1", "true"]) == Put("1", "true")
    assert read_request(requests, "Join", ["1", '["a"]']) == Join(1, ["a"])
    for name, error in [("Leave", "GID must be of the type int"), ("Put", "Put KEY VALUE"), ("View", "no request")]:
        with pytest.raises(BadCommand, match=error):
            read_request(requests, name, ["x"])
