"""The freedoms of labs 1 to 3 keep all points, in our course and in both editions.

To save time, those that fit together run as one solution. `each_freedom.py` runs each of them alone.
"""

import re
from dataclasses import replace
from functools import partial

import pytest

from labs.course import editions, inherited_course, read_course
from labs.course.freedoms import combine, write_solution
from labs.mistakes.freedoms_command import affected_tests, is_allowed
from labs.testing import Edit
from tests.commands import lab
from tests.solutions.each_freedom import (
    EDITIONS,
    FREEDOMS,
    check_alone,
    check_below_lab_3,
    dropped_by,
    strictest_course,
)

LABS = ["lab1", "lab2", "lab3"]
paxos = partial(Edit, "../lab2_kvpaxos/paxos/paxos.py")
rsm = partial(Edit, "../lab2_kvpaxos/paxosrsm/rsm.py")
WAITS_FOR_NEWS = (
    paxos("self._unannounced[peer].put_nowait(seq)", "self.host.spawn(self._announce(peer, seq))"),
    paxos(
        "await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())",
        "await self._call(peer, Decided(seq, value, self._done), needed=iter([True, False]).__next__)",
    ),
    rsm("host.spawn(self._catch_up())", ""),
    rsm(
        "if value is None:",
        """
        if value is None and not self._waiting and self.paxos.max() > self._next_seq:
            self._enqueue(None)
        if value is None:
        """,
    ),
)
"""A mistake: each decision is announced once, and a replica fills its holes only when it hears of a later instance."""


def course_named(name):
    return read_course(str(editions.file_of(name))) if name else inherited_course()


def freedom_named(beginning):
    return next(each for _, each in FREEDOMS if each.name.startswith(beginning))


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
@pytest.mark.long
def test_without_rule_a14_an_idle_server_of_a_group_may_fall_behind(tmp_path):
    check_alone("lab3", freedom_named("an idle server of a group does not catch up"), tmp_path)


@pytest.mark.slow
@pytest.mark.long
def test_lab_3_accepts_a_lab_2_that_makes_no_agreements_while_it_is_idle(tmp_path):
    freedom = freedom_named("an idle replica asks for decided values")
    check_below_lab_3(freedom, strictest_course("lab2", freedom, tmp_path), tmp_path / "solution")


@pytest.mark.slow
@pytest.mark.parametrize(
    "test", ["kvpaxos::test_lagging_server_catches_up", "shardmaster::test_lagging_master_catches_up"]
)
def test_it_is_not_enough_to_catch_up_at_the_next_agreement(test, tmp_path):
    course = inherited_course()
    lazy = replace(freedom_named("groups without a leader"), edits=WAITS_FOR_NEWS)
    write_solution(lazy, course, course.known["lab3"], tmp_path)
    said = lab("test", test, "--submission", tmp_path, "--world", "sim", "--seed", 1, status=1).stdout
    assert re.search("long after the partition|-2 was connected again", " ".join(said.split()))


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
