"""Compile a submission's modules once for all of its servers. None of their code is run here.

In the sandbox, each server imports the submission itself, and that is the largest part of its start. So the fork server
finds and reads the compiled modules in advance, and its servers inherit them.
"""

import contextlib
import os
import py_compile
import resource
from collections import Counter
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, SourceFileLoader, SourcelessFileLoader
from importlib.util import cache_from_source, spec_from_file_location
from pathlib import Path
from types import CodeType
from typing import Any, Final

from labs.processes import process_control
from labs.sandbox.limits import NO_CORE_DUMP

MAX_BYTECODE_BYTES: Final = 2 * 2**20
"""No more modules are compiled once the results have this many bytes. Even a small module can give a huge file."""
COMPILER_LIMITS: Final = {
    resource.RLIMIT_CPU: 10,
    resource.RLIMIT_DATA: 2**29,
    resource.RLIMIT_FSIZE: MAX_BYTECODE_BYTES,
    resource.RLIMIT_CORE: NO_CORE_DUMP,
}
"""The limits of the process that compiles a submission, in seconds and bytes."""


class BytecodeFinder:
    """A finder for `sys.meta_path`. Modules that it does not know are imported in the usual way."""

    def __init__(self, packages: Sequence[Path]) -> None:
        """Compile the modules in the folders `packages`, and read the results."""
        self._specs: dict[str, ModuleSpec | None] = {}
        package_of: dict[Path, Path] = {}
        for package in packages:
            if not package.is_symlink():
                for file in package.rglob("*"):
                    package_of[file] = package
        # Skip symbolic links, because they could lead to a secret file.
        modules = [file for file in package_of if file.suffix == ".py" and not file.is_symlink()]
        if modules:
            _compile(modules)
        namesakes = Counter(_without_suffixes(file) for file in package_of)
        for file in modules:
            # If there is a folder `x` or a library `x.so` beside `x.py`, Python may prefer it. So let Python choose.
            if namesakes[_without_suffixes(file)] > 1:
                continue
            parts = file.relative_to(package_of[file].parent).parts
            name = ".".join(parts).removesuffix(".py").removesuffix(".__init__")
            with contextlib.suppress(OSError, ValueError, EOFError, ImportError):  # it could not be compiled
                loader: Any = _Loader(name, str(file))  # the stubs ask for `load_module`, which Python 3.15 has removed
                self._specs[name] = spec_from_file_location(name, file, loader=loader)

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Return what Python needs to import this module, or None if it was not compiled."""
        return self._specs.get(fullname)


class _Loader(SourceFileLoader):
    """Reads the compiled code of a module now, and runs it when the module is imported."""

    def __init__(self, fullname: str, path: str) -> None:
        super().__init__(fullname, path)
        self._code = SourcelessFileLoader(fullname, cache_from_source(path)).get_code(fullname)

    def get_code(self, fullname: str) -> CodeType | None:
        return self._code


def _without_suffixes(file: Path) -> Path:
    return file.parent / file.name.partition(".")[0]


def _compile(modules: list[Path]) -> None:
    """Write the compiled code of these modules to `__pycache__`.

    A malicious module can make the compiler use up time or memory. So another process compiles, with limits. Errors are
    ignored, because servers get the same errors again when they import the module.
    """
    compiler = os.fork()
    if compiler == 0:
        try:
            process_control.die_with_parent(os.getppid())
            process_control.redirect_output(Path(os.devnull))  # each warning would quote a line, which can be very long
            process_control.lower_limits(COMPILER_LIMITS)
            bytes_left = MAX_BYTECODE_BYTES
            for module in modules:
                if bytes_left > 0 and module.is_file():
                    bytes_left -= _compile_module(module)
        finally:
            os._exit(0)
    os.waitpid(compiler, 0)


def _compile_module(module: Path) -> int:
    """Compile one module, and return the number of bytes that were written."""
    compiled = py_compile.compile(str(module), quiet=2)
    if not compiled:
        return 0
    size = os.path.getsize(compiled)
    if size >= MAX_BYTECODE_BYTES:  # the file is incomplete, and some Pythons do not notice that
        os.unlink(compiled)
    return size
