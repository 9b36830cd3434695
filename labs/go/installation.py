"""Find the Go that builds a submission.

The `go` in PATH may only choose another one: a version manager looks at files such as `.tool-versions`, and Go itself
at `go.mod`. So we ask it in the student's folder, and then build our copy with the Go that has answered.

These files can also start a download, or name any program. So in grading and for the sandbox, we never ask in the
submission's folder. We take the *default* Go, which answers in the folder of the harness.
"""

import json
import os
import re
import shutil
import subprocess
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

from labs.support import awake_clock
from labs.support.clean_environment import for_servers
from labs.support.text import printable, truncate_middle

_DEFAULT_GO_VARIABLE: Final = "LAB_DEFAULT_GO"
GRADING_ENVIRONMENT: Final = {_DEFAULT_GO_VARIABLE: "1", "GOTOOLCHAIN": "local"}
"""With these variables, a command takes the default Go even without the sandbox."""
GO_ENV_TIMEOUT: Final = 300.0
"""The time limit in seconds for `go env`, which may have to download a toolchain."""

_LOCAL_TOOLCHAIN_ENVIRONMENT: Final = {"GOTOOLCHAIN": "local", "GO111MODULE": "off"}
_GO_ENV_VARIABLES: Final = ("GOVERSION", "GOHOSTOS", "GOHOSTARCH", "GOROOT", "GOCACHE", "GOTMPDIR")


class GoUnavailable(Exception):
    """There is no Go that works. The message says why."""


class GoInstallation(NamedTuple):
    """One Go, and the folders that the user has chosen for it."""

    name: str
    """Such as "go1.22.9"."""
    minor: int
    """The N of Go 1.N."""
    platform: str
    root: Path
    cache: str
    temporary_folder: str

    def environment(self) -> dict[str, str]:
        """Return the variables with which `go` means this Go in every folder."""
        return {
            "PATH": os.pathsep.join([str(self.root / "bin"), *os.get_exec_path()]),
            "GOROOT": str(self.root),
            "GOTOOLCHAIN": "local",
            "GOCACHE": self.cache,
            "GOTMPDIR": self.temporary_folder,
        }


def find(folder: Path | None = None) -> GoInstallation:
    """Return the Go of a folder that the user trusts, or raise `GoUnavailable`.

    Without a folder, or if it has no Go of its own, return the default Go.
    """
    program = shutil.which("go")
    if program is None:
        raise GoUnavailable("there is no `go` in PATH")
    if folder is not None and _DEFAULT_GO_VARIABLE not in os.environ:
        if (folder / "src/go.mod").is_file():
            folder /= "src"
        # A switch fails without a network, but the installed Go may be new enough.
        for settings in ({}, _LOCAL_TOOLCHAIN_ENVIRONMENT):
            with suppress(GoUnavailable):
                return _ask(program, folder.absolute(), settings)
    return _ask(program, Path(__file__).parent.parent, _LOCAL_TOOLCHAIN_ENVIRONMENT)


def version_text(folder: Path | None = None) -> str:
    """Return the version of `find(folder)`, such as "go1.22.9", or "" without Go. In grading, name no folder."""
    try:
        return find(folder).name
    except GoUnavailable:
        return ""


def _ask(program: str, folder: Path, settings: dict[str, str]) -> GoInstallation:
    environment = {"HOME": os.path.expanduser("~"), **for_servers(), **settings, "PWD": str(folder)}
    times = tuple(os.stat(file).st_mtime_ns for file in (program, folder / "go.mod") if os.path.exists(file))
    answer = _answer(os.path.abspath(program), folder, frozenset(environment.items()), times)
    if isinstance(answer, str):
        raise GoUnavailable(answer)
    return answer


@cache
def _answer(
    program: str, folder: Path, environment: frozenset[tuple[str, str]], _times: tuple[int, ...]
) -> GoInstallation | str:
    """Run `go env`, and return its answer or an error message. It runs again if the `_times` of its files change."""
    try:
        output = awake_clock.check_output(
            [program, "env", "-json", *_GO_ENV_VARIABLES],
            cwd=folder,
            env=dict(environment),
            stdin=subprocess.DEVNULL,
            timeout=GO_ENV_TIMEOUT,
        )
        values = json.loads(output)
        version, system, architecture, root, build_cache, temporary_folder = (
            values[name] for name in _GO_ENV_VARIABLES
        )
    except subprocess.CalledProcessError as error:
        return f"`go env` fails: {printable(truncate_middle(error.stderr.decode(errors='replace').strip()))}"
    except (OSError, subprocess.TimeoutExpired, ValueError, KeyError) as error:
        return f"`go env` fails: {error}"
    release = re.search(r"go1\.(\d+)[\w.]*", version)  # some distributions add their name or their experiments
    if release is None:
        return "`go env` names no version"
    platform = f"{system}/{architecture}"
    return GoInstallation(release[0], int(release[1]), platform, Path(root), build_cache, temporary_folder)
