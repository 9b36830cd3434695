"""No stage needs code of a later one, and each asks for something new."""

import re

import pytest

from labs.catalogue.selection import select
from labs.course import ENVIRONMENT_VARIABLE
from tests.commands import lab as run_lab
from tests.stages.solutions import HERE, course_of, failures_in, write_solution

STAGES = [(lab.name, number) for lab in course_of().main_labs for number in range(1, len(lab.stages) + 1)]


def changed_suites(lab, stage):
    """Return the suites of a lab whose code differs between this stage and the one before it.

    Each suite has a folder of its name in the solution, and it may use the code of the suites before it.
    """
    package = HERE / "solution" / lab.package
    names = [suite.name for suite in lab.suites]
    first = len(names)
    for file in package.rglob("*.py"):
        if stage in stages_in(file.read_text()):
            folder = file.relative_to(package).parts[0]
            first = min(first, names.index(folder) if folder in names else 0)
    return names[first:]


def stages_in(code):
    """Return the stages at which this code begins to behave differently."""
    stages = re.findall(r"\bSTAGE (?:>=|<) (\d+)", code)
    uses = re.findall(r"(?<!import )\bSTAGE\b(?!:)", code)
    assert len(stages) == len(uses), "write each use as `STAGE >= N` or `STAGE < N`"
    return set(map(int, stages))


def failures(course, lab, written, stage, folder, earlier_of=(), seeds=(1,)):
    """Yield the failures of the solution that has the stages up to `written`.

    It gets the tests of `stage`, and also the earlier tests of the suites in `earlier_of`.
    """
    items = sorted(select(course, [lab]), key=lambda item: item.position)
    earlier = [item for item in items if item.position.stage < stage and item.suite.name in earlier_of]
    own = [item for item in items if item.position.stage == stage]
    yield from failures_in(earlier + own, course, lab, written, folder, seeds)


@pytest.mark.slow
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_solution_passes_all_stages_that_it_has(lab, stage, tmp_path):
    """A suite whose code has not changed would repeat exactly the runs of the stage before."""
    course = course_of()
    changed = changed_suites(course.known[lab], stage)
    assert list(failures(course, lab, stage, stage, tmp_path, earlier_of=changed)) == []


@pytest.mark.parametrize(
    ("lab", "stage", "suites"),
    [
        ("lab2", 6, "kvpaxos"),
        ("lab2", 8, "paxosrsm kvpaxos"),
        ("lab3", 3, "shardmaster shardkv"),
        ("lab3", 7, "shardkv"),
    ],
)
def test_a_stage_changes_the_suite_of_its_code_and_those_above(lab, stage, suites):
    assert changed_suites(course_of().known[lab], stage) == suites.split()


@pytest.mark.slow
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_stage_fails_until_it_is_written(lab, stage, tmp_path):
    assert any(failures(course_of(), lab, stage - 1, stage, tmp_path, seeds=(1, 2, 3)))


@pytest.mark.slow
@pytest.mark.parametrize("edition", ["eecs491", "mit2015"])
@pytest.mark.parametrize(("lab", "stage"), STAGES)
def test_a_stage_of_an_edition_needs_no_later_one(lab, stage, edition, tmp_path, monkeypatch):
    course = course_of(edition)
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    assert list(failures(course, lab, stage, stage, tmp_path)) == []


@pytest.mark.slow
def test_stage_3_of_paxos_also_asks_something_of_a_phase_that_already_ends_at_a_majority(tmp_path):
    write_solution(course_of(), "lab2", 2, tmp_path / "mine")
    file = tmp_path / "mine/lab2_kvpaxos/paxos/paxos.py"
    file.write_text(re.sub(r"if STAGE >= 3 and \(.*:", "if self._is_majority(votes):", file.read_text()))
    test = ["test", "paxos::test_hanging_minority", "--world=sim", "--seed=1", "--submission=mine"]
    assert "pa-3 had promised a rival's ballot" in " ".join(run_lab(*test, folder=tmp_path, status=1).stdout.split())
