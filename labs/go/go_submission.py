"""Find the Go packages of a submission, and collect the files of the copy that is built."""

import json
import os
import posixpath
import re
import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import cache, partial
from pathlib import Path
from typing import Final, Protocol

from labs.go import installation
from labs.go.go_build import OVERLAY_FOLDER
from labs.go.go_mod import LOOPVAR_GO_MINOR, MIN_GO_MINOR, MODULE_NAME, GoModule
from labs.go.import_rewriting import rewrite
from labs.go.skeleton_variants import GoVariant, without_comments
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files

MAX_SOURCE_BYTES: Final = 16 * 2**20
"""The most bytes of source that are read from a submission."""

_MAX_GO_MOD_BYTES: Final = 2**16
_MAX_IMPORT_LENGTH: Final = 500
_HERE: Final = Path(__file__).parent
_GO_MOD: Final = Path("go.mod")
_KIT: Final = Path("kit")
_SHIM_PACKAGES: Final = {"net": "sockets", "net/rpc": "rpc", "encoding/gob": "gob"}
_STDLIB_PACKAGE: Final = re.compile(
    "(archive|bufio|bytes|cmp|compress|container|context|crypto|database|debug|embed|encoding|errors|expvar|flag|fmt|go"
    "|hash|html|image|index|io|iter|log|maps|math|mime|net|os|path|plugin|reflect|regexp|runtime|slices|sort|strconv"
    "|strings|structs|sync|syscall|testing|text|time|unicode|unique|unsafe|weak)(/.*)?"
)
"""The standard library. It wins over a folder of the submission with the same name."""


class GoLab(Protocol):
    """The part of a `Lab` that this package needs. It cannot import that class, because `labs.course` builds on it."""

    @property
    def name(self) -> str: ...

    @property
    def folder(self) -> Path:
        """The folder of the lab's manifest, which contains `go/`."""


def language_flags(labs: Sequence[GoLab], folder: Path, installed: int) -> tuple[str, ...]:
    """Return the flags of `go build` that give each package the language that it has in the submission.

    The nearest `go.mod` decides. Without any, Go takes its own version, 1.`installed`. Raises `BadUsage`.
    """
    flags = []
    for package in _GoSources(labs, folder).packages:
        file = _nearest_go_mod(folder, package)
        module = _module(folder, file)
        if file is None:
            language = installed
        elif module.version:
            language = module.language
        else:  # Go assumes 1.16. Programs mean the same in 1.21, and earlier releases have allowed its features
            language = min(installed, LOOPVAR_GO_MINOR - 1)
        flags.append(f"-gcflags={Path(MODULE_NAME, package)}=-lang=go1.{language}")
    return tuple(flags)


def missing_compiler(folder: Path, chosen_in: Path | None = None, oldest: int = MIN_GO_MINOR) -> str:
    """Name the Go that a submission needs, if `installation.find(chosen_in)` is not good enough. Else return ""."""
    module = _module(folder, _nearest_go_mod(folder, Path("src")))
    needed = f"Go {module.version} or newer" if module.minor > oldest else f"Go 1.{MIN_GO_MINOR} or newer"
    try:
        found = installation.find(chosen_in)
    except installation.GoUnavailable as error:
        is_broken_default = chosen_in is None and shutil.which("go")
        return f"{needed} as the default for all folders ({error})" if is_broken_default else f"{needed} ({error})"
    if found.minor >= max(module.minor, oldest):  # patch releases do not change the language
        return ""
    fact = f"`go` is {found.name}"
    if chosen_in is None:
        fact = f"the sandbox and the grader switch no toolchains, and use {found.name}"
    return f"{needed} (see its go.mod; {fact})" if module.minor > oldest else f"{needed} ({fact})"


def _nearest_go_mod(folder: Path, package: Path) -> Path | None:
    files = (each / _GO_MOD for each in (package, *package.parents))
    return next((file for file in files if file in _entries(folder, file.parent) and _is_file(folder, file)), None)


def _module(folder: Path, go_mod: Path | None) -> GoModule:
    if go_mod is not None:
        with suppress(OSError), (folder / go_mod).open(encoding="utf-8-sig", errors="replace") as stream:
            return GoModule.parse(stream.read(_MAX_GO_MOD_BYTES))
    return GoModule()


def is_root(folder: Path) -> bool:
    """Whether this folder is the top of a Go submission."""
    return _is_file(folder, _GO_MOD) or any(_go_files(folder, each) for each in _entries(folder, Path("src")))


def package_names(lab: GoLab) -> list[str]:
    """Return the packages of a lab's skeleton."""
    return sorted(folder.name for folder in lab.folder.glob("go/start/*"))


def has_lab(lab: GoLab, folder: Path) -> bool:
    """Whether the submission has this lab in Go."""
    if _base(lab, folder) is None:
        return False
    return not any(variant.lines("absent") for variant in variants_of(lab, folder))


