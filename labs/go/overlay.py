"""The changes to Go's standard library in a build for the simulation. The installed Go stays as it is.

The build tag `faketime` of Go's playground stops the clock, and `go build -overlay` replaces a few files for one build.
With one thread, a goroutine runs until it blocks. So a run depends only on its events and on its random numbers, which
now come from a seed. The functions whose names begin with "lab" are in `simulation/runtime/lab.go`.
"""

import re
from pathlib import Path
from typing import Final, NamedTuple

ADDED: Final = Path(__file__).parent / "simulation" / "runtime" / "lab.go"
_FAR_FUTURE: Final = 1000
"""A number greater than the N of any Go 1.N."""


class DoesNotFit(Exception):
    """This version of Go lacks a place that must be changed."""


class LibraryEdit(NamedTuple):
    """A change to one file of Go's library. All lines keep their numbers."""

    file: str
    pattern: str
    """A regular expression, which must match at least once. Each match is replaced."""
    replacement: str
    versions: range = range(_FAR_FUTURE)
    """The N of each Go 1.N that needs this change."""


_RANDOM: Final = r"^func (?:fastrand|fastrand64|rand|cheaprand|bootstrapRand)\(\) (uint\d\d) \{"
_SEEDED: Final = r"\g<0> return \1(labRand());"
_BEFORE_22: Final = range(22)
_BEFORE_23: Final = range(23)
_SINCE_22: Final = range(22, _FAR_FUTURE)

EDITS: Final = (
    # There is only one thread. Even an idle one would change the addresses in the heap from run to run.
    LibraryEdit("runtime/proc.go", r"newm\(sysmon, nil, -1\)", ""),
    LibraryEdit("runtime/proc.go", r"^func newm\(.*\{", r'\g<0> throw("the simulation allows no second thread");'),
    LibraryEdit("runtime/proc.go", r"^func (Lock|Unlock|lock|unlock)OSThread\(\) \{", r"\g<0> return;"),
    LibraryEdit("runtime/debug.go", r"^func GOMAXPROCS\((\w+) int\) int \{", r"\g<0> \1 = 0;"),
    LibraryEdit(
        "runtime/mgc.go", r"notetsleepg\(&(work.bgMarkReady), -1\)", r"for \1.key == 0 { Gosched() }", _BEFORE_23
    ),
    LibraryEdit("os/signal/signal.go", r"^func Notify\(.*\{", r"\g<0> return;"),
    # A step ends when the scheduler has nothing to run. Go has this hook for WebAssembly.
    LibraryEdit("runtime/proc.go", r"\bbeforeIdle\(now, pollUntil\)", "labIdle(now, pollUntil)"),
    # The seed decides all that is random. It also shuffles the goroutines, as the race detector does.
    LibraryEdit("runtime/proc.go", r"randomizeScheduler = raceenabled", "randomizeScheduler = true"),
    LibraryEdit("runtime/stubs.go", _RANDOM, _SEEDED, _BEFORE_22),
    LibraryEdit("runtime/alg.go", r"getRandomData\(", "labFill(", _BEFORE_22),
    LibraryEdit("runtime/rand.go", _RANDOM, _SEEDED, _SINCE_22),
    LibraryEdit("runtime/symtab.go", r"\bcheaprandn\(", "labVictim(", _SINCE_22),
    LibraryEdit("math/rand/rand.go", r"^(//go:linkname \w+) runtime\.rand$", r"\1 runtime.LabRand", _SINCE_22),
    LibraryEdit("math/rand/v2/rand.go", r"^(//go:linkname \w+) runtime\.rand$", r"\1 runtime.LabRand", _SINCE_22),
    LibraryEdit("runtime/time_fake.go", r"return faketime / 1e9, .*", "return labNow()"),
    LibraryEdit("os/exec.go", r"syscall\.Getpid\(\)", "runtime.LabPid()"),
    # Count each write instead of locking. The lock would block the signal handler that prints stacks for the watchdog.
    LibraryEdit("runtime/time_fake.go", r"\block\(&faketimeState\.lock\)", "LabPrints++"),
    LibraryEdit("runtime/time_fake.go", r"\bunlock\(&faketimeState\.lock\)", ""),
    # The harness learns when the program uses a file or a socket, starts another program, or exits.
    LibraryEdit("os/file.go", r"testlog\.Open\(name\)", r'\g<0>; runtime.LabBefore("file", name, 0)'),
    LibraryEdit("os/file.go", r"^func (?:Mkdir|Rename)\((\w+).*\{", r'\g<0> runtime.LabBefore("file", \1, 0);'),
    LibraryEdit("os/exec.go", r"testlog\.Open\(name\)", r'\g<0>; runtime.LabBefore("program", name, 0)'),
    LibraryEdit("syscall/syscall_unix.go", r"^func Socket\(.*\{", r'\g<0> runtime.LabBefore("socket", "", 0);'),
    LibraryEdit("os/proc.go", r"^func Exit\((\w+) int\) \{", r'\g<0> runtime.LabBefore("exit", "", \1);'),
)


def changed_files(library: Path, version: int) -> dict[Path, bytes]:
    """Return the new content of files in `library`, the folder `src` of Go 1.`version`. Raises `DoesNotFit`."""
    files = {Path("runtime", ADDED.name): ADDED.read_bytes()}
    for edit in EDITS:
        if version not in edit.versions:
            continue
        file = Path(edit.file)
        try:
            text = files.get(file) or (library / file).read_bytes()
        except OSError as error:
            raise DoesNotFit(f"its {file} cannot be read ({error.strerror})") from None
        files[file], count = re.subn(edit.pattern.encode(), edit.replacement.encode(), text, flags=re.MULTILINE)
        if not count:
            raise DoesNotFit(f"its {file} has changed")
    return files
