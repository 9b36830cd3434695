"""The manifests list each test once, and the assignments follow their stages."""

import re

import pytest

from labs import starter
from labs.runner.selection import select
from tests.stages.solutions import course_of

LABS = ["lab1", "lab2", "lab3"]
EDITIONS = ["", "eecs491", "mit2015"]


def sections(course, lab, folder):
    """Return the sections of the assignment about stages, from after the word "Stage" in their headings."""
    text = (starter.new(course, lab, folder) / "README.md").read_text()
    return [section.partition("\n## ")[0] for section in text.split("\n## Stage ")[1:]]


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
    stage_of = {}
    for number, section in enumerate(sections(course, lab, tmp_path), start=1):
        for rule in re.findall(r"^- \*\*([A-Z]\d+)\.\*\*", section, re.MULTILINE):
            assert rule not in stage_of
            stage_of[rule] = number
    needs = [(item, rule) for item in select(course, [lab]) for rule in set(item.grade.rules) - item.dropped_rules]
    assert [(item.key, rule) for item, rule in needs if stage_of[rule] > item.position.stage] == []
