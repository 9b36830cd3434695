"""The manifests list each test once, and the assignments follow their stages."""

import pytest

from labs.catalogue.selection import select
from tests.stages.solutions import EDITIONS, LABS, course_of, sections, stages_of_rules


@pytest.mark.parametrize("lab", LABS)
def test_the_stages_list_each_test_of_each_edition_once(lab):
    listed = [name for stage in course_of().known[lab].stages for name in stage.tests]
    assert sorted(listed) == sorted({item.key for edition in EDITIONS for item in select(course_of(edition), [lab])})


@pytest.mark.parametrize("edition", EDITIONS)
@pytest.mark.parametrize("lab", LABS)
def test_each_stage_has_its_section(lab, edition, tmp_path):
    course = course_of(edition)
    titles = dict(enumerate((stage.title for stage in course.known[lab].stages), start=1))
    tested = {item.position.stage for item in select(course, [lab])}
    for number, section in zip(titles, sections(course, lab, tmp_path), strict=True):
        assert section.startswith(f"{number}: {titles[number]}\n")
        assert all(word in section for word in ("**Goal.**", "**Why.**", "**Difficulty:**"))
        assert (f"test {lab}::stage{number} " in section) == (number in tested)
        following = min((each for each in tested if each > number), default=0)
        ending = f"Next is stage {following}: {titles[following]}." if following else "It is the last one."
        assert (f"Stage {number} passes. {ending}" in section) == (number in tested)


@pytest.mark.parametrize("edition", EDITIONS)
@pytest.mark.parametrize("lab", LABS)
def test_each_rule_stands_once_and_no_later_than_its_first_test(lab, edition, tmp_path):
    course = course_of(edition)
    stage_of = stages_of_rules(sections(course, lab, tmp_path))
    needs = [(item, rule) for item in select(course, [lab]) for rule in set(item.grade.rules) - item.dropped_rules]
    assert [(item.key, rule) for item, rule in needs if stage_of[rule] > item.position.stage] == []
