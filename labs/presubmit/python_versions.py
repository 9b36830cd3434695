"""Find code that works with this Python, but not with each version that a grader may have."""

import ast
import builtins
import sys
import tokenize
from collections.abc import Collection, Iterator
from typing import Final

from labs.course.lab_files import imported_names, parse
from labs.presubmit.import_graph import SourceModule

MIN_PYTHON_VERSION: Final = (3, 11)
_STDLIB_ADDITIONS: Final = {
    "3.12": """asyncio.eager_task_factory collections.abc.Buffer itertools.batched math.sumprod random.binomialvariate
        sys.monitoring typing.TypeAliasType typing.override""",
    "3.13": """asyncio.QueueShutDown copy.replace math.fma os.process_cpu_count queue.ShutDown typing.NoDefault
        typing.ReadOnly typing.TypeIs warnings.deprecated""",
    "3.14": """annotationlib asyncio.print_call_graph compression functools.Placeholder heapq.heapify_max
        heapq.heappop_max heapq.heappush_max operator.is_none operator.is_not_none string.templatelib uuid.uuid6
        uuid.uuid7 uuid.uuid8""",
}
"""The additions to Python's library that a solution is likely to use."""
_STDLIB_REMOVALS: Final = {
    "3.12": "asynchat asyncore distutils imp smtpd",
    "3.13": """aifc audioop cgi cgitb chunk crypt imghdr lib2to3 mailcap nis nntplib pipes sndhdr spwd sunau telnetlib
        uu xdrlib""",
}
_OPTIONAL_MODULES: Final = ("tkinter", "turtle", "idlelib")
"""Many installations lack these modules. Editors import them by mistake, as in `from turtle import done`."""
_OLD_PYTHON_NOTE: Final = "and the grader may have 3.11"


def _reasons() -> dict[str, str]:
    reasons = dict.fromkeys(_OPTIONAL_MODULES, "is an optional part of Python, which the grader may lack")
    for version, names in _STDLIB_ADDITIONS.items():
        reasons |= dict.fromkeys(names.split(), f"needs Python {version}, {_OLD_PYTHON_NOTE}")
    for version, names in _STDLIB_REMOVALS.items():
        reasons |= dict.fromkeys(names.split(), f"was removed in Python {version}, which the grader may have")
    return reasons


_REASONS: Final = _reasons()


def problems(module: SourceModule, own: Collection[str]) -> Iterator[tuple[int, str]]:
    """Yield the line and description of each problem. `own` are the names of the solution's own modules."""
    for node in module.nodes:
        if isinstance(node, ast.Import | ast.ImportFrom | ast.Attribute):
            imported = imported_names(node)
            for name in (module.full_name(node), *imported, *(each.partition(".")[0] for each in imported)):
                if name in _REASONS and name not in own:
                    yield node.lineno, f"{name} {_REASONS[name]}."
    if sys.version_info[:2] > MIN_PYTHON_VERSION:
        yield from _new_syntax(module)
    if sys.version_info[:2] >= (3, 14):
        yield from forward_references(module)


def _new_syntax(module: SourceModule) -> Iterator[tuple[int, str]]:
    try:
        parse(module.file, MIN_PYTHON_VERSION)
    except SyntaxError as error:
        yield error.lineno or 1, f"{error.msg}, {_OLD_PYTHON_NOTE}."
    yield from _new_f_strings(module)


def _new_f_strings(module: SourceModule) -> Iterator[tuple[int, str]]:
    """Find f-strings such as `f"{d["key"]}"` (PEP 701). Python accepts them even if it is asked for an old grammar."""
    quotes: list[str] = []  # those of the f-strings around the current token
    with module.file.open("rb") as file:
        for token in tokenize.tokenize(file.readline):
            kind = tokenize.tok_name[token.type]
            if kind == "FSTRING_END":
                quotes.pop()
            elif quotes and kind != "FSTRING_MIDDLE":
                breaks_line = kind == "NL" and len(quotes[-1]) == 1
                if breaks_line or any(text in token.string for text in (*quotes, "\\")):
                    yield (
                        token.start[0],
                        f"this f-string needs Python 3.12, {_OLD_PYTHON_NOTE}. Compute its values before it.",
                    )
            if kind == "FSTRING_START":
                quotes.append(token.string.lstrip("fFrR"))


def forward_references(module: SourceModule) -> Iterator[tuple[int, str]]:
    """Find annotations that use a name before it exists. Only Python 3.14 and newer evaluate them later (PEP 649)."""
    if any("__future__.annotations" in imported_names(statement) for statement in module.tree.body):
        return
    undefined = {name for statement in module.tree.body for name in _defined_by(statement)} - vars(builtins).keys()
    for statement in module.tree.body:
        if isinstance(statement, ast.If) and module.full_name(statement.test) == "typing.TYPE_CHECKING":
            undefined |= {node.asname or node.name for node in ast.walk(statement) if isinstance(node, ast.alias)}
        for annotation in _annotations(statement):
            for node in ast.walk(annotation):
                if isinstance(node, ast.Name) and node.id in undefined:
                    text = f"{node.id} is not defined yet. That needs Python 3.14, {_OLD_PYTHON_NOTE}"
                    yield node.lineno, f"{text}. Put the annotation in quotes."
        undefined -= _defined_by(statement)


def _defined_by(statement: ast.stmt) -> set[str]:
    match statement:
        case ast.ClassDef(name) | ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
            return {name}
        case ast.Import(aliases) | ast.ImportFrom(_, aliases):
            return {alias.asname or alias.name for alias in aliases}
    return set()


def _annotations(statement: ast.stmt) -> Iterator[ast.expr]:
    """Yield the annotations that an older Python evaluates when it runs this statement."""
    if isinstance(statement, ast.AnnAssign):
        yield statement.annotation
    elif isinstance(statement, ast.ClassDef):
        for member in statement.body:
            yield from _annotations(member)
    elif isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
        of_arguments = [node.annotation for node in ast.walk(statement.args) if isinstance(node, ast.arg)]
        yield from filter(None, [*of_arguments, statement.returns])
