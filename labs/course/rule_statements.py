"""The rules of an assignment in one line each, for failures to quote. A rule's statement is its first sentence."""

import re
from functools import cache
from typing import Final

from labs.course.assignment_pages import official_texts
from labs.course.course_model import Course
from labs.course.manifest import Lab

MAX_STATEMENT_LENGTH: Final = 140
"""A longer first sentence is not quoted. With its number, it would fill more than two rows of a terminal."""
_RULE: Final = re.compile(r"^[-*] \*\*([A-Z]\d+)\.(.*(?:\n +(?![-*] )\S.*)*)", re.MULTILINE)
"""A rule's number, and the rest of its first paragraph."""
_FIRST_SENTENCE: Final = re.compile(r".*?(?<!\be\.g)(?<!\bi\.e)[.!?](?= |$)|.*")


@cache
def rule_statements(course: Course, lab: Lab) -> dict[str, str]:
    """Return the statement of each rule of a lab in this course, by its number."""
    # If several pages define a number, the last one wins, which is the lab's own.
    return statements_in("\n\n".join(official_texts(course, lab).values()))


def statements_in(text: str) -> dict[str, str]:
    """Return the first sentence of each rule in a page, as plain text. Leave out those that are too long."""
    statements = {}
    for number, paragraph in _RULE.findall(text):
        plain = " ".join(paragraph.replace("**", "").replace("`", "").split())
        sentence = _FIRST_SENTENCE.findall(plain)[0]
        statements[number] = sentence if len(sentence) <= MAX_STATEMENT_LENGTH else ""
    return {number: sentence for number, sentence in statements.items() if sentence}
