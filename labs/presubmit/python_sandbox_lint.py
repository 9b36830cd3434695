"""Find the lines of a solution in Python that need something which the grader lacks."""

import ast
import os
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

from labs.course.lab_files import imported_names
from labs.presubmit import SAME_PID_MESSAGE, Discrepancy
from labs.presubmit.import_graph import GETENV_FUNCTIONS, SourceModule, used_modules
from labs.sandbox.emulation import (
    CALL_DENIED_MESSAGE,
    READ_DENIED_MESSAGE,
    REFUSED_CALLS,
    SPAWN_DENIED_MESSAGE,
    WRITE_DENIED_MESSAGE,
)
from labs.sandbox.policy import SYSTEM_FOLDERS, allowed_environment

_RESTRICTED_CALLS: Final = {
    SPAWN_DENIED_MESSAGE: (
        *("subprocess.", "os.fork", "os.popen"),
        *("asyncio.create_subprocess_", "concurrent.futures.ProcessPoolExecutor"),
    ),
    CALL_DENIED_MESSAGE: (*REFUSED_CALLS, "shutil.rmtree", "tempfile.TemporaryDirectory"),
    "in grading, a server has no processes and no locks between them. Use asyncio": ("multiprocessing.",),
    SAME_PID_MESSAGE: ("os.getpid",),
    "in grading, the user of a server has no name": ("getpass.getuser", "os.getlogin", "pwd.getpwuid"),
    "in grading, a server has no network except its Host": (
        *("socket.create_connection", "socket.gethostby", "asyncio.open_connection", "urllib.request.urlopen"),
    ),
}
"""How the names of the functions begin that behave differently, by the reason."""
_WRITING_FUNCTIONS: Final = ("FileHandler", "basicConfig", "os.mkdir", "os.makedirs", "sqlite3.connect", "shelve.open")
_WRITING_METHODS: Final = ("write_text", "write_bytes", "mkdir", "touch")
_OPTIONAL_MODULES: Final = frozenset({"tkinter", "turtle", "idlelib"})
"""Many installations lack these modules. Editors import them by mistake, as in `from turtle import done`."""
_OWN_FILE: Final = "__file__"
_MAX_STEPS: Final = 16
"""A path is followed through this many expressions. `path = path / name` would lead on forever."""


def differences(folder: Path, package: str, libraries: Collection[str]) -> Iterator[Discrepancy]:
    """Check the code in `folder` that the servers of a lab import."""
    own = {path.name.partition(".")[0] for path in folder.rglob("*")}  # at any depth, because code may extend sys.path
    available = {"", *own, *libraries, *(sys.stdlib_module_names - _OPTIONAL_MODULES)}
    for module in used_modules(folder, package):
        code = [node for node in module.nodes if isinstance(node, ast.stmt | ast.expr)]
        findings = [(node.lineno, _problem(module, node, available)) for node in code]
        for line, text in sorted(findings):
            if text:
                yield Discrepancy(f"{module.file.relative_to(folder)}:{line}", text)


def _problem(module: SourceModule, node: ast.AST, available: Collection[str]) -> str:
    for name in imported_names(node):
        top = name.partition(".")[0]
        if top in _OPTIONAL_MODULES and top not in available:
            return f"{top} is an optional part of Python, which the grader may lack."
        if top not in available:
            return f"the grader has no module {top}. It has Python's library, requirements.txt and your archive."
    match node:
        case ast.Subscript(mapping, key, ast.Load()) if module.full_name(mapping) == "os.environ":
            return missing_variable(_beginning(module, key))
        case ast.Call(function, [key, *_]) if module.full_name(function) in GETENV_FUNCTIONS:
            return missing_variable(_beginning(module, key))
        case ast.Call(function):
            name = module.full_name(function)
            reasons = [reason for reason, prefixes in _RESTRICTED_CALLS.items() if name.startswith(prefixes)]
            return f"this calls {name}, but {reasons[0]}." if reasons else _file_problem(module, node)
    return ""


def missing_variable(name: str) -> str:
    """Return a sentence if the student's environment has this variable and the grader's has not. Otherwise ""."""
    if name not in os.environ or name in (*allowed_environment(), "HOME", "TMPDIR"):
        return ""
    return f"the variable {name} is set here, but not in grading. Unset it, and run your tests again."


def _file_problem(module: SourceModule, call: ast.Call) -> str:
    """Check the path of a call that opens or makes a file."""
    name = module.full_name(call.func)
    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    arguments = [*call.args, *(keywords[key] for key in ("file", "filename", "mode") if key in keywords)]
    if name.endswith(_WRITING_FUNCTIONS) or name in ("open", "io.open", "gzip.open"):
        writes = name.endswith(_WRITING_FUNCTIONS)
    elif isinstance(call.func, ast.Attribute) and call.func.attr in (*_WRITING_METHODS, "open"):
        writes = call.func.attr != "open"
        arguments.insert(0, call.func.value)
    else:
        return ""
    path, mode, *_ = [*(_beginning(module, argument) for argument in arguments), "", ""]
    if not path.startswith(("/", "..", _OWN_FILE)) or path == os.devnull:
        return ""
    if writes or mode.strip("rbt"):
        place = "beside your code" if path == _OWN_FILE else f"to {path}"
        return f"this writes {place}, but {WRITE_DENIED_MESSAGE}. Use print or host.log instead."
    if path.startswith((_OWN_FILE, *SYSTEM_FOLDERS, "/dev/", "/proc/")):
        return ""
    return f"this reads {path}, but {READ_DENIED_MESSAGE}."


def _beginning(module: SourceModule, node: ast.expr, steps: int = _MAX_STEPS) -> str:
    """Return how a text or a path begins: "/tmp" for `Path("/tmp") / name`. Return "" if that is not known."""
    match module.value_of(node):
        case ast.Constant(str(text)):
            return text
        case ast.Name("__file__"):
            return _OWN_FILE
        case ast.Attribute(_, "name" | "stem") | ast.Call(ast.Attribute(_, "basename")):
            return ""
        case ast.BinOp(first) | ast.JoinedStr([first, *_]) | ast.FormattedValue(first):
            parts = [first]
        case ast.Attribute(first) | ast.Subscript(first):
            parts = [first]
        case ast.Call(function, arguments):
            parts = arguments[1:] if module.full_name(function) in GETENV_FUNCTIONS else [function, *arguments[:1]]
        case _:
            return ""
    beginnings = (_beginning(module, part, steps - 1) for part in parts if steps > 0)
    return next(filter(None, beginnings), "")
