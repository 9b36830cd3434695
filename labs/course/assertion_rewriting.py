"""Make a failed `assert` in a test show the values that it has compared, as in `assert "ab" == "a"`.

Pytest rewrites assertions, too, but only in the modules that it imports during a session. It has no public function
that rewrites a single file. Graded tests also run without pytest: in the simulation's workers, in the debugger and in
`lab mistakes`. `file_imports.load_tests` uses this module everywhere, so a failure has the same message in all of them.
"""

import ast
from typing import Any, Final

from labs.support.text import shown_part

EXPLAIN_NAME: Final = "@explain"
"""A module of tests gets the function `explain` under this name. Because of the `@`, no test can use the same name."""


def rewrite(tree: ast.Module) -> ast.Module:
    """Return a module whose assertions note their operands, and pass them to `explain` if they fail."""
    rewritten: ast.Module = _AssertionRewriter().visit(tree)
    return rewritten


def explain(template: str, sources: list[str], values: dict[int, object], message: object = "") -> AssertionError:
    """Return the error of a failed assertion. An operand that was not evaluated is shown as its source.

    `template` is the text of the assertion, with each operand replaced by its number between two NUL characters. Under
    this number, `sources` has the operand's source, and `values` has its value.
    """
    words = template.split("\0")  # text and numbers in turn
    for position in range(1, len(words), 2):
        number = int(words[position])
        words[position] = shown_part(repr(values[number])) if number in values else sources[number]
    return AssertionError(f"{message}\nassert {''.join(words)}".lstrip("\n"))


class _AssertionRewriter(ast.NodeTransformer):
    def visit(self, node: ast.AST) -> Any:
        return node if isinstance(node, ast.expr) else super().visit(node)  # most nodes are inside of expressions

    def visit_Assert(self, node: ast.Assert) -> list[ast.stmt]:
        sources: list[str] = []
        test, template = _noting(node.test, sources)
        arguments: list[ast.expr] = [
            ast.Constant(ast.unparse(template)),
            ast.List([ast.Constant(source) for source in sources], ast.Load()),
            _values(ast.Load()),
        ]
        if node.msg:
            arguments.append(node.msg)
        failure = ast.Raise(ast.Call(ast.Name(EXPLAIN_NAME, ast.Load()), arguments, []))
        statements = [
            ast.Assign([_values(ast.Store())], ast.Dict([], [])),
            ast.If(ast.UnaryOp(ast.Not(), test), [failure], []),
            ast.Delete([_values(ast.Del())]),  # free the values, since a test may measure memory
        ]
        return [ast.fix_missing_locations(ast.copy_location(statement, node)) for statement in statements]


def _values(context: ast.expr_context) -> ast.Name:
    return ast.Name("@values", context)


def _noting(node: ast.expr, sources: list[str]) -> tuple[ast.expr, ast.expr]:
    """Return two versions of an expression, and add the source of each operand to `sources`.

    In the first version, the operands note their values. In the second, they are blanks that `explain` fills.
    """
    match node:
        case ast.BoolOp(op, parts):
            tests, blanks = zip(*(_noting(part, sources) for part in parts), strict=True)
            return ast.BoolOp(op, list(tests)), ast.BoolOp(op, list(blanks))
        case ast.UnaryOp(ast.Not(), operand):
            test, blank = _noting(operand, sources)
            return ast.UnaryOp(ast.Not(), test), ast.UnaryOp(ast.Not(), blank)
        case ast.Compare(left, ops, others):
            tests, blanks = zip(*(_operand(part, sources) for part in (left, *others)), strict=True)
            return ast.Compare(tests[0], ops, list(tests[1:])), ast.Compare(blanks[0], ops, list(blanks[1:]))
    return _operand(node, sources)


def _operand(node: ast.expr, sources: list[str]) -> tuple[ast.expr, ast.expr]:
    """Return `@values.setdefault(NUMBER, OPERAND)`, which notes the operand's value and returns it, and a blank."""
    number = len(sources)
    sources.append(ast.unparse(node))
    note = ast.Attribute(_values(ast.Load()), "setdefault", ast.Load())
    return ast.Call(note, [ast.Constant(number), node], []), ast.Name(f"\0{number}\0", ast.Load())
