"""Import files that are in no package: graded tests, and the files that a manifest names."""

import ast
import itertools
import sys
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import CodeType, ModuleType

from labs.course import assertion_rewriting, helper_imports

_numbers = itertools.count()


@cache
def load_tests(file: Path) -> ModuleType:
    """Import a file of tests, once. Its assertions show the compared values.

    No other file runs. Pytest would also run each `__init__.py` in the folders above, which a student may have written.
    """
    helper_imports.FINDER.allow_beside(file)
    module = _empty_module(f"graded_{next(_numbers)}_{file.stem}", file)
    vars(module)[assertion_rewriting.EXPLAIN_NAME] = assertion_rewriting.explain
    code = compile_tests(file.read_bytes(), file)
    sys.modules[module.__name__] = module
    exec(code, vars(module))
    return module


def compile_tests(source: bytes, file: Path) -> CodeType:
    """Compile a file of tests, with assertions that explain themselves."""
    program = assertion_rewriting.rewrite(ast.parse(source, file)) if b"assert" in source else source
    return compile(program, file, "exec")


@cache
def load_module(module: Path | str, importable: bool = False) -> ModuleType:
    """Import a module by its name or file, once. If `importable`, other code can then import the file `x.py` as `x`."""
    if isinstance(module, str):
        return import_module(module)
    loaded = _empty_module(module.stem if importable else f"lab_{next(_numbers)}_{module.stem}", module)
    sys.modules[loaded.__name__] = loaded
    exec(compile(module.read_bytes(), module, "exec"), vars(loaded))
    return loaded


def _empty_module(name: str, file: Path) -> ModuleType:
    """Make the module for a file, without running it. It needs a loader, or Python warns when it shows a traceback."""
    module = module_from_spec(ModuleSpec(name, SourceFileLoader(name, str(file))))
    module.__file__ = str(file)
    return module
