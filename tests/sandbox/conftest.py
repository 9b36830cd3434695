"""Make hostile submissions, and grade them with `lab test` in the sandbox."""

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest

from labs.sandbox import layers
from tests.commands import ROOT, lab
from tests.grade.classes import make_hasty, probed

HERE: Final = Path(__file__).parent
PATH: Final = f"{sys.prefix}/bin:{os.environ['PATH']}"


class Graded(NamedTuple):
    """The result of grading a submission."""

    exit_status: int
    result: dict[str, Any]
    said: str
    run: Path

    def statuses(self) -> list[str]:
        """Return the status of each test."""
        return [test["status"] for test in self.result["tests"]]

    def earned_nothing(self) -> bool:
        """Whether the submission got no points. On a busy machine, tests may be inconclusive instead of failed."""
        return self.result["points"] == 0 and set(self.statuses()) <= {"failed", "inconclusive"}

    def message(self) -> str:
        """Return the failure message of the first test."""
        return str(self.result["tests"][0]["message"])

    def log(self) -> str:
        """Return the log of the first view service in the first test."""
        return min(self.run.glob("*/*/logs/vs*.log")).read_text(errors="replace")


@pytest.fixture(scope="session")
def offered(workshop: Path) -> dict[str, layers.Layer]:
    """For each layer of the sandbox, whether it works on this machine."""
    return {layer.name: layer for layer in layers.probe(workshop).layers}


@pytest.fixture(scope="session")
def workshop() -> Iterator[Path]:
    """A folder for submissions and their results."""
    folder = Path(tempfile.mkdtemp(prefix="lab-hostile-"))
    yield folder
    shutil.rmtree(folder)


MAIN: Final = """
import json, pathlib, sys

sys.path.insert(0, str(pathlib.Path(__file__).parent / "code"))
from common.main import run

role, name, net, arguments = sys.argv[1:]
run("lab1_pbservice", role, name, pathlib.Path(net), json.loads(arguments))
"""


def make_submission(
    folder: Path,
    name: str = "",
    broken: bool = False,
    constants: Mapping[str, str] | None = None,
    command: bool = False,
    package: str = "lab1_pbservice",
) -> Path:
    """Copy the reference of a lab, and add the code of a hostile submission to its `roles.py`.

    If `broken` is true, the view service does not wait for the primary's acknowledgement, so the submission should
    fail. If `command` is true, a command in `lab.toml` starts the servers, as for a program in another language.
    Programs in other languages may start processes.
    """
    submission = Path(tempfile.mkdtemp(prefix=f"{name or 'good'}-", dir=folder))
    shutil.copytree(ROOT / package, submission / package, ignore=shutil.ignore_patterns("__pycache__"))
    if name:
        said = "".join(f"\n{constant} = {value}" for constant, value in (constants or {}).items())
        with (submission / package / "roles.py").open("a") as roles:
            roles.write(f"\n{said}\n{(HERE / 'submissions' / f'{name}.py').read_text()}")
    if broken:
        make_hasty(submission)
    if command:
        (submission / "code").mkdir()
        (submission / "lab1_pbservice").rename(submission / "code/lab1_pbservice")
        shutil.copytree(ROOT / "common", submission / "code/common", ignore=shutil.ignore_patterns("__pycache__"))
        (submission / "main.py").write_text(MAIN)
        (submission / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["python", "main.py"]\n')
    return submission


Grade = Callable[..., Graded]


@pytest.fixture(scope="session")
def grade(workshop: Path) -> Grade:
    """A function that grades a submission with `lab test` in a separate process, as `lab grade` does."""

    def grade(
        submission: Path,
        suite: str,
        keyword: str,
        *options: str,
        sandbox: bool = True,
        folder: Path | None = None,
        **env: str,
    ) -> Graded:
        folder = folder or Path(tempfile.mkdtemp(dir=workshop))
        words = ["test", suite, "-k", keyword, "--submission", submission, "-n", "0", "--no-trace", *options]
        words += ["--out", folder / "run", "--json", folder / "result.json", *(["--sandbox"] if sandbox else [])]
        done = lab(*words, folder=folder, PATH=PATH, **probed(), **env)
        assert (folder / "result.json").exists(), done.stdout + done.stderr
        assert "\nleft behind" not in done.stdout, done.stdout + done.stderr
        return Graded(done.returncode, json.loads((folder / "result.json").read_text()), done.stdout, folder / "run")

    return grade
