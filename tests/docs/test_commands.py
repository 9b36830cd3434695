"""Run the commands of the README, the assignments and the students' guides, in a checkout and in handouts.

Each page starts with skeletons in `mine`. A command must succeed, or show that it has begun its work. A long one is
interrupted then. If a page needs a file that the reader would have, add it to `BLANKS` and `prepare`.
`test_pasting.py` checks that the commands of all pages mean the same in zsh and bash.
"""

import os
import re
import shlex
import shutil
import sys
from pathlib import Path
from signal import SIGKILL

import pytest

from labs import starter
from labs.course import built_in_labs, read_course
from labs.go import go_submission
from labs.handout import handout
from labs.handout.new_lab import new_lab
from labs.support.run_pruning import RECORDS_FOLDER
from tests import programs
from tests.commands import ROOT, environment_of, forked, planted
from tests.docs.shells import CODE
from tests.docs.transcripts import SAVED_FILE
from tests.update.repositories import commit

pytestmark = pytest.mark.slow


GUIDES = ("README.md", "examples/*/README.md", "docs/students/*.md", "docs/languages/*.md", "docs/reference/testing.md")
PAGES = {"checkout": (*GUIDES, "lab?_*/*.md"), "python": (*GUIDES, "mine/*/*.md"), "go": ("README.md",)}
COMMAND = re.compile(r"(\w+=\S+ )*(\./lab|\.venv/bin/(?!python$)|(lab|cd|git|go|mypy|node|pip|pytest|python3?)\s)")
SKIPPED = re.compile(r"lab check( |$)|lab manual$|pip install |pip wheel |^git pull |^go (test|env -w|1\.\d+)$")
"""Commands that take too long, those that `tests/update` runs, and words of Go that a page only mentions."""
HANDOUT_ONLY = re.compile(r"\./lab update|git mv |\.venv/bin/mypy|\.venv/bin/pytest mine --world")
"""Commands of the guides that work only in a handout."""

FAILURE = "example/pbservice/test_old_primary_serves_no_gets/1"
BLANKS = {
    r"FILE(\.jsonl)?": f"{FAILURE}/trace.jsonl",
    r"DIR": "original",
    r"(?<=--seeds )\d\d+": "1",
    r"(?<=lab )test --world sim$": "test --world sim --seeds 1",
    r"ADDRESS": "../published",
    r"(?<=--port )\d+": "0",  # any free one, because several tests run at once
}
"""The words that readers replace or add, and their values here."""
LONG = re.compile(r"lab test(?!.* --(out|help))|pytest| --web| --follow")
"""The commands that are interrupted. After `--out`, the next command needs the files."""
AT_WORK = (
    r"(?m)to be written|^(passed|inconclusive|not implemented:) |the panel is at|"
    r"^ +\d+\.\d{6} |^(\S+\.py )?[.F]+( |$)"
)
"""A skeleton has run, a test has a result, a cluster is up, a trace has an event, or pytest shows progress."""
INTERRUPTED = re.compile(r"\nKeyboardInterrupt|\nTypeError: expected a message argument")
"""Python raises the second error if Ctrl-C comes while it formats the message of an `ImportError`."""


def commands_in(text):
    """Yield the commands of a page. A shell block that does not call `lab` is one command."""
    for language, block, inline in CODE.findall(text):
        code = block.strip()
        if language in ("sh", "bash"):
            yield from filter(None, map(str.strip, code.splitlines())) if "./lab" in code else [code]
        elif COMMAND.match(inline):
            yield " ".join(inline.split())
        else:
            yield from re.findall(r"(?m)^ *(?:\$ |(?=\./lab ))(.*)", code)


def completed(line):
    """Return a command with its blanks filled in. A name such as `lab debug` only shows its help."""
    if re.fullmatch(r"lab \S+", line):
        return f"{line} --help"
    for blank, value in BLANKS.items():
        line = re.sub(rf"(?<!\S)(?:{blank})(?!\S)", value, line)
    assert not re.search(r"(?<!\S)([A-Z]{2,}\b(?!=)|…)", line), f"Add the placeholder to BLANKS: {line}"
    return re.sub(r"^(LAB_PYTHON=\S+ )?\./lab\b", "lab", line)


