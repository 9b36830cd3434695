"""Install packages into a checkout's .venv: with uv if it is on PATH, and with pip if uv is missing or fails.

This module needs only the standard library, because ./lab uses it before .venv exists.
"""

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
    """Installs packages into `root`/.venv, without bytecode.

    Its methods raise `InstallFailed`, `BadUsage` for invalid settings, and `OSError`, also if a tool finds a disk full.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self._python = str(root / ".venv/bin/python")
        self._packages = site_packages(root / ".venv")
        self._uv = shutil.which("uv")

    @property
    def tool(self) -> str:
        """The name of the tool that is tried first."""
        return "uv" if self._uv else "pip"

    def install_requirements(self, file: Path) -> None:
        """Install the packages that a file lists, and those that they need."""
        self._install("--requirement", str(file))

    def install_checkout(self) -> None:
        """Install the checkout itself, so that edits take effect at once. This needs setuptools in .venv."""
        self._install("--no-deps", "--no-build-isolation", "--editable", str(self._root))

    def add_pip(self) -> None:
        """Put pip into .venv if it is missing. Users install their own packages with it, even if we have used uv."""
        if self._has_pip():
            return
        if wheel := _bundled_pip():
            self._unpack_pip(wheel)
            version = int(wheel.name.removeprefix("pip-").partition(".")[0])
            if version < FIRST_QUICK_PIP and not self._uv:
                with suppress(InstallFailed):
                    self._with_pip(("--no-input", "--retries", "0", RECENT_PIP), shows_errors=False)
        elif importlib.util.find_spec("ensurepip"):
            _run([self._python, "-I", "-m", "ensurepip", "--default-pip"], {}, "ensurepip")
        elif self._uv:
            with suppress(InstallFailed):
                self._with_uv(self._uv, (RECENT_PIP,), shows_errors=False)

    def _install(self, *arguments: str) -> None:
        """Install packages. The arguments must mean the same to `pip install` and to `uv pip install`."""
        if self._uv:
            before = set(os.listdir(self._packages))
            try:
                self._with_uv(self._uv, arguments)
                return
            except InstallFailed:
                if not self._has_pip():
                    raise
            print("lab: uv has failed (see above); trying pip", file=sys.stderr, flush=True)
            self._uv = None
            if set(os.listdir(self._packages)) != before:  # pip would take half of a package for all of it
                arguments = ("--ignore-installed", *arguments)
        self._with_pip(arguments)

    def _has_pip(self) -> bool:
        return (self._packages / "pip").is_dir()

    def _unpack_pip(self, wheel: Path) -> None:
        """Do the work of `ensurepip`, which takes seconds because it compiles all of pip several times."""
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(self._packages)
        for name in ("pip", "pip3", f"pip3.{sys.version_info.minor}"):
            script = Path(self._python).with_name(name)
            script.write_text(f'#!/bin/sh\nexec {shlex.quote(self._python)} -P -m pip "$@"\n')
            mode = script.stat().st_mode
            script.chmod(mode | (mode & 0o444) >> 2)  # everybody who may read it may run it

    def _with_uv(self, uv: str, arguments: tuple[str, ...], shows_errors: bool = True) -> None:
        options, variables = index_settings.for_uv(self._root)
        # The cache would count against the user's quota as much as .venv does. Its files also keep the permissions of
        # the day when they were unpacked, and the sandbox's servers, which run as other users, must read them.
        if index_settings.uv_settings(self._root).keys().isdisjoint(("offline", "cache-dir")):
            options.append("--no-cache")
        # Without --project, uv would read its settings in the current folder, which may contain a submission.
        options += ["--quiet", "--link-mode", "copy", "--project", str(self._root), "--python", self._python]
        _run([uv, "pip", "install", *options, *arguments], variables, "uv", shows_errors)

    def _with_pip(self, arguments: tuple[str, ...], shows_errors: bool = True) -> None:
        pip = [self._python, "-I", "-m", "pip", "-qq", "--disable-pip-version-check", "install", "--no-compile"]
        _run([*pip, *arguments], index_settings.for_pip(self._root), "pip", shows_errors)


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
    done = subprocess.run(command, env=environment, stderr=subprocess.PIPE, text=True, errors="replace", check=False)
    if done.returncode == 0:
        return
    for number in DISK_FULL_ERRNOS:
        if re.search(rf"\bErrno {number}\b|os error {number}\b|{os.strerror(number)}", done.stderr):
            raise OSError(number, os.strerror(number))
    if shows_errors:
        print(done.stderr, end="", file=sys.stderr, flush=True)
    raise InstallFailed(f"{tool} could not install the packages (see above)")
