"""The rules of an assignment in one line each, for failures to quote. A rule's statement is its first sentence.

It is read from the official assignment, and never from a student's copy. A handout has that in the lab's skeleton.
"""

import re
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from labs.course import Course, assignment_passages
from labs.course.assignment_pages import README, pages_of, read_passages
from labs.course.conditions import holds
from labs.course.manifest import Lab
from labs.support.files import glob_files

MAX_STATEMENT_LENGTH: Final = 140
"""A longer first sentence is not quoted. With its number, it would fill more than two rows of a terminal."""
_RULE: Final = re.compile(r"^[-*] \*\*([A-Z]\d+)\.(.*(?:\n +(?![-*] )\S.*)*)", re.MULTILINE)
"""A rule's number, and the rest of its first paragraph."""
_FIRST_SENTENCE: Final = re.compile(r".*?(?<!\be\.g)(?<!\bi\.e)[.!?](?= |$)|.*")


@cache
def rule_statements(course: Course, lab: Lab) -> dict[str, str]:
    """Return the statement of each rule of a lab in this course, by its number."""
    main = course.lab_of(lab.package) or lab
    pages = {name: file for name, file in pages_of(main).items() if name.suffix == ".md"}
    # If several pages define a number, the page of an optional part wins for that part, and README.md for the lab.
    own_page = README if lab == main else Path(f"{lab.name.upper()}.md")
    texts = []
    for name in sorted(pages, key=lambda name: name == own_page):
        text = _read(pages[name])
        texts.append(_adapted(text, course, main) if name == README else text)
    if lab != main:
        texts += [_read(file) for file in glob_files(lab.folder, lab.assignment).values() if file.suffix == ".md"]
    return statements_in("\n\n".join(texts))


def statements_in(text: str) -> dict[str, str]:
    """Return the first sentence of each rule in a page, as plain text. Leave out those that are too long."""
    statements = {}
    for number, paragraph in _RULE.findall(text):
        plain = " ".join(paragraph.replace("**", "").replace("`", "").split())
        sentence = _FIRST_SENTENCE.findall(plain)[0]
        statements[number] = sentence if len(sentence) <= MAX_STATEMENT_LENGTH else ""
    return {number: sentence for number, sentence in statements.items() if sentence}


def _read(page: Path) -> str:
    return page.read_text(encoding="utf-8-sig", errors="replace")


def _adapted(text: str, course: Course, lab: Lab) -> str:
    """Return a README.md with the passages of this course."""
    if not course.file:
        return text
    changes = []
    # `lab new` and `lab handout` report a broken passage, which must not stop a test. A condition on the choice of
    # tests raises `ValueError` here, too, because the tests are not known yet.
    with suppress(ValueError):
        for passage in read_passages(lab).passages:
            with suppress(ValueError):
                if holds(passage.when, course, lab):
                    changes.append(passage.change_of(text, passage.filled(course.parameters(lab.package))))
    return assignment_passages.apply(text, filter(None, changes))
