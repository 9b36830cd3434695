"""Trial runs for `lab pack`: which files a build makes, and whether a program works in the grader's sandbox."""

import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from pathspec import GitIgnoreSpec

from labs.building import BuildFailed, NotBuilt, built, sources
from labs.course import Course
from labs.course.manifest import Suite
from labs.course.submission import SubmissionCommand
from labs.scoring.results import ATTEMPTS, Attempt, read_attempts
from labs.support.paths import command as lab_command
from labs.support.paths import python_path


def without_products(command: SubmissionCommand, code: Path) -> sources.SourceFiles:
    """Return a submission's files without the products of its build. `code` is the folder in which it was built.

    Compiled files and those in `.gitignore` are suspected to be products. But the build may need such a file, for
    example a library. So a suspect is left out only if a build without it makes it again.
    """
    copy = sources.read(command)
    times = copy.times()
    written = set()  # the files that the build has made or changed
    for file in code.rglob("*"):
        name = file.relative_to(code)
        if file.is_file() and file.stat().st_mtime != times.get(name):
            written.add(name)
    compiled = {name for name, file in copy.files.items() if sources.is_compiled(name, file.content)}
    suspects = compiled | _ignored(copy)
    # First build without all suspects. If that fails, leave out only those that the build has written.
    for left_out in (suspects, suspects & written):
        if left_out.isdisjoint(_with_parents(written)):
            break  # the build has written none of these paths, so they are not its products
        after_build = _made_from(command, copy.without(left_out))
        if after_build is not None:
            products = left_out & after_build
            needed = _with_parents(copy.files.keys() - products)
            return copy.without(products - needed)
    return copy


def _with_parents(names: Iterable[Path]) -> set[Path]:
    """Return these paths and all folders above them."""
    return {path for name in names for path in (name, *name.parents)}


def _ignored(copy: sources.SourceFiles) -> set[Path]:
    """Return the files and folders that the submission's `.gitignore` matches."""
    gitignore = copy.files.get(Path(".gitignore"))
    try:
        lines = gitignore.content.decode("utf-8-sig").splitlines() if gitignore else []
        spec = GitIgnoreSpec.from_lines(lines)
    except ValueError:
        return set()
    files = {name for name in copy.files if spec.match_file(str(name))}
    folders = {name for name in copy.folders if name not in copy.files and spec.match_file(f"{name}/")}
    return files | folders


def _made_from(command: SubmissionCommand, copy: sources.SourceFiles) -> set[Path] | None:
    """Build a copy. Return all files and folders that are there afterwards, or None if the build fails."""
    print("Building once more, without old build products")
    with TemporaryDirectory() as scratch:
        source = Path(scratch, "source")
        copy.write(source)
        try:
            code = built(command._replace(folder=source), Path(scratch, "builds")).folder
        except (BuildFailed, NotBuilt):
            return None
        return {path.relative_to(code) for path in code.rglob("*")}


def in_sandbox(course: Course, suite: Suite, unpacked: Path, original: Path) -> list[str]:
    """Run the suite's first test on the `unpacked` archive, in the sandbox, as the grader would.

    Return a warning if the code cannot be built or loaded there, or if the test fails there but passes in the student's
    `original` folder without the sandbox.
    """
    from labs.runner.selection import select  # students in Python need not wait for this import

    test = select(course, [suite.name])[0]
    name = f"{suite.name}::{test.name}"
    print(f"Trying {name} in the sandbox of the grader", flush=True)
    confined = _attempt(name, unpacked, "--sandbox")
    if confined is None:
        print("This machine has no sandbox. docs/students/builds.md lists what the grader refuses.")
    if confined is None or confined.failure is None:
        return []
    is_built = confined.failure.cause not in ("not loaded", "not built")
    if is_built:
        if confined.status == "inconclusive":
            return []
        unconfined = _attempt(name, original)
        if not unconfined or unconfined.failure:  # the sandbox may not be the cause
            return []
    message = confined.failure.message.replace(f"{unpacked}/", "")
    return [
        f"your code works here, but not in the sandbox: {message}\nTo try again, add --sandbox to {lab_command()} test."
    ]


def _attempt(test: str, submission: Path, *options: str) -> Attempt | None:
    """Run one test with `lab test`. Return its first attempt, or None if there was none."""
    with TemporaryDirectory() as scratch:
        out = Path(scratch, "run")
        words = ["test", test, "--submission", str(submission), "--no-trace", "--out", str(out), *options]
        environment = dict(os.environ, PYTHONPATH=python_path())
        subprocess.run([sys.executable, "-P", "-m", "labs", *words], env=environment, capture_output=True, check=False)
        if not (out / ATTEMPTS).is_file():
            return None
        return next(iter(read_attempts(out / ATTEMPTS)), None)
