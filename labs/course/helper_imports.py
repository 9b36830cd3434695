"""Helper modules: the files beside a lab's tests, which tests and layouts import by their plain names.

The labs of the course are searched first, and then those that come with the harness. So a copy of one of our labs uses
its own helpers, and any lab can use ours. Installed packages come before both. Last come the modules beside a file of
tests that belongs to no lab, such as a hidden test.
"""

import ast
import glob
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path

from labs.support import moved_names
from labs.support.paths import lab_folders


def suite_files(folder: Path, suite: str) -> tuple[Path, ...]:
    """Return the files of a suite's tests. The first one may be missing."""
    topics = glob.glob(f"test_{suite}_*.py", root_dir=folder)  # much faster than `Path.glob`
    return tuple(folder / name for name in (f"test_{suite}.py", *sorted(topics)))


def find(name: str, folders: Sequence[Path]) -> Path | None:
    """Return the file of a helper module. Raises `ImportError` if two of these folders have different ones."""
    files = _files_named(name, folders)
    for other in files[1:]:
        if other.read_bytes() != files[0].read_bytes():
            raise ImportError(f"Python cannot import both {files[0]} and {other}. Rename one of them.", name=name)
    if not files:
        files = _files_named(name, lab_folders())
    return files[0] if files else None


def _files_named(module: str, folders: Iterable[Path]) -> list[Path]:
    candidates = [folder / f"{module}.py" for folder in folders]
    return [file for file in candidates if file.is_file()]


def needed_by(files: Iterable[Path], folders: Sequence[Path]) -> list[Path]:
    """Return these files, and all helpers and reused tests that they import, directly or not."""
    needed = [file for file in files if file.is_file()]
    for file in needed:  # the list grows meanwhile
        for imported in imported_by(file, folders):
            if imported not in needed:
                needed.append(imported)
    return needed


def imported_by(file: Path, folders: Sequence[Path]) -> Iterator[Path]:
    """Yield the helpers that a file imports, and the files of each suite that it passes to `reuse`."""
    for node in ast.walk(_parse_imports(file)):
        match node:
            case ast.Import():
                yield from files_of([alias.name for alias in node.names], folders)
            case ast.ImportFrom(module=str(module), level=0):
                yield from files_of([module, *(f"{module}.{alias.name}" for alias in node.names)], folders)
            case ast.Call(func=ast.Name("reuse") | ast.Attribute(attr="reuse"), args=[ast.Constant(str(suite)), *_]):
                yield from reused_files(suite, folders)


def _parse_imports(file: Path) -> ast.Module:
    """Parse a file at least up to its last `import` or `reuse`. To parse all files of a course would take seconds."""
    source = file.read_bytes()
    last_mention = max(source.rfind(b"import"), source.rfind(b"reuse"), 0)
    empty_line = source.find(b"\n\n", last_mention)
    if empty_line >= 0:
        with suppress(SyntaxError):  # the empty line may be inside a statement
            return ast.parse(source[:empty_line], file)
    return ast.parse(source, file)


def files_of(modules: Iterable[str], folders: Sequence[Path]) -> Iterator[Path]:
    """Yield the file of each of these modules that is a helper. Names from earlier releases are translated."""
    for module in modules:
        for name in moved_names.MOVED_MODULES.get(module, module).split():
            if not name.isidentifier() or name in sys.stdlib_module_names:
                continue
            if file := find(name, folders):
                yield file


def reused_files(suite: str, folders: Sequence[Path]) -> tuple[Path, ...]:
    """Return the files of the suite with this name, or none if there is no such suite."""
    first = find(f"test_{suite}", folders)
    return suite_files(first.parent, suite) if first else ()


class _Finder:
    """A finder for `sys.meta_path`."""

    def __init__(self) -> None:
        self.folders: Sequence[Path] = ()
        self._beside: dict[str, list[Path]] = {}
        """The modules that tests outside of the labs import, each with the folders of these tests."""

    def allow_beside(self, tests: Path) -> None:
        """Let a file of tests import the modules in its folder, but only those that its source names."""
        if tests.parent not in (*self.folders, *lab_folders()):
            for file in needed_by([tests], [tests.parent]):
                self._beside.setdefault(file.stem, []).append(file.parent)

    def find(self, name: str) -> Path | None:
        """Return the file of a helper module. Raises `ImportError` if the name means two different files."""
        file = find(name, self.folders)
        if file is None and name in self._beside:
            return find(name, self._beside[name])
        return file

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        file = self.find(fullname) if path is None else None
        return spec_from_file_location(fullname, file) if file else None


FINDER = _Finder()


def install(folders: Sequence[Path] | None = None) -> None:
    """Let this process import the helpers in `folders`, and those of our own labs. None keeps the current folders."""
    if folders is not None:
        FINDER.folders = folders
    if FINDER not in sys.meta_path:
        sys.meta_path.append(FINDER)


@contextmanager
def hide_helpers() -> Iterator[None]:
    """Hide all helpers, as in the process of a real server. If one is imported, add a note to the error."""
    sys.meta_path.remove(FINDER)
    try:
        yield
    except ModuleNotFoundError as error:
        if error.name and FINDER.find(error.name):
            error.add_note("This is a helper of the tests. Servers cannot import those.")
        raise
    finally:
        install()
