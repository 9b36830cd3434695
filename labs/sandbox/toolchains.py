"""Find the compilers and other tools that a build needs, even if they are not in system folders such as /usr.

This code is not confined, so it never runs a program that a submission names.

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

from labs.building import Build, source_copy
from labs.go import go_build, installation
from labs.sandbox.policy import LIBRARY_FOLDERS, SYSTEM_FOLDERS, allowed_environment, is_inside

TOOLCHAINS_ENV_VAR: Final = "LAB_TOOLCHAINS"
"""In this environment variable, staff can name more files and folders that builds may read, separated as in PATH."""
IMPLICIT_TOOLS: Final = ("cc", "c++", "gcc", "g++", "as", "ld", "ar", "make", "ninja")
"""Build tools start these programs without being told to."""
INSTALLATION_PARTS: Final = ("bin", *LIBRARY_FOLDERS, "include", "share", "jmods", "boot", "release", "*-linux-*")
"""The parts of an installation that a build may read."""
BUILD_ETC_FILES: Final = ("os-release", "debian_version", "maven/m2.conf", "maven/logging")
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
RUST_CHANNEL: Final = re.compile(rb'(?m)(?:^\+?|channel *= *")(stable|beta|nightly|1\.[\d.]+)')
"""A version of Rust, as a command names it (`+stable`), or a file `rust-toolchain` (`channel = "1.75"`)."""
MAGIC_LENGTH: Final = 8
"""This many bytes at the start of a file show whether it is a compiled program."""


class Toolchains(msgspec.Struct):
    """What a build needs outside of the system's folders."""

    programs: dict[str, str] = {}
    """The real file of each program, by its name."""
    readable: list[str] = []
    cache: str = ""
    """A folder that is copied to become the build's cache folder, or "" if the build starts without a cache."""


def find(build: Build) -> Toolchains:
    """Return the toolchains that this build or its servers may use."""
    named = {"go"} if build.command.kit else {*IMPLICIT_TOOLS, build.words[0], build.command.words[0]}
    scripts = [script.decode("latin-1") for script in build.copy.scripts(build.words).values()]
    mentioned = set(named)
    for text in [*build.words, *scripts]:
        mentioned.update(re.findall(r"\w[\w.+-]*", text))
    tools = Toolchains(readable=[f"/etc/{name}" for name in BUILD_ETC_FILES])
    staff_paths = os.environ.get(TOOLCHAINS_ENV_VAR, "").split(os.pathsep)
    tools.readable += [os.path.realpath(path) for path in staff_paths if path]
    for name in sorted(mentioned & _names_in_path()):
        if file := shutil.which(name):
            _add(tools, name, Path(file).resolve(), name in named, build)
    if "go" in tools.programs:
        tools.cache = go_cache(build.words, build.environment)
    return tools


def real_command(build: Build) -> tuple[str, ...]:
    """Return the build's command without a Rust version, such as `+stable` in `cargo +stable build`.

    Only rustup's proxy for `cargo` understands this word, and the sandbox runs the real `cargo`.
    """
    program, *arguments = build.words
    if program in ("cargo", "rustc") and "".join(arguments).startswith("+"):
        return (program, *arguments[1:])
    return build.full_argv


def is_system_path(path: Path) -> bool:
    """Whether every confined process can use this path."""
    resolved = path.resolve()
    return is_inside(path, SYSTEM_FOLDERS) and is_inside(resolved, SYSTEM_FOLDERS)


def _names_in_path() -> set[str]:
    folders = (Path(each) for each in os.get_exec_path() if os.path.isabs(each) and os.access(each, os.R_OK))
    return {file.name for folder in folders for file in folder.glob("*")}


def _add(tools: Toolchains, name: str, file: Path, is_named: bool, build: Build) -> None:
    """Add a program and its installation to `tools`.

    `is_named` is true if we expect the program to run, for example because it is the first word of the build's command.
    It is false if its name only occurs somewhere in the build's arguments or scripts.
    """
    parts = _managed(name, build)
    if parts:
        bin_folder = parts[0]
        tools.programs |= {program.name: str(program.resolve()) for program in bin_folder.iterdir()}
    elif is_system_path(file):
        tools.programs[name] = str(file)
    else:
        parts = _installation(file)
        # Leave out a script that is only mentioned, because a script of the user may contain a password.
        if not parts and (is_named or _is_compiled(file)):
            parts = [file]
        if parts:
            tools.programs[name] = str(file)
    for part in parts:
        tools.readable += [str(part), str(part.resolve())]


