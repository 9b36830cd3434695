"""A failure quotes a rule with the first sentence that the official assignment of the course has for it."""

import re
from dataclasses import replace as replace_fields

import pytest
from msgspec.structs import replace

from labs import starter
from labs.course import editions, inherited_course, read_course
from labs.course.rule_statements import rule_statements, statements_in

ROW_LENGTH = 66
"""With an indent and "Rule B12: ", this fits a terminal of 80 columns."""


@pytest.mark.parametrize(
    ("item", "statement"),
    [
        ("- **A1.** **Locks are `fair`.** A client waits for its turn.", "Locks are fair."),
        (
            "* **A1.** A lease lasts 0.5 s, e.g. on a\n  slow link. It may be renewed.",
            "A lease lasts 0.5 s, e.g. on a slow link.",
        ),
        ("- **A1. No lock is lost.** Not even in a crash.", "No lock is lost."),
        ("- **A1.** There are two calls\n  - Lock\n  - Unlock\n\nOther text.", "There are two calls"),
        ("- **A1.** A sentence that goes " + "on and " * 20 + "on.", None),
        ("See **A1.** above.", None),
    ],
)
def test_the_statement_of_a_rule_is_its_first_sentence(item, statement):
    assert statements_in(f"# Rules\n\n{item}\n").get("A1") == statement


def test_each_rule_of_our_labs_has_a_statement_that_fits_a_row():
    course = inherited_course()
    for lab in course.known.values():
        page = "DURABILITY.md" if "durability" in lab.name else "README.md"
        files = {str(name): file for name, file in starter.starting_files(course, course.lab_of(lab.package)).items()}
        statements = rule_statements(course, lab)
        for rule, first_words in re.findall(r"\*\*([A-Z]\d+)\.\*\* \W*(\w+ \w+)?", files[page].read_text()):
            assert statements[rule].startswith(first_words), (lab.name, rule)
            assert len(statements[rule]) <= ROW_LENGTH, (lab.name, rule)


@pytest.mark.parametrize("edition", ["eecs491", "mit2015"])
def test_an_edition_has_the_statements_of_the_assignment_that_it_hands_out(edition, tmp_path):
    course = read_course(str(editions.file_of(edition)))
    for lab in course.main_labs:
        handed_out = statements_in((starter.new(course, lab.name, tmp_path) / "README.md").read_text())
        assert handed_out.items() <= rule_statements(course, lab).items()
        assert max(map(len, handed_out.values())) <= ROW_LENGTH


def test_a_passage_changes_the_statement():
    course = read_course(str(editions.file_of("eecs491")))
    assert "returns only when" in rule_statements(course, course.known["lab3"])["B3"]


def test_a_lab_and_its_optional_part_each_prefer_their_own_page(tmp_path):
    """In a handout, the pages of both are in the lab's skeleton."""
    course = inherited_course()
    package = tmp_path / course.known["lab2"].package
    package.mkdir()
    (package / "README.md").write_text("- **A1.** Of the lab.\n- **A2.** Shared.")
    (package / "DURABILITY.md").write_text("- **A1.** Of the part.")
    lab, part = replace(course.known["lab2"], skeleton=tmp_path), course.known["durability"]
    handout = replace_fields(course, labs=(lab, part))
    assert rule_statements(handout, lab)["A1"] == "Of the lab."
    assert rule_statements(handout, part) == {"A1": "Of the part.", "A2": "Shared."}
