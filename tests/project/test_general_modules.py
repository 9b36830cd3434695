"""The general modules of the harness learn about labs only from manifests."""

import ast
import re

import pytest

from labs.course import built_in_labs
from labs.support.paths import HARNESS_FOLDER

NOT_GENERAL = (
    "benchmark",
    "dev_commands/selection.py",
    "mistakes/demo.py",
    "support/moved_names.py",
    "grade/upgrade.py",
    "update/course_package.py",
)
NAMES = {name for lab in built_in_labs() for name in (lab.name, lab.package, *(suite.name for suite in lab.suites))}
ORDINARY_WORDS = {"counter", "durability", "transactions"}
"""These only count as a whole string, or as a part of a path or of a module's name."""
ANYWHERE = re.compile(rf"(?<![a-z])({'|'.join(NAMES - ORDINARY_WORDS)}|lab [123]\b)", re.IGNORECASE)


def mentions(source):
    """Return the names, imports and strings that name a lab. Comments and docstrings may give examples."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)}
    return [
        text
        for node in nodes
        if node not in docstrings
        for field, text in ast.iter_fields(node)
        if isinstance(text, str)
        and (ANYWHERE.search(text) or (field in ("value", "module") and ORDINARY_WORDS & {*re.split("[./]", text)}))
        and not text.startswith("labs.linearizability.transactions")
    ]


def test_no_general_module_names_a_lab():
    files = [
        file
        for file in HARNESS_FOLDER.rglob("*.py")
        if not any(file.is_relative_to(HARNESS_FOLDER / each) for each in NOT_GENERAL)
    ]
    assert HARNESS_FOLDER / "cli/__init__.py" in files
    assert not [f"{file.relative_to(HARNESS_FOLDER)}: {text}" for file in files for text in mentions(file.read_bytes())]


@pytest.mark.parametrize("source", ["import lab2_kvpaxos", "x = f'{y} lab1'", "is_paxos()", "x = 'examples/counter'"])
def test_a_mention_is_found_in_code_but_not_in_a_docstring(source):
    assert mentions(source)
    assert not mentions(f'"""{source}"""')
