"""The sandbox of one run: the active layers, and the files that the servers may read."""

import os
import re
import resource
import shutil
import sys
import sysconfig
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final, Self

import msgspec

from labs.course import Course, is_built_in
from labs.course.submission import SubmissionCommand, reference_labs
from labs.processes import process_control
from labs.sandbox import file_permissions, layers, namespaces
from labs.sandbox.confine import KERNEL_LIMIT_FACTOR, SandboxSettings
from labs.sandbox.layers import Layer, LayerName
from labs.sandbox.limits import NO_CORE_DUMP, Limits
from labs.support.clean_environment import for_servers
from labs.support.exit_status import BadUsage
from labs.support.paths import HANDOUT_VARIABLE, HARNESS_FOLDER, is_checkout, packages_folder

FILE: Final = "sandbox.json"
"""The report in the run's folder: which layers were active, and why others were not."""
VERSION: Final = 1
DISK_MOUNT_FOLDER: Final = ".servers"
"""The folder in the run's folder at which `Sandbox.disk` is mounted."""
MIN_DISK_BYTES: Final = 64 * 2**20
"""The minimum size of `Sandbox.disk`, in bytes. Besides the servers' own files, it has to hold their link files."""
MAX_HARNESS_MEMORY_BYTES: Final = 2 * 2**30
"""The most memory that a process of the harness may use while it tests a submission, in bytes."""

SYSTEM_FOLDERS: Final = ("/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/nix/store")
"""Folders with programs and their libraries."""
HIDDEN_SYSTEM_FOLDERS: Final = ("/usr/src", "/usr/tmp")
"""Hidden parts of `SYSTEM_FOLDERS`: no program needs them, and people keep their files there. Some are links."""
ETC_FILES: Final = (
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "localtime",
    "timezone",
    "hosts",
    "host.conf",
    "nsswitch.conf",
    "resolv.conf",
    "ssl/certs",
    "ssl/openssl.cnf",
    "passwd",
    "group",
    "alternatives",
    "locale.alias",
)
"""Files in /etc that programs read, and that contain no secrets."""
JAVA_ETC_FOLDERS: Final = ("java*", "crypto-policies")
"""Folders in /etc that Java needs, for example to make a random id. Python servers do not get them, to start faster."""
LIBRARY_FOLDERS: Final = ("lib", "lib64", "libexec", "conf")
"""A program in a folder `bin` may need files from these folders, which are next to `bin`."""
ALLOWED_ENV_VARS: Final = (
    "PATH",
    "LANG",
    "LANGUAGE",
    "TZ",
    "TERM",
    "PYTHONIOENCODING",
    "PYTHONUTF8",
    "LAB_LOOP",
    HANDOUT_VARIABLE,
    "GOMAXPROCS",
)
"""The environment variables that a submission may see, besides those that begin with LC_."""


_COPIED_PATH: Final = re.compile(r'/[^\s"]{0,300}-cell-[^/\s"]{1,40}/(?:code-\d+|borrowed|build/code)/')
"""A path in one of the copies that labs/sandbox/jail.py makes."""


class SandboxReport(msgspec.Struct):
    """The content of `sandbox.json`."""

    version: int
    layers: list[Layer]
    limits: Limits


