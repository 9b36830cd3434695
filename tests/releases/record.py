"""Record what a release promises: `python -m tests.releases.record CHECKOUT NAME`.

The `lab` command of the checkout makes all files. They go into the folder NAME beside this file:

* `names.txt`: The public names (see `names.py`).
* `files.tar.xz`: The folders `given` (from `lab new`), `run`, `grading` and `data`, and the shrunk run `shrunk.json`.
"""

import io
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

HERE = Path(__file__).parent
GRADED = "first_primary or test_one_tick_is_enough"
LEFT_OUT = ("*.html", "*.md", "*.svg", "*.pyc")
"""Pages and pictures are large, and no command reads them."""
WRITE = "put a 1\nappend a 2\nput b 3"
CHECK = "expect a 12\nexpect b 3"
RELEASES = sorted(file.parent.name for file in HERE.glob("*/names.txt"))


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


def make_files(checkout, folder):
    """Let the release make its files in `folder`."""

    def lab(*words):
        command = [checkout / ".venv/bin/python", "-m", "labs", *words]
        done = subprocess.run(command, cwd=folder, input="", capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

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


def pack(checkout, folder, target):
    """Write the files into an archive, without the paths, users and times of this machine."""
    with tarfile.open(target, "w:xz") as archive:
        for file in sorted(folder.rglob("*")):
            if file.is_file() and not file.is_symlink() and not any(map(file.match, LEFT_OUT)):
                content = file.read_bytes().replace(bytes(folder), b"/course").replace(bytes(checkout), b"/release")
                member = tarfile.TarInfo(str(file.relative_to(folder)))
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))


def record(checkout, target):
    target.mkdir(exist_ok=True)
    names = subprocess.check_output([checkout / ".venv/bin/python", HERE / "names.py"], cwd=checkout)
    (target / "names.txt").write_bytes(names)
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch).resolve()
        make_files(checkout, folder)
        pack(checkout, folder, target / "files.tar.xz")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    record(Path(sys.argv[1]).resolve(), HERE / sys.argv[2])
