"""Run `go vet` on our Go code. Most of it is no complete module until a build has put its files together."""

from pathlib import Path

import pytest

from labs.course.submission import commands
from labs.go import go_submission
from labs.go.go_build import BUILD_TAGS
from tests.go.test_kit import COURSE, HERE, run

pytestmark = [pytest.mark.needs("go"), pytest.mark.slow]

STUBS = b"""
var LabAdvance func(int64)
var LabBefore func(string, string, int)
var LabGoroutine, LabRand func() uint64
var LabPrints int
var LabShare func(int32, uintptr) uintptr
var LabWait func() int64
"""


def vet(folder, files, packages):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    run(folder, "go", "vet", BUILD_TAGS, packages)


@pytest.mark.parametrize(
    ("submission", "packages"), [("solution", "./..."), ("michigan", "./kit/..."), ("of_2014", "./kit/...")]
)
def test_the_kit_and_the_roles_pass_go_vet(tmp_path, submission, packages):
    """The last two submissions are only there to choose other variants of the roles."""
    found = commands(COURSE, HERE / submission)
    assert found
    for package, command in found.items():
        vet(tmp_path / package, go_submission.sources(command.kit, command.folder), packages)


@pytest.mark.parametrize("system", ["linux", "darwin"])
def test_the_kit_of_the_simulation_passes_go_vet(tmp_path, monkeypatch, system):
    """`go vet` cannot read an overlay. So each package gets stubs of the names that the overlay adds to Go."""
    files = {
        name: code.replace(b"sync.LabMutex", b"sync.Mutex") for name, code in go_submission.kit_for_simulation().items()
    }
    for name, code in files.items():
        if b'"runtime"' in code:  # the last line keeps the import in use
            files[name] = code.replace(b"runtime.Lab", b"Lab") + b"var _ = runtime.GC\n"
    files[Path("kit/lockstep/stubs.go")] = b"package lockstep\n" + STUBS
    files[Path("kit/lines/stubs.go")] = b"package lines\n" + STUBS
    files[Path("kit/prepare/stubs.go")] = b"package main\n" + STUBS
    monkeypatch.setenv("GOOS", system)
    vet(tmp_path, files, "./...")
