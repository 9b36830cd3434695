"""Check the four laws of `lab grade` and `lab regrade`, from their output and the files in the folder `out`.

1. A command lists each earlier grade that it has changed, up or down.
2. The same command again changes nothing.
3. Each command that it prints works as typed, and an undo restores exactly the earlier grades.
4. No output gives points for a pending grade, and an import changes only the cells that the command has announced.
"""

import csv
import io
import json
import re
import shutil
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from labs.support.exit_status import EXIT_INTERRUPTED, BadUsage

OUT = Path("out")


class Seen(NamedTuple):
    """A grade as staff see it."""

    points: float | None
    maximum: float
    days_late: int
    digest: str
    questions: list[str]
    folder: str
    is_tested: bool

    @property
    def grade(self):
        if self.points is None:
            return None
        return self.points, self.maximum if self.points else None, self.days_late


def seen():
    file = OUT / "results.json"
    return {
        each["id"]: Seen(
            each["points"],
            each["max_points"],
            each["days_late"] or 0,
            each["digest"],
            [question["text"] for question in each["questions"]],
            each["folder"],
            each["outcome"] != "not tested",
        )
        for each in (json.loads(file.read_text())["submissions"] if file.exists() else [])
    }


def checked(run, line, all_laws):
    """Run a command, and check the laws. Return its exit status and its output. An interrupted one is continued.

    Laws 2 and 3 run further commands, which takes several times as long. Only `all_laws` checks them.
    """
    before, journal = seen(), _journal()
    try:
        status, said = run(line)
    except BadUsage:
        assert (seen(), _journal()) == (before, journal), "a refused command changes nothing"
        raise
    if status == EXIT_INTERRUPTED:
        _check_list(before, seen(), said)
        before |= seen()
        status, said = run(_go_on(said) or line)
    after = seen()
    if "--dry-run" in line:
        assert after == before
        assert not re.search("lab regrade out --(student|team|due)", said), "these need the facts of a real run"
        return status, said
    _check_list(before, after, said)
    if "--hand-ins" not in line:
        _check_pending(after, status, said)
        _check_import(after, said)
    if all_laws:
        _check_undo(run, before, after, said)
        _check_answers(run, after, said)
        _check_repetition(run, line, after, said)
    return status, said


def _journal():
    file = OUT / "journal.jsonl"
    return file.read_bytes() if file.exists() else b""


def _feedback():
    file = OUT / "feedback.zip"
    return file.read_bytes() if file.exists() else None


def _go_on(said):
    found = re.search("To continue: lab (.*)", said)
    return found and found[1]


@contextmanager
def _on_a_copy():
    """Afterwards, the folder is as it was before."""
    shutil.copytree(OUT, "saved")
    try:
        yield
    finally:
        shutil.rmtree(OUT)
        Path("saved").rename(OUT)


def _check_list(before, after, said):
    listed = re.findall(
        r"(?m)^  (.+?): from (no grade|[\d.]+)(?: of [\d.]+)? to (no grade|[\d.]+)(?: of [\d.]+)?: \S", said
    )
    changed = [name for name in after if name in before and before[name].grade != after[name].grade]
    listed_names = [name for name, _, _ in listed]
    changed = [name for name in changed if before[name].is_tested or name in listed_names]  # a first grade is no change
    assert listed == [(name, _shown(before[name]), _shown(after[name])) for name in changed], said


def table(name):
    """Return the rows of a CSV file in the folder, or [] if there is none."""
    file = OUT / name
    return list(csv.DictReader(io.StringIO(file.read_text("utf-8-sig"), newline=""))) if file.exists() else []


def _check_pending(after, status, said):
    if any(grade.questions for grade in after.values()):
        assert status == 3, said
    elif not re.search("Please check|Earlier warnings|is not read", said):
        assert status == 0, said
    sent = [row["id"] for row in table("feedback.csv")]
    page_rows = re.split("<tr><td>", (OUT / "index.html").read_text().partition('<table class="all">')[2])[1:]
    rows = zip(after.items(), table("grades.csv"), table("tests.csv"), page_rows, strict=False)
    for (name, grade), row, tests, page_row in rows:
        page = (OUT / f"students/{grade.folder}.html").read_text()
        shown = {
            "grades.csv": row["points"] or row["percent"] or row["before"],
            "tests.csv": any(list(tests.values())[2:]),
            "class page": re.search(r'<td class="num" data-key="[\d.]+"><b>', page_row.partition("</tr>")[0]),
            "student's page": re.search(r"\d</b><span>of|\d of [\d.]+ points?|\d / \d", page),
            "Gradescope": (OUT / f"gradescope/{grade.folder}.json").exists(),
        }
        assert {bool(each) for each in shown.values()} == {grade.points is not None}, (name, shown)
        assert grade.points is not None or name not in sent


def _check_import(after, said):
    announced = re.search(r"(\d+) grades? go(?:es)? into", said)
    file = OUT / "import.csv"
    count = int(announced[1]) if announced else 0
    assert file.exists() == bool(count), said
    if count:
        lines = [line for line in file.read_bytes().decode("latin-1").splitlines()[1:] if line.strip("\0")]
        assert len([line for line in lines if "Points Possible" not in line]) >= count
        assert count <= sum(grade.points is not None for grade in after.values())


def _shown(grade):
    return "no grade" if grade.points is None else f"{grade.points:g}"


def _check_repetition(run, line, after, said):
    feedback = _feedback()
    with _on_a_copy():
        _, again = run(line)
        if not re.search("(?m)^took ", again):  # pages show the newest run
            assert _feedback() == feedback, f"the same command has changed feedback.zip:\n{said}\n{again}"
        assert seen() == after, f"the same command has changed something:\n{said}\n{again}"
        assert not re.search(r"grades? ha(s|ve) changed:", again)


def _check_undo(run, before, after, said):
    commands = re.findall("to undo: lab (.*)", said)
    if not commands:
        return
    left = re.search(r"No command brings back the earlier grade of (.*)\. For the rest:", said)
    with _on_a_copy():
        for command in commands:
            run(command)
        for name, now in seen().items():
            assert now.digest in (before.get(name, after[name]).digest, after[name].digest), f"{name} has other work"
            if name in before and before[name].grade and now.grade and not (left and name in left[1].split(", ")):
                assert now.grade == before[name].grade, f"the undo does not restore the grade of {name}:\n{said}"


def fill_in_times(time, **other_times):
    """Fill in the folder's table of times, as staff do."""
    rows = table("times.csv")
    with (OUT / "times.csv").open("w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]))
        writer.writeheader()
        writer.writerows(row | {"handed in": other_times.get(row["student"], time)} for row in rows)


def _check_answers(run, after, said):
    """Each answer must settle its question. It must give nobody the work of a team that they were never in."""
    for names, question, answers in re.findall(r"(?m)^Please decide: (.+?): (.*)\n((?:    (?!to undo).*\n)*)", said):
        commands = re.findall("lab (regrade .*)", answers)
        assert commands, f"a question has no answer:\n{said}"
        for command in commands:
            with _on_a_copy():
                if "times.csv" in command:
                    fill_in_times("2026-03-04 10:00")
                _, answered = run(command)
                _check_list(after, seen(), answered)
                if re.search("(?m)^took ", answered) and "--only" in command:  # the same may happen in another run
                    continue
                if any(question in seen()[name].questions for name in names.partition(" and ")[0].split(", ")):
                    pytest.fail(f"{command} does not settle {question!r}:\n{answered}")
