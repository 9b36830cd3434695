"""Build a Go submission for the simulation. There are two builds, and both change Go's library (`go.stdlib_overlay`).

The first has no code of the submission. It fills Go's cache, which all submissions share, and makes the helper
`kit/prepare`. If this build or the helper's check fails, then this version of Go does not fit. The second build makes
the servers, after the helper has added hooks to the submission's loops, locks and lines.

Any added code can reorder the goroutines of a long run, even if it is never called. It moves the program's types, and
Go's library has maps whose keys are the addresses of types. These maps then need a bucket more or less, so the garbage
collector starts at another moment. Hooks also change when a stack grows, and before Go 1.22 that draws random numbers.
So `lab test` and `lab show` use the same program, with the hooks for lines and the reader of variables. These two are
left out only to repeat a run that was saved before programs had them.
"""

import json
import re
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from labs.building import source_copy
from labs.building.build_definition import LOCALE, Build, BuildFailed, NotBuilt
from labs.building.run_build import ProgressCallback, ensure_built, ignore_progress
from labs.course import given_files
from labs.course.submission import SubmissionCommand
from labs.go import go_submission, installation, stdlib_overlay
from labs.go.go_build import BUILD_ENVIRONMENT, BUILD_TAGS, OVERLAY_FOLDER, SERVER_COMMAND
from labs.go.simulated_program import MAX_LINES, GoProgram, NumberedFile, environment
from labs.support import awake_clock

HELPER_TIMEOUT: Final = 60.0
"""The time limit in seconds for one run of the helper. Its check usually needs a hundredth of a second."""

_HELPER: Final = "./prepare"
_BUILD_COMMAND: Final = (
    "go",
    "build",
    f"{BUILD_TAGS},faketime",
    f"-overlay={OVERLAY_FOLDER}/overlay.json",
    "-ldflags=-s -w",
)
"""`-s -w` leaves out the symbols for a debugger, so the linker is quicker. Stacks still have their files and lines."""
_ENVIRONMENT: Final = {"LC_ALL": LOCALE, **BUILD_ENVIRONMENT, "CGO_ENABLED": "0"}  # C would need a second thread
_WITHOUT_READER: Final = {
    Path("kit/internal/node/watch.go"): b"package node\nfunc Watch(any) {}\n",
    Path("kit/lockstep/variables_linux.go"): (
        b"package lockstep\nconst hasReader = false\nfunc answerWithVariables(int64) {}\n"
    ),
}
"""With these files, the compiler leaves no instruction of the reader in the program."""
_FIRST_BUILD_MESSAGE: Final = "Preparing {} for the simulation. The first time, this can take a minute."


class Toolchain(NamedTuple):
    """The installed Go, ready for the simulation."""

    version: str
    library: dict[Path, bytes]
    """The changed files of the standard library, by their absolute paths."""
    helper: Path


def toolchain(
    builds: Path | None = None, announce: ProgressCallback = ignore_progress, folder: Path | None = None
) -> Toolchain:
    """Prepare the Go of the student's `folder`, and check that a seed decides its runs. Raises `NotBuilt`."""
    try:
        installed = installation.find(folder)
    except installation.GoUnavailable as error:
        raise NotBuilt(f"the simulation needs Go, but {error}") from None
    name = installed.name
    try:
        changed = stdlib_overlay.patched_files(installed.root / "src", installed.minor)
        library = {installed.root / "src" / file: text for file, text in changed.items()}
        words = (
            *_BUILD_COMMAND,
            "-v",
            "-o",
            ".",
            "./kit/prepare",
            "./kit/lockstep",
            "./kit/standins/...",
            "encoding/json",
        )
        copy = _copy(go_submission.kit_for_simulation(), library)
        command = SubmissionCommand((_HELPER,), Path())
        build = Build(command, words, _ENVIRONMENT, copy, _FIRST_BUILD_MESSAGE.format(name), installed_go=installed)
        helper = ensure_built(build, builds, announce) / _HELPER
        _check(helper)
    except stdlib_overlay.PatchFailed as error:
        raise NotBuilt(_does_not_fit(name, str(error))) from None
    except BuildFailed as error:
        errors = re.findall(r".*\.go:\d.*", str(error))
        if not errors:
            raise NotBuilt(f"cannot prepare {name} for the simulation, because {error}") from None
        raise NotBuilt(_does_not_fit(name, f"its library does not compile with our changes ({errors[-1]})")) from None
    return Toolchain(f"{name} {installed.platform}", library, helper)


