"""Install packages into a checkout's .venv, with pip or uv.

The tool that the user has configured is tried first, and otherwise uv, which is quicker. If it fails, the other takes
over. The user's settings decide where the packages come from, but never where they go.

This module needs only the standard library, because ./lab uses it before .venv exists.
"""

import errno
import importlib.util
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from contextlib import suppress
from pathlib import Path
from typing import Final

from labs.support import index_settings
from labs.support.disk_space import DISK_FULL_ERRNOS
from labs.support.exit_status import BadUsage

RECENT_PIP: Final = "pip==26.3.1"
"""The pip for a Python that has none, or a slow one. It is optional, because the user's index need not have it."""
FIRST_QUICK_PIP: Final = 25
"""Older versions of pip spend most of their time on the index's long lists of files."""


class InstallFailed(BadUsage):
    """No tool could install the packages. Their messages have been printed."""


class Installer:
    """Installs packages for the checkout `root` into the virtual environment `venv`, without bytecode.

    Its methods raise `InstallFailed`, `BadUsage` for invalid settings, and `OSError`, also if a tool finds a disk full.
    """

    def __init__(self, root: Path, venv: Path) -> None:
        self._root = root
        self._venv = venv
        self._python = str(venv / "bin/python")
        self._packages = site_packages(venv)
        self._tools = _tools_in_order(root)
        self._lost_for_pip = index_settings.lost_for_pip(root)

    @property
    def tool(self) -> str:
        """The name of the tool that is tried first."""
        return self._tools[0]

    def install_requirements(self, file: Path) -> None:
        """Install the packages that a file lists, and those that they need."""
        self._install("--requirement", str(file))

    def install_checkout(self) -> None:
        """Install the checkout itself, so that edits take effect at once. This needs setuptools in .venv."""
        self._install("--no-deps", "--no-build-isolation", "--editable", str(self._root))

    def install_wheel(self, file: Path) -> None:
        """Install a wheel in place of any other version of its package."""
        self._install("--no-deps", str(file))

    def add_pip(self) -> None:
        """Put pip into .venv if it is missing. Users install their own packages with it, even if we have used uv."""
        if self._has_pip():
            return
        if wheel := _bundled_pip():
            # This is the work of `ensurepip`, which takes seconds because it compiles all of pip several times.
            with zipfile.ZipFile(wheel) as archive:
                archive.extractall(self._packages)
            self._write_pip_scripts()
            version = int(wheel.name.removeprefix("pip-").partition(".")[0])
            if version < FIRST_QUICK_PIP and self.tool == "pip":
                with suppress(InstallFailed):
                    self._with_pip(("--no-input", "--retries", "0", RECENT_PIP), shows_errors=False)
        elif importlib.util.find_spec("ensurepip"):
            _run([self._python, "-I", "-m", "ensurepip", "--default-pip"], {}, "ensurepip")
        elif shutil.which("uv"):
            with suppress(InstallFailed):
                self._with_uv(("--target", str(self._packages), RECENT_PIP), shows_errors="uv" not in self._tools)
                self._write_pip_scripts()
        if not self._has_pip() and "uv" in self._tools:
            self._tools = ["uv"]

    def _install(self, *arguments: str) -> None:
        """Install packages. The arguments must mean the same to `pip install` and to `uv pip install`."""
        before = set(os.listdir(self._packages))
        try:
            self._with_first_tool(arguments)
        except InstallFailed:
            if len(self._tools) == 1:
                raise
            failed = self._tools.pop(0)
            say(f"{failed} has failed (see above); trying {self.tool}")
            if set(os.listdir(self._packages)) != before:  # a tool would take half of a package for all of it
                arguments = ("--ignore-installed" if self.tool == "pip" else "--reinstall", *arguments)
            self._with_first_tool(arguments)

    def _with_first_tool(self, arguments: tuple[str, ...]) -> None:
        if self.tool == "uv":
            self._with_uv(arguments)
        else:
            self._with_pip(arguments)

    def _has_pip(self) -> bool:
        return (self._packages / "pip").is_dir()

    def _write_pip_scripts(self) -> None:
        for name in ("pip", "pip3", f"pip3.{sys.version_info.minor}"):
            script = Path(self._python).with_name(name)
            script.write_text(f'#!/bin/sh\nexec {shlex.quote(self._python)} -P -m pip "$@"\n')
            mode = script.stat().st_mode
            script.chmod(mode | (mode & 0o444) >> 2)  # everybody who may read it may run it

    def _with_uv(self, arguments: tuple[str, ...], shows_errors: bool = True) -> None:
        options, variables = index_settings.for_uv(self._root)
        # The cache would count against the user's quota as much as .venv does. Its files also keep the permissions of
        # the day when they were unpacked, and the sandbox's servers, which run as other users, must read them.
        settings = index_settings.uv_settings(self._root)
        if "cache-dir" not in settings and settings.get("offline") != index_settings.ON:
            options.append("--no-cache")
        # Without --project, uv would read its settings in the current folder, which may contain a submission.
        options += ["--quiet", "--link-mode", "copy", "--project", str(self._root), "--python", self._python]
        _run(["uv", "pip", "install", *options, *arguments], variables | {"UV_NO_EDITABLE": "0"}, "uv", shows_errors)

    def _with_pip(self, arguments: tuple[str, ...], shows_errors: bool = True) -> None:
        if self._lost_for_pip:
            say(f"pip does not get these settings of uv: {', '.join(self._lost_for_pip)}")
            self._lost_for_pip = []
        # With a second -q, pip would hide that it cannot reach the index, and say only that a package does not exist.
        pip = [self._python, "-I", "-m", "pip", "--python=", "-q", "--disable-pip-version-check"]
        variables = index_settings.for_pip(self._root) | {"PIP_DRY_RUN": "0", "PIP_QUIET": "0"}
        # These cancel the user's settings. Pip ignores an empty variable, and takes an empty prefix for "/".
        place = ["--no-user", "--target=", f"--prefix={self._venv}", "--root=/"]
        _run([*pip, "install", "--no-compile", *place, *arguments], variables, "pip", shows_errors)


