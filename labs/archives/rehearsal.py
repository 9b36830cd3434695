"""Find out by trying what `lab pack` cannot know about a program in another language."""

import os
import subprocess
import sys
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
    """Return the files to hand in, given the folder in which they were built.

    A path that is compiled or in `.gitignore` may still be needed, like a library. So it is left out only if the build
    makes it again when it is missing.
    """
    copy = sources.read(command)
    times = copy.times()
    files = (file for file in code.rglob("*") if file.is_file())
    written = {name for file in files if file.stat().st_mtime != times.get(name := file.relative_to(code))}
    compiled = {name for name, file in copy.files.items() if sources.is_compiled(name, file.content)}
    suspects = compiled | _ignored(copy)
    for products in (suspects, suspects & written):
        if not products & {each for name in written for each in (name, *name.parents)}:
            break
        if (made := _made_from(command, copy.without(products))) is not None:
            needed = {each for name in copy.files.keys() - (products & made) for each in (name, *name.parents)}
            return copy.without((products & made) - needed)
    return copy


def _ignored(copy: sources.SourceFiles) -> set[Path]:
    rules = copy.files.get(Path(".gitignore"))
    try:
        spec = GitIgnoreSpec.from_lines(rules.content.decode("utf-8-sig").splitlines() if rules else [])
    except ValueError:
        return set()
    return {
        name for name in (*copy.files, *copy.folders) if spec.match_file(str(name) + "/" * (name not in copy.files))
    }


def _made_from(command: SubmissionCommand, copy: sources.SourceFiles) -> set[Path] | None:
    """Build a copy. Return all files and folders that are there afterwards, or None if the build fails."""
    print("Building once more, without old build products")
    with TemporaryDirectory() as scratch:
        copy.write(source := Path(scratch, "source"))
        try:
            code = built(command._replace(folder=source), Path(scratch, "builds")).folder
        except (BuildFailed, NotBuilt):
            return None
        return {path.relative_to(code) for path in code.rglob("*")}


def in_sandbox(course: Course, suite: Suite, unpacked: Path, original: Path) -> list[str]:
    """Run the suite's first test as the grader would. Return a warning if it passes only in the `original` folder."""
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
    if is_built and (confined.status == "inconclusive" or not (plain := _attempt(name, original)) or plain.failure):
        return []
    message = confined.failure.message.replace(f"{unpacked}/", "")
    return [
        f"your code works here, but not in the sandbox: {message}\nTo try again, add --sandbox to {lab_command()} test."
    ]


def _attempt(test: str, submission: Path, *options: str) -> Attempt | None:
    with TemporaryDirectory() as scratch:
        out = Path(scratch, "run")
        words = ["test", test, "--submission", str(submission), "--no-trace", "--out", str(out), *options]
        environment = dict(os.environ, PYTHONPATH=python_path())
        subprocess.run([sys.executable, "-P", "-m", "labs", *words], env=environment, capture_output=True, check=False)
        return next(iter(read_attempts(out / ATTEMPTS)), None) if (out / ATTEMPTS).is_file() else None
