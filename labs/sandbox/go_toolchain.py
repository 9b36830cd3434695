"""Prepare Go for a confined build. Nothing here reads or runs a submission."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from labs.processes.building import NotBuilt

LIBRARY: Final = ("context", "crypto/rand", "encoding/gob", "encoding/json", "log", "math/rand", "net", "runtime/debug")
"""The parts of the standard library that the kit and most solutions use."""


def installation() -> Path:
    """Return the folder in which Go is installed. The `go` in PATH may be a link or a script. Raises `NotBuilt`."""
    return Path(_setting("GOROOT")).resolve()


def home_with_library(words: Sequence[str], environment: Mapping[str, str]) -> Path | None:
    """Return a home folder whose cache has `LIBRARY`, compiled as `words` would. None if there is no place for it.

    Go has come without a compiled library since 1.20, and compiling it takes ten times as long as a submission.
    """
    cache = Path(_setting("GOCACHE"))
    if not cache.is_absolute():  # "off"
        return None
    home = cache.with_name(f"{cache.name}-labs")
    flags = [word for word in words if word == "-race" or word.startswith("-tags=")]
    ours = {"GOCACHE": str(home / ".cache/go-build"), "GOTOOLCHAIN": "local"}
    command = [words[0], "build", *flags, *LIBRARY]
    subprocess.run(command, cwd="/", env={**environment, **ours}, capture_output=True, check=False)
    return home if home.is_dir() else None


def _setting(name: str) -> str:
    environment = {**os.environ, "GOTOOLCHAIN": "local"}
    found = subprocess.run(["go", "env", name], cwd="/", env=environment, capture_output=True, text=True, check=False)
    if found.returncode or not found.stdout.strip():
        raise NotBuilt(f"`go env {name}` does not work on this machine: {found.stderr.strip()}")
    return found.stdout.strip()
