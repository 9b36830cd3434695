"""Write the code that the solution of EECS 491 shares with our lab 3: `python -m tests.editions.shared_code`.

Edit this code only in `lab3_shardkv/`. The result is committed, because the edition's solution must be a complete
package: the sandbox and the grader copy it like a submission, and follow no link that leads out of it. It cannot import
our solution either, because both packages have the same name.
"""

import ast
from pathlib import Path

from labs.support.paths import root

REFERENCE = root() / "lab3_shardkv"
EDITION = root() / "tests/graded/eecs491/solution/lab3_shardkv"
SHARED_FILES = ("shardkv/__init__.py", "shardmaster/__init__.py", "shardmaster/serving.py")
CORE = "shardmaster/core.py"


def function_source(text: str, name: str) -> str:
    (function,) = (node for node in ast.parse(text).body if isinstance(node, ast.FunctionDef) and node.name == name)
    return ast.get_source_segment(text, function)


def assembled() -> dict[Path, str]:
    """Return the text of each file of the edition that has shared code, with the current code of the reference."""
    texts = {EDITION / name: (REFERENCE / name).read_text() for name in SHARED_FILES}
    rebalance = function_source((REFERENCE / CORE).read_text(), "rebalance")
    core = (EDITION / CORE).read_text()
    texts[EDITION / CORE] = core.replace(function_source(core, "rebalance"), rebalance)
    return texts


if __name__ == "__main__":
    for file, text in assembled().items():
        file.write_text(text)
