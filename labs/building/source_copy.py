"""The copy of a submission with which a build begins.

A submission may contain artifacts of an earlier build, such as `main.o`. The new build must not use these instead of
the source. But a library that comes without source must stay. So we leave out only what is certainly an artifact.
Other compiled files get an older time than all source files, so a build that has a rule for them makes them again. The
remaining files keep the order of their times, because `make` depends on it.
"""

import hashlib
import os
import re
import stat
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from labs.course.submission import SubmissionCommand
from labs.go import go_submission
from labs.support.exit_status import BadUsage
from labs.support.files import EXCLUDED_PATHS, remove_tree

BASE_MTIME: Final = 1_000_000_000
"""The time of the oldest file in a copy. Each newer file is `_MTIME_STEP` seconds later than the one before."""
_MTIME_STEP: Final = 10
_COMPILED_MTIME: Final = -1
"""The time that `read` gives to compiled files."""
_BUILD_FOLDER_MARKERS: Final = frozenset({"CACHEDIR.TAG", "CMakeCache.txt", "meson-private", "maven-status"})
"""Build tools put one of these into the folder of their artifacts. See https://bford.info/cachedir."""
_CMAKE_STATE: Final = frozenset({"CMakeCache.txt", "CMakeFiles"})
_SOURCE_SUFFIXES: Final = frozenset({".c", ".cc", ".cpp", ".cxx", ".java", ".kt", ".scala", ".rs", ".hs", ".ml"})
_BINARY_MAGIC: Final = re.compile(
    rb"\x7fELF|\xcf\xfa\xed\xfe|\xca\xfe\xba\xbe|!<arch>\n|MZ\x90|\x64\x86|gpch|CPCH|BC\xc0"
)
"""The first bytes of programs, libraries, objects, classes and compiled headers on Linux, macOS and Windows."""


class SourceFile(NamedTuple):
    """A file of the copy."""

    content: bytes
    is_executable: bool = False
    time: int = 0

    @property
    def is_script(self) -> bool:
        """Whether its first line names an interpreter."""
        return self.content.startswith(b"#!")


@dataclass
class SourceFiles:
    """Files and folders, by their paths in the submission."""

    files: dict[Path, SourceFile] = field(default_factory=dict)
    folders: list[Path] = field(default_factory=list)
    left_out: list[Path] = field(default_factory=list)
    """The paths that the copy lacks: old artifacts of builds, and symbolic links, which the grader does not take."""

    @property
    def empty_folders(self) -> set[Path]:
        """The folders that have nothing in them."""
        return set(self.folders) - {name.parent for name in (*self.files, *self.folders)}

    def without(self, paths: set[Path]) -> SourceFiles:
        """Return a copy that lacks these files and folders."""
        files = {name: file for name, file in self.files.items() if paths.isdisjoint((name, *name.parents))}
        folders = [name for name in self.folders if paths.isdisjoint((name, *name.parents))]
        return SourceFiles(files, folders, self.left_out)

    def digest(self) -> str:
        """Return a hash of everything that `write` writes."""
        times = self.times()
        facts = [
            (name, hashlib.sha256(file.content).digest(), file.is_executable, times[name])
            for name, file in self.files.items()
        ]
        return hashlib.sha256(ascii([sorted(facts), sorted(self.folders)]).encode()).hexdigest()

    def times(self) -> dict[Path, int]:
        """Return the time of each file in the copy. All are in the past, even if the student's clock was wrong."""
        original_times = sorted({file.time for file in self.files.values()})
        ranks = {time: rank for rank, time in enumerate(original_times)}
        return {name: BASE_MTIME + _MTIME_STEP * ranks[file.time] for name, file in self.files.items()}

    def write(self, target: Path) -> None:
        """Replace the folder `target` by this copy."""
        remove_tree(target)
        parents = {name.parent for name in self.files}
        for folder in {Path(), *self.folders, *parents}:
            (target / folder).mkdir(parents=True, exist_ok=True)
        for name, time in self.times().items():
            (target / name).write_bytes(self.files[name].content)
            (target / name).chmod(0o755 if self.files[name].is_executable else 0o644)
            os.utime(target / name, (time, time))

    def scripts(self, words: Collection[str]) -> dict[Path, bytes]:
        """Return the files with commands that a build may run: scripts, makefiles, and those named in `words`."""
        named = {Path(name) for name in " ".join(words).split()}
        return {
            name: file.content
            for name, file in self.files.items()
            if file.is_script
            or re.search(r"(?i)(makefile|cmakelists\.txt|\.(mk|sh|cmake|ninja))$", name.name)
            or (name in named and not name.suffix)
        }


