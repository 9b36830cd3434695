"""Names from earlier releases, which the tests, layouts and scripts of a course's staff may still use.

Servers in the sandbox cannot read the harness. So the old names for solutions are in `common`: `load.py` and
`links.Watch`.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

from labs.support.old_modules import MODULES, RENAMED


def content(old: str, modules: str) -> dict[str, object]:
    """Return the names of an old module. A handout has only the helpers of its own labs, so others are skipped."""
    from labs.course import helpers  # not before it is needed: every process imports this module

    helpers.install()
    names: dict[str, object] = {}
    for module in modules.split():
        try:
            names |= {name: each for name, each in vars(import_module(module)).items() if not name.startswith("__")}
        except ModuleNotFoundError as error:
            if error.name != module or module == modules:
                raise
    return names | {name: names[new] for name, new in RENAMED.get(old, {}).items() if new in names}


def fallback(old: str, modules: str) -> Callable[[str], object]:
    """Return a `__getattr__` for a module that still exists, but whose old content has moved."""

    def get(name: str) -> object:
        with suppress(KeyError):
            return content(old, modules)[name]
        raise AttributeError(f"module {old!r} has no attribute {name!r}")

    return get


class OldModules:
    """A finder and loader for `sys.meta_path`. It fills an old module with the content of the current ones."""

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        if fullname not in MODULES:
            return None
        # To inherit from `importlib.abc.Loader`, every process would have to import that large module.
        return ModuleSpec(fullname, self, is_package=not MODULES[fullname])  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an ordinary empty module."""

    def exec_module(self, module: ModuleType) -> None:
        vars(module).update(content(module.__name__, MODULES[module.__name__]))


def install() -> None:
    """Make the old modules importable."""
    # This finder comes first, because a checkout may still have an old package's folder with only a `__pycache__`.
    sys.meta_path.insert(0, OldModules())
