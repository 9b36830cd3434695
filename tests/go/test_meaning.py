"""A program means the same in our builds as under `go test`. To try another Go, put it first in PATH."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from labs.building import BuildFailed, build_submission
from labs.building.go_simulation_build import build_for_simulation
from labs.course import read_course
from labs.course.submission import commands
from labs.go import go_build, installation
from tests import simulating
from tests.go.test_sources import submission

pytestmark = [pytest.mark.slow, pytest.mark.needs("go")]

COURSE = read_course("")
PACKAGE = "lab1_pbservice"
PROBE = (Path(__file__).parent / "meaning/meaning.go").read_text()
LINE_OF_PANIC = PROBE[: PROBE.index("// shown")].count("\n") + 1
CALLER = 'package caller\nimport "{}meaning"\nfunc init() {{ meaning.Show(meaning.Rules) }}\n'


@pytest.fixture(scope="module")
def builds(tmp_path_factory):
    return tmp_path_factory.mktemp("go") / "the student's builds"


def with_import(folder, path):
    """Write a view service that imports this package, and return its command."""
    start = COURSE.used_labs(PACKAGE)[0].folder / "go/start/viewservice"
    files = {f"src/viewservice/{file.name}": file.read_text() for file in start.glob("*.go")}
    files["src/viewservice/more.go"] = f'package viewservice\nimport _ "{path}"\n'
    return commands(COURSE, submission(folder, files))[PACKAGE]


async def start_a_server(cluster):
    await cluster.start("viewserver", "vs")


@pytest.mark.parametrize(
    ("since", "go_mod"),
    [(19, "go 1.19"), (19, None), (21, ""), (20, "go 1.{}"), (23, "go 1.{}\ngodebug panicnil=1")],
)
def test_both_worlds_have_the_rules_of_go_test_and_the_students_lines(tmp_path, builds, monkeypatch, since, go_mod):
    installed = installation.find()
    if installed.minor < since:
        pytest.skip(f"this makes a difference only since Go 1.{since}")
    files = {"meaning/meaning.go": PROBE, "meaning/a.txt": "data", "caller/a_test.go": "package caller"}
    files["caller/a.go"] = CALLER.format("" if go_mod is None else "mine/")
    if go_mod == "":  # Go then assumes 1.16, which has no generics
        files["meaning/meaning.go"] = PROBE.replace("[T any](describe func() T)", "(describe func() string)")
    environment = os.environ | go_build.BUILD_ENVIRONMENT
    if go_mod is None:
        environment |= {"GO111MODULE": "off", "GOPATH": str(tmp_path)}
    else:
        files["go.mod"] = f"module mine\n{go_mod.format(installed.minor)}\n"
    submission(tmp_path / "src", files)
    command = with_import(tmp_path, "caller")
    monkeypatch.setenv("GOMODCACHE", str(installed.root.parent))  # as if Go had downloaded this toolchain
    real, simulated = build_submission(command, builds), build_for_simulation(command, builds)

    words = ["go", "test", "-vet=off", go_build.BUILD_TAGS]
    own = subprocess.run(words, cwd=tmp_path / "src/caller", env=environment, capture_output=True, text=True)
    (rules,) = re.findall("rules: .*", own.stdout + own.stderr)
    in_process = subprocess.run(real.words, cwd=real.folder, capture_output=True, text=True).stderr
    in_simulation = simulating.run(start_a_server, PACKAGE, 1, go=simulated).message
    for output in (in_process, in_simulation):
        assert rules in output
        assert {f"src/meaning/meaning.go:{LINE_OF_PANIC}", "src/caller/a.go:3"} <= set(output.split()), output

    # Only some compilers change a loop after a line directive. This check finds the cause with each of them.
    copies = [*real.folder.rglob("*.go"), *Path(simulated.folder, go_build.OVERLAY_FOLDER, "src").rglob("*.go")]
    assert not [file for file in copies if re.search(r"/[/*]line ", file.read_text())]


def test_another_module_is_refused_without_the_advice_to_get_it(tmp_path, builds):
    submission(tmp_path, {"src/go.mod": "module mine", "src/vendor/example.org/uuid/a.go": "package uuid"})
    with pytest.raises(BuildFailed, match=r"(?s)more.go:2:8: example.org/uuid .*standard library") as failed:
        build_submission(with_import(tmp_path, "example.org/uuid"), builds)
    assert "go get" not in str(failed.value)
