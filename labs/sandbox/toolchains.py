"""Find the toolchains of a build outside of the system's folders. Nothing here runs a program that a submission names.

A toolchain may be in a home folder, beside settings and credentials. So a build gets only the programs in PATH that
its commands mention, and the usual folders of their installations.

`python -m labs.sandbox.toolchains` prepares Go's cache, for example when an autograder is set up.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from labs.building import Build, sources
from labs.course import go
from labs.sandbox.plan import LIBRARIES, SYSTEM, harmless

VARIABLE: Final = "LAB_TOOLCHAINS"
"""Staff can name further files and folders in this variable, separated as in PATH."""
IMPLIED: Final = ("cc", "c++", "gcc", "g++", "as", "ld", "ar", "make", "ninja")
"""Build tools start these programs without being told to."""
PARTS: Final = ("bin", *LIBRARIES, "include", "share", "jmods", "boot", "release", "*-linux-*")
"""The parts of an installation that a build may read."""
SETTINGS: Final = ("os-release", "debian_version", "maven/m2.conf", "maven/logging")
"""Files in /etc that build tools read, and that contain no secrets."""
GO_LIBRARY: Final = (
    "context",
    "crypto/rand",
    "encoding/gob",
    "encoding/json",
    "log",
    "math/rand",
    "net",
    "runtime/debug",
)
"""The parts of Go's standard library that the kit and most solutions use."""


class Toolchains(msgspec.Struct):
    """What a build needs outside of the system's folders."""

    programs: dict[str, str] = {}
    """The real file of each program, by its name."""
    readable: list[str] = []
    cache: str = ""
    """The build's cache folder begins as a copy of this one."""


def find(build: Build) -> Toolchains:
    """Return the toolchains that this build or its servers may use."""
    named = {*IMPLIED, build.words[0], build.command.words[0]} if not build.command.kit else {"go"}
    texts = [*build.words, *(each.decode("latin-1") for each in build.copy.scripts(build.words).values())]
    mentioned = named | {word for text in texts for word in re.findall(r"\w[\w.+-]*", text)}
    found = Toolchains(readable=[f"/etc/{name}" for name in SETTINGS])
    found.readable += map(os.path.realpath, filter(None, os.environ.get(VARIABLE, "").split(os.pathsep)))
    for name in sorted(mentioned & _names_in_path()):
        if file := shutil.which(name):
            _add(found, name, Path(file).resolve(), name in named, build)
    if "go" in found.programs:
        found.cache = go_cache(build.words, build.environment)
    return found


def real_command(build: Build) -> tuple[str, ...]:
    """Return the command for the real compiler. In `cargo +stable build`, the second word is for rustup's proxy."""
    first, *rest = build.words
    return (first, *rest[1:]) if first in ("cargo", "rustc") and "".join(rest).startswith("+") else build.words


def is_of_system(path: Path) -> bool:
    """Whether every confined process can use this path."""
    return all(any(map(each.is_relative_to, SYSTEM)) for each in (path, path.resolve()))


def _names_in_path() -> set[str]:
    folders = (Path(each) for each in os.get_exec_path() if os.path.isabs(each) and os.access(each, os.R_OK))
    return {file.name for folder in folders for file in folder.glob("*")}


def _add(found: Toolchains, name: str, file: Path, is_named: bool, build: Build) -> None:
    parts = _managed(name, build)
    if parts:
        found.programs |= {each.name: str(each.resolve()) for each in parts[0].iterdir()}
    elif is_of_system(file):
        found.programs[name] = str(file)
    elif (parts := _installation(file)) or is_named or _is_compiled(file):  # a user's script may contain a password
        found.programs[name] = str(file)
        parts = parts or [file]
    found.readable += [str(each) for part in parts for each in (part, part.resolve())]


def _is_compiled(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as opened:
        return sources.is_compiled(file, opened.read(8))
    return False


def _installation(program: Path) -> list[Path]:
    """Return the parts of the installation that a program belongs to, or [] if it belongs to none."""
    prefix, home = program.parent.parent, Path.home().resolve()
    if program.parent.name != "bin":
        is_unpacked = (program.parent / "lib").is_dir() and not home.is_relative_to(program.parent)
        return [program, program.parent / "lib"] if is_unpacked else []
    if home.is_relative_to(prefix) or prefix.name.startswith("."):  # such as ~/.local, with the data of all programs
        own = [each for part in (*LIBRARIES, "share") for each in prefix.glob(f"{part}/{program.name}*")]
        return [program, *own] if own else []
    return [each for part in PARTS for each in prefix.glob(part)]


def _managed(name: str, build: Build) -> list[Path]:
    """Ask Go or Rust for their installation, beginning with its `bin`. Return [] for other programs.

    Their programs in PATH are often proxies, which would read the user's settings to find the real ones.
    """
    if name in ("go", "gofmt") and (root := _ask("go", "env", "GOROOT")):
        return [Path(root, "bin").resolve(), Path(root).resolve()]
    if name in ("cargo", "rustc") and (root := _ask("rustc", "--print", "sysroot")) and Path(root) != Path("/usr"):
        pinned = [file.content for each, file in build.copy.files.items() if str(each).startswith("rust-toolchain")]
        wishes = b"\n".join([*map(str.encode, build.words[1:2]), *pinned])
        channel = re.search(rb'(?m)(?:^\+?|channel *= *")(stable|beta|nightly|1\.[\d.]+)', wishes)
        others = sorted(Path(root).parent.glob(f"{channel[1].decode()}[-.]*-linux-*")) if channel else []
        chosen = (others[-1] if others else Path(root)).resolve()
        return [chosen / part for part in ("bin", "lib", "libexec")] if (chosen / "bin" / name).exists() else []
    return []


def _ask(*words: str) -> str:
    """Return what a program prints, or "" if it fails."""
    environment = {"HOME": str(Path.home()), **os.environ, "GOTOOLCHAIN": "local", "RUSTUP_AUTO_INSTALL": "0"}
    try:
        return subprocess.check_output(words, cwd="/", env=environment, stderr=subprocess.DEVNULL, text=True).strip()
    except (OSError, subprocess.CalledProcessError):
        return ""


def go_cache(words: Sequence[str], environment: Mapping[str, str]) -> str:
    """Return a cache folder with `GO_LIBRARY`, compiled as `words` would. Return "" if there is no place for it.

    Go has come without a compiled library since 1.20, and compiling it takes ten times as long as a submission.
    """
    match _ask("go", "env", "GOROOT", "GOCACHE", "GOVERSION").splitlines():
        case [root, cache, version] if os.path.isabs(cache):
            tags = [word for word in words if word == go.TAGS]
            folder = Path(f"{cache}-labs", version.split()[0] + "-kit" * len(tags))
            ours = {**harmless(), **environment, "GOCACHE": str(folder / "go-build"), "GOTOOLCHAIN": "local"}
            command = [f"{root}/bin/go", "build", *tags, *GO_LIBRARY]
            subprocess.run(command, cwd="/", env=ours, capture_output=True, check=False)
            return str(folder)
    return ""


if __name__ == "__main__":
    print(go_cache(go.build_words(race=False), go.BUILD_ENVIRONMENT) or "Go does not work here, or has no cache.")