def variants_of(lab: GoLab, folder: Path) -> list[GoVariant]:
    """Return the variants of a lab that fit the submission."""
    if (base := _base(lab, folder)) is None:
        return []

    @cache
    def code_of(package: str) -> bytes:
        pieces = []
        room = MAX_SOURCE_BYTES
        for file in _go_files(folder, base / package):
            with suppress(OSError), (folder / file).open("rb") as stream:  # the build reports unreadable files
                pieces.append(stream.read(room))
                room -= len(pieces[-1])
        return b"\n".join(map(without_comments, pieces))

    variants = (GoVariant(file) for file in glob_files(lab.folder, ["go/variants/*.go"]).values())
    return [variant for variant in variants if variant.fits(code_of)]


def submission_files(labs: Sequence[GoLab], folder: Path) -> list[Path]:
    """Return the submission's files that a lab needs, relative to `folder`.

    `labs` are this lab, followed by the labs that it builds on.
    """
    return sorted(_GoSources(labs, folder).own)


def sources(labs: Sequence[GoLab], folder: Path) -> dict[Path, bytes]:
    """Return all files of the copy that is built for `labs[0]`. Raises `BadUsage`."""
    return _GoSources(labs, folder).files


def skeleton(labs: Sequence[GoLab]) -> dict[Path, Path]:
    """Return the source of each file of a new submission, by its path in the submission."""
    files = {file.relative_to(_HERE): file for file in (_HERE / _GO_MOD, _HERE / _KIT / "kit.go")}
    files |= glob_files(_HERE, [f"{_KIT}/internal/**/*.go"])
    for lab in labs:
        start = lab.folder / "go" / "start"
        files |= glob_files(start, ["**/*.go"])
    return dict(sorted(files.items()))


def kit_for_simulation() -> dict[Path, bytes]:
    """Return a module with the kit, and with the packages that the simulation adds to it."""
    return {_GO_MOD: (_HERE / _GO_MOD).read_bytes()} | _kit(_HERE) | _kit(_HERE / "simulation")


def _kit(top: Path) -> dict[Path, bytes]:
    return {file.relative_to(top): file.read_bytes() for file in glob_files(top / _KIT, ["**/*.go"]).values()}


