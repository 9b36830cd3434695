"""Names from earlier releases, which the tests and scripts of a course's staff may still import.

Servers in the sandbox cannot read the harness. So the old names for solutions are in `common`: `load.py` and
`links.Watch`.
"""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

MODULES = {
    "labs.asking": "labs.cluster.operations",
    "labs.faults": "labs.cluster.faults",
    "labs.grading": "labs.cluster.grading",
    "labs.live.acting": "labs.services.actors",
    "labs.live.actors": "labs.services.actors",
    "labs.mistakes": "labs.course.mistakes",
    "labs.storm": "labs.cluster.storm",
    "labs.texts": "labs.support.text",
}
"""The current name of each module that has moved."""
RENAMED = {
    "labs.grading": {"Grade": "GradingInfo"},
    "labs.live.acting": {"Player": "PlayedServer"},
    "labs.mistakes": {"Kind": "MistakeKind"},
    "labs.storm": {"Blow": "Fault"},
}
"""The names that have changed inside these modules."""


class OldModules:
    """A finder and loader for `sys.meta_path`. It fills an old module with the content of the current one."""

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> "ModuleSpec | None":
        # To inherit from `importlib.abc.Loader`, every process would have to import that large module.
        return ModuleSpec(fullname, self) if fullname in MODULES else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an ordinary empty module."""

    def exec_module(self, module: ModuleType) -> None:
        current = vars(import_module(MODULES[module.__name__]))
        vars(module).update({name: value for name, value in current.items() if not name.startswith("__")})
        vars(module).update({old: current[new] for old, new in RENAMED.get(module.__name__, {}).items()})


def install() -> None:
    """Make the old modules importable."""
    # This finder comes first, because a checkout may still have an old package's folder with only a `__pycache__`.
    sys.meta_path.insert(0, OldModules())
