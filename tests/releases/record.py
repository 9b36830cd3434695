"""Record what a release promises: `python -m tests.releases.record CHECKOUT NAME`.

The `lab` command of the checkout makes all files. They go into the folder NAME beside this file:

* `files.tar.xz`: The folders `given` (from `lab new`), `run`, `grading` and `data`, and the shrunk run `shrunk.json`.
* `names.txt`, up to 0.8.0: The public names (see `names.py`).

Since 0.5.0, the archive also has:

* `late`: A grading folder with several hand-ins, a due date, an extension and a choice by staff.
* `editions/NAME`: The `handout` of an edition without its harness and guides, and a `grading` folder.
* `episodes`: A `wrong` solution, its failing runs of a sweep (`sim` and `process`), and the shrunk run `shrunk.json`.

Since 0.6.0, those runs have findings. The recorder needs Go and git, and the archive also has:

* `go`: A `wrong` solution in Go with its test, its failing simulated `run`, and the shrunk run `shrunk.json`.
* `times`: A grading folder whose hand-ins have their times from different sources.
* `author`: The lab `tickets` with parameters and `passages.toml`, a `course.toml`, and the resulting files in `given`.

Since 0.7.0, traces have `subkind` and `data`, and the archive also has:

* `staged`: The lab `tickets` with stages, and with rules for safety and liveness.
* `packed`: The archive `lab1.zip` from `lab pack`, and the hash of its files in `hash.txt`.
* `exports`: A grading folder that has exported one grade, and in which staff have kept a typed one.

Since 0.8.0, the archive also has:

* `programs`: A generated program of each suite in `names.json`, a `wrong` solution, and its shrunk run `shrunk.json`.
* `deferred`: A simulated run of that solution, in which one failure has a deferred trace.
* `term`: A `course.toml`, and a `handout` with saved options. A student has worked in the handout, has an open failure
  in its `runs/.verdicts`, and has packed `lab1.zip`, which records the choices of the course.

Since 0.9.0, the archive also has:

* `canvas`: A grading folder with the tests in `hidden`, and with missing, late and refused work.

0.8.0 and 0.9.0 also have `updater.tar.xz`, which this script does not make. It has what `./lab update` needs from their
handouts of labs 1 to 3: the files at the top, the modules in `labs`, `labs/support` and `labs/update`, and the code and
assignments in `mine`.
"""

import base64
import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from functools import partial
from pathlib import Path

