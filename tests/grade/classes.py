"""Helpers for the tests of grading: example submissions, and functions that run `lab` and read its results."""

import json
import shutil
import subprocess
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import msgspec

from labs.course import inherited_course
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.running.copy_submissions import Submission, copy_all, examine_all
from labs.grade.running.known_hand_ins import KnownHandIns
from labs.sandbox import layers
from tests.commands import LAB, LIMIT, ROOT

QUICK: Final = ("--lab", "viewservice", "-k", "first_primary or first_backup or waits_for_ack", "--workers", "1")
"""Three short tests of two points each, in one process. A submission made by `wrong` fails the last test."""


@cache
def probed() -> dict[str, str]:
    """Return the variable that tells a command the layers of this machine's sandbox, so that it need not try them."""
    with TemporaryDirectory() as results, suppress(layers.NoSandbox):
        return {layers.PROBE_RESULT_ENV_VAR: msgspec.json.encode(layers.probe(Path(results))).decode()}
    return {}


def right(folder: Path) -> Path:
    """Make a correct submission of lab 1: a copy of the reference."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(ROOT / "lab1_pbservice", folder / "lab1_pbservice", ignore=ignored)
    return folder


def wrong(folder: Path) -> Path:
    """Make a submission whose view service does not always wait for the primary's acknowledgement."""
    make_hasty(right(folder))
    return folder


def make_hasty(folder: Path) -> None:
    """Add a mistake to a correct submission: a backup can replace a primary that has not acknowledged the view.

    This does not depend on time, so the tests notice it on a machine of any speed.
    """
    core = folder / "lab1_pbservice" / "viewservice" / "core.py"
    text = core.read_text()
    waits = "        if not self.acknowledged:\n            return\n"
    assert text.count(waits) == 1, "the lines that this mistake replaces have changed"
    core.write_text(
        text.replace(
            waits,
            "        if not self.acknowledged:\n"
            "            backup = self._servers.get(self.view.backup)\n"
            "            if backup is not None and backup.viewnum == self.view.viewnum:\n"
            '                self.view = View(self.view.viewnum + 1, self.view.backup, "")\n'
            "            return\n",
        )
    )


def broken(folder: Path) -> Path:
    """Make a submission that cannot be imported."""
    (right(folder) / "lab1_pbservice" / "roles.py").write_text("import nothing_that_exists\n")
    return folder


def started(*words: object) -> subprocess.Popen[str]:
    """Start `lab` with these arguments, without waiting for it."""
    return subprocess.Popen([*LAB, *map(str, words)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def until(condition: Callable[[], object], what: str) -> None:
    """Wait for a condition. If it takes too long, the test fails with `what` in its message."""
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, f"expected {what}"
        time.sleep(0.05)


def examined(entry: StudentEntry, out: Path, graded: Collection[str] = ()) -> Submission:
    """Examine a submission, and copy it into a new output folder."""
    known = KnownHandIns(inherited_course(), Ledger(), out, graded, [entry])
    submissions = examine_all(inherited_course(), [entry], known)
    copy_all(inherited_course(), submissions, known)
    return submissions[0]


def results(out: Path) -> dict[str, dict[str, Any]]:
    """Return the grade of each submission in `results.json`."""
    return {each["id"]: each for each in json.loads((out / "results.json").read_text())["submissions"]}


def journal(out: Path) -> list[dict[str, Any]]:
    """Return the events in the complete lines of the journal."""
    lines = map(json.loads, (out / "journal.jsonl").read_text().split("\n")[:-1])
    return [event for line in lines for event in line.get("events", [line])]


def events(out: Path, kind: str) -> list[str]:
    """Find all events of this kind in the journal, and return the ids of their submissions."""
    return [event["id"] for event in journal(out) if event["event"] == kind]


def finished_tests(out: Path) -> list[tuple[str, str]]:
    """Return each finished test with its student. A test that ran twice appears twice."""
    return [
        (file.parts[-3], json.loads(line)["test"])
        for file in out.glob("runs/*/*/attempts.jsonl")
        for line in file.read_text().split("\n")[:-1]
    ]


def timeless(value: Any) -> Any:
    """Remove everything from results that differs between two runs, such as times."""
    if isinstance(value, dict):
        differs = ("seconds", "began", "slot", "logs", "time", "starved", "message", "replay", "failed_seeds")
        differs += ("diagram", "report")
        return {name: timeless(each) for name, each in value.items() if name not in differs}
    return [timeless(each) for each in value] if isinstance(value, list) else value


def runs_of(out: Path) -> list[int]:
    """Return the ids of the processes that still use an output folder."""
    found = []
    for process in Path("/proc").iterdir():
        try:
            if process.name.isdigit() and str(out / "runs").encode() in (process / "cmdline").read_bytes():
                found.append(int(process.name))
        except OSError:
            continue
    return found


def check_gradescope(found: dict[str, Any]) -> None:
    """Check that a file has the format that Gradescope's documentation describes."""
    types = {"score": (int, float), "execution_time": int, "output": str, "extra_data": dict, "tests": list}
    for name, value in found.items():
        if name in types:
            assert isinstance(value, types[name]), name  # type: ignore[arg-type]
    visibility = ("hidden", "after_due_date", "after_published", "visible")
    formats = ("text", "html", "simple_format", "md", "ansi")
    assert found["visibility"] in visibility
    assert found["stdout_visibility"] in visibility
    assert found["output_format"] in formats
    assert set(found) <= {*types, "output_format", "visibility", "stdout_visibility", "leaderboard"}
    for test in found["tests"]:
        assert set(test) <= {
            *("score", "max_score", "status", "name", "number", "output", "output_format", "tags", "visibility")
        }
        assert 0 <= test["score"] <= test["max_score"] if "status" in test else "score" not in test
        assert test.get("status", "failed") in ("passed", "failed")
        assert test["output_format"] in formats
        assert all(isinstance(tag, str) for tag in test["tags"])