def run(project, line):
    """Run a command. Return "" if it works, or else its output."""
    environment = environment_of(project) | {"NO_COLOR": "1", "COLUMNS": "200", "BROWSER": "true"}
    environment |= {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    if "go clean" in line:  # the usual cache belongs to the user, and other tests are building with it
        environment["GOCACHE"] = str(project / "go-cache")
    words = shlex.split(line) if line.split()[0] == "lab" else ["bash", "-ec", line.replace(".venv/bin/", "")]
    is_long = bool(LONG.search(line))
    if is_long:  # our Ctrl-C may come between `open` and its `with`, and this project makes errors of all warnings
        environment["PYTEST_ADDOPTS"] = "-W ignore::ResourceWarning"
    if is_long and words[:2] == ["lab", "test"] and "-n" not in words:
        words += ["-n", "1"]  # to start a dozen workers takes much longer than the first test
    done = forked(project, words, project, environment, until=AT_WORK if is_long else "")
    has_worked = done.returncode == 0 or (re.search(AT_WORK, done.stdout) and done.returncode != -SIGKILL)
    # Our Ctrl-C may hit the cleanup of a command that is ending by itself. That is no fault of the page.
    if re.search(r"(?m)^(Traceback|lab: )", done.stderr) and not INTERRUPTED.search(done.stderr):
        has_worked = False
    return "" if has_worked else f"$ {line}\nexit status {done.returncode}\n{done.stdout[-1500:]}{done.stderr[-1500:]}"


def create(place, project):
    """Copy the checkout, or make a handout in this language with all labs and one from `lab new-lab`."""
    if place == "checkout":
        shutil.copytree(ROOT, project, ignore=shutil.ignore_patterns(".venv", ".git", ".*_cache", "runs", "mine"))
        for lab in built_in_labs():
            starter.new(read_course(""), lab.name, project / "mine")
    else:
        names = [*(lab.name for lab in built_in_labs()), new_lab(project.with_name("lock"))]
        project.with_name("course.toml").write_text(f"labs = {names}")
        handout(read_course(str(project.parent)), project.with_name("published"), language=place)
        shutil.copytree(project.with_name("published"), project)
        commit(project)
        assert not [page for page in project.glob("mine/*/*.md") if "lab new" in page.read_text()]


def prepare(project):
    """Add what readers have from earlier work: the tutorial, a run, and a lab of the original course."""
    starter.new(read_course(""), "counter", project / "mine")
    shutil.copytree(ROOT / "tests/graded/lab1/go/start", project / "original/src")
    wrong = planted("lab1_pbservice", "Gets do not ask the backup", project / "wrong")
    starter.new(read_course(""), "lab2", wrong)
    failing = "lab test --world sim --seed 1 -n 0 --submission wrong pbservice::test_old_primary_serves_no_gets"
    assert not run(project, f"{failing} kvpaxos::test_basic --out example")
    assert "exit status 1" in run(project, failing)  # a run with `--out` leaves no record


def failures(project, pages, is_handout):
    """Run the commands of the pages, and yield a text for each one that fails."""
    mine, latest, seen = project / "mine", project / "runs/latest", set()
    skeletons = shutil.copytree(mine, project.with_name("skeletons"))
    latest.parent.mkdir(exist_ok=True)
    records_of_example = list((latest.parent / RECORDS_FOLDER).glob("*.json"))
    for page, text in pages.items():
        shutil.rmtree(mine)
        shutil.copytree(skeletons, mine)
        for name, code in SAVED_FILE.findall(text):
            (project / name).parent.mkdir(exist_ok=True)
            (project / name).write_text(code)
        commands = (each for each in commands_in(text) if is_handout or not HANDOUT_ONLY.match(each))
        for line in (completed(each) for each in commands if not SKIPPED.search(each)):
            if (key := (line, go_submission.is_root(mine))) not in seen or line.startswith("lab new "):
                seen.add(key)
                latest.unlink(missing_ok=True)
                latest.symlink_to("../example")
                for record in records_of_example:  # plain `lab debug` opens the newest record
                    record.touch()
                if failure := run(project, line):
                    yield f"{page}: {failure}"


@pytest.mark.parametrize("place", ["checkout", "python", "go"])
@pytest.mark.long
def test_every_documented_command_runs(place, tmp_path):
    create(place, project := tmp_path / "project")
    files = [file for pattern in PAGES[place] for file in sorted(project.glob(pattern))]
    pages = {file.relative_to(project): file.read_text() for file in files}
    if place == "checkout":
        contract = Path("docs/languages/other.md")
        pages[contract] = pages[contract].partition("## Start servers by hand")[0]  # see test_by_hand.py
    readme = pages[Path("README.md")]
    assert list(commands_in(readme))
    if place == "go":
        assert not [*project.glob("mine/lab*/**/*.py")]
        assert all((project / name).is_file() for name in ("mine/shardkv/server.go", "docs/languages/go.md"))
        assert "docs/languages/go.md" in readme
    else:
        prepare(project)
    missing = {program for program in ("go", "node") if not shutil.which(program)}
    pages = {file: text for file, text in pages.items() if missing.isdisjoint(re.split(r"\W", f"{place}/{file}"))}
    if found := "\n".join(failures(project, pages, is_handout=place != "checkout")):
        pytest.fail(found, pytrace=False)
    if missing:
        programs.missing(f"the pages that need {' and '.join(missing)} were left out")


@pytest.mark.parametrize("page", ["Run `./lab test raft::Z`.", "```sh\n./lab doctor  # why\n```", "`lab tset`"])
def test_a_wrong_command_is_noticed(page):
    (line,) = commands_in(page)
    assert "exit status 2" in run(ROOT, completed(line))


@pytest.mark.needs("go")
def test_a_page_cannot_empty_the_cache_of_go_that_other_tests_use(tmp_path, monkeypatch):
    (entry := tmp_path / "cache/00/entry-d").parent.mkdir(parents=True)
    entry.touch()
    monkeypatch.setenv("GOCACHE", str(tmp_path / "cache"))
    assert run(tmp_path, "go clean -cache") == ""
    assert entry.exists()