def read(command: SubmissionCommand) -> SourceFiles:
    """Return the copy for the build of this command. Raises `BadUsage`."""
    if command.kit:
        contents = go_submission.sources(command.kit, command.folder)
        return SourceFiles({name: SourceFile(content) for name, content in contents.items()})
    copy = SourceFiles()
    try:
        _add_folder(copy, command.folder, Path())
    except OSError as error:
        raise BadUsage(f"cannot read {error.filename}: {error.strerror}") from None
    for name in _artifacts(copy.files, command.words[0]):
        del copy.files[name]
        copy.left_out.append(name)
    words = [word.encode() for word in command.build]
    scripts = copy.scripts(command.build).values()
    commands = b" ".join([*words, *scripts]).decode("latin-1")
    entered = {Path(name) for name in re.findall(r"\bcd +([\w./-]+)", commands)}
    created = {Path(name) for name in re.findall(r"\bmkdir(?: -p)? +([\w./-]+)", commands)}
    # A command such as `cd build && cmake ..` needs its folder, although the old artifacts in it are left out.
    copy.folders += sorted((entered - created).intersection(copy.left_out))
    return copy


def is_compiled(name: Path, content: bytes) -> bool:
    """Whether a compiler or a linker has made this file."""
    return name.suffix == ".jar" or _BINARY_MAGIC.match(content) is not None


def _add_folder(copy: SourceFiles, top: Path, folder: Path) -> None:
    entries = set(os.listdir(top / folder))
    is_top = not folder.parts
    if not is_top:
        if entries & _BUILD_FOLDER_MARKERS and "CMakeLists.txt" not in entries:
            copy.left_out.append(folder)
            return
        copy.folders.append(folder)
    for entry in sorted(entries - _CMAKE_STATE):
        name = folder / entry
        if EXCLUDED_PATHS.search(name.as_posix()):
            continue
        status = (top / name).lstat()
        if stat.S_ISDIR(status.st_mode):
            _add_folder(copy, top, name)
        elif stat.S_ISLNK(status.st_mode):
            copy.left_out.append(name)
        elif stat.S_ISREG(status.st_mode):
            content = (top / name).read_bytes()
            is_executable = bool(status.st_mode & stat.S_IXUSR) or content.startswith(b"#!")  # uploads lose the mode
            time = _COMPILED_MTIME if is_compiled(name, content) else int(status.st_mtime)
            copy.files[name] = SourceFile(content, is_executable, time)


def _artifacts(files: dict[Path, SourceFile], program: str) -> set[Path]:
    """Return the files that an earlier build has certainly made.

    These are the servers' `program`, compiled files whose source is there, compiled headers, and the `.d` files in
    which compilers list the headers of an object file.
    """
    # Cargo checks the files in these folders against a list, so none of them may be missing.
    sealed = {name.parent for name in files if name.name == ".cargo-checksum.json"}
    source_stems = {_stem(name) for name in files if name.suffix in _SOURCE_SUFFIXES}
    artifacts = set()
    for name, file in files.items():
        if is_compiled(name, file.content) and sealed.isdisjoint(name.parents):
            is_compiled_header = name.suffix in (".gch", ".pch")
            has_source = name.suffix in ("", ".o", ".obj", ".class") and _stem(name) in source_stems
            if is_compiled_header or has_source:
                artifacts.add(name)
        if name.suffix == ".d" and re.match(rb"\S+\.o\b.*:", file.content):
            artifacts.add(name)
    if "/" in program and Path(program) in files and not files[Path(program)].is_script:
        artifacts.add(Path(program))
    return artifacts


def _stem(name: Path) -> str:
    """Return "main" for main.c, main.c.o and main$1.class."""
    if Path(name.stem).suffix in _SOURCE_SUFFIXES:
        name = Path(name.stem)
    return name.stem.partition("$")[0]
