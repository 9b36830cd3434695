"""Install and start the tools that `lab check` and `lab manual` use."""

import os
import subprocess
import sys
import sysconfig
from collections.abc import Sequence
from pathlib import Path

from rich.console import Console

from labs.support.exit_status import BadUsage
from labs.support.installer import Installer
from labs.support.paths import root


def require_checkout(command: str) -> None:
    """Raise `BadUsage` outside of a checkout. Otherwise, allow child processes to cache their bytecode."""
    if not (root() / "requirements-dev.txt").is_file():
        raise BadUsage(f"lab {command} needs a checkout of the project. Run ./lab {command} there.")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or hundreds of processes would each compile the project


def install_tools(console: Console, requirements: str) -> None:
    """Install the tools in the file `requirements` into the .venv of ./lab, if that file has changed.

    The .venv keeps a copy of the file as it was at the last installation. Raises `BadUsage`.
    """
    is_ours = (root() / ".venv/stamp").is_file() and (root() / ".venv").samefile(sys.prefix)
    if not is_ours:
        return  # any other environment belongs to the user
    wanted, installed = root() / requirements, root() / ".venv" / requirements
    if installed.is_file() and installed.read_bytes() == wanted.read_bytes():
        return
    console.print(f"installing the tools in {requirements}")
    try:
        Installer(root(), root() / ".venv").install_requirements(wanted)
    except OSError as error:
        raise BadUsage(f"cannot install the tools in {requirements}: {error.strerror}") from None
    installed.write_bytes(wanted.read_bytes())


def start_tool(words: Sequence[str], output: int | None = None) -> subprocess.Popen[bytes]:
    """Start a tool of this Python's environment in the project's folder."""
    tool, *arguments = words
    # import-linter has a script, but no module for `python -m`.
    program = [str(Path(sysconfig.get_path("scripts"), tool))] if tool == "lint-imports" else ["-m", tool]
    return subprocess.Popen([sys.executable, *program, *arguments], cwd=root(), stdout=output, stderr=output)
