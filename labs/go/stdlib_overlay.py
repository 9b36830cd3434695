"""The changes to Go's standard library in a build for the simulation. The installed Go stays as it is.

The build tag `faketime` of Go's playground stops the clock, and `go build -overlay` replaces a few files for one build.
With one thread, a goroutine runs until it blocks. So a run depends only on its events and on its random numbers, which
now come from a seed. The functions whose names begin with "lab" are in the `ADDED_FILES`.
"""

import re
from pathlib import Path
from typing import Final, NamedTuple

from common import platforms

ADDED_FILES: Final = ("runtime/lab.go", "runtime/lab_locks.go", "sync/lab.go")
"""The files that the library gets from the folder `simulation`."""
_MAX_GO_MINOR: Final = 1000
"""A number greater than the N of any Go 1.N."""


class PatchFailed(Exception):
    """This version of Go lacks a place that must be changed."""


class StdlibPatch(NamedTuple):
    """A change to one file of Go's library. All lines keep their numbers."""

    file: str
    pattern: str
    """A regular expression, which must match at least once. Each match is replaced."""
    replacement: str
    versions: range = range(_MAX_GO_MINOR)
    """The N of each Go 1.N that needs this change."""


_RAND_FUNCTION: Final = r"^func (?:fastrand|fastrand64|rand|cheaprand|bootstrapRand)\(\) (uint\d\d) \{"
_SEEDED_REPLACEMENT: Final = r"\g<0> return \1(labRand());"
_BEFORE_22: Final = range(22)
_BEFORE_23: Final = range(23)
_SINCE_22: Final = range(22, _MAX_GO_MINOR)

PATCHES: Final = (
    # There is only one thread. Even an idle one would change the addresses in the heap from run to run.
    StdlibPatch("runtime/proc.go", r"newm\(sysmon, nil, -1\)", ""),
    StdlibPatch("runtime/proc.go", r"^func newm\(.*\{", r'\g<0> throw("the simulation allows no second thread");'),
    StdlibPatch("runtime/proc.go", r"^func (Lock|Unlock|lock|unlock)OSThread\(\) \{", r"\g<0> return;"),
    StdlibPatch("runtime/debug.go", r"^func GOMAXPROCS\((\w+) int\) int \{", r"\g<0> \1 = 0;"),
    StdlibPatch(
        "runtime/mgc.go", r"notetsleepg\(&(work.bgMarkReady), -1\)", r"for \1.key == 0 { Gosched() }", _BEFORE_23
    ),
    StdlibPatch("os/signal/signal.go", r"^func Notify\(.*\{", r"\g<0> return;"),
    # A step ends when the scheduler has nothing to run. Go has this hook for WebAssembly.
    StdlibPatch("runtime/proc.go", r"\bbeforeIdle\(now, pollUntil\)", "labIdle(now, pollUntil)"),
    # The seed decides all that is random. It also shuffles the goroutines, as the race detector does.
    StdlibPatch("runtime/proc.go", r"randomizeScheduler = raceenabled", "randomizeScheduler = true"),
    StdlibPatch("runtime/stubs.go", _RAND_FUNCTION, _SEEDED_REPLACEMENT, _BEFORE_22),
    StdlibPatch("runtime/alg.go", r"getRandomData\(", "labFill(", _BEFORE_22),
    StdlibPatch("runtime/rand.go", _RAND_FUNCTION, _SEEDED_REPLACEMENT, _SINCE_22),
    StdlibPatch("runtime/symtab.go", r"\bcheaprandn\(", "labVictim(", _SINCE_22),
    StdlibPatch("math/rand/rand.go", r"^(//go:linkname \w+) runtime\.rand$", r"\1 runtime.LabRand", _SINCE_22),
    StdlibPatch("math/rand/v2/rand.go", r"^(//go:linkname \w+) runtime\.rand$", r"\1 runtime.LabRand", _SINCE_22),
    StdlibPatch("runtime/time_fake.go", r"return faketime / 1e9, .*", "return labNow()"),
    StdlibPatch("os/exec.go", r"syscall\.Getpid\(\)", "runtime.LabPid()"),
    # Count each write instead of locking. The lock would block the signal handler that prints stacks for the watchdog.
    StdlibPatch("runtime/time_fake.go", r"\block\(&faketimeState\.lock\)", "LabPrints++"),
    StdlibPatch("runtime/time_fake.go", r"\bunlock\(&faketimeState\.lock\)", ""),
    # The stack of a goroutine that waits for a mutex also shows where that mutex was taken.
    StdlibPatch("sync/mutex.go", r"^(func \(\w+ \*Mutex\) )(Lock|TryLock|Unlock)\(", r"\1lab\2("),
    StdlibPatch("sync/rwmutex.go", r"^(func \(\w+ \*RWMutex\) )(Lock|RLock|TryRLock|RUnlock)\(", r"\1lab\2("),
    StdlibPatch("runtime/runtime2.go", r"^\tgcAssistBytes +int64", r"\g<0>; labAwaited uintptr"),
    StdlibPatch("runtime/traceback.go", r"^func printcreatedby\((\w+) \*g\) \{", r"\g<0> labPrintHolder(\1);"),
    # The harness learns when the program uses a file or a socket, starts another program, or exits.
    StdlibPatch("os/file.go", r"testlog\.Open\(name\)", r'\g<0>; runtime.LabBefore("file", name, 0)'),
    StdlibPatch("os/file.go", r"^func (?:Mkdir|Rename)\((\w+).*\{", r'\g<0> runtime.LabBefore("file", \1, 0);'),
    StdlibPatch("os/exec.go", r"testlog\.Open\(name\)", r'\g<0>; runtime.LabBefore("program", name, 0)'),
    StdlibPatch("syscall/syscall_unix.go", r"^func Socket\(.*\{", r'\g<0> runtime.LabBefore("socket", "", 0);'),
    StdlibPatch("os/proc.go", r"^func Exit\((\w+) int\) \{", r'\g<0> runtime.LabBefore("exit", "", \1);'),
)

RELOCATION_PATCH: Final = StdlibPatch(
    "runtime/hash64.go",
    r"^func r8\((\w+) unsafe\.Pointer\) uintptr \{",
    r"\g<0> if offset := uintptr(readUnaligned64(\1)) - firstmoduledata.text;"
    r" offset < firstmoduledata.end-firstmoduledata.text { return offset };",
)
"""Makes the hash of an address inside the program depend only on its distance from the program's start.

macOS loads a program at a random address. Go's library has maps whose keys are the addresses of types. Without this
change, they would need a bucket more or less in each run, and the garbage collector would start at another moment.
On Linux, the address is fixed, and the change would only keep saved runs from repeating.
"""


def patched_files(library: Path, version: int) -> dict[Path, bytes]:
    """Return the new content of files in `library`, the folder `src` of Go 1.`version`. Raises `PatchFailed`."""
    files = {Path(name): (Path(__file__).parent / "simulation" / name).read_bytes() for name in ADDED_FILES}
    for edit in PATCHES if platforms.LINUX else (*PATCHES, RELOCATION_PATCH):
        if version not in edit.versions:
            continue
        file = Path(edit.file)
        try:
            text = files.get(file) or (library / file).read_bytes()
        except OSError as error:
            raise PatchFailed(f"its {file} cannot be read ({error.strerror})") from None
        files[file], count = re.subn(edit.pattern.encode(), edit.replacement.encode(), text, flags=re.MULTILINE)
        if not count:
            raise PatchFailed(f"its {file} has changed")
    return files
