"""Import a file of graded tests."""

import ast
import itertools
import sys
from functools import cache
from pathlib import Path
from types import ModuleType

_numbers = itertools.count()


@cache
def load_tests(file: Path) -> ModuleType:
    """Import a file of tests, once. Its assertions show the compared values, as with pytest.

    No other file runs. Pytest would also run each `__init__.py` in the folders above, which a student may have written.
    """
    module = ModuleType(f"graded_{next(_numbers)}_{file.stem}")
    module.__file__ = str(file)
    source = file.read_bytes()
    tree = ast.parse(source, file)
    if b"assert " in source:
        from _pytest.assertion.rewrite import rewrite_asserts  # importing pytest takes a while

        rewrite_asserts(tree, source)
    sys.modules[module.__name__] = module
    exec(compile(tree, file, "exec"), vars(module))
    return module