def _tools_in_order(root: Path) -> list[str]:
    if not shutil.which("uv"):
        return ["pip"]
    if places := sorted(index_settings.uv_settings(root).keys() & {"target", "prefix"}):
        say(f"uv is not used, because its setting `{places[0]}` would install outside of .venv")  # no option cancels it
        return ["pip"]
    return ["pip", "uv"] if index_settings.prefers_pip(root) else ["uv", "pip"]


def say(text: str) -> None:
    """Print a message of the setup."""
    print(f"lab: {text}", file=sys.stderr, flush=True)


def site_packages(venv: Path) -> Path:
    """Return the folder of the packages in a virtual environment of this Python."""
    return Path(sysconfig.get_path("purelib", "venv", {"base": str(venv)}))


def _bundled_pip() -> Path | None:
    """Return the wheel of pip that comes with this Python. Linux distributions keep it in a folder of their own."""
    folders = [sysconfig.get_config_var("WHEEL_PKG_DIR"), Path(sysconfig.get_path("stdlib"), "ensurepip/_bundled")]
    for folder in filter(None, folders):
        if wheels := sorted(Path(folder).glob("pip-*.whl")):
            return wheels[-1]
    return None


def _run(command: list[str], variables: dict[str, str], tool: str, shows_errors: bool = True) -> None:
    """Run a tool. Only its errors are captured, because pip may ask for a password on its standard output."""
    environment = os.environ | variables
    environment.pop("PYTHONDONTWRITEBYTECODE", None)  # or each step of a build would compile setuptools again
    try:
        done = subprocess.run(command, env=environment, stderr=subprocess.PIPE, errors="replace", check=False)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENOEXEC):  # such as a program for another kind of processor
            raise
        done = subprocess.CompletedProcess(command, 1, stderr=f"cannot start {tool}: {error.strerror}")
    if done.returncode == 0:
        return
    for number in DISK_FULL_ERRNOS:
        if re.search(rf"\bErrno {number}\b|os error {number}\b|{os.strerror(number)}", done.stderr):
            raise OSError(number, os.strerror(number))
    if shows_errors:
        print(
            done.stderr.rstrip() or f"{tool} has ended with the status {done.returncode}", file=sys.stderr, flush=True
        )
    raise InstallFailed(f"{tool} could not install the packages (see above)")
