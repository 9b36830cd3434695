"""Find uses of Python's library that a grader's version may lack. Ruff knows only the syntax and built-in names."""

import ast
from collections.abc import Collection, Iterator
from typing import Final

from labs.course.lab_files import imported_names
from labs.presubmit.import_graph import SourceModule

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