class Sandbox(msgspec.Struct, frozen=True):
    """The sandbox of a run."""

    layers: list[Layer]
    limits: Limits
    lends: tuple[str, ...] = ()
    """The labs whose reference solutions a submission may read and use, if it builds on them."""
    results: str | None = None
    """The folder for the results of the run, if there is one."""
    other_labs: tuple[str, ...] = ()
    """The folders with the solutions and tests of the labs that do not come with the harness."""
    libraries: list[str] | None = None
    """In a rehearsal on a student's machine: the modules that the grader has installed (see `emulation.py`)."""

    @classmethod
    def prepare(cls, course: Course, limits: Limits, results: Path, lends: tuple[str, ...] = ()) -> Self:
        """Find the layers that work on this machine. `results` is the folder for the results. It need not exist yet.

        Raises `BadUsage` if servers could change the results.
        """
        candidates = (results, *results.absolute().parents)
        existing = next(folder for folder in candidates if folder.is_dir())
        findings = layers.probe(existing)
        if findings.exposed:
            by_name = {layer.name: layer for layer in findings.layers}
            if by_name["user"].works:
                raise BadUsage(f"Every user can write to {existing}. Choose another folder for the results.")
            raise BadUsage(
                f"A submission could change its results in {existing}, because no layer of the sandbox prevents it. "
                f"Run this as root, or on a Linux with Landlock. (Landlock: {by_name['landlock'].found}; other users: "
                f"{by_name['user'].found})"
            )
        return cls(findings.layers, limits, lends, str(results.absolute()), _of_other_labs(course))

    @property
    def isolates_servers(self) -> bool:
        """Whether the servers of a test can reach no other programs on this machine."""
        return self.has("links") or self.has("network")

    @property
    def has_namespaces(self) -> bool:
        """Whether each test has its own ports and files. Otherwise, servers can block those of other submissions."""
        return self.has("network") and self.has("processes")

    @property
    def disk(self) -> Path | None:
        """A small file system for the folders of the servers, or None if we cannot make one.

        A server may find a way to hide files from our measurements. But it cannot fill more than this file system.
        """
        return Path(self.results, DISK_MOUNT_FOLDER) if self.results and self.has_namespaces else None

    def enter(self) -> None:
        """Give this process, and those that it starts later, a new network and a new `disk`.

        The harness has to be in the same network as its servers, so that it can talk to them.
        """
        if self.has("network"):
            namespaces.enter()
        if self.disk is not None:
            namespaces.mount_private_disk(self.disk, max(MIN_DISK_BYTES, int(self.limits.disk * KERNEL_LIMIT_FACTOR)))

    def limit_own_memory(self) -> None:
        """Limit the memory of this process, in case a server finds messages that make the harness grow.

        The test then fails with a `MemoryError`, and the other submissions are not affected. If the process crashes
        instead, it writes no core file, because these could fill the disk.
        """
        process_control.lower_limits({resource.RLIMIT_CORE: NO_CORE_DUMP})
        soft, hard = resource.getrlimit(resource.RLIMIT_DATA)
        if soft == resource.RLIM_INFINITY or soft > MAX_HARNESS_MEMORY_BYTES:
            resource.setrlimit(resource.RLIMIT_DATA, (MAX_HARNESS_MEMORY_BYTES, hard))

    def close_files(self, *secret: Path) -> None:
        """Protect our files and those in `secret` from other users, unless another layer already does this.

        The paths must be resolved already, because a student could put a link in the place of a submission.
        """
        if self.has("user") and not self.has("landlock"):
            file_permissions.deny_access([*self._own_files(), *secret])
            for code in (packages_folder() / "common", Path(sys.prefix), Path(sysconfig.get_path("stdlib"))):
                file_permissions.make_read_only(code)  # root runs this code, too
        elif self.has("user") and not self.has("processes") and self.results:
            # Landlock does not hide which files exist, and how large they are.
            file_permissions.hide(Path(self.results))

    def _own_files(self) -> list[Path]:
        """Return the files and folders of the harness and of the labs that no server needs."""
        allowed = list(readable_paths(self.other_labs))
        ours = []
        for path in {HARNESS_FOLDER, *packages_folder().iterdir()}:
            is_needed = is_inside(path, allowed) or _contains_any(path, allowed)
            if not is_needed:
                ours.append(path.resolve())
        needed = [path.resolve() for path in (*allowed, Path(tempfile.gettempdir()))]
        for folder in self.other_labs:
            ours += _without(Path(folder), needed)
        return ours

    def check_secret(self, *secret: Path) -> None:
        """Raise `BadUsage` if one of these resolved paths is in a folder that every server may read."""
        if self.has("landlock") or not self.has("user"):  # otherwise, `close_files` protects the secret paths
            allowed = [folder.resolve() for folder in readable_paths(self.other_labs)]
            for path in secret:
                for folder in allowed:
                    if path.is_relative_to(folder):
                        raise BadUsage(f"Every submission can read {folder}, so it could also read {path}. Move that.")

    def plan(
        self, course: Course, package: str, folders: Sequence[Path], command: SubmissionCommand | None
    ) -> SandboxSettings:
        """Return the settings for a lab's fork server.

        The fork server looks for packages in `folders` first. If there is a `command`, the fork server starts servers
        with it.
        """
        labs = course.used_labs(package) if command is None else []
        lent = reference_labs(course, package, folders, self.lends) if labs else []
        lent_packages = [lab.solution / lab.package for lab in lent]
        solutions = [str(folder) for folder in lent_packages if folder.is_dir()]
        message_files = [lab.file(lab.messages) for lab in reversed(labs)]
        messages = [str(file) for file in message_files if file]
        program = None
        if command is not None:
            program = _program(command.words[0]) + [Path(path) for path in command.readable]
        paths = self._readable(program)
        return SandboxSettings(
            self._active, self.limits, paths, solutions, messages, course.borrows(package), libraries=self.libraries
        )

    def plan_for_build(self, toolchains: Iterable[str]) -> SandboxSettings:
        """Return the settings for a build that needs these files."""
        paths = self._readable([Path(path) for path in toolchains])
        return SandboxSettings(self._active, self.limits, paths, solutions=[], builds=True)

    @property
    def _active(self) -> list[LayerName]:
        return [layer.name for layer in self.layers if layer.works]

    def _readable(self, program: list[Path] | None) -> list[str]:
        """Return the files and folders that a process may read.

        `program` are the files of its program. It is None for a server in Python.
        """
        paths = list(readable_paths(self.other_labs))
        if program is not None:
            java = [folder for pattern in JAVA_ETC_FOLDERS for folder in Path("/etc").glob(pattern)]
            for path in _without_ours(sorted(program + java), self.other_labs):
                if not is_inside(path, paths):
                    paths.append(path)
        return [str(path) for path in paths]

    def has(self, name: LayerName) -> bool:
        """Whether a layer is active."""
        return any(layer.works for layer in self.layers if layer.name == name)

    def processes_of(self, server: int) -> list[int]:
        """Return the process of a server, and those that it has started. With the layer "calls", it can start none."""
        return [server] if self.has("calls") else process_control.tree(server, self.limits.processes)

    def note(self, folder: Path) -> None:
        """Write the active layers to the run's folder."""
        file = folder / FILE
        if not file.exists():
            report = SandboxReport(VERSION, self.layers, self.limits)
            draft = folder / f".{FILE}.{os.getpid()}"
            draft.write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
            draft.replace(file)


