"""Compile a module so that it evaluates its annotations when Python 3.11 would.

From 3.14 on, Python evaluates an annotation only if somebody asks for it (PEP 649). Asking after the import would give
other results than 3.11, because more names exist by then. So each annotation is repeated as a statement of its own.
"""

import ast
from types import CodeType, UnionType
from typing import Any

Function = ast.FunctionDef | ast.AsyncFunctionDef


def compile_eagerly(tree: ast.Module, file: str) -> CodeType:
    """Compile a module, with its annotations as statements. This changes `tree`."""
    tree = _Repeater(never_evaluated(tree)).visit(tree)
    return compile(ast.fix_missing_locations(tree), file, "exec", dont_inherit=True)


def never_evaluated(tree: ast.Module) -> set[ast.expr]:
    """Return the annotations that no Python evaluates: those of local variables, or all after the future import."""
    futures = [node for node in tree.body if isinstance(node, ast.ImportFrom) and node.module == "__future__"]
    if any(alias.name == "annotations" for node in futures for alias in node.names):
        return {annotation for node in ast.walk(tree) for annotation in _annotations(node)}
    return {node.annotation for node in nodes_inside(tree, Function) if isinstance(node, ast.AnnAssign)}


def nodes_inside(tree: ast.Module, kind: type | UnionType) -> set[ast.AST]:
    """Return all nodes of this kind, with everything that they contain."""
    return {inner for node in ast.walk(tree) if isinstance(node, kind) for inner in ast.walk(node)}


def _annotations(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.AnnAssign):
        return [node.annotation]
    if isinstance(node, Function):
        of_arguments = [each.annotation for each in ast.walk(node.args) if isinstance(each, ast.arg)]
        return [each for each in (*of_arguments, node.returns) if each]
    return []


class _Repeater(ast.NodeTransformer):
    def __init__(self, skipped: set[ast.expr]) -> None:
        self._skipped = skipped

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        annotations = [each for each in _annotations(node) if each not in self._skipped]
        if not annotations or getattr(node, "type_params", None):  # ruff reports `def f[T]`
            return node
        statement = ast.copy_location(ast.Expr(ast.Tuple(annotations, ast.Load())), node)
        # Python assigns a variable before it evaluates the annotation, but defines a function afterwards.
        return [node, statement] if isinstance(node, ast.AnnAssign) else [statement, node]
