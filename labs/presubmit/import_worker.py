"""A process that imports a solution in Python as a server does in grading, and prints an `ImportReport`.

    python -m labs.presubmit.import_worker SETTINGS PACKAGE FOLDER SECONDS

SETTINGS is `SandboxSettings` as JSON, and SECONDS is the time limit for one import. The process also runs the lazy
imports and those inside of functions, because the rehearsal's short tests may not reach them.
"""

import ast
import builtins
import copy
import os
import signal
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import machinery
from pathlib import Path
from types import ModuleType, UnionType
from typing import Any, ClassVar, Final

import msgspec

from common import main as common_main
from common.checks import check_request
from common.wire import Request, reply_type
from labs.presubmit import Discrepancy
from labs.presubmit.import_graph import SourceModule
from labs.presubmit.worker_protocol import ImportReport
from labs.sandbox.confine import SandboxSettings
from labs.sandbox.jail import Jail
from labs.sandbox.policy import original_paths
from labs.support import awake_clock
from labs.support.text import printable

_BUILTINS: Final = frozenset(vars(builtins))


class TooSlow(BaseException):
    """An import has reached its time limit. A solution's `except Exception` must not catch this."""


class _Loader(machinery.SourceFileLoader):
    """Loads the solution's own modules, and lists those whose import has succeeded."""

    imported: ClassVar[list[tuple[Path, ModuleType]]] = []

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        self.imported.append((Path(self.path), module))


class _Trial:
    """Imports the solution in one folder, and collects the errors."""

    def __init__(self, folder: Path, package: str, seconds: float) -> None:
        self._folder = folder
        self._package = package
        self._seconds = seconds
        self._errors: list[Discrepancy] = []

    def run(self) -> ImportReport:
        sys.path_hooks.insert(0, self._finder)
        with self._attempt():
            common_main.prepare(self._package)
        for file, module in _Loader.imported:  # the list grows
            for statement in _deferred_imports(SourceModule(file)):
                with self._attempt():
                    exec(compile(ast.Module([statement], []), file, "exec"), dict(vars(module)))
        for request in Request.__subclasses__():
            with self._attempt():
                _evaluate_fields(request)
        added = vars(builtins).keys() - _BUILTINS
        names = {os.path.relpath(file, self._folder): {*vars(module), *added} for file, module in _Loader.imported}
        return ImportReport(self._errors, names)

    def _finder(self, path: str) -> machinery.FileFinder:
        if not (Path(path).resolve().is_relative_to(self._folder) and os.path.isdir(path)):
            raise ImportError  # Python then asks its usual hooks
        return machinery.FileFinder(
            path,
            (machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES),
            (_Loader, machinery.SOURCE_SUFFIXES),
            (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES),
        )

    @contextmanager
    def _attempt(self) -> Iterator[None]:
        deadline = awake_clock.now() + self._seconds
        signal.signal(signal.SIGALRM, lambda *_: self._give_up_after(deadline))
        signal.setitimer(signal.ITIMER_REAL, awake_clock.POLL_INTERVAL, awake_clock.POLL_INTERVAL)
        try:
            yield
        except BaseException as error:  # an import may even call sys.exit
            self._errors.append(Discrepancy(self._place(error), _describe(error)))
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)

    def _give_up_after(self, deadline: float) -> None:
        if awake_clock.now() < deadline:
            return
        signal.setitimer(signal.ITIMER_REAL, 0)
        raise TooSlow(f"the import has not ended after {self._seconds:g} seconds. Move this work into a function.")

    def _place(self, error: BaseException) -> str:
        """Return the innermost line of the solution that has led to an error."""
        places = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
        if isinstance(error, SyntaxError) and error.filename:
            places.append((error.filename, error.lineno or 1))
        for file, line in reversed(places):
            if Path(file).is_relative_to(self._folder):
                return f"{os.path.relpath(file, self._folder)}:{line}"
        return f"{self._package}/roles.py:1"


def _evaluate_fields(request: type[Request[Any]]) -> None:
    """Raise `NameError` if a field of this request or its reply has an undefined type."""
    try:
        check_request(request, reply_type(request))
    except TypeError as error:  # its other causes matter only if a server uses this request
        if isinstance(error.__context__, NameError):
            raise error.__context__ from None


def _deferred_imports(module: SourceModule) -> list[ast.stmt]:
    """Return the imports that do not run with their module: the lazy ones, made eager, and those inside of functions.

    Leave out the imports that depend on the code before them: fallbacks, and all if a function uses `sys.path`.
    """
    functions = ast.FunctionDef | ast.AsyncFunctionDef
    inside = _nodes_inside(module.tree, functions) - _nodes_inside(module.tree, ast.ExceptHandler)
    if any(module.full_name(node) == "sys.path" for node in inside):
        return []
    imports = [node for node in module.nodes if isinstance(node, ast.Import | ast.ImportFrom)]
    return [copy.replace(node, is_lazy=False) for node in imports if node.is_lazy or node in inside]


def _nodes_inside(tree: ast.Module, kind: type | UnionType) -> set[ast.AST]:
    """Return all nodes of this kind, with everything that they contain."""
    return {inner for node in ast.walk(tree) if isinstance(node, kind) for inner in ast.walk(node)}


def _describe(error: BaseException) -> str:
    reason = error.msg if isinstance(error, SyntaxError) else str(error)
    if isinstance(error, ImportError):
        reason = reason.removesuffix(f" ({error.path})")  # the path of a temporary copy
    return f"the grader cannot import this code. {type(error).__name__}: {printable(original_paths(reason))}"


def main() -> None:
    """Run the command."""
    settings, package, folder, seconds = sys.argv[1:]
    answers = os.fdopen(os.dup(1), "wb", buffering=0)
    jail = Jail(msgspec.json.decode(settings, type=SandboxSettings), [folder])
    discarded = os.open(os.devnull, os.O_WRONLY)  # a solution may print without end
    os.dup2(discarded, 1)
    os.dup2(discarded, 2)
    os.environ.update(HOME=os.getcwd(), TMPDIR=os.getcwd())
    jail.enter()
    report = _Trial(Path(jail.copy_of(folder)), package, float(seconds)).run()
    answers.write(msgspec.json.encode(report))
    os._exit(0)  # do not wait for the solution's threads


if __name__ == "__main__":
    main()
