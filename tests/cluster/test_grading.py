"""Check the points and titles of all graded tests, and test the helpers that explain failures."""

import importlib.util
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

from labs.catalogue.discovery import graded_items
from labs.cluster.grading import GradingInfo, check_appends, expect_equal, graded, grading_info_of, token
from labs.course import inherited_course
from labs.course.manifest import Suite

LABS = sorted({suite.lab for suite in inherited_course().main_suites})
OPTIONAL = [suite for lab in inherited_course().labs if lab.optional for suite in lab.suites]
ALL_SUITES = (*inherited_course().main_suites, *OPTIONAL)


def module_in(file: Path) -> ModuleType:
    inherited_course().load_modules()
    spec = importlib.util.spec_from_file_location(f"graded_{file.stem}", file)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def functions_in(suite: Suite) -> list[tuple[str, object]]:
    modules = [vars(module_in(file)) for file in suite.files]
    return [(name, test) for module in modules for name, test in module.items() if name.startswith("test_")]


def grades_of(suite: Suite) -> Iterator[GradingInfo]:
    for name, test in functions_in(suite):
        grade = grading_info_of(test)
        assert grade is not None, f"{name} of {suite.name} has no @graded"
        yield grade


@pytest.mark.parametrize("lab", LABS)
def test_a_lab_is_worth_100_points(lab: str) -> None:
    assert sum(grade.points for suite in inherited_course().find_suites(lab) for grade in grades_of(suite)) == 100


def test_optional_parts_have_points_of_their_own_and_only_run_if_they_are_named() -> None:
    assert [sum(grade.points for grade in grades_of(suite)) for suite in OPTIONAL] == [50, 80, 20, 24, 100]
    for suite in OPTIONAL:
        is_whole_lab = inherited_course().lab_of(suite.package).name == suite.lab
        assert is_whole_lab or suite not in inherited_course().find_suites(suite.package)
        assert {each.lab for each in inherited_course().find_suites(suite.name)} == {suite.lab}


@pytest.mark.parametrize("suite", ALL_SUITES, ids=lambda suite: suite.name)
def test_titles_are_unique_within_a_suite(suite: Suite) -> None:
    titles = Counter(grade.title for grade in grades_of(suite))
    assert not [title for title, times in titles.items() if times > 1]


@pytest.mark.parametrize("suite", ALL_SUITES, ids=lambda suite: suite.name)
def test_each_module_declares_its_suite(suite: Suite) -> None:
    assert {module_in(file).SUITE for file in suite.files} == {suite.name}


@pytest.mark.parametrize("suite", ALL_SUITES, ids=lambda suite: suite.name)
def test_names_of_tests_are_unique_within_a_suite(suite: Suite) -> None:
    """A suite can have several files, but users select a test without naming its file."""
    names = Counter(name for name, _ in functions_in(suite))
    assert not [name for name, times in names.items() if times > 1]
    assert set(names) == set(graded_items(inherited_course(), suite, generated=True))


@pytest.mark.parametrize(
    ("suite", "count"),
    [
        ("viewservice", 9),
        ("pbservice", 15),
        ("paxos", 19),
        ("kvpaxos", 13),
        ("shardmaster", 9),
        ("shardkv", 5),
        ("durability", 10),
        ("sharddurability", 5),
    ],
)
def test_all_tests_of_the_2015_course_exist(suite: str, count: int) -> None:
    (found,) = inherited_course().find_suites(suite)
    assert len([grade for grade in grades_of(found) if not grade.part.endswith("+")]) == count


def test_suites_are_found_by_lab_package_and_name() -> None:
    both = tuple(suite for suite in inherited_course().main_suites if suite.lab == "lab1")
    assert inherited_course().find_suites("lab1") == inherited_course().find_suites("lab1_pbservice") == both
    assert [suite.name for suite in inherited_course().find_suites("viewservice")] == ["viewservice"]
    with pytest.raises(ValueError, match=r"there is no lab or suite named 'lab9'\. Choose one of .*viewservice"):
        inherited_course().find_suites("lab9")


def test_the_title_is_the_first_line_of_the_docstring() -> None:
    @graded(part="A", points=1, within=1.0)
    async def test_it(cluster: object) -> None:
        """What it is called.

        What it does.
        """

    assert grading_info_of(test_it) == GradingInfo("What it is called", "A", 1, 1.0)


def test_a_failure_contains_both_values_and_a_hint() -> None:
    expect_equal("Get", "1", "1")
    with pytest.raises(AssertionError) as failure:
        expect_equal('Get("a") by ck-2', "1", "111", "pb-1 should have refused")
    assert str(failure.value) == 'Get("a") by ck-2 gave "1", expected "111": pb-1 should have refused'


def test_long_values_are_shown_around_their_first_difference() -> None:
    long = "".join(token(0, number) for number in range(1000))
    with pytest.raises(AssertionError) as failure:
        expect_equal("Get", long.replace("x 0 500 y", ""), long)
    assert 'gave "…' in str(failure.value)
    assert "x 0 499 yx 0 501 y" in str(failure.value)
    assert "x 0 499 yx 0 500 y" in str(failure.value)
    assert len(str(failure.value)) < 500


def test_appends_of_several_clients_can_be_mixed() -> None:
    check_appends("Get", "", [0, 0])
    check_appends("Get", token(0, 0) + token(1, 0) + token(1, 1) + token(0, 1), [2, 2])
    check_appends("Get", "".join(token(0, number) for number in range(12)), [12])


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (token(0, 0) + token(1, 0), '"x 0 1 y" is missing (the value lacks 1 of 3 answered Appends)'),
        (token(0, 0) + token(0, 1) + token(1, 0) + token(0, 0), '"x 0 0 y" appears 2 times'),
        (token(0, 1) + token(1, 0) + token(0, 0), '"x 0 0 y" comes after "x 0 1 y"'),
        (token(0, 0) + token(0, 1) + token(1, 0) + token(2, 0), '"x 2 0 y" was never appended'),
        (token(0, 0) + "!" + token(0, 1) + token(1, 0), '"!" at character 7 was never appended'),
        (token(0, 0) + token(0, 1) + token(1, 0)[:-1], '"x 1 0 " at character 14 was never appended'),
    ],
)
def test_wrong_appends_are_explained(value: str, message: str) -> None:
    with pytest.raises(AssertionError) as failure:
        check_appends('Get("k") by ck-0', value, [2, 1])
    assert str(failure.value).startswith('Get("k") by ck-0: ' + message)