HERE = Path(__file__).parent
GRADED = "first_primary or test_one_tick_is_enough"
ONE_TEST = ("--lab", "viewservice", "-k", "first_primary")
LEFT_OUT = ("*.html", "*.md", "*.svg", "*.pyc")
"""Pages and pictures are large, and no command reads them, except for those in `author`."""
WRITE = "put a 1\nappend a 2\nput b 3"
CHECK = "expect a 12\nexpect b 3"
RELEASES = sorted(file.parent.name for file in HERE.glob("*/files.tar.xz"))
WITH_NAMES = sorted(file.parent.name for file in HERE.glob("*/names.txt"))
SINCE_0_5 = sorted(set(RELEASES) - {"d1997bd79", "36feb87c8", "2542e4a25", "7851120b6"})
SINCE_0_6 = sorted(set(SINCE_0_5) - {"c6dd3a33b"})
SINCE_0_7 = sorted(set(SINCE_0_6) - {"c64af9e30"})
SINCE_0_8 = sorted(set(SINCE_0_7) - {"0950a89cd"})
EDITIONS = ("eecs491", "mit2015")
KEPT_OF_A_HANDOUT = ("course.toml", "setup.cfg", "labs/handout.sha256", "labs/release.toml", "mine")
"""The rest is mostly a copy of the release's harness, tests and guides, which `lab update` replaces."""
SWEEP = "pbservice::test_sweep_of_a_get"
RACE = "go/wrong/races.py::test_counter"
DUE = ("--due", "2026-03-02 23:59 America/Detroit", "--late-penalty", "10%", "--late-days", "3")
WORKSHEET = """\
Identifier,Full name,Status,Grade,Maximum Grade,Last modified (submission),Last modified (grade),Feedback comments
Participant 101,listed,Submitted,,2.00,"Tuesday, 03 March 2026, 08:15 AM",-,
Participant 102,platform,No submission,,2.00,-,-,
Participant 103,named,No submission,,2.00,-,-,
Participant 104,committed,No submission,,2.00,-,-,
"""
GRADEBOOK = """\
Identifier,Full name,Status,Grade,Maximum Grade
Participant 101,exported,Submitted,,10.00
Participant 102,typed,Submitted,7.00,10.00
"""
CANVAS = """\
Student,ID,Section,viewservice (7)
    Points Possible,,,10.00
punctual,101,A,
late,102,A,
missing,103,A,
excused,104,A,EX
refused,105,A,
overlooked,106,A,Needs Grading
"""
HIDDEN_TEST = '''\
from labs.testing import Cluster, graded

SUITE = "viewservice"


@graded(part="H", points=3, within=20.0)
async def test_start(cluster: Cluster) -> None:
    """The view service starts."""
    await cluster.start("viewserver", "vs")
'''
STAGES = """\
safety = ["A1"]
liveness = ["A2"]

[[stages]]
title = "Retries"
tests = ["tickets::test_a_customer_keeps_the_ticket"]

[[stages]]
title = "The rest"
tests = ["tickets::A", "tickets"]
"""
STALE_GET = "start:2/fault:cut:primary:vs:all/next_view/do:append:0:1:not-old:0.3/do:get:0:2:all:0.3"
"""A program in which a clerk asks a primary that has been replaced."""
PROGRAMS = {
    "pbservice": "start:2/add/fault:hold:primary:backup:first/do:put:1:1:all:0.02/deliver:primary:backup:1:all"
    "/end:primary:backup:in_order/pause:idle/resume/restart_clerk/kill:primary/next_view/wait:0.3",
    "paxos": "start:3/propose:0:0:text:0.3/propose:1:1:empty:0.3/done:all:0/look:1",
    "paxosrsm": "start:3/submit:0:text:0.3/restart:2/submit:1:same:0.3/look",
    "kvpaxos": "start:3/fault:lose_replies:clerk:0:all/do:append:0:1:0:0.3/retry:1:0.3",
    "shardmaster": "start:3/join:4:0:0.3/move:1:4:1:0.3/leave:2:2:0.3/query:-1:all:0.3",
    "shardkv": "start:1:1:1:1/do:put:0:1:groups:0.3/move:0:next:0.3/join_or_leave:last:0.3",
}
"""Together, these programs have every step."""
FAILING_TESTS = ("pbservice::test_old_primary_serves_no_gets", "pbservice::test_pings_that_hang")
COURSE = """\
labs = ["lab1", "lab2", "lab3"]
without_rules = ["lab1::B12"]

[points]
"viewservice::test_first_primary" = 7
"""
HANDOUT_OPTIONS = "--course course.toml --language python --reference lab2 --compiled --github --lab lab1 --seconds 600"


