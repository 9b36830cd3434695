"""Read the time of the last commit that has changed a lab, in a submission that is, or contains, a git clone.

A repository is not trusted: its settings can make git run programs, or read other folders. So git sees only a copy of
its references and objects.
"""

import hashlib
import io
import os
import re
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from labs.archives import unpacking
from labs.archives.limited_process import SubmissionRefused
from labs.archives.whole_handout import WORK_FOLDER
from labs.course.submission import CONFIG_FILE
from labs.support.files import EXCLUDED_PATHS
from labs.support.text import printable_line, truncate_middle
from labs.update import git

_NEEDED_GIT_FILES: Final = re.compile(
    r"(?P<repository>(.*/)?\.git)/(?P<file>HEAD|shallow|packed-refs|refs/heads/.+|objects/(pack|[0-9a-f]{2})/[\w.-]+)"
)
"""Matches the files that git needs to find the last commit."""
_SKIPPED_PATHS: Final = re.compile(
    r"(^|/)(\.venv|venv|__pycache__|__MACOSX|\.builds|\.git/(hooks|logs|lfs|modules))(/|$)"
)


def last_commit_time(
    source: Path,
    only: tuple[str, ...],
    trusted: Path | None,
    find_files: Callable[[], tuple[Collection[Path], Collection[Path]]],
) -> str:
    """Return the time of the last commit to the graded labs, in ISO format, or "". Raises `SubmissionRefused`.

    `find_files` returns the sources of these labs and the submission's other files, as paths in `source`. That is slow,
    so it is called only if there are commits. `unpacking.unpack` explains the other arguments. If no commit has changed
    the sources, the last commit of all counts. Of several repositories, the latest time counts.
    """
    with tempfile.TemporaryDirectory(prefix="lab-commit-") as folder, _opened(source, only, trusted) as (opened, inner):
        copies = _RepositoryCopier(Path(folder))
        copies.add(opened, only, unpacking.MAX_ARCHIVE_DEPTH, Path())
        if repositories := {top: copy for top, copy in copies.repositories.items() if _has_commits(copy)}:
            files, others = ([inner / file for file in each] for each in find_files())
            return max(
                _time(copy, _last_change(copy, _below(top, files), _below(top, others)))
                for top, copy in repositories.items()
            )
    if copies.has_pointer:
        raise SubmissionRefused(".git is only a file that names another folder")
    return ""


def checksum(source: Path, only: tuple[str, ...], trusted: Path | None) -> str:
    """Return a hash of all that `unpacking.unpack` and `last_commit_time` read. Raises `SubmissionRefused`."""
    sha256 = hashlib.sha256()
    bytes_left = 2 * unpacking.MAX_UNPACKED_BYTES  # each of the two has this limit
    with _opened(source, only, trusted) as (opened, inner):
        sha256.update(os.fsencode(inner))
        for item in unpacking.entries(opened, only, _SKIPPED_PATHS):
            is_read = not EXCLUDED_PATHS.search(item.name) or _NEEDED_GIT_FILES.fullmatch(item.name)
            data = _read(item, bytes_left + 1) if is_read and item.is_regular_file else b""
            if (bytes_left := bytes_left - len(data)) < 0:
                raise SubmissionRefused("it is too large for a checksum")
            if is_read or item.name.rpartition("/")[2] == ".git":
                sha256.update(ascii((item.name, item.mode, len(data))).encode())
                sha256.update(data)
    return sha256.hexdigest()


def _read(item: unpacking.FileEntry, most: int) -> bytes:
    with item.open() or io.BytesIO() as content:
        return content.read(most)


@contextmanager
def _opened(source: Path, only: tuple[str, ...], trusted: Path | None) -> Iterator[tuple[Path, Path]]:
    """Open the clone around a submission, or else the submission. Also yield the submission's path in it."""
    trusted = trusted or source.parent
    top = (None if only else _clone_around(source, trusted)) or source
    with unpacking.open_safely(top, top if only else trusted) as opened:
        yield opened, Path(os.path.relpath(source, top))


def _clone_around(source: Path, trusted: Path) -> Path | None:
    """Return the git clone that contains a submission, such as `repos/ann` for `repos/ann/mine`, or None.

    Only folders below `trusted` count, so that a repository of the staff is never taken for the student's.
    """
    for folder in Path(os.path.abspath(source)).parents:
        if trusted in folder.parents and os.path.lexists(folder / ".git"):
            return folder
    return None


def _is_archive(item: unpacking.FileEntry) -> bool:
    return item.name.lower().endswith(unpacking.ARCHIVE_SUFFIXES) or unpacking.has_archive_content(item)