class _GoSources:
    """Collects the files of a build: the kit, the lab's roles, and the student's packages that the roles need."""

    def __init__(self, labs: Sequence[GoLab], folder: Path) -> None:
        base = _base(labs[0], folder)
        if base is None:
            names = " or ".join(role.stem for role in _roles(labs[0])) or "for it"
            raise BadUsage(f"{folder} does not have {labs[0].name} in Go: there is no package {names}.")
        self.files = _kit(_HERE)
        self.own: dict[Path, bytes] = {}
        """The files that were read from the submission, unchanged."""
        self._labs = labs
        self._folder = folder
        self._base = base
        go_mod = _nearest_go_mod(folder, base)
        self._module = _module(folder, go_mod)
        self._top_of_module = go_mod.parent if go_mod else base
        self._room = MAX_SOURCE_BYTES
        self.packages: list[Path] = []
        self._variants = {each.name: each for each in variants_of(labs[0], folder)}
        self._add_roles()
        for package in self.packages:  # `_add` appends the packages that a file imports
            for file in _go_files(folder, package):
                self._add(file, self._edited(file))
                self._add_embedded(file)
        for package in (Path(), base, *self.packages):
            if nearest := _nearest_go_mod(folder, package):
                self._read(nearest)
        self.files[_GO_MOD] = self._module.for_copy()

    def _add_roles(self) -> None:
        lacking = []
        for name, variant in self._variants.items():
            self._add(_KIT / "main" / name, variant.source)
        for role in _roles(self._labs[0]):
            if role.name in self._variants:
                continue
            source = role.read_bytes()
            package = self._base / role.stem
            code = b"\n".join(self._read(file) for file in _go_files(self._folder, package))
            needs = re.search(rb"^//lab:needs (\w+)", source, re.MULTILINE)
            if not code:
                lacking.append(f"It lacks the package {package}.")
            elif needs and not re.search(rb"^func %b\(" % needs[1], code, re.MULTILINE):
                lacking.append(f"Its package {package} lacks the function {needs[1].decode()} of our skeleton.")
            else:
                self._add(_KIT / "main" / role.name, source)
        text = json.dumps(" ".join(lacking))
        self.files[_KIT / "main" / "lacking.go"] = f"package main\n\nfunc init() {{ lacking = {text} }}\n".encode()

    def _edited(self, file: Path) -> bytes:
        source = self._read(file)
        for variant in self._variants.values():
            source = variant.edited(file.parent.name, source)
        return source

    def _add(self, file: Path, source: bytes) -> None:
        self.files[file] = rewrite(source, partial(self._import, file))

    def _import(self, file: Path, path: str) -> str:
        """Translate the import `path` in `file` for the copy. If it names a package of the submission, note that."""
        if path in _SHIM_PACKAGES:
            return f"{MODULE_NAME}/kit/standins/{_SHIM_PACKAGES[path]}"
        if path == "C":
            raise BadUsage(f"{file} imports C. Use only Go and its standard library.")
        for package in self._candidates(file, path):
            if package.is_relative_to(_KIT):
                return Path(MODULE_NAME, package).as_posix()
            if package in self.packages or _go_files(self._folder, package):
                if package not in self.packages:
                    self.packages.append(package)
                return Path(MODULE_NAME, package).as_posix()
        name = posixpath.basename(path)
        for lab in self._labs[1:]:
            if any(role.stem == name for role in _roles(lab)):
                raise BadUsage(
                    f"{file} imports {name}, but {self._folder} has no package {self._base / name}. "
                    f"{self._labs[0].name} builds on {lab.name}: put your {name} there."
                )
        return path  # the compiler reports it

    def _candidates(self, file: Path, path: str) -> list[Path]:
        """Return the folders that an import may mean.

        The folder that Go would take comes first. But the path may also begin with the name of another module or
        repository, so then try each ending: `a/b/c`, `b/c` and `c`.
        """
        if path.startswith("."):
            path = posixpath.normpath(posixpath.join(file.parent.as_posix(), path))
        parts = path.split("/")
        if len(path) > _MAX_IMPORT_LENGTH or not all(re.fullmatch(r"\w[\w.~+-]*", part) for part in parts):
            return []
        folders = []
        is_ours = file.is_relative_to(_KIT)  # the roles do not know the name of the student's module
        if self._module.name and Path(path).is_relative_to(self._module.name) and not is_ours:
            folders.append(self._top_of_module / Path(path).relative_to(self._module.name))
        if _STDLIB_PACKAGE.fullmatch(path) or _go_files(self._folder, self._top_of_module / "vendor" / path):
            return folders
        for skipped in range(len(parts)):
            folders += [top.joinpath(*parts[skipped:]) for top in (self._base, Path())]
        return folders

    def _add_embedded(self, file: Path) -> None:
        """Add the data files that are named in the `//go:embed` lines of `file`."""
        lines = re.findall(r"^[ \t]*//go:embed[ \t](.*)", self.own[file].decode(errors="replace"), re.MULTILINE)
        words = re.findall(r'"[^"]+"|`[^`]+`|\S+', " ".join(lines))
        patterns = {word.strip('"`').removeprefix("all:").replace("[^", "[!") for word in words}
        if not patterns:
            return
        for data in _files_below(self._folder, file.parent):
            if data.parts[0] in (_KIT.name, OVERLAY_FOLDER.name, "vendor"):  # these folders would change the build
                continue
            inner = data.relative_to(file.parent)
            paths = [path.as_posix() for path in (inner, *inner.parents)]  # a pattern may name a whole folder
            if any(fnmatchcase(path, pattern) for path in paths for pattern in patterns):
                self.files.setdefault(data, self._read(data))

    def _read(self, file: Path) -> bytes:
        if file not in self.own:
            try:
                with (self._folder / file).open("rb") as stream:
                    self.own[file] = stream.read(self._room + 1)
            except OSError as error:
                raise BadUsage(f"cannot read {self._folder / file}: {error.strerror}") from None
            self._room -= len(self.own[file])
            if self._room < 0:
                raise BadUsage(
                    f"{self._folder} has more than {MAX_SOURCE_BYTES // 2**20} MiB of Go. Remove generated files."
                )
        return self.own[file]


def _roles(lab: GoLab) -> list[Path]:
    return list(glob_files(lab.folder, ["go/roles/*.go"]).values())


def _base(lab: GoLab, folder: Path) -> Path | None:
    """Return the folder of the submission that contains the lab's packages, or None if there is none."""
    bases = [Path(), Path("src")] if _is_file(folder, _GO_MOD) else [Path("src")]
    for base in bases:
        if os.path.isdir(folder / base) and any(_go_files(folder, base / role.stem) for role in _roles(lab)):
            return base
    return None


def _go_files(folder: Path, package: Path) -> list[Path]:
    """Return the files of a package that `go build` looks at."""
    files = [file for file in _entries(folder, package) if re.fullmatch(r"[^._].*(?<!_test)\.go", file.name)]
    return [file for file in files if _is_file(folder, file)]


def _files_below(folder: Path, inner: Path) -> Iterator[Path]:
    for entry in _entries(folder, inner):
        if _is_file(folder, entry):
            yield entry
        else:
            yield from _files_below(folder, entry)


def _entries(folder: Path, inner: Path) -> list[Path]:
    """Return the content of `folder / inner`, relative to `folder`. Return [] if `inner` passes a link."""
    if any(os.path.islink(folder / each) for each in (inner, *inner.parents[:-1])):
        return []
    try:
        return [inner / name for name in sorted(os.listdir(folder / inner))]
    except OSError:
        return []


def _is_file(folder: Path, file: Path) -> bool:
    return os.path.isfile(folder / file) and not os.path.islink(folder / file)
