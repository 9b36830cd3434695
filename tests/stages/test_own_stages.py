"""Authors can give their labs stages, and courses can name stages."""

import re

import pytest

from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import catalogue, select, titles
from labs.course import read_course
from labs.course.stages import LabStage, position_of
from labs.support.exit_status import BadUsage
from labs.watch.watch_hints import Topic, WatchHints
from labs.watch.watch_plan import Stage
from tests.stages.solutions import course_of

MANIFEST = 'name = "toy"\ntitle = "Toy"\npackage = "toy"\n[[suites]]\nname = "toy"\ntitle = "Toy"\n'
TEST = '@graded(part="{1}", points=1, within=9)\nasync def test_{0}(cluster):\n "Test {0}."\n'


def course_with(folder, *stages):
    tables = [f'[[stages]]\ntitle = "Step"\ntests = {tests}\n' for tests in stages]
    (folder / "manifest.toml").write_text(MANIFEST + "".join(tables))
    tests = [TEST.format(*each) for each in ("aB", "bA", "cA")]
    (folder / "test_toy.py").write_text('from labs.testing import graded\nSUITE = "toy"\n' + "".join(tests))
    return read_course(str(folder))


def test_the_narrowest_name_decides_and_a_misspelt_one_is_reported(tmp_path, capsys, snapshot):
    course = course_with(tmp_path, ["toy"], ["toy::test_c", "toy::B", "toy::test_bb"])
    listing = "\n".join(titles(course, select(course, [])))
    assert re.findall(r"stage\d|Test \w", listing) == ["stage1", "Test b", "stage2", "Test c", "Test a"]
    assert listing == snapshot
    assert "'toy::test_bb' in stage 2 names no test. Did you mean 'toy::test_b'?" in capsys.readouterr().err


def test_a_lab_without_stages_follows_its_parts_and_tests(tmp_path):
    course = course_with(tmp_path)
    assert [item.name for item in in_learning_order(course, select(course, []))] == ["test_b", "test_c", "test_a"]


@pytest.mark.parametrize("stages", [[], [["toy"]]])
def test_within_a_part_scenarios_come_before_sweeps_and_random_faults(tmp_path, stages):
    sweep = TEST.format("sweep", "A").replace("within=9", "within=9, episodes=1")
    tests = [TEST.format("storm", "A"), sweep, TEST.format("plain", "A")]
    (tmp_path / "test_toy_more.py").write_text('from labs.testing import graded\nSUITE = "toy"\n' + "".join(tests))
    course = course_with(tmp_path, *stages)
    names = [item.name.removeprefix("test_") for item in in_learning_order(course, select(course, []))]
    assert names == ["b", "c", "plain", "sweep", "storm", "a"]


def test_a_test_cannot_be_in_two_stages(tmp_path):
    with pytest.raises(BadUsage, match="the stages list 'toy::test_a' twice"):
        course_with(tmp_path, ["toy::test_a"], ["toy::test_a"])


def test_an_unlisted_test_ends_the_last_stage_of_its_suite():
    stages = [LabStage("", ("a::x",)), LabStage("", ("a::y",)), LabStage("", ("b::z",))]
    assert position_of(stages, "a", ["a::y"]) < position_of(stages, "a", ["a::hidden"]) < (3, 0)


def test_a_checkpoint_can_consist_of_stages(tmp_path):
    (tmp_path / "course.toml").write_text('[checkpoints]\nweek1 = ["lab1::stage1", "lab1::stage2"]\n')
    course = read_course(str(tmp_path))
    expected = {test.test: test.points for test in catalogue(course, ["lab1"]) if test.stage <= 2}
    assert {test.test: test.points for test in catalogue(course, ["week1"])} == expected


@pytest.mark.parametrize(
    ("edition", "name", "stage"),
    [("", "lab2::stage5", 5), ("", "kvpaxos::stage5", 6), ("", "paxosrsm::stage7", 5), ("mit2015", "lab2::stage5", 6)],
)
def test_a_released_name_of_a_stage_follows_its_tests_if_all_have_moved(tmp_path, edition, name, stage):
    settings = f'edition = "{edition}"\ncheckpoints.week = ["{name}"]\npoints."{name}" = 7\n'
    (tmp_path / "course.toml").write_text(settings)
    for target in (name, "week"):
        tests = catalogue(read_course(str(tmp_path)), [target])
        assert {test.stage for test in tests} == {stage}
        assert sum(test.points for test in tests) == pytest.approx(7)


@pytest.mark.parametrize("name", ["lab2::stage5", "lab2::stage7"])
def test_a_stage_that_staff_leave_out_does_not_become_another(tmp_path, name):
    (tmp_path / "course.toml").write_text(f'leave_out = ["{name}"]')
    with pytest.raises(BadUsage, match="is in this course"):
        catalogue(read_course(str(tmp_path)), [name])


def test_a_stage_gets_the_points_of_both_its_names(tmp_path):
    (tmp_path / "course.toml").write_text('[points]\n"kvpaxos::stage5" = 5\n"kvpaxos::stage6" = 10')
    assert sum(test.points for test in catalogue(read_course(str(tmp_path)), ["lab2::stage6"])) == pytest.approx(15)


@pytest.mark.parametrize(("edition", "stages"), [("", [6, 6]), ("mit2015", [5, 5, 5, 6, 6])])
def test_a_stage_that_tests_the_code_of_another_has_its_hints_too(edition, stages):
    assert [hint.stage for hint in WatchHints(course_of(edition)).of(Topic(Stage("lab2", 6)))] == stages