def unpack(release, folder):
    """Put the files that a release has made into `folder`, and return the folder."""
    with tarfile.open(HERE / release / "files.tar.xz") as archive:
        for member in archive:
            (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
            (folder / member.name).write_bytes(archive.extractfile(member).read())
    return folder


def run_on_data(python, data, script):
    """Start the cluster of a data folder that is named after its lab, and assert that the script succeeds."""
    with tempfile.TemporaryDirectory() as scratch:
        # With --data, `lab up` keeps running after a script, unless the script fails. So the last line fails.
        Path(scratch, "script.lab").write_text(f"{script}\nexpect unused end-of-script\n")
        words = ["up", data.name, "--data", data, "--script", "script.lab", "--out", "up", "--patience", "5"]
        done = subprocess.run(
            [python, "-m", "labs", *words], cwd=scratch, input="", capture_output=True, text=True, timeout=300
        )
    assert "end-of-script" in done.stdout, done.stdout + done.stderr


def record_of_failures(handout):
    """Return the file in which 0.8.0 keeps the open failures of `mine`. Its name is a hash of paths and settings."""
    key = [handout / "mine", handout / "course.toml", []]  # the list has options such as --patience
    return handout / "runs/.verdicts" / f"{hashlib.sha256(ascii(key).encode()).hexdigest()[:16]}.json"


def run_lab(checkout, folder, *words, status=0):
    """Run the `lab` command of the release in `folder`, and return its output. A handout runs its own copy."""
    program = ["./lab"] if (folder / "labs/harness.whl").exists() else [checkout / ".venv/bin/python", "-m", "labs"]
    command = [*program, *words]
    done = subprocess.run(command, cwd=folder, input="", capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout


def make_files(checkout, folder):
    """Let the release make its files in `folder`."""
    lab = partial(run_lab, checkout, folder)
    for name in ("lab1", "lab2", "lab3", "counter"):
        lab("new", name, "given")
    lab("test", "pbservice", "-k", "test_single_primary", "--trace", "--out", "run")
    shutil.copy(checkout / "tests/schedules/duplicates_looked_for_too_early.json", folder / "shrunk.json")

    shutil.copytree(checkout / "lab1_pbservice", folder / "class/solved/lab1_pbservice")
    lab("grade", "class", "--out", "grading", "--lab", "viewservice", "-k", GRADED)
    shutil.rmtree(folder / "class")

    if "--data" in lab("up", "--help"):
        for name in ("lab2", "lab3"):
            run_on_data(checkout / ".venv/bin/python", folder / "data" / name, f"{WRITE}\n{CHECK}")

    if "--due" in lab("grade", "--help"):
        make_late_work(checkout, folder)
    if "--edition" in lab("--help"):
        for name in EDITIONS:
            make_edition(checkout, folder, name)
    if "--episode" in lab("test", "--help"):
        make_episodes(checkout, folder)
    if "freedoms" in lab("--help"):  # a command of 0.6.0
        make_go_runs(checkout, folder)
        make_times(checkout, folder)
        make_own_lab(checkout, folder)
    has_todays_guides = (checkout / "docs/authors/search.md").exists()  # they replace the two that are named below
    if has_todays_guides or (checkout / "docs/authors/stages.md").exists():  # a guide of 0.7.0
        make_stages(checkout, folder)
        make_archive(checkout, folder)
        make_exports(checkout, folder)
    if has_todays_guides or (checkout / "docs/students/generated.md").exists():  # a guide of 0.8.0
        make_programs(checkout, folder)
        make_deferred_trace(checkout, folder)
        make_term(checkout, folder)
    if has_todays_guides:
        make_canvas(checkout, folder)


def make_late_work(checkout, folder):
    """Grade three students, each of whom hands in on time, and again two days late.

    The late work of `late` counts, and so does that of `extended`, who gets one more day. For `chosen`, staff choose
    the first hand-in.
    """
    lab = partial(run_lab, checkout, folder)
    for download, time in (("first", "2026-03-02 12:00"), ("second", "2026-03-04 09:30")):
        for student in ("chosen", "extended", "late"):
            package = shutil.copytree(checkout / "lab1_pbservice", folder / download / student / "lab1_pbservice")
            (package / "notes.txt").write_text(f"The {download} hand-in of {student}.\n")
        lab("grade", download, "--out", "late", *ONE_TEST, *DUE, "--handed-in", time)
        shutil.rmtree(folder / download)
    lab("regrade", "late", "--student", "extended", "--extension", "1")
    lab("regrade", "late", "--student", "chosen", "--choose", "1")


def keep_only(folder, names):
    """Delete all files in `folder`, except the named ones and those in the named folders."""
    for file in list(folder.rglob("*")):
        if file.is_file() and not any(file.is_relative_to(folder / name) for name in names):
            file.unlink()


def make_edition(checkout, folder, name):
    """Make the handout of an edition, and grade one submission under its rules."""
    lab = partial(run_lab, checkout, folder)
    handout = folder / "editions" / name / "handout"
    lab("handout", handout, "--edition", name)
    keep_only(handout, KEPT_OF_A_HANDOUT)

    shutil.copytree(checkout / "lab1_pbservice", folder / "class/solved/lab1_pbservice")
    lab("grade", "class", "--out", f"editions/{name}/grading", "--edition", name, *ONE_TEST)
    shutil.rmtree(folder / "class")


def make_episodes(checkout, folder):
    """Let a sweep fail on a primary that trusts a reply from the backup of an earlier view."""
    lab = partial(run_lab, checkout, folder)
    package = shutil.copytree(checkout / "lab1_pbservice", folder / "episodes/wrong/lab1_pbservice")
    server = package / "pbservice/server.py"
    check = "if self.replica.view != view:\n                return False\n            if isinstance"
    careless = check.replace("!= view:", "!= view and not isinstance(reply, Accepted):")
    server.write_text(server.read_text().replace(check, careless))

    wrong = ("--submission", "episodes/wrong")
    lab("shrink", SWEEP, *wrong, "--seed", "1", "--out", "episodes/shrunk.json")
    episode = json.loads((folder / "episodes/shrunk.json").read_text())["episode"]
    for world, options in (("sim", ["--seed", "1"]), ("process", ["--trace"])):
        run = ("--world", world, *options, "--out", f"episodes/{world}")
        lab("test", SWEEP, *wrong, "--episode", episode, *run, status=1)


def make_go_runs(checkout, folder):
    """Let the simulation find a race in Go, which needs a goroutine that comes late to a Lock."""
    lab = partial(run_lab, checkout, folder)
    shutil.copytree(checkout / "tests/go/restless", folder / "go/wrong")
    race = (RACE, "--submission", "go/wrong")
    found = lab("test", *race, "--world", "sim", "--seeds", "50", "--out", "go/search", status=1)
    shutil.rmtree(folder / "go/search")
    seed = re.search(r"replay .* --seed (\d+)", found)[1]
    lab("test", *race, "--world", "sim", "--seed", seed, "--out", "go/run", status=1)
    lab("shrink", *race, "--seed", seed, "--out", "go/shrunk.json")


def make_times(checkout, folder):
    """Grade four late hand-ins. Their times come from a worksheet, from a platform, from staff and from a commit."""
    lab = partial(run_lab, checkout, folder)
    downloads = folder / "downloads"
    for place in (
        "moodle/listed_101_assignsubmission_file",
        "blackboard/Lab_102_attempt_2026-03-04-09-30-00_lab",
        "mail/103",
        "clones/104",
    ):
        shutil.copytree(checkout / "lab1_pbservice", downloads / place / "lab1_pbservice")
    (downloads / "worksheet.csv").write_text(WORKSHEET)
    git = ("git", "-c", "user.name=student", "-c", "user.email=student@example.org")
    dates = dict.fromkeys(("GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"), "2026-03-03T17:45:00-05:00")
    for words in (["init", "-q"], ["add", "."], ["commit", "-qm", "Solve lab 1"]):
        subprocess.run([*git, *words], cwd=downloads / "clones/104", env=os.environ | dates, check=True)

    lab("grade", "downloads/moodle", "--out", "times", "--roster", "downloads/worksheet.csv", *ONE_TEST, *DUE)
    lab("grade", "downloads/blackboard", "--out", "times")
    lab("grade", "downloads/mail", "--out", "times", "--handed-in", "2026-03-05 10:00")
    lab("grade", "downloads/clones", "--out", "times", status=3)  # a commit only raises a question
    shutil.rmtree(downloads)


def make_own_lab(checkout, folder):
    """Append the files of our folder `author` to those of `lab new-lab`, and let the release adapt the assignment."""
    lab = partial(run_lab, checkout, folder)
    lab("new-lab", "author/tickets")
    for addition in HERE.glob("author/**/*.in"):
        with (folder / addition.relative_to(HERE).with_suffix("")).open("a") as file:
            file.write(addition.read_text())
    lab("new", "tickets", "author/given", "--course", "author/course.toml")


def make_stages(checkout, folder):
    """Add stages to the manifest of `lab new-lab`, which ends with its suite, and check that the release reads them."""
    lab = partial(run_lab, checkout, folder)
    lab("new-lab", "staged/tickets")
    with (folder / "staged/tickets/manifest.toml").open("a") as manifest:
        manifest.write(STAGES)
    assert "tickets::stage2" in lab("test", "--course", "staged/tickets", "--list")


def make_archive(checkout, folder):
    """Pack the solution of lab 1, and note the hash that the student is shown."""
    shutil.copytree(
        checkout / "lab1_pbservice", folder / "mine/lab1_pbservice", ignore=shutil.ignore_patterns(*LEFT_OUT)
    )
    output = run_lab(checkout, folder, "pack", "lab1", "--submission", "mine", "--out", "packed/lab1.zip")
    (folder / "packed/hash.txt").write_text(re.search(r"files (\w{12})", output)[1])
    shutil.rmtree(folder / "mine")


def make_exports(checkout, folder):
    """Grade the packed archive for two students. The gradebook has a typed grade for one of them, which staff keep."""
    lab = partial(run_lab, checkout, folder)
    (folder / "class").mkdir()
    for student in ("101", "102"):
        shutil.copy(folder / "packed/lab1.zip", folder / f"class/{student}.zip")
    (folder / "gradebook.csv").write_text(GRADEBOOK)
    lab("grade", "class", "--out", "exports", "--roster", "gradebook.csv", *ONE_TEST, status=3)
    lab("regrade", "exports", "--student", "102", "--gradebook", "keep")
    shutil.rmtree(folder / "class")
    (folder / "gradebook.csv").unlink()


def make_canvas(checkout, folder):
    """Grade the class of `CANVAS`. The late work has no time, so the release asks for it."""
    download = folder / "download"
    download.mkdir()
    for name in ("punctual_101_50001_lab1.zip", "late_LATE_102_50002_lab1.zip"):
        shutil.copy(folder / "packed/lab1.zip", download / name)
    (download / "refused_105_50003_lab1.zip").write_text("This is no archive.")
    (folder / "hidden").mkdir()
    (folder / "hidden/test_start.py").write_text(HIDDEN_TEST)
    (folder / "gradebook.csv").write_text(CANVAS)
    options = ("--roster", "gradebook.csv", "--tests", "hidden", "--lab", "viewservice")
    tests = ("-k", "first_primary or test_start")
    run_lab(checkout, folder, "grade", "download", "--out", "canvas", *options, *tests, *DUE, status=3)
    shutil.rmtree(download)
    (folder / "gradebook.csv").unlink()


def make_programs(checkout, folder):
    """Check that the release plays `PROGRAMS`, and shrink a program that fails if Gets do not ask the backup."""
    lab = partial(run_lab, checkout, folder)
    package = folder / "programs/wrong/lab1_pbservice"
    shutil.copytree(checkout / "lab1_pbservice", package, ignore=shutil.ignore_patterns(*LEFT_OUT))
    server = package / "pbservice/server.py"
    careless = "if view.backup and any(isinstance(request, Write) for request in batch) and not await"
    server.write_text(server.read_text().replace("if view.backup and not await", careless))

    for suite, program in PROGRAMS.items():
        lab("test", suite, "--episode", program, "--world", "sim", "--seed", "1", "--out", "played")
        shutil.rmtree(folder / "played")
    (folder / "programs/names.json").write_text(json.dumps(PROGRAMS))
    failing = ("--submission", "programs/wrong", "--episode", f"{STALE_GET}/wait:1/add", "--seed", "1")
    lab("shrink", "pbservice::test_generated", *failing, "--out", "programs/shrunk.json")


def make_deferred_trace(checkout, folder):
    """Let two tests fail with their first seed. Only the first of them gets its trace at once."""
    options = ("--submission", "programs/wrong", "--world", "sim", "--out", "deferred")
    run_lab(checkout, folder, "test", *FAILING_TESTS, *options, status=1)
    assert len(deferred_traces(folder / "deferred")) == 1


def deferred_traces(run):
    """Return the files that stand for the traces which a run has not recorded yet."""
    return [file for file in run.rglob("deferred.json") if not file.with_name("trace.jsonl").exists()]


def make_term(checkout, folder):
    """Make a handout with options. In it, let a student fail a program with seed 184, and pack lab 1."""
    handout = folder / "term/handout"
    handout.parent.mkdir()
    (folder / "term/course.toml").write_text(COURSE)
    run_lab(checkout, handout.parent, "handout", "handout", *HANDOUT_OPTIONS.split())

    lab = partial(run_lab, checkout, handout)
    shutil.rmtree(handout / "mine/lab1_pbservice")
    shutil.copytree(folder / "programs/wrong/lab1_pbservice", handout / "mine/lab1_pbservice")
    lab("test", "pbservice", "--episode", STALE_GET, "--world", "sim", "--seed", "184", status=1)
    assert record_of_failures(handout).is_file()
    lab("pack", "lab1", "--out", "../lab1.zip")
    keep_only(handout, (*KEPT_OF_A_HANDOUT, "runs/.verdicts"))


def is_kept(name):
    """Return whether the file with this relative path belongs into the archive."""
    if name.parts[0] == "author" and name.suffix == ".md":
        return True
    return ".builds" not in name.parts and not any(map(name.match, LEFT_OUT))


def without_paths(content, checkout, folder):
    """Replace the paths of this machine, also where they are relative, or in base64 as in a grading journal."""

    def replaced(text):
        return text.replace(bytes(folder), b"/course").replace(bytes(checkout), b"/release")

    def replaced_in_base64(match):
        return base64.b64encode(replaced(base64.b64decode(match[0])))

    whole_groups = bytes(folder)[: len(bytes(folder)) // 3 * 3]  # base64 encodes three bytes at a time
    content = re.sub(re.escape(base64.b64encode(whole_groups)) + rb"[\w+/=]*", replaced_in_base64, content)
    content = re.sub(rb'(\.\./)+[^\s"]*/lab ', b"/release/lab ", content)
    return replaced(content)


def pack(checkout, folder, target):
    """Write the files into an archive, without the paths, users and times of this machine."""
    with tarfile.open(target, "w:xz") as archive:
        for file in sorted(folder.rglob("*")):
            if file.is_file() and not file.is_symlink() and is_kept(file.relative_to(folder)):
                content = without_paths(file.read_bytes(), checkout, folder)
                member = tarfile.TarInfo(str(file.relative_to(folder)))
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))


def record(checkout, target):
    target.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch).resolve()
        make_files(checkout, folder)
        pack(checkout, folder, target / "files.tar.xz")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    record(Path(sys.argv[1]).resolve(), HERE / sys.argv[2])
