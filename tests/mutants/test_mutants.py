"""The tool that changes the reference solution: its rules, its verdicts, and the list of accepted changes."""

from pathlib import Path
from typing import Final

import pytest

from labs.mistakes.mutation_testing import ACCEPTED, MutantsOptions, accepted, run
from labs.mistakes.mutations import mutants
from labs.support.exit_status import BadUsage
from labs.support.paths import root
from tests.commands import lab

SOURCE: Final = b'''\
LIMIT = 40  # nothing changes here

def f(self, a, b=0):
    """Nor in a docstring."""
    if a > LIMIT:
        self.count += 1
    new = a <= b
    if new and not self.old:
        self.host.log("nor in logging")
        self.old = True
    if new:
        self.host.log("nor in its condition")
    return new
'''
TABLE: Final = """
from labs.course.mistakes import Edit, Mistake

def edited(name, new):
    return Mistake("", name, "", (Edit("viewservice/core.py", "self.acknowledged = False", new),), ())

MISTAKES = [edited("harmless", "self.acknowledged = not True"), edited("harmful", "self.acknowledged = True")]
"""


def test_each_rule_changes_its_part_of_a_line() -> None:
    assert [(mutant.line, mutant.after) for mutant in mutants("f.py", SOURCE)] == [
        (6, "pass"),
        (7, "new = a < b"),
        (8, "if not new and not self.old:"),
        (8, "if new or not self.old:"),
        (8, "if new and self.old:"),
        (10, "pass"),
        (10, "self.old = False"),
        (13, "pass"),
    ]


@pytest.mark.command("mutants")
def test_only_a_harmful_change_is_noticed(tmp_path: Path) -> None:
    table = tmp_path / "table.py"
    table.write_text(TABLE)
    said = lab("mutants", "--planted", table, "--seeds", 1).stdout
    results = {line.split()[-1]: line.split()[0] for line in said.splitlines() if "viewservice: " in line}
    assert results == {"harmless": "SURVIVED", "harmful": "noticed"}, said


@pytest.mark.parametrize("wrong", [{"seeds": 0}, {"workers": 0}, {"sample": -1}])
def test_a_senseless_number_is_refused(wrong, tmp_path):
    options = MutantsOptions(
        (), is_planted=False, seeds=1, workers=1, sample=0, results=tmp_path / "r", exit_zero=False
    )
    with pytest.raises(BadUsage):
        run(options._replace(**wrong))


def test_accepted_changes_are_possible_changes() -> None:
    """If the line of an accepted change is different now, somebody has to look at the reason again."""
    reasons = accepted()
    assert len(reasons) == ACCEPTED.read_text().count("\n+ ")
    files = {file for file, _, _ in reasons}
    possible = {
        (mutant.file, mutant.before, mutant.after)
        for file in files
        for mutant in mutants(file, (root() / file).read_bytes())
    }
    assert reasons.keys() <= possible
