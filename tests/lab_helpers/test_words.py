"""The texts of our labs that reach a student's screen use the words of the field, and not those of the harness."""

import ast
import re

import pytest

from labs.catalogue.discovery import graded_items
from labs.course.rule_statements import rule_statements
from tests.commands import ROOT
from tests.lab_helpers.hints import hints_in
from tests.stages.solutions import EDITIONS, course_of

OUR_WORDS = re.compile(r"\b(sweep|episode|storm|role)s?\b|\bsimplest\b", re.IGNORECASE)
FILES = sorted([*ROOT.glob("tests/graded/*/*.py"), *ROOT.glob("examples/*/*.py")])


def with_our_words(texts):
    return sorted({text for text in texts if OUR_WORDS.search(text)})


def sentences_in(module):
    """Yield the strings of several words in a module, except for docstrings. A single word is a name."""
    docstrings = {node.value for node in ast.walk(module) if isinstance(node, ast.Expr)}
    for node in ast.walk(module):
        if isinstance(node, ast.Constant) and node not in docstrings and " " in str(node.value):
            yield str(node.value)


def test_messages_and_hints():
    modules = [ast.parse(file.read_text()) for file in FILES]
    texts = [text for module in modules for text in (*sentences_in(module), *hints_in(module))]
    assert len(texts) > 1000
    assert with_our_words(texts) == []


@pytest.mark.parametrize("edition", EDITIONS)
def test_titles_stages_and_rules(edition):
    course = course_of(edition)
    labs = course.known.values()
    texts = [stage.title for lab in labs for stage in lab.stages]
    texts += [statement for lab in labs for statement in rule_statements(course, lab).values()]
    tests = [item for suite in course.suites for item in graded_items(course, suite, generated=True).values()]
    texts += [item.grade.title for item in tests]
    assert len(texts) > 300
    assert with_our_words(texts) == []
