"""The hints in the source of the graded tests of labs 1 to 3 and their editions."""

import ast

from tests.commands import ROOT


def hints_of_our_labs():
    """Return each text of a `catches` block, and each text after "Catches:" in a docstring."""
    hints = []
    for folder in "lab1", "lab2", "lab3", "eecs491", "mit2015":
        for file in (ROOT / "tests/graded" / folder).glob("*.py"):
            source = file.read_text()
            if "catches(" in source or "Catches:" in source:
                hints += hints_in(ast.parse(source))
    return hints


def hints_in(module):
    for node in ast.walk(module):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "catches":
            yield from map(ast.literal_eval, [*node.args, *(keyword.value for keyword in node.keywords)])
        elif isinstance(node, ast.AsyncFunctionDef) and "Catches:" in (docstring := ast.get_docstring(node) or ""):
            yield " ".join(docstring.partition("Catches:")[2].split())