def _is_compiled(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as opened:
        return source_copy.is_compiled(file, opened.read(MAGIC_LENGTH))
    return False


def _installation(program: Path) -> list[Path]:
    """Return the parts of the installation that a program belongs to, or [] if it belongs to none."""
    prefix, home = program.parent.parent, Path.home().resolve()
    if program.parent.name != "bin":
        is_unpacked = (program.parent / "lib").is_dir() and not home.is_relative_to(program.parent)
        return [program, program.parent / "lib"] if is_unpacked else []
    # A folder such as ~ or ~/.local also holds the data of other programs. Take only the parts named after this one.
    if home.is_relative_to(prefix) or prefix.name.startswith("."):
        own: list[Path] = []
        for part in (*LIBRARY_FOLDERS, "share"):
            own += prefix.glob(f"{part}/{program.name}*")
        return [program, *own] if own else []
    return [path for part in INSTALLATION_PARTS for path in prefix.glob(part)]


def _managed(name: str, build: Build) -> list[Path]:
    """Ask Go or Rust for the folders of their installation. The first is `bin`. Return [] for other programs.

    Their programs in PATH are often proxies, which would read the user's settings to find the real ones.
    """
    if name in ("go", "gofmt"):
        return _go_installation()
    if name in ("cargo", "rustc"):
        return _rust_installation(name, build)
    return []


def _go_installation() -> list[Path]:
    try:
        root = installation.find().root
    except installation.GoUnavailable:
        return []
    return [(root / "bin").resolve(), root.resolve()]


def _rust_installation(program: str, build: Build) -> list[Path]:
    """Return the folders of the Rust that the build asks for. If that one is not installed, use the default."""
    default = _ask("rustc", "--print", "sysroot")
    if not default or Path(default) == Path("/usr"):
        return []
    root = Path(default)
    if channel := _rust_channel(build):
        root = max(root.parent.glob(f"{channel}[-.]*-linux-*"), default=root)
    root = root.resolve()
    if not (root / "bin" / program).exists():
        return []
    return [root / "bin", root / "lib", root / "libexec"]


def _rust_channel(build: Build) -> str:
    """Return the version of Rust in the command's second word, or in a file `rust-toolchain`. Return "" for none."""
    texts = [word.encode() for word in build.words[1:2]]
    texts += [file.content for path, file in build.copy.files.items() if str(path).startswith("rust-toolchain")]
    match = RUST_CHANNEL.search(b"\n".join(texts))
    return match[1].decode() if match else ""


def _ask(*words: str) -> str:
    """Return what a program prints, or "" if it fails. The build then runs the same program, and shows its message."""
    environment = {"HOME": str(Path.home()), **os.environ, "RUSTUP_AUTO_INSTALL": "0"}
    try:
        return subprocess.check_output(words, cwd="/", env=environment, stderr=subprocess.DEVNULL, text=True).strip()
    except OSError, subprocess.CalledProcessError:
        return ""


def go_cache(words: Sequence[str], environment: Mapping[str, str]) -> str:
    """Return a cache folder with `GO_LIBRARY`, compiled as by the command `words`. Return "" if Go has no cache.

    Since version 1.20, Go's standard library does not come compiled. Compiling it takes ten times as long as compiling
    a submission.
    """
    try:
        installed = installation.find()
    except installation.GoUnavailable:
        return ""
    if not os.path.isabs(installed.cache):
        return ""
    tags = [word for word in words if word == go_build.BUILD_TAGS]
    # The kit's build tags change the compiled library, so they get a folder of their own.
    folder = Path(f"{installed.cache}-labs", f"{installed.name}-kit" if tags else installed.name)
    ours = {**allowed_environment(), **environment, **installed.environment(), "GOCACHE": str(folder / "go-build")}
    # A failure only costs time: the build compiles what the cache lacks, and shows Go's message if that fails, too.
    subprocess.run(["go", "build", *tags, *GO_LIBRARY], cwd="/", env=ours, capture_output=True, check=False)
    return str(folder)


if __name__ == "__main__":
    made = go_cache(go_build.build_command(race=False), go_build.BUILD_ENVIRONMENT)
    print(made or "Go does not work here, or has no cache.")
