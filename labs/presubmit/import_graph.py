"""The modules of a solution in Python that its servers import, and their code that can run in grading."""

import ast
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Final

from labs.course.lab_files import imported_names, parse

GETENV_FUNCTIONS: Final = ("os.environ.get", "os.getenv")
_EXPECTED_ERRORS: Final = frozenset({"ImportError", "ModuleNotFoundError", "OSError", "IOError", "PermissionError"})


class SourceModule:
    """One parsed file."""

    def __init__(self, file: Path, constants: dict[str, list[ast.expr]] | None = None) -> None:
        """The modules of a solution share `constants`: the values that they assign to names in capitals."""
        self.file = file
        self.tree = parse(file)
        self._imports: dict[str, str] = {}
        self._values: dict[str, list[ast.expr]] = defaultdict(list)
        for node in ast.walk(self.tree):
            if isinstance(node, ast.Import):
                self._imports |= {alias.asname or alias.name: alias.name for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                local_names = [alias.asname or alias.name for alias in node.names]
                self._imports |= zip(local_names, imported_names(node), strict=True)
            elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value:
                for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                    self._values[self.full_name(target)].append(node.value)
        self._constants = {} if constants is None else constants
        for name, values in self._values.items():
            if name.isupper():
                self._constants.setdefault(name, []).extend(values)

    @cached_property
    def nodes(self) -> list[ast.AST]:
        """The code that may run in grading, without that which is prepared for a missing module or file."""
        return list(self._reachable(self.tree))

    def full_name(self, node: ast.AST) -> str:
        """Return "os.getpid" for `getpid` after `from os import getpid`. Return "" if the node is no dotted name."""
        if isinstance(node, ast.Name):
            return self._imports.get(node.id, node.id)
        if isinstance(node, ast.Attribute) and (owner := self.full_name(node.value)):
            return f"{owner}.{node.attr}"
        return ""

    def value_of(self, node: ast.expr) -> ast.expr:
        """If `node` is a variable that is assigned once, return the assigned expression. Otherwise `node`."""
        name = self.full_name(node)
        values = self._values.get(name) or self._constants.get(name.rpartition(".")[2], [])
        return values[0] if name and len(values) == 1 else node

    def _reachable(self, node: ast.AST) -> Iterator[ast.AST]:
        yield node
        children: list[ast.AST] = list(ast.iter_child_nodes(node))
        if isinstance(node, ast.If) and any(word in ast.unparse(node.test) for word in ("version_info", "platform")):
            children = []
        elif isinstance(node, ast.If) and self._is_off(node.test):
            children = [node.test, *node.orelse]
        elif isinstance(node, ast.Try | ast.With) and _expects_errors(node):
            children = [child for child in children if child not in node.body]
        for child in children:
            yield from self._reachable(child)
            match child:
                case ast.If(ast.UnaryOp(ast.Not(), switch), [ast.Return()]) if self._is_off(switch):
                    break

    def _is_off(self, condition: ast.expr) -> bool:
        """Whether a condition is false in grading, such as `DEBUG` after `DEBUG = False`."""
        name = self.full_name(condition)
        if name.rpartition(".")[2].isupper():
            condition = self.value_of(condition)
        match condition:
            case ast.Constant(value):
                return not value
            case ast.Call(function, [_]):
                return self.full_name(function) in GETENV_FUNCTIONS
            case ast.Compare(ast.Call() as call, [ast.Eq()], [ast.Constant(str())]):
                return self._is_off(call)
            case ast.Compare(ast.Name("__name__"), [ast.Eq()]):
                return True
        return name == "typing.TYPE_CHECKING"


def _expects_errors(node: ast.Try | ast.With) -> bool:
    """Whether a statement handles a missing module or file. A handler around the server's real work does not."""
    if any(isinstance(each, ast.Await) for each in ast.walk(node)):
        return False
    if isinstance(node, ast.With):
        clauses = [item.context_expr for item in node.items]  # as in `with suppress(OSError)`
    else:
        clauses = [handler.type or ast.Name("Exception") for handler in node.handlers]
    names = {each.id for clause in clauses for each in ast.walk(clause) if isinstance(each, ast.Name)}
    return bool(names & _EXPECTED_ERRORS) or ("Exception" in names and len(node.body) == 1)


def used_modules(folder: Path, package: str) -> list[SourceModule]:
    """Return a lab's `roles.py` and all modules that it imports. So a student's own tests and scripts are left out."""
    modules = []
    constants: dict[str, list[ast.expr]] = {}
    files = [folder / package / "__init__.py", folder / package / "roles.py"]
    for file in files:  # the list grows
        with suppress(OSError, SyntaxError, ValueError, RecursionError):  # `pack` reports such a file
            module = SourceModule(file, constants)
            modules.append(module)
            for node in ast.walk(module.tree):
                for name in imported_names(node):
                    files += [each for each in _files_of(name, file, folder) if each not in files]
    return modules


def _files_of(name: str, importer: Path, folder: Path) -> Iterator[Path]:
    """Yield the files that Python runs to import a name."""
    level = len(name) - len(name.lstrip("."))
    path = importer.parents[min(level, len(importer.parents)) - 1] if level else folder
    for part in name[level:].split("."):
        path /= part
        candidates = (path / "__init__.py", path.with_suffix(".py"))
        yield from (file for file in candidates if file.is_file() and file.is_relative_to(folder))
