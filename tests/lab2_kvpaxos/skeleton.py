"""The example in the skeleton of lab 2."""

import ast
import re

from tests.commands import ROOT


def skeleton_example() -> str:
    """Return the code in the docstring of paxosrsm/rsm.py."""
    file = ROOT / "tests/graded/lab2/start/lab2_kvpaxos/paxosrsm/rsm.py"
    return "".join(re.findall(r"(?m)^    (.*\n)", ast.get_docstring(ast.parse(file.read_text())) or ""))
