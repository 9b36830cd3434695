"""Check that the assignments name existing tests, and that their pictures are complete and up to date."""

import re
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

import pytest

from docs.tools.pictures import PICTURES, draw
from labs import starter
from labs.catalogue.discovery import graded_items
from labs.course import inherited_course
from tests.commands import ROOT

ASSIGNMENTS: Final = sorted(ROOT.glob("lab?_*/*.md"))
TUTORIAL_TEXT: Final = ROOT / "examples/counter/README.md"
STUDENT_TEXT: Final = ROOT / "labs/handout/student.md"
PICTURE: Final = re.compile(r"!\[([^]]+)\]\((\S+)\)")
TITLE: Final = re.compile(r'^async def test_\w+\(cluster: Cluster\) -> None:\n    """(.+?)\.?(?:"""|$)', re.MULTILINE)


def titles(package: str) -> set[str]:
    """Return the titles of a lab's graded tests."""
    files = [file for suite in inherited_course().suites if suite.package == package for file in suite.files]
    return {title for file in files for title in TITLE.findall(file.read_text())}


@pytest.mark.parametrize("assignment", sorted(ROOT.glob("lab?_*/README.md")), ids=lambda file: str(file.parent.name))
def test_an_assignment_names_tests_that_exist(assignment: Path) -> None:
    tables = re.findall(r"\| when this fails \| look at \|\n\|---\|---\|\n((?:\|.*\n)*)", assignment.read_text())
    named = re.findall(r"^\| (.+?) \| ", "".join(tables), re.MULTILINE)
    assert named
    assert not set(named) - titles(assignment.parent.name)


@pytest.mark.parametrize(
    "suite",
    [suite for lab in inherited_course().labs if not lab.tutorial for suite in lab.suites],
    ids=lambda suite: suite.name,
)
def test_an_assignment_has_the_rules_of_its_tests_and_names_the_essential_ones(suite):
    files = starter.starting_files(inherited_course(), inherited_course().lab_of(suite.package))
    text = files[Path("DURABILITY.md" if "durability" in suite.name else "README.md")].read_text()
    rules = set(re.findall(r"\*\*([A-Z]\d+)\.", text))
    grades = [item.grade for item in graded_items(inherited_course(), suite).values()]
    reused = titles("lab2_kvpaxos") if suite.name == "kvraft" else set()  # these name no rules
    own = [grade for grade in grades if grade.title not in reused]
    assert not [grade.title for grade in own if not (grade.rules and rules >= {*grade.rules})]
    essential = [grade.title for grade in grades if grade.essential]
    assert len(essential) in ((0,) if suite.name == "viewservice" else (1, 2))
    assert not [title for title in essential if title not in text]


@pytest.mark.parametrize(
    "assignment", [*ASSIGNMENTS, TUTORIAL_TEXT, STUDENT_TEXT], ids=lambda file: str(file.parent.name)
)
def test_an_assignment_has_no_lines_that_are_too_long_for_a_terminal(assignment: Path) -> None:
    assert max(map(len, assignment.read_text().splitlines())) <= 130


@pytest.mark.parametrize("lab", ["lab1", "lab2", "lab3", "counter", "transactions", "raft"])
def test_an_assignment_is_handed_out_with_its_pictures(lab: str, tmp_path: Path) -> None:
    text = (starter.new(inherited_course(), lab, tmp_path) / "README.md").read_text()
    shown = {picture for _, picture in PICTURE.findall(text)}
    there = {str(file.relative_to(file.parents[1])) for file in tmp_path.glob("*/pictures/*")}
    assert shown
    assert shown == there


def test_the_pictures_are_up_to_date(tmp_path: Path) -> None:
    """After a change of the script, run `python -m docs.tools.pictures`."""
    draw(tmp_path)
    assert len(PICTURES) == len(list(ROOT.glob("lab?_*/pictures/*"))) + len(list(ROOT.glob("examples/*/pictures/*")))
    for file in PICTURES:
        assert (tmp_path / file).read_text() == (ROOT / file).read_text(), file
        ElementTree.parse(ROOT / file)
