"""Remove the user's environment variables that could change the verdict of a test.

Python, pytest and compilers read dozens of variables, and each version adds more. With PYTHONOPTIMIZE, for example, no
`assert` of a test runs. So we drop all variables of these tools, except the few that only say where files are.
"""

import os
import re
import sys

_TOOL_VARIABLES = re.compile(
    r"(PYTHON|PYTEST_|MSGPACK_|MALLOC_|CGO_)\w+|GO[A-Z0-9]+|NODE_OPTIONS"
    r"|(GNU)?MAKE(FLAGS|LEVEL|FILES)|(C|CXX|RUST)FLAGS|CARGO_(BUILD|TARGET|PROFILE)_\w+|\w*JAVA\w*_OPTIONS|CLASSPATH"
)
"""Matches the names of the variables that Python, pytest and compilers read."""
_ALLOWED_VARIABLES = re.compile(
    r"PYTHON(PATH|HOME|EXECUTABLE|PLATLIBDIR|USERBASE|NOUSERSITE|SAFEPATH|PYCACHEPREFIX|DONTWRITEBYTECODE)"
    r"|GO(ROOT|TOOLCHAIN|ENV|PATH|CACHE|MODCACHE|TMPDIR|PROXY|NOPROXY|PRIVATE|SUMDB|NOSUMDB)"
    r"|PYTHON(UNBUFFERED|IOENCODING|UTF8)"  # these are for the user's terminal
)
"""Matches the names of those variables that are kept nevertheless."""

GO_CORES_VARIABLE = "LAB_GO_CORES"
"""If the harness has set this variable, Go's compiler and servers use only this many cores."""
_RESTARTED_VARIABLE = "LAB_RESTARTED"
"""This variable tells the new program that `drop_tool_variables` has started it."""


def _without_settings() -> dict[str, str]:
    return {
        name: text
        for name, text in os.environ.items()
        if _ALLOWED_VARIABLES.fullmatch(name) or not _TOOL_VARIABLES.fullmatch(name)
    }


def for_servers() -> dict[str, str]:
    """Return the environment of servers, simulations and builds. It makes Python print UTF-8, whatever the locale."""
    environment = _without_settings() | {"PYTHONIOENCODING": "utf-8:backslashreplace"}
    if GO_CORES_VARIABLE in os.environ:
        environment["GOMAXPROCS"] = os.environ[GO_CORES_VARIABLE]
    return environment


def drop_tool_variables() -> None:
    """Remove the variables of the tools from this process's environment.

    Python has already read its own variables when it started. So if one of them is removed, restart the program.
    The program restarts only once, because a sitecustomize.py may set such a variable at each start.
    """
    is_restarted = os.environ.pop(_RESTARTED_VARIABLE, None) is not None
    dropped = os.environ.keys() - _without_settings().keys()
    for name in dropped:
        del os.environ[name]
    needs_restart = any(name.startswith("PYTHON") for name in dropped)
    if sys.getfilesystemencoding() != "utf-8" and os.environ.get("PYTHONUTF8") != "1":  # our files are in UTF-8
        os.environ["PYTHONUTF8"] = "1"
        os.environ.setdefault("PYTHONIOENCODING", sys.getfilesystemencoding())  # keep the terminal's encoding
        needs_restart = True
    is_debugged = "pydevd" in sys.modules  # an editor's debugger would lose the process
    if needs_restart and not is_restarted and not is_debugged:
        os.environ[_RESTARTED_VARIABLE] = "1"
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
