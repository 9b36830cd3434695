"""Rules of plain code that ruff does not check."""

import ast
from collections import defaultdict

import pytest

from labs.support.paths import root

SOURCE = ("labs", "common", "lab1_pbservice", "lab2_kvpaxos", "lab3_shardkv", "docs", "examples", "tests")
NOT_OURS = ("tests/releases/", "tests/solutions/lab", "tests/sandbox/submissions/")
"""Files of earlier releases, and code that stands for a student's."""
PREDICATES = {"bool", "any", "all", "callable", "hasattr", "isinstance", "issubclass", "startswith", "endswith"}
PREDICATES |= {"done", "exists", "isdir", "isfile", "isdigit", "isatty", "isdisjoint", "issubset"}
NEEDED = (
    ast.arg,
    ast.FunctionDef,
    ast.AsyncFunctionDef,
    ast.ClassDef,
    ast.Assign,
    ast.AnnAssign,
    ast.AugAssign,
    ast.BinOp,
)
SAME_IDEA = {
    "BadUsage",  # `common` cannot import the harness
    "Mistake",  # a mistake in a server's code: one that a table plants, and one that a run has met
}


def modules_in(*folders):
    """Return the nodes of each Python file, by its path."""
    modules = {}
    for folder in folders:
        for file in sorted((root() / folder).rglob("*.py")):
            name = file.relative_to(root()).as_posix()
            if not name.startswith(NOT_OURS):
                modules[name] = [node for node in ast.walk(ast.parse(file.read_bytes())) if isinstance(node, NEEDED)]
    return modules


def name_of(node):
    """Return `a` for `a`, `x.a`, `a()` and `x.a()`."""
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
        case ast.Call(func=function):
            return name_of(function)
    return None


def is_condition(node, own, imported):
    """`own` are the booleans of this module. Those of other modules count only as attributes and functions."""
    match node:
        case ast.Compare() | ast.UnaryOp(op=ast.Not()):
            return True
        case ast.Await(value=value):
            return is_condition(value, own, imported)
        case ast.BoolOp(values=values):
            return is_condition(values[-1], own, imported)
        case ast.Attribute() | ast.Call() if name_of(node) in imported:
            return True
    name = name_of(node) or ""
    return name in own or name.startswith(("is_", "has_"))


def declarations(nodes):
    """Yield each name that has a type, and whether this type is `bool`. A function has the type of its result."""
    for node in nodes:
        match node:
            case ast.arg(arg=name, annotation=type_) | ast.FunctionDef(name=name, returns=type_) if type_:
                yield name, name_of(type_) == "bool"
            case ast.AsyncFunctionDef(name=name, returns=type_) if type_:
                yield name, name_of(type_) == "bool"
            case ast.AnnAssign(target=target, annotation=type_):
                yield name_of(target), name_of(type_) == "bool"


def booleans_in(nodes):
    """Return the names that are declared as `bool`, and as nothing else."""
    types = defaultdict(set)
    for name, is_bool in declarations(nodes):
        types[name].add(is_bool)
    return {name for name, each in types.items() if each == {True}}


def factors(node):
    match node:
        case ast.BinOp(op=ast.Mult()):
            return [node.left, node.right]
        case ast.AugAssign(op=ast.Mult()):
            return [node.target, node.value]
    return []


def products_with_conditions(nodes, imported=PREDICATES):
    """Return the numbers of the lines that multiply by a condition."""
    own = booleans_in(nodes)
    declared = {name for name, _ in declarations(nodes)}
    for node in nodes:
        if isinstance(node, ast.Assign) and is_condition(node.value, own, imported):
            own |= {name_of(node.targets[0])} - declared - {None}
    return [node.lineno for node in nodes if any(is_condition(each, own, imported) for each in factors(node))]


def test_no_expression_multiplies_by_a_condition():
    modules = modules_in(*SOURCE)
    imported = PREDICATES | booleans_in(node for nodes in modules.values() for node in nodes)
    found = [f"{name}:{line}" for name, nodes in modules.items() for line in products_with_conditions(nodes, imported)]
    assert not found, "Write `if` instead:\n" + "\n".join(found)


@pytest.mark.parametrize(
    ("code", "is_refused"),
    [
        ("[name] * text.endswith('clerk')", True),
        ("'s' * (count != 1)", True),
        ("2.5 * bool(numbers & facts)", True),
        ("(not done) * [step]", True),
        ("weight *= a < b", True),
        ("def f(is_reply: bool): return 'the reply to ' * is_reply", True),
        ("late = days > 0\nnotes = ['late'] * late", True),
        ("async def ready() -> bool: ...\nasync def f(): return 'x' * await ready()", True),
        ("n = a < b\ndef zeros(n: int): return [0] * n", False),
        ("[0] * count", False),
        ("2 * (limit or 1)", False),
        ("sum(each.failed for each in runs) * 2", False),
    ],
)
def test_a_product_with_a_condition_is_recognized(code, is_refused):
    assert bool(products_with_conditions(list(ast.walk(ast.parse(code))))) == is_refused


def test_classes_of_the_harness_have_names_of_their_own():
    places = defaultdict(list)
    for name, nodes in modules_in("labs", "common").items():
        for node in nodes:
            if isinstance(node, ast.ClassDef):
                places[node.name.lstrip("_")].append(name)
    assert {name for name, files in places.items() if len(files) > 1} == SAME_IDEA