def missing_layers(run: Path) -> list[LayerName]:
    """Return the layers that were not active in a run. The list is empty if the run had no sandbox."""
    try:
        report = msgspec.json.decode((run / FILE).read_bytes(), type=SandboxReport)
    except FileNotFoundError:
        return []
    return [layer.name for layer in report.layers if not layer.works]


def original_paths(text: str) -> str:
    """Shorten the paths of copied files in `text`, so that they are relative to the folder that was copied.

    The servers run copies of the files, so their tracebacks contain the paths of the copies.
    """
    return _COPIED_PATH.sub("", text)


def readable_paths(other_labs: Iterable[str] = ()) -> Iterator[Path]:
    """Yield the files and folders that every server may read.

    These are Python, other programs, and our package `common`. All our other files are hidden.
    """
    programs = [*map(Path, SYSTEM_FOLDERS), *_with_link_targets(sys.prefix), *_with_link_targets(sys.base_prefix)]
    settings = [Path("/etc", name) for name in ETC_FILES]
    yield from _without_ours([*programs, *settings, packages_folder() / "common"], other_labs)


def _with_link_targets(path: str) -> Iterator[Path]:
    """Yield a path and all to which it leads as a link. Uv and pyenv can install Python behind a link."""
    yield Path(path)
    if os.path.islink(path):
        yield from _with_link_targets(os.path.normpath(Path(path).parent / os.readlink(path)))


def is_inside(path: Path, folders: Iterable[Path | str]) -> bool:
    """Whether `path` is one of these folders, or lies below one."""
    return any(path.is_relative_to(folder) for folder in folders)


def _contains_any(folder: Path, paths: Iterable[Path]) -> bool:
    """Whether one of these paths is `folder`, or lies below it."""
    return any(path.is_relative_to(folder) for path in paths)


def _of_other_labs(course: Course) -> tuple[str, ...]:
    """Return the folders for `Sandbox.other_labs`."""
    folders = []
    for lab in course.labs:
        if not is_built_in(lab):
            folders += [lab.folder, lab.tests, lab.mistakes, lab.solution / lab.package]
    return tuple(str(folder.resolve()) for folder in folders)


def _without_ours(paths: Iterable[Path], other_labs: Iterable[str]) -> Iterator[Path]:
    """Yield those of the paths that exist, but leave out our tests, the harness and the reference solutions.

    If the harness was installed by pip, our files are in the same folder as other packages, which stay readable. In a
    checkout or a handout, everything is hidden except `common` and Python.
    """
    hidden = [HARNESS_FOLDER.resolve(), *filter(_is_ours, packages_folder().resolve().iterdir())]
    hidden += [Path(folder).resolve() for folder in HIDDEN_SYSTEM_FOLDERS]
    hidden += map(Path, other_labs)
    hidden += Path(sys.base_prefix).resolve().glob("envs")  # conda's other environments may have the reference solution
    for path in dict.fromkeys(paths):
        if path.exists():
            yield from _without(path, hidden)


def _is_ours(path: Path) -> bool:
    """Whether this file or folder in the folder of our packages must be hidden from servers."""
    if path.name.startswith(("lab", "tests")):
        return True
    if not is_checkout() or path.name == "common":
        return False
    contains_python = Path(sys.prefix).resolve().is_relative_to(path)
    return not contains_python


def _without(path: Path, hidden: list[Path]) -> Iterator[Path]:
    """Yield `path` if it contains none of the `hidden` paths. Otherwise, yield all its parts that are not hidden.

    `path` can be a link. For example, `lib64` in a virtual environment leads to `lib`.
    """
    real = path.resolve()
    if not _contains_any(real, hidden):
        yield path
        return
    if real in hidden:
        return
    if path.is_symlink() and path.parent.resolve().is_relative_to(real):
        return  # the link leads to a folder above it, so following it would never end
    for part in path.iterdir():
        yield from _without(part, hidden)


def _program(name: str) -> list[Path]:
    """Return the files of a command's program. Files in the submission are left out, because they are copied with it.

    If the program is in a folder `bin`, its libraries are in other folders next to `bin`. Only folders with the usual
    names are returned, because private files of the user may also be there.
    """
    file = None if "/" in name else shutil.which(name)
    if file is None:
        return []
    program = Path(file).resolve()
    if program.parent.name != "bin":
        return [program]
    prefix = program.parent.parent
    return [program] + [prefix / folder for folder in LIBRARY_FOLDERS]


def allowed_environment() -> dict[str, str]:
    """Return the variables of the harness's environment that a submission may see. Others may contain secrets."""
    return {name: value for name, value in for_servers().items() if name in ALLOWED_ENV_VARS or name.startswith("LC_")}
