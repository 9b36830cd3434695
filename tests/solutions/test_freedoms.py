"""The freedoms of labs 1 to 3 keep all points, in our course and in both editions.

To save time, those that fit together run as one solution. `each_freedom.py` runs each of them alone.
"""

import pytest

from labs.course import editions, inherited_course, read_course
from labs.course.freedoms import combine, write_solution
from labs.mistakes.fairness import affected_tests, is_allowed
from tests.commands import lab
from tests.solutions.each_freedom import EDITIONS, FREEDOMS, check_alone, dropped_by

LABS = ["lab1", "lab2", "lab3"]


def course_named(name):
    return read_course(str(editions.file_of(name))) if name else inherited_course()


def freedom_named(name):
    return next(each for _, each in FREEDOMS if each.name == name)


def allowed(course, name):
    rows = (each for lab_name, each in FREEDOMS if lab_name == name and is_allowed(each, course, course.known[name]))
    return [each for each in rows if affected_tests(each, course, course.known[name])]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("edition", ["", *EDITIONS], ids=lambda edition: edition or "ours")
@pytest.mark.parametrize("name", LABS)
def test_freedoms_keep_all_points_together(name, edition):
    """An edition runs only the freedoms that our course lacks."""
    course = course_named(edition)
    ours = {each.name for each in allowed(inherited_course(), name)} if edition else set()
    groups = combine([each for each in allowed(course, name) if each.name not in ours], course, course.known[name])
    assert groups
    for group in groups:
        options = ("--edition", edition) if edition else ()
        said = lab("freedoms", *(each.name for each in group), *options, "--together", "-n", 1, status=0).stdout
        assert f"{len(group)} of {len(group)} freedom" in said


@pytest.mark.slow
@pytest.mark.parametrize(("name", "rule"), [("lab1", "B12"), ("lab1", "B13"), ("lab2", "A13"), ("lab2", "A14")])
def test_dropping_one_rule_is_enough(name, rule, tmp_path):
    *_, last = (each for lab_name, each in FREEDOMS if lab_name == name and each.when == f"not {rule}")
    check_alone(name, last, tmp_path)


@pytest.mark.slow
def test_an_idle_server_may_fall_behind_in_a_course_that_still_demands_the_deletion_of_shards(tmp_path):
    check_alone("lab3", freedom_named("an idle server of a group does not catch up"), tmp_path)


@pytest.mark.slow
def test_an_idle_master_must_catch_up_in_our_course(tmp_path):
    course = inherited_course()
    lazy = freedom_named("a master applies its log only during a request")
    write_solution(lazy, course, course.known["lab3"], tmp_path)
    options = ("--submission", tmp_path, "--world", "sim", "--seed", 1)
    said = lab("test", "shardmaster::test_lagging_master_catches_up", *options, status=1).stdout
    assert "Min() at sm-0 to be above" in said


@pytest.mark.parametrize("edition", EDITIONS)
@pytest.mark.parametrize("name", LABS)
def test_each_rule_that_an_edition_drops_has_a_freedom(name, edition):
    course = course_named(edition)
    used = {rule for lab_name, each in FREEDOMS if lab_name == name for rule in dropped_by(each)}
    assert course.dropped_rules(course.known[name]) - used == set()


def test_each_freedom_fits_its_solution_in_some_course(tmp_path):
    written = set()
    for course in map(course_named, ["", *EDITIONS]):
        for name in LABS:
            for freedom in (each for each in allowed(course, name) if each.name not in written):
                write_solution(freedom, course, course.known[name], tmp_path / str(len(written)))
                written.add(freedom.name)
    assert written == {each.name for _, each in FREEDOMS}


def test_no_name_of_a_freedom_is_a_part_of_another():
    names = [each.name.lower() for _, each in FREEDOMS]
    assert not [name for name in names if sum(name in other for other in names) > 1]