class _RepositoryCopier:
    """Copies the references and objects of a submission's git repositories into a scratch folder."""

    def __init__(self, folder: Path) -> None:
        self.repositories: dict[Path, Path] = {}
        """The folder of each copy, by the path of its working tree in the submission."""
        self.has_pointer = False
        """Whether some `.git` is a file that points to a repository elsewhere, as in a submodule or a worktree."""
        self._folder = folder
        self._archive_count = 0
        self._bytes = 0

    def add(self, source: Path, only: tuple[str, ...], depth: int, place: Path) -> None:
        """Copy the repositories in `source`, which is the folder or archive at `place` in the submission.

        If `source` has no code, also search the archives inside it, up to `depth` levels deep.
        """
        inner_archives = []
        has_code = False
        for item in unpacking.entries(source, only, _SKIPPED_PATHS):
            if not item.is_regular_file:
                continue
            has_code = has_code or item.name.endswith((".py", ".go", CONFIG_FILE))
            if item.name.rpartition("/")[2] == ".git":
                self.has_pointer = True
            elif needed := _NEEDED_GIT_FILES.fullmatch(item.name):
                new_folder = self._folder / f"repository-{len(self.repositories)}"
                repository = self.repositories.setdefault((place / needed["repository"]).parent, new_folder)
                self._copy(item, repository / needed["file"])
            elif depth and not has_code and _is_archive(item):
                inner_archives.append(item.name)
        if inner_archives and not has_code:
            for item in unpacking.file_entries(source, only):
                if item.name in inner_archives:
                    self._archive_count += 1
                    archive = self._folder / f"archive-{self._archive_count}"
                    self._copy(item, archive)
                    self.add(archive, (), depth - 1, place / item.name)

    def _copy(self, item: unpacking.FileEntry, target: Path) -> None:
        data = _read(item, unpacking.MAX_UNPACKED_BYTES - self._bytes + 1)
        self._bytes += len(data)
        if self._bytes > unpacking.MAX_UNPACKED_BYTES:
            raise SubmissionRefused(f"it has more than {unpacking.MAX_UNPACKED_BYTES // 2**20} MiB")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(data)


def _below(top: Path, files: Collection[Path]) -> set[Path]:
    return {file.relative_to(top) for file in files if file.is_relative_to(top)}


def _git(repository: Path, *words: str, stdin: str = "", answers: Collection[int] = ()) -> bytes:
    """Return the output of a command, as `git.run` does. Raises `SubmissionRefused` with git's message."""
    command = ["git", "--bare", "--git-dir=.", *words]
    environment = {"GIT_CONFIG_NOSYSTEM": "1", "PATH": os.pathsep.join(map(os.path.abspath, os.get_exec_path()))}
    try:
        return git.run(command, repository, environment, os.fsencode(stdin), answers)
    except git.GitFailed as error:
        message = " ".join(truncate_middle(error.reason).split())
        raise SubmissionRefused(f"git fails: {printable_line(message)}") from None


def _has_commits(repository: Path) -> bool:
    """Whether anything was committed. If so, HEAD must lead to a commit."""
    for name in ("refs", "objects"):  # git needs these folders even if they are empty
        (repository / name).mkdir(exist_ok=True)
    if _git(repository, "rev-parse", "--verify", "--quiet", "HEAD", answers=[git.NO_SUCH_REVISION]):
        return True
    return b"commit" in _git(repository, "cat-file", "--batch-all-objects", "--batch-check=%(objecttype)").split()


def _last_change(repository: Path, files: set[Path], others: set[Path]) -> str:
    """Return the last commit that has changed one of `files`, or has deleted a file of the same kind beside one.

    Git skips a merge that leaves these files as they were, such as that of a release.
    """
    if not files:
        return "HEAD"
    shared = {Path(), Path(WORK_FOLDER)}  # a file that was deleted here may have belonged to any lab
    paths = {f":(literal){file}" for file in files}
    paths |= {f":(glob){file.parent}/*{file.suffix}" for file in files if file.suffix and file.parent not in shared}
    paths |= {f":(exclude,literal){file}" for file in others}
    commit = _git(repository, "rev-list", "-1", "--stdin", stdin="\n".join(["HEAD", "--", *paths, ""]))
    return commit.decode().strip() or "HEAD"


def _time(repository: Path, commit: str) -> str:
    """Return the later of the author's and the committer's time of a commit."""
    header = _git(repository, "cat-file", "commit", commit).partition(b"\n\n")[0]
    times = re.findall(rb"(?m)^(?:author|committer) .*> (\d{1,10}) [-+]\d+$", header)
    if len(times) != 2:
        raise SubmissionRefused("it has no valid date")
    return datetime.fromtimestamp(max(map(int, times)), UTC).isoformat(" ")
