"""Put a mistake into a core that is already imported, to check that a walk or an exploration finds it."""

from functools import reduce
from importlib import import_module
from inspect import CO_NEWLOCALS, getattr_static
from types import CodeType

import pytest

from labs.course.mistakes import Mistake, changed_files
from tests.commands import ROOT


@pytest.fixture
def edit(request, monkeypatch):
    """A function that applies `Edit`s until the test ends. They change functions of the package that is tested."""

    def edit(*edits):
        for file, text in changed_files(Mistake("", "", "", edits, ()), ROOT / request.path.parent.name).items():
            module = import_module(".".join(file.relative_to(ROOT).with_suffix("").parts))
            for code in functions(compile(text, file, "exec")):
                function = reduce(getattr_static, code.co_qualname.split("."), module)
                monkeypatch.setattr(getattr(function, "fget", function), "__code__", code)

    return edit


def functions(code):
    """Yield the code of the functions and methods in a module or class."""
    for each in code.co_consts:
        if isinstance(each, CodeType) and each.co_name.isidentifier() and each.co_name != "__annotate__":
            yield from [each] if each.co_flags & CO_NEWLOCALS else functions(each)
