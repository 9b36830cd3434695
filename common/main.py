"""Run one server as a process: `python -m common.main PACKAGE ROLE NAME NET [key=json …]`.

PACKAGE is a lab, such as lab1_pbservice. ROLE is a key of the dictionary `ROLES` in the lab's module `roles`. The value
is a coroutine function that takes a host and the arguments. NAME is the name of the new server, and NET the folder of
socket files. For example:

    .venv/bin/python -m common.main lab1_pbservice viewserver vs /tmp/net &
    .venv/bin/python -m common.main lab1_pbservice pbserver pb-1 /tmp/net viewserver='"vs"' &
    .venv/bin/python -m common.main lab1_pbservice clerk ck-1 /tmp/net viewserver='"vs"' &

No server can call another until there is a link (common/links.py). `ln -f` makes one. When a server is restarted, make
the links to it again:

    ln -f /tmp/net/vs/vs /tmp/net/pb-1/vs       # pb-1 can call vs
    ln -f /tmp/net/vs/vs /tmp/net/ck-1/vs       # ck-1 can call vs
    ln -f /tmp/net/pb-1/pb-1 /tmp/net/ck-1/pb-1 # ck-1 can call pb-1

Then any MessagePack-RPC client can ask the clerk, at the host and port in /tmp/net/ck-1/ck-1, for `Put("k", "v")`.
"""

import asyncio
import importlib
import inspect
import io
import json
import os
import re
import sys
from annotationlib import Format
from collections.abc import Awaitable, Callable
from datetime import datetime
from pathlib import Path
from typing import Any, Final, NoReturn

from common import links, mistakes, platforms, snapshot
from common.task_bugs import TaskBugs
from common.tcp import TcpHost, stop_process

Role = Callable[..., Awaitable[None]]

STAMP_OUTPUT: Final = "LAB_STAMP_OUTPUT"
"""If this environment variable is set, each printed line begins with the time, like those of `Host.log`."""


class BadUsage(Exception):
    """The command line is wrong. The text says what is expected."""


def event_loop_maker() -> Callable[[], asyncio.AbstractEventLoop]:
    """Return a function that makes event loops, from uvloop if it is installed and LAB_LOOP is not `asyncio`."""
    if os.environ.get("LAB_LOOP", "uvloop") == "uvloop":
        try:
            import uvloop
        except ImportError:
            pass
        else:
            return uvloop.new_event_loop
    return asyncio.new_event_loop


def new_event_loop() -> asyncio.AbstractEventLoop:
    """Return a new event loop, from uvloop if possible."""
    return event_loop_maker()()


def prepare(package: str) -> dict[str, Role]:
    """Import everything that a process of this lab will need, and return its roles. Raises `BadUsage`."""
    event_loop_maker()
    mistakes.prepare()
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):  # whatever the locale is, a server can print any text
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")
    try:
        module = importlib.import_module(f"{package}.roles")
    except ModuleNotFoundError as error:
        if error.name not in (package, f"{package}.roles"):
            raise
        raise BadUsage(f"{package!r} is not a lab: it has no roles.py ({error})") from None
    roles = getattr(module, "ROLES", None)
    if not isinstance(roles, dict):
        raise BadUsage(f"{package}.roles needs a dictionary ROLES, but it is {roles!r}")
    return roles


def find_role(package: str, role: str, arguments: dict[str, Any]) -> Role:
    """Return the role's coroutine function. Raises `BadUsage` if there is no such role or it takes other arguments."""
    roles = prepare(package)
    if role not in roles:
        raise BadUsage(f"{package}.roles has no {role!r} in ROLES, only {', '.join(sorted(roles))}")
    try:
        inspect.signature(roles[role], annotation_format=Format.FORWARDREF).bind(None, **arguments)
    except TypeError as error:
        raise BadUsage(f"ROLES[{role!r}] in {package}.roles: {error}") from None
    return roles[role]


def run(package: str, role: str, name: str, net: Path, arguments: dict[str, Any]) -> NoReturn:
    """Turn this process into the server `name`. It runs until it is killed or stopped by an error."""
    start = find_role(package, role, arguments)
    platforms.raise_file_limit()
    if STAMP_OUTPUT in os.environ:
        _stamp(sys.stdout, name)
        _stamp(sys.stderr, name)
    loop = new_event_loop()
    asyncio.set_event_loop(loop)
    loop.run_until_complete(_live(start, name, net, arguments))
    raise AssertionError("a server lives until it is killed")


def _stamp(stream: Any, name: str) -> None:
    """Add time and name to each line. This changes the stream itself, because logging may already refer to it."""
    write, at_start = stream.write, True

    def stamped(text: str) -> int:
        nonlocal at_start
        for line in text.splitlines(keepends=True):
            is_bare = at_start and not re.match(r"[\d:.]{15} ", line)
            write(f"{datetime.now():%H:%M:%S.%f} {name} {line}" if is_bare else line)
            at_start = line.endswith("\n")
        return len(text)

    stream.write = stamped


def _callback_failed(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Stop the server if a callback or a task raises an exception. An exception in a handler stops it, too."""
    if mistakes.is_mistake(context):
        stop_process(context["exception"])
    loop.default_exception_handler(context)


async def _live(start: Role, name: str, net: Path, arguments: dict[str, Any]) -> None:
    asyncio.get_running_loop().set_exception_handler(_callback_failed)
    host = TcpHost(name, net)
    asyncio.get_running_loop().set_task_factory(TaskBugs(host.log).create_task)
    snapshot.answer_signals(net / name, host.snapshot)
    with mistakes.noticed(lambda: host.received, stop_process):
        try:
            await start(host, **arguments)
        except Exception as error:  # report it like an exception in a handler
            stop_process(error)
        await asyncio.get_running_loop().create_future()


def parse(words: list[str]) -> tuple[str, str, str, Path, dict[str, Any]]:
    """Parse the command line into the arguments of `run`. Raises `BadUsage`."""
    if len(words) < 4:
        raise BadUsage("usage: python -m common.main PACKAGE ROLE NAME NET [key=json …]")
    package, role, name, net, *pairs = words
    try:
        links.check_name(name)
    except ValueError as error:
        raise BadUsage(str(error)) from None
    arguments: dict[str, Any] = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        try:
            if not equals or not key.isidentifier():
                raise ValueError("there is no name before '='")
            arguments[key] = json.loads(text)
        except ValueError as error:
            hint = "text needs quotes, as in viewserver='\"vs\"'"
            raise BadUsage(f"cannot read the argument {pair!r}: {error}. Write key=json; {hint}.") from None
    return package, role, name, Path(net), arguments


def main() -> NoReturn:
    """Run the command."""
    try:
        run(*parse(sys.argv[1:]))
    except BadUsage as error:
        sys.exit(f"common.main: {error}")
    except OSError as error:
        sys.exit(f"common.main: cannot write socket files: {error}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
