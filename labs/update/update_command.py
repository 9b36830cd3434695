"""The command `lab update`."""

import os
import shutil
import subprocess
import sys
from collections.abc import Collection
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from labs.support import shell_words
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED, BadUsage
from labs.support.page_languages import LANGUAGES
from labs.support.paths import display_path, root
from labs.update import conflicts, git, transaction
from labs.update.assignments import rendered, words_of
from labs.update.backups import OLD_UNDO_FOLDER, UNDO_FOLDER, mention_copies
from labs.update.install import UpdateResult, apply, print_names, tidy
from labs.update.originals import rebuild_handout
from labs.update.release import CHECKSUM_FILE, RELEASE_FILE, Release, content_of, is_intact, version_of

CLONE_COMMAND: Final = ("git", "clone", "--quiet", "--config", "core.autocrlf=false")
"""Clones a handout without changing its line endings, even if it has no `.gitattributes`."""


def update(source: str = "", repository: Path | None = None) -> int:
    """Update a repository from a folder, an archive or a git address. Without one, repair it. Raises `BadUsage`."""
    repository = repository or root()
    if not (repository / CHECKSUM_FILE).is_file() and not (repository / RELEASE_FILE).is_file():
        raise BadUsage(
            "this repository was not made by lab handout. If you installed a package, install its newer version"
        )
    if source and os.path.isdir(source) and repository.samefile(source):
        raise BadUsage(f"{source} is this repository. Name the newer handout that your course has published")
    git.check(repository)
    was_interrupted = transaction.finish(repository)
    if was_interrupted:
        _report_finished(repository)
        if Path(source).resolve() == (repository / UNDO_FOLDER).resolve():  # that folder would now undo the undo
            source = ""
    with TemporaryDirectory() as scratch:
        handout = _fetched(source, Path(scratch)) if source else Path(scratch)
        if not source:
            rebuild_handout(repository, handout)
        if not is_intact((handout / CHECKSUM_FILE).read_bytes()):
            raise BadUsage(f"{CHECKSUM_FILE} is damaged in {source}. Name the handout that your course has published")
        resolution = conflicts.resolve(repository, Release.read(handout))
        if resolution.resolved:
            changes = _apply_after_merge(handout, repository, resolution)
        else:
            changes = _apply_with_backup(handout, repository)
    tidy(repository)
    warn_of_outdated_assignments(repository)
    _point_to_newer_pages(repository, {*changes.kept, *resolution.resolved})
    if resolution.unresolved:
        print_names("both sides have work in", resolution.unresolved)
        print(f"Edit these files to combine the work (see git status). Then run: {git.next_command(repository)}")
        return EXIT_FAILED
    if not (changes.changed or resolution.resolved or was_interrupted):
        if not source:
            print("Nothing needed a repair. To get a newer release, add the address of your course's handout.")
    elif git.tracked(repository) and (
        resolution.resolved or git.output(repository, "status", "--porcelain", "--", ".")
    ):
        print(f"Now commit: {git.next_command(repository)}")
    return EXIT_PASSED


def _apply_after_merge(handout: Path, repository: Path, resolution: conflicts.Resolution) -> UpdateResult:
    """Finish the repair of a merge. This needs no backup, because git has both sides."""
    changes = apply(handout, repository)
    if git.unmerged(repository):
        git.stage(repository, {*resolution.resolved, *changes.changed} - set(resolution.unresolved))
    print_names("repaired", sorted({*resolution.resolved, *changes.changed}))
    UpdateResult([], [], saved=[*resolution.saved, *changes.saved]).show()
    print(f"This repository has version {version_of(repository)}")
    return changes


def _apply_with_backup(handout: Path, repository: Path) -> UpdateResult:
    before = version_of(repository)
    # If the code of 0.9.0 or older was interrupted, only its backup has the whole release from before.
    old_backup = repository / f"{OLD_UNDO_FOLDER}.new"
    is_half_done = content_of(old_backup / CHECKSUM_FILE) == (content_of(repository / CHECKSUM_FILE) or b"")
    changes = apply(handout, repository, undo=old_backup if is_half_done else repository)
    changes.show()
    now = version_of(repository)
    print(f"This repository has version {now}" + ("" if now == before else f" (before: {before})"))
    if changes.changed:
        for folder in (repository / OLD_UNDO_FOLDER, old_backup):
            shutil.rmtree(folder, ignore_errors=True)
        _print_undo(repository)
    return changes


def _report_finished(repository: Path) -> None:
    print("Finished the update that was interrupted.")
    mention_copies(repository)
    if (repository / UNDO_FOLDER).exists():
        _print_undo(repository)


def _print_undo(repository: Path) -> None:
    script = os.path.join(os.path.relpath(repository), "lab")
    print(f"To undo this: {shell_words.join([script, 'update', display_path(repository / UNDO_FOLDER)])}")


def _point_to_newer_pages(repository: Path, names: Collection[str]) -> None:
    """For each of these files that is an assignment with the student's notes, say where the course's version is."""
    for official in sorted(repository.glob("tests/graded/*/start/*/*.md")):
        name = f"mine/{official.parent.name}/{official.name}"
        content = content_of(repository / name)
        current = (words_of(rendered(official, language)) for language in LANGUAGES)
        if name in names and content and words_of(content) not in current:
            print(f"{name} keeps your notes. Read the course's new text in {display_path(official)}")


def warn_of_outdated_assignments(repository: Path) -> None:
    """Warn of each README.md of the student that still links to the removed page `RULES.md`.

    Handouts until 0.5.0 have the rules of an edition on that page. An update removes the page, but keeps a README.md
    that the student has changed. This README.md then has the wrong rules. The update from such a handout still runs the
    old code, which lacks this warning. So `lab test` calls this function, too.
    """
    for current in sorted(repository.glob("tests/graded/*/start/*/README.md")):
        page = repository / "mine" / current.parent.name / current.name
        if page.is_file() and b"](RULES.md)" in page.read_bytes() and not page.with_name("RULES.md").exists():
            print(
                f"Warning: {display_path(page)} was changed, so the update kept it, but it lacks the rules of your "
                f"course. Save your changes, and replace it with {display_path(current)}",
                file=sys.stderr,
            )


def _fetched(source: str, scratch: Path) -> Path:
    """Return a folder with the handout that `source` names. Raises `BadUsage`."""
    place = Path(source)
    if (place / CHECKSUM_FILE).is_file():
        return place
    if place.is_file():
        try:
            shutil.unpack_archive(place, scratch)
        except (shutil.ReadError, OSError, ValueError) as error:
            raise BadUsage(f"cannot unpack {source}: {error}") from None
    elif not shutil.which("git"):
        raise BadUsage(f"cannot read {source} without git. Install git, or name a handout's folder or archive")
    elif subprocess.run([*CLONE_COMMAND, "--", source, scratch], check=False).returncode:
        raise BadUsage(f"cannot read {source}. Name a handout: a folder, an archive or a git repository")
    lists = list(scratch.glob(f"**/{CHECKSUM_FILE}"))
    if not lists:
        raise BadUsage(f"there is no handout in {source}: it has no {CHECKSUM_FILE}")
    topmost = min(lists, key=lambda file: len(file.parts))
    return topmost.parent.parent  # the list is in the handout's folder `labs`
