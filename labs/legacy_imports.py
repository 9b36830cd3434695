"""Names from earlier releases, which the tests, layouts and scripts of a course's staff may still use.

The old names that solutions may use are not here, because servers in the sandbox cannot read the harness. They are
`common/load.py` and `common.links.Watch`.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

from labs.support.moved_names import MOVED_MODULES, RENAMED_NAMES


def content(old: str, modules: str) -> dict[str, object]:
    """Return the content of the old module `old`, by name.

    `modules` lists the modules that have this content now, separated by spaces. If it lists several, those that do not
    exist are skipped, because a handout has only the helper modules of its own labs.
    """
    from labs.course import helper_imports  # imported late, because every process imports this module

    helper_imports.install()
    names: dict[str, object] = {}
    for module in modules.split():
        try:
            names |= {name: each for name, each in vars(import_module(module)).items() if not name.startswith("__")}
        except ModuleNotFoundError as error:
            is_only_module = module == modules
            if error.name != module or is_only_module:
                raise
    renamed = {
        old_name: names[new_name] for old_name, new_name in RENAMED_NAMES.get(old, {}).items() if new_name in names
    }
    return names | renamed


def fallback(old: str, modules: str) -> Callable[[str], object]:
    """Return a `__getattr__` for a module that still exists, but whose old content has moved."""

    def get(name: str) -> object:
        with suppress(KeyError):
            return content(old, modules)[name]
        raise AttributeError(f"module {old!r} has no attribute {name!r}")

    return get


class OldModules:
    """A finder and loader for `sys.meta_path`. It fills an old module with the content of the current ones."""

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if fullname not in MOVED_MODULES:
            return None
        # mypy expects a subclass of `importlib.abc.Loader` here. But then every process would have to import the large
        # module `importlib.abc`.
        return ModuleSpec(fullname, self, is_package=not MOVED_MODULES[fullname])  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an ordinary empty module."""

    def exec_module(self, module: ModuleType) -> None:
        vars(module).update(content(module.__name__, MOVED_MODULES[module.__name__]))


def install() -> None:
    """Make the old modules importable."""
    # A checkout may still have the folder of an old package, with only a `__pycache__` in it. Python's own finders
    # would import that folder as an empty package, so this finder comes first.
    sys.meta_path.insert(0, OldModules())
