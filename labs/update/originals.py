"""The files that were handed out, as far as a repository still has them: on the disk, or in its history."""

from collections.abc import Iterator
from pathlib import Path

from labs.support.exit_status import BadUsage
from labs.support.paths import HANDOUT_WHEEL
from labs.update import git
from labs.update.backups import ORIGINALS_FOLDER, make_folder
from labs.update.release import (
    CHECKSUM_FILE,
    RELEASE_FILE,
    Release,
    content_of,
    digests_of,
    is_intact,
    list_entries,
)


class HandedOut:
    """Recognises the files of all releases that a repository has had. Everything else is somebody's work."""

    def __init__(self, repository: Path) -> None:
        lists = (git.added_lines(repository, CHECKSUM_FILE), content_of(repository / CHECKSUM_FILE) or b"")
        self._entries = set(list_entries(b"\n".join(lists)))
        self._digests = {digest for _, digest in self._entries}
        self.names = {name for name, _ in self._entries}

    def has(self, name: str, content: bytes | None) -> bool:
        """Whether a release had this file with this content."""
        return any((name, digest) in self._entries for digest in digests_of(content))

    def has_content(self, content: bytes | None) -> bool:
        """Whether a release had this content under any name. The student may have moved the file."""
        return not self._digests.isdisjoint(digests_of(content))


def original(repository: Path, release: Release, name: str) -> bytes | None:
    """Return a file as the release has it, or None if the repository has no such copy."""
    return next((content for content in _copies(repository, release, name) if release.lists(name, content)), None)


def _copies(repository: Path, release: Release, name: str) -> Iterator[bytes | None]:
    """Yield the versions of a file, beginning with those that are cheap to get."""
    yield content_of(repository / name)
    for other, digest in release.digests.items():  # a handout has a second copy of each skeleton, for `lab new`
        if digest == release.digests[name]:
            yield content_of(repository / other)
    yield content_of(repository / ORIGINALS_FOLDER / release.digests[name])
    for commit in git.commits(repository, name):
        yield git.content(repository, commit, name)


def save_originals(repository: Path) -> None:
    """Keep a copy of each untouched official file that a student might edit, so that a repair needs no git."""
    release = Release.read(repository)
    make_folder(repository)
    for name, digest in release.digests.items():
        if release.is_official(name) and name != HANDOUT_WHEEL:
            content, copy = content_of(repository / name), repository / ORIGINALS_FOLDER / digest
            if content is not None and release.lists(name, content) and content_of(copy) != content:
                write(copy, content)


def release_in(repository: Path, commit: str) -> Release:
    """Return the release that a commit has."""
    return Release.parse(git.content(repository, commit, CHECKSUM_FILE), git.content(repository, commit, RELEASE_FILE))


def rebuild_handout(repository: Path, folder: Path) -> None:
    """Write the repository's own release into `folder`, for an update that only repairs. Raises `BadUsage`."""
    checksums = _own_checksums(repository)
    release = Release.parse(checksums, None)
    write(folder / CHECKSUM_FILE, checksums)
    for name in release.digests:
        content = original(repository, release, name)
        if content is None and release.is_official(name):
            raise _no_copy(name)
        if content is None:
            content = content_of(repository / name)
        if content is not None:
            write(folder / name, content)


def _own_checksums(repository: Path) -> bytes:
    """Return the repository's list of files. If a merge has mixed two lists, return that of the newest release."""
    checksums = content_of(repository / CHECKSUM_FILE) or b""
    if is_intact(checksums):
        return checksums
    commits = git.commits(repository, CHECKSUM_FILE)
    for commit in sorted(commits, key=lambda commit: -release_in(repository, commit).number):
        checksums = git.content(repository, commit, CHECKSUM_FILE) or b""
        if is_intact(checksums):
            return checksums
    raise _no_copy(CHECKSUM_FILE)


def _no_copy(name: str) -> BadUsage:
    return BadUsage(
        f"this repository has no intact copy of {name}, so nothing was changed. "
        "Run the command again, followed by the address of your course's handout"
    )


def write(file: Path, content: bytes) -> None:
    """Write a file, and create its folder if necessary. An existing file keeps its permissions."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