def build_for_simulation(
    command: SubmissionCommand,
    builds: Path | None = None,
    announce: ProgressCallback = ignore_progress,
    is_inspectable: bool = True,
) -> GoProgram:
    """Build a submission for the Go kit, once for each version. Raises `BuildFailed` and `NotBuilt`.

    A program that `is_inspectable` notes which of the user's lines run, and can describe its variables.
    """
    usual = Build.of(command, is_trusted=True)
    files = {name: file.content for name, file in usual.copy.files.items()}
    tools = toolchain(builds, announce, command.go_chosen_in(is_trusted=True))
    own = {name: text for name, text in files.items() if name.suffix == ".go" and name.parts[0] != "kit"}
    files = go_submission.kit_for_simulation() | files | ({} if is_inspectable else _WITHOUT_READER)
    numbered = _numbered_files(command, own) if is_inspectable else {}
    replaced = tools.library | _with_hooks(tools.helper, own, numbered)
    copy = _copy(files, replaced)
    words = (*_BUILD_COMMAND, "-o", SERVER_COMMAND[0], "./kit/main")
    build = replace(usual, words=words, environment=_ENVIRONMENT, copy=copy, announcement="Building for the simulation")
    try:
        folder = ensure_built(build, builds, announce)
    except BuildFailed, NotBuilt:
        # The hooks have moved the columns. A build without them raises the same errors at their true places.
        ensure_built(replace(build, copy=_copy(files, tools.library)), builds, ignore_progress)
        raise
    return GoProgram(str(folder), tools.version, command.parameters(), is_inspectable, list(numbered.values()))


def _numbered_files(command: SubmissionCommand, files: Mapping[Path, bytes]) -> dict[Path, NumberedFile]:
    """Number the lines of those files that the user has handed in, by their paths in the build."""
    numbered = {}
    offset = 0
    for name, text in files.items():
        end = offset + text.count(b"\n") + 1
        if end < MAX_LINES and (file := _users_file(command, name)):
            numbered[name] = NumberedFile(str(file), offset)
            offset = end
    return numbered


def _users_file(command: SubmissionCommand, name: Path) -> Path | None:
    """Return the user's file from which a file of the build was made. Return None if the course has given it."""
    used = command.folder / name
    file = given_files.origin(used).absolute()
    try:
        is_own = file.is_relative_to(command.origin or command.folder) and file.read_bytes() == used.read_bytes()
    except OSError:
        return None
    return file if is_own else None


def _does_not_fit(name: str, why: str) -> str:
    return (
        f"the simulation does not work with {name}: {why}. Use --world process, which works with every Go, or put an "
        "older Go first in your PATH."
    )


def _copy(files: dict[Path, bytes], replaced: dict[Path, bytes]) -> source_copy.SourceFiles:
    """Return the files for a build: `files`, and an overlay that makes Go read new content for the `replaced` paths."""
    places = {name: OVERLAY_FOLDER / name.relative_to(name.anchor) for name in replaced}
    listing = json.dumps({"Replace": {str(name): str(place) for name, place in places.items()}})
    files = files | {places[name]: text for name, text in replaced.items()}
    files[OVERLAY_FOLDER / "overlay.json"] = listing.encode()
    return source_copy.SourceFiles({name: source_copy.SourceFile(text) for name, text in files.items()})


def _check(helper: Path) -> None:
    """Raise `PatchFailed` unless equal seeds give the same run, and different seeds give different runs."""
    try:
        first = _run(helper, ["check"], seed=1)
        again = _run(helper, ["check"], seed=1)
        other = _run(helper, ["check"], seed=2)
    except OSError, subprocess.SubprocessError:
        raise stdlib_overlay.PatchFailed("a small test program does not run") from None
    if first != again or first == other:
        raise stdlib_overlay.PatchFailed("the seed does not decide how a small test program runs")


def _with_hooks(helper: Path, files: dict[Path, bytes], numbered: Mapping[Path, NumberedFile]) -> dict[Path, bytes]:
    """Return these files with hooks in their loops and locks, and in each line of the `numbered`. Raises `NotBuilt`."""
    try:
        with TemporaryDirectory() as scratch:
            copies = {name: Path(scratch, f"{number}.go") for number, name in enumerate(files)}
            for name, copy in copies.items():
                copy.write_bytes(files[name])
            if numbered:
                _run(helper, ["lines", *(f"{file.offset}:{copies[name]}" for name, file in numbered.items())], seed=0)
            _run(helper, ["hooks", *map(str, copies.values())], seed=0)
            return {name: copy.read_bytes() for name, copy in copies.items()}
    except (OSError, subprocess.SubprocessError) as error:
        raise NotBuilt(f"cannot prepare the source for the simulation: {error}") from None


def _run(helper: Path, arguments: Iterable[str], seed: int) -> bytes:
    words = [str(helper), *arguments]
    return awake_clock.check_output(words, HELPER_TIMEOUT, env=environment(seed))
