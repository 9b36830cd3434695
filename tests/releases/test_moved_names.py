"""A name that has changed in a released module can still be imported from there."""

from importlib import import_module

import msgspec
import pytest

from labs.catalogue.selection import catalogue, select
from labs.course import read_course
from labs.support.moved_names import FORMER_TITLES, MOVED_MODULES, RENAMED_NAMES
from labs.traces.events import RunVerdict


@pytest.mark.parametrize("name", RENAMED_NAMES)
def test_an_old_name_is_the_same_object_as_the_new_one(name):
    module = import_module(name)
    for old, new in RENAMED_NAMES[name].items():
        assert getattr(module, old) is getattr(module, new)


@pytest.mark.parametrize(("title", "former"), FORMER_TITLES.items())
def test_a_released_title_still_names_its_test(title, former, tmp_path):
    course = read_course("")
    (item,) = select(course, [title])
    name = f"{item.suite.name}::{former}"
    assert not item.grade.episodes
    assert select(course, [former]) == select(course, [name]) == [item]
    assert item in select(course, [item.suite.name], former[:-3])
    assert name in item.names_in_stages
    (tmp_path / "course.toml").write_text(f'labs = ["{item.suite.lab}"]\npoints."{name}" = 7\n')
    assert [test.points for test in catalogue(read_course(str(tmp_path)), [item.key])] == [7]


def test_a_moved_module_has_the_old_names_of_its_successor():
    assert "labs.texts" in MOVED_MODULES
    assert import_module("labs.texts").counted(2, "key") == "2 keys"


def test_a_verdict_keeps_its_old_keys_and_attributes():
    verdict = msgspec.convert({"status": "failed", "parting": "a delay", "turning": 7}, RunVerdict)
    assert (verdict.parting, verdict.turning) == (verdict.decisive_fault, verdict.decisive_call_id) == ("a delay", 7)
