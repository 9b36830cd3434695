"""The tool that changes a solution: its rules, its verdicts, and the list of accepted changes."""

from pathlib import Path
from typing import Final

import pytest

from labs.course import inherited_course
from labs.mistakes import mutation_testing
from labs.mistakes.mutated_solution import Solution
from labs.mistakes.mutation_testing import ACCEPTED, MutantsOptions, accepted, items_for, run
from labs.mistakes.mutations import mutants
from labs.support.exit_status import BadUsage
from labs.support.paths import root
from tests.commands import lab
from tests.solutions.sources import assemble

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
def test_a_harmful_change_is_noticed(tmp_path: Path) -> None:
    table = tmp_path / "table.py"
    table.write_text(f"{TABLE}del MISTAKES[0]")  # a harmless change needs all tests, which takes long
    said = lab("mutants", "--planted", table, "--seeds", 1, "--results", tmp_path / "results.jsonl", status=0).stdout
    assert [line.split()[0] for line in said.splitlines() if "viewservice: " in line] == ["noticed"], said


@pytest.mark.slow
def test_only_a_harmful_change_is_noticed(tmp_path: Path) -> None:
    table = tmp_path / "table.py"
    table.write_text(TABLE)
    said = lab("mutants", "--planted", table, "--seeds", 1, "--results", tmp_path / "results.jsonl").stdout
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


def solution_in(submission):
    return Solution.find(inherited_course(), submission)


@pytest.fixture
def options(tmp_path):
    """The options for one file of another design."""
    submission = assemble(root() / "tests/solutions/plain_lab3", tmp_path / "plain")
    targets = ["lab3_shardkv/shardmaster/server.py"]
    return MutantsOptions(targets, False, 1, 1, None, tmp_path / "results.jsonl", False, submission)


@pytest.fixture
def one_test(monkeypatch):
    items = [item for item in mutation_testing.lab_items("lab3_shardkv") if item.key == "shardmaster::test_basic"]
    monkeypatch.setattr(mutation_testing, "lab_items", lambda _: items)


def test_the_given_files_of_a_submission_do_not_change(options):
    names = {Path(file).name for file in solution_in(options.submission).files()}
    assert names == {"calls.py", "clerk.py", "core.py", "messages.py", "server.py"}


def test_a_change_gets_the_tests_from_its_service_upwards():
    def suites(submission, file):
        return {item.suite.name for item in items_for(solution_in(submission), f"lab2_kvpaxos/{file}")}

    textbook = root() / "examples/lab2-textbook"
    assert suites(textbook, "paxosrsm/rsm.py") == {"paxosrsm", "kvpaxos"}
    assert suites(textbook, "shared.py") == {"paxos", "paxosrsm", "kvpaxos"}
    assert suites(None, "paxosrsm/rsm.py") >= {"paxosrsm", "kvpaxos", "shardmaster", "shardkv"}


def test_a_submission_in_another_language_is_refused(tmp_path):
    (tmp_path / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["node", "main.mjs"]')
    with pytest.raises(BadUsage, match="only Python"):
        solution_in(tmp_path)


def test_results_inside_the_submission_are_refused(options):
    with pytest.raises(BadUsage, match="--results"):
        run(options._replace(results=options.submission / "results.jsonl"))


@pytest.mark.slow
@pytest.mark.usefixtures("one_test")
def test_a_submission_has_its_own_results_and_survivors(options, capsys):
    def measure(submission, mutant):
        return mutation_testing.measure(solution_in(submission), [mutant], 1, 1, options.results)

    (name,) = options.targets
    file = options.submission / name
    mutant = next(each for each in mutants(name, file.read_bytes()) if "host.serve" in each.before)
    assert not measure(options.submission, mutant)

    harmless = mutant._replace(source=file.read_text() + "# harmless\n")
    assert not measure(options.submission, harmless), "the result for this line is known"
    (options.submission / "extra.py").touch()
    assert measure(options.submission, harmless)

    (survivor,) = options.results.parent.glob("results-survivors/*")
    assert f"test shardmaster --submission {survivor} --world sim --for 2m" in capsys.readouterr().out
    assert (survivor / name).read_text() == harmless.source
    assert (survivor / "extra.py").exists()


@pytest.mark.slow
@pytest.mark.usefixtures("one_test")
@pytest.mark.parametrize("is_planted", [False, True])
def test_a_submission_that_fails_unchanged_is_refused(options, is_planted, tmp_path):
    core = options.submission / "lab3_shardkv/shardmaster/core.py"
    core.write_text(core.read_text().replace("del groups[op.gid]", "self.acknowledged = False"))
    if is_planted:
        (tmp_path / "table.py").write_text(TABLE.replace("viewservice", "shardmaster"))
        options = options._replace(targets=[str(tmp_path / "table.py")], is_planted=True)
    with pytest.raises(BadUsage, match="unchanged solution fails shardmaster::test_basic"):
        run(options)
