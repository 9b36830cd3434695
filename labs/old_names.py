"""Names from earlier releases, which the tests, layouts and scripts of a course's staff may still use.

Servers in the sandbox cannot read the harness. So the old names for solutions are in `common`: `load.py` and
`links.Watch`.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import ModuleType

_ACTORS = "labs.cluster.actors lab1_live_helpers lab3_live_helpers"
_SERVICES = "viewservice pbservice paxos paxosrsm kvpaxos shardmaster shardkv durability sharddurability"
MODULES = {
    "labs.asking": "labs.cluster.operations",
    "labs.faults": "labs.cluster.faults",
    "labs.grading": "labs.cluster.grading",
    "labs.live.acting": _ACTORS,
    "labs.live.actors": _ACTORS,
    "labs.live_labs": "",
    **{f"labs.live_labs.lab{number}": f"lab{number}_layout" for number in "123"},
    "labs.live_labs.experiments": "lab1_experiments lab2_experiments lab3_experiments",
    "labs.services": "",
    "labs.services.actors": _ACTORS,
    "labs.services.majorities": "majority_scenarios",
    **{f"labs.services.{name}": f"{name}_helpers" for name in _SERVICES.split()},
    "labs.storm": "labs.cluster.storm",
    "labs.texts": "labs.support.text",
}
"""For each module that is gone, the modules that have its content now, separated by spaces. "" is an empty package."""
RENAMED = {
    "labs.grading": {"Grade": "GradingInfo"},
    "labs.live.acting": {"Player": "PlayedServer"},
    "labs.mistakes": {"Kind": "MistakeKind"},
    "labs.storm": {"Blow": "Fault"},
}
"""The names that have changed inside these modules."""


def content(old: str, modules: str) -> dict[str, object]:
    """Return the names of an old module. A handout has only the helpers of its own labs, so others are skipped."""
    import_module("labs.course.helpers").install()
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


def skeleton(folder: Path, package: str) -> Path:
    """Return the folder of a skeleton. Old manifests name one folder with the skeletons of all our labs."""
    if folder == Path(__file__).resolve().parent / "starter/skeleton" and not (folder / package).is_dir():
        from labs.support.paths import lab_folders

        return next((each / "start" for each in lab_folders() if (each / "start" / package).is_dir()), folder)
    return folder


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
