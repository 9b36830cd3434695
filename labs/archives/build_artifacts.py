"""Find out which files a build makes, so that `lab pack` can leave them out."""

from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from pathspec import GitIgnoreSpec

from labs.building import BuildFailed, NotBuilt, build_submission, source_copy
from labs.course.submission import SubmissionCommand


def without_artifacts(command: SubmissionCommand, code: Path) -> source_copy.SourceFiles:
    """Return a submission's files without the artifacts of its build. `code` is the folder in which it was built.

    Compiled files and those in `.gitignore` are suspected to be artifacts. But the build may need such a file, for
    example a library. So a suspect is left out only if a build without it makes it again.
    """
    copy = source_copy.read(command)
    times = copy.times()
    written = set()  # the files that the build has made or changed
    for file in code.rglob("*"):
        name = file.relative_to(code)
        if file.is_file() and file.stat().st_mtime != times.get(name):
            written.add(name)
    compiled = {name for name, file in copy.files.items() if source_copy.is_compiled(name, file.content)}
    suspects = compiled | _ignored(copy)
    # First build without all suspects. If that fails, leave out only those that the build has written.
    for left_out in (suspects, suspects & written):
        if left_out.isdisjoint(_with_parents(written)):
            break  # the build has written none of these paths, so they are not its artifacts
        after_build = _made_from(command, copy.without(left_out))
        if after_build is not None:
            artifacts = left_out & after_build
            needed = _with_parents(copy.files.keys() - artifacts)
            return copy.without(artifacts - needed)
    return copy


def _with_parents(names: Iterable[Path]) -> set[Path]:
    """Return these paths and all folders above them."""
    return {path for name in names for path in (name, *name.parents)}


def _ignored(copy: source_copy.SourceFiles) -> set[Path]:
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


def _made_from(command: SubmissionCommand, copy: source_copy.SourceFiles) -> set[Path] | None:
    """Build a copy. Return all files and folders that are there afterwards, or None if the build fails."""
    print("Building once more, without old build artifacts")
    with TemporaryDirectory() as scratch:
        source = Path(scratch, "source")
        copy.write(source)
        try:
            code = build_submission(command._replace(folder=source), Path(scratch, "builds")).folder
        except BuildFailed, NotBuilt:
            return None
        return {path.relative_to(code) for path in code.rglob("*")}
