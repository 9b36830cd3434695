"""The open text of a stage has all that is required. How to do it stands only in the folded hints."""

import re
from functools import cache

import pytest

from labs import starter
from labs.catalogue.selection import select
from labs.course.assignment_hints import hints_of_stage, without_hints
from labs.course.assignment_pages import read_passages
from tests.stages.solutions import EDITIONS, LABS, course_of, sections_of

STEPS = ["Hint 1: a question", "Hint 2: an approach", "Hint 3: the details"]


@pytest.fixture(scope="module")
def assignment(tmp_path_factory):
    @cache
    def text_of(lab, edition=""):
        return (starter.new(course_of(edition), lab, tmp_path_factory.mktemp("mine")) / "README.md").read_text()

    return text_of


def each_assignment(test):
    return pytest.mark.parametrize("edition", EDITIONS)(pytest.mark.parametrize("lab", LABS)(test))


@each_assignment
def test_hints_go_from_a_question_to_the_details_and_end_their_stage(assignment, lab, edition):
    text = assignment(lab, edition)
    for number, section in enumerate(sections_of(text), start=1):
        hints = hints_of_stage(text, number)
        assert [hint.title for hint in hints] in ([], STEPS[:2], STEPS), number
        assert not hints or "?" in hints[0].body
        assert without_hints(section).strip() == section.partition("<details>")[0].strip()


@each_assignment
def test_each_harder_stage_poses_its_problem_and_has_hints(assignment, lab, edition):
    text = assignment(lab, edition)
    for number, section in enumerate(sections_of(without_hints(text)), start=1):
        if "**Difficulty:** easy" not in section:
            assert "**The problem.**" in section, number
            assert hints_of_stage(text, number), number


@each_assignment
def test_the_open_text_has_all_rules_and_commands_and_points_to_no_hint(assignment, lab, edition):
    text = assignment(lab, edition)
    required = r"\*\*[AB]\d+\.\*\*|\./lab |!\["
    assert re.findall(required, without_hints(text)) == re.findall(required, text)
    assert not re.findall(r"(?i)\bhints?\b|when this fails|</?details", without_hints(text))


@pytest.mark.parametrize("lab", LABS)
def test_no_passage_cuts_through_a_hint(assignment, lab):
    """It would join a hint to the open text or to the next hint, in the courses that it applies to."""
    text = assignment(lab)
    for passage in read_passages(course_of().known[lab]).passages:
        if change := passage.change_of(text, ""):
            assert "details>" not in text[change.start : change.end], passage.old


@each_assignment
def test_a_lab_ends_with_three_or_four_questions(assignment, lab, edition):
    questions = assignment(lab, edition).partition("\n## Questions\n")[2].partition("\n## ")[0]
    assert re.findall(r"^(\d)\. ", questions, re.MULTILINE) in (list("123"), list("1234"))


@each_assignment
def test_a_hint_names_only_tests_of_its_own_stage(assignment, lab, edition):
    items = select(course_of(edition), [lab])
    for number, section in enumerate(sections_of(assignment(lab, edition)), start=1):
        titles = {item.grade.title for item in items if item.position.stage == number}
        assert set(re.findall(r"^\| (.+?) \| ", section, re.MULTILINE)) - titles <= {"when this fails"}, number
