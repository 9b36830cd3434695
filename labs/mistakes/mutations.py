"""The rules by which a source file is changed. Each change replaces one piece of its text.

Some kinds of changes nearly always lead to a correct solution: another pause, one more or less at a limit, or another
default value. The rules leave them out.
"""

import ast
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

OPERATORS: Final = {
    "<": "<=",
    "<=": "<",
    ">": ">=",
    ">=": ">",
    "==": "!=",
    "!=": "==",
    "and": "or",
    "or": "and",
    "in": "not in",
    "not in": "in",
    "is": "is not",
    "is not": "is",
}


class Mutant(NamedTuple):
    """One change of one file."""

    file: str
    """The file's path, relative to the project."""
    line: int
    before: str
    """The lines that change, joined to one line."""
    after: str
    source: str
    """The whole changed file."""
    function: int
    """The line where the changed function begins, or 0 if the change is in no function."""

    def __str__(self) -> str:
        return f"{self.file}:{self.line}\n- {self.before}\n+ {self.after}"


def mutants(file: str, source: bytes) -> list[Mutant]:
    """Return all changes of a file, in the order of its lines."""
    finder = _MutationFinder(source)
    finder.visit(ast.parse(source), _Function(0, "", None, set()))
    found = []
    for start, end, new, function in sorted(finder.found):
        first, last = source.rfind(b"\n", 0, start) + 1, source.find(b"\n", end)
        after = source[first:start] + new.encode() + source[end:last]
        before, after = (b" ".join(text.split()) for text in (source[first:last], after))
        changed = source[:start] + new.encode() + source[end:]
        line = source.count(b"\n", 0, start) + 1
        found.append(Mutant(file, line, before.decode(), after.decode(), changed.decode(), function))
    return found


def _is_about_limit(node: ast.AST) -> bool:
    """Whether a comparison contains a constant, the time or a size."""
    return any(
        (isinstance(each, ast.Name) and (each.id.isupper() or "size" in each.id))
        or (isinstance(each, ast.Attribute) and (each.attr.isupper() or each.attr == "now"))
        for each in ast.walk(node)
    )


class _Function(NamedTuple):
    line: int
    name: str
    last: ast.stmt | None
    """Its last statement."""
    variables: set[str]
    """The variables that already have a value at this line."""


class _MutationFinder:
    """Collects the changes.

    A change consists of four parts: where the old text starts and ends (in bytes), the new text, and the first line of
    the function.
    """

    def __init__(self, source: bytes) -> None:
        self.found: list[tuple[int, int, str, int]] = []
        self._source = source
        self._lines = list(accumulate(map(len, source.splitlines(keepends=True)), initial=0))

    def visit(self, node: ast.AST, function: _Function) -> None:
        """Find the changes of a node and of all nodes in it."""
        match node:
            case ast.arguments():
                return  # default values: most are replaced before anybody reads them
            case ast.AnnAssign() if not function.line:
                return  # the same for fields
            case ast.Assert() | ast.keyword(arg="strict") | ast.JoinedStr() | ast.Expr(ast.Constant()):
                return  # assertions, texts and docstrings
            case ast.Call(ast.Name("TypeVar")):
                return  # types
            case ast.AnnAssign(ast.Name(name)) | ast.Assign([ast.Name(name)]) if name.isupper():
                return  # constants: most are times and sizes, and larger ones would also be correct
            case ast.Expr(ast.Call(ast.Attribute(attr=name))) | ast.FunctionDef(name=name) if "log" in name.split("_"):
                return  # calls and functions that log
            case ast.If(body=[ast.Expr(ast.Call(ast.Attribute(attr="log")))], orelse=[]):
                return  # conditions for logging
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                arguments = {each.arg for each in ast.walk(node.args) if isinstance(each, ast.arg)}
                function = _Function(
                    min(each.lineno for each in (node, *node.decorator_list)), node.name, node.body[-1], arguments
                )
            case ast.Assign([ast.Name("pause")]):
                return  # another pause is also correct
            case ast.Return(None | ast.Constant(None)) if node is function.last:
                return  # without it, the function returns None, too
            case ast.Assign(targets) if function.line:
                names = {each.id for target in targets for each in ast.walk(target) if isinstance(each, ast.Name)}
                if function.name != "__init__" and names <= {"self"} | function.variables:
                    self._replace(node, "pass", function)  # the variables must have a value already
                function.variables.update(names)
                if any("size" in name for name in names):
                    return  # one more or less is also correct
            case ast.AugAssign():
                self._replace(node, "pass", function)
                return  # the size of a step rarely matters
            case ast.BinOp(ast.BinOp(op=ast.Add()), ast.Mod()):
                return  # the same for steps around a circle
            case ast.Return(ast.Constant(False)) if node is function.last:
                pass  # without it, the function returns None, which counts as false
            case ast.Expr() | ast.Return() | ast.Continue() | ast.Break() | ast.Delete():
                self._replace(node, "pass", function)
            case ast.Call(ast.Attribute(attr="sleep")):
                return  # another pause is also correct
            case ast.Call(ast.Name("count")):
                return  # numbers only have to rise
            case ast.Compare(ops=[ast.Lt() | ast.LtE() | ast.Gt() | ast.GtE()]) if _is_about_limit(node):
                return  # one more or less than a limit is also correct
            case ast.Compare():
                self._operators([node.left, *node.comparators], function)
            case ast.BoolOp():
                self._operators(node.values, function)
            case ast.UnaryOp(ast.Not()):
                start, _ = self._place(node)
                self.found.append((start, start + len("not "), "", function.line))
            case ast.If() | ast.While() | ast.IfExp():
                self._negate(node.test, function)
            case ast.comprehension():
                for test in node.ifs:
                    self._negate(test, function)
            case ast.Constant(bool() as value):
                self._replace(node, str(not value), function)
            case ast.Constant(int() | float() as value):
                self._replace(node, str(value + 1 if value in range(10) else 10 * value), function)
            case ast.Constant(""):
                self._replace(node, '"?"', function)
        for child in ast.iter_child_nodes(node):
            self.visit(child, function)

    def _negate(self, test: ast.expr, function: _Function) -> None:
        """Negate each part of a condition, except for parts that other rules change."""
        if isinstance(test, ast.BoolOp):
            for part in test.values:
                self._negate(part, function)
        elif isinstance(test, ast.Name | ast.Attribute | ast.Call | ast.Await):
            start, _ = self._place(test)
            self.found.append((start, start, "not ", function.line))

    def _operators(self, operands: list[ast.expr], function: _Function) -> None:
        """Change the operator between each two neighbours. Only brackets can stand next to it."""
        for left, right in pairwise(operands):
            end, start = self._place(left)[1], self._place(right)[0]
            old = self._source[end:start].decode().strip("() \n")
            start = self._source.index(old.encode(), end)
            self.found.append((start, start + len(old), OPERATORS[old], function.line))

    def _replace(self, node: ast.expr | ast.stmt, new: str, function: _Function) -> None:
        self.found.append((*self._place(node), new, function.line))

    def _place(self, node: ast.expr | ast.stmt) -> tuple[int, int]:
        """Return the positions where a node begins and ends, in bytes."""
        assert node.end_lineno is not None
        assert node.end_col_offset is not None
        return self._lines[node.lineno - 1] + node.col_offset, self._lines[node.end_lineno - 1] + node.end_col_offset
