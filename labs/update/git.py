"""Ask git about a handout. Names are relative to the handout's folder, which may lie deep in a repository.

A folder outside of any repository gets empty answers, and needs no git. In a repository, every function raises
`GitFailed` if git fails. An empty answer would mean that nothing is committed, and an update would replace that work.
"""

import io
import os
import re
import subprocess
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from labs.support.exit_status import BadUsage

_GIT: Final = ("git", "--literal-pathspecs", "-c", "core.fsmonitor=")
"""The folder may be a submission, whose settings could otherwise make git start a program."""
_CEILINGS_ENV_VAR: Final = "GIT_CEILING_DIRECTORIES"
"""Git's list of folders that it does not enter when it searches upwards for a repository."""
_NEW_BLOB: Final = re.compile(rb":\d+ 100\d+ \w+ (\w+) [AMT]\0([^\0]*)\0")
"""Matches a regular file that was added or changed, in the output of `git log --raw -z`: its new hash, and its name."""
NO_SUCH_REVISION: Final = 1
"""The exit status with which `rev-parse --verify --quiet` answers that a name stands for nothing."""


class GitFailed(BadUsage):
    """Git has given no answer."""

    def __init__(self, folder: Path, reason: str) -> None:
        super().__init__(f"git fails in {folder}:\n{reason}")
        self.reason = reason
        """Git's own message, which may have several lines."""


def run(
    command: list[str], folder: Path, environment: Mapping[str, str], stdin: bytes = b"", answers: Collection[int] = ()
) -> bytes:
    """Return the output of a whole command line. Raise `GitFailed` unless its exit status is 0 or one of `answers`."""
    try:
        done = subprocess.run(command, cwd=folder, env=environment, input=stdin, capture_output=True, check=False)
    except OSError as error:
        raise GitFailed(folder, f"cannot start git: {error.strerror}") from None
    if done.returncode == 0 or done.returncode in answers:
        return done.stdout
    message = done.stderr.decode(errors="replace").strip()
    raise GitFailed(folder, message or f"git has ended with the status {done.returncode}")


def _top(folder: Path) -> Path | None:
    """Return the nearest folder with a `.git`, as far up as git would search, or None."""
    ceilings = {Path(each).resolve() for each in os.environ.get(_CEILINGS_ENV_VAR, "").split(os.pathsep) if each}
    folder = folder.resolve()
    for each in (folder, *folder.parents):
        if each != folder and (each in ceilings or each.stat().st_dev != folder.stat().st_dev):
            return None
        if _may_hold_commits(each / ".git"):
            return each
    return None


def _may_hold_commits(path: Path) -> bool:
    """Whether a `.git` exists, and is more than an empty folder."""
    is_empty = os.path.isdir(path) and os.access(path, os.R_OK) and not os.listdir(path)
    return os.path.lexists(path) and not is_empty


def output(folder: Path, *arguments: str, answers: Collection[int] = (), stdin: bytes = b"") -> bytes:
    """Return the output of a git command, which is empty outside of a repository. `answers` is as in `run`."""
    if not folder.exists():  # a new handout has no commits, even inside a repository
        return b""
    environment = dict(os.environ)
    if top := _top(folder):
        # Git would skip a damaged `.git`, and answer for a repository further up.
        environment[_CEILINGS_ENV_VAR] = str(top.parent)
    elif "GIT_DIR" not in environment:
        return b""
    return run([*_GIT, *arguments], folder, environment, stdin, answers)


def check(folder: Path) -> None:
    """Raise `GitFailed` unless git can read the index and the last commit. Call this before you change files."""
    output(folder, "--no-optional-locks", "status", "--porcelain", "--", ".")
    _last_commit(folder)


def check_index_is_free(folder: Path) -> None:
    """Raise `GitFailed` if `stage` could not write the index, for example because it is locked."""
    output(folder, "update-index", "--force-write-index")


def names(folder: Path, command: str, *arguments: str) -> set[str]:
    """Return the files that a git command lists."""
    listed = output(folder, command, "-z", *arguments)
    return {os.fsdecode(name) for name in listed.split(b"\0") if name}


def tracked(folder: Path) -> set[str]:
    """Return the files that have been added to git."""
    return names(folder, "ls-files")


def added_or_committed(folder: Path) -> set[str]:
    """Like `tracked`, but if the index is empty, ask the last commit. Git takes a lost index for an empty one."""
    files = tracked(folder)
    return files if files or not _last_commit(folder) else names(folder, "ls-files", "--with-tree=HEAD")


def unmerged(folder: Path) -> set[str]:
    """Return the files whose conflicts are not marked as resolved."""
    return {entry.partition("\t")[2] for entry in names(folder, "ls-files", "--unmerged")}


def content(folder: Path, revision: str, name: str) -> bytes | None:
    """Return a file as it is in a commit, or in a stage of the index such as ":2". Return None if it is not there."""
    if blob := _object(folder, f"{revision}:./{name}"):
        return output(folder, "cat-file", "blob", blob)
    if not revision.startswith(":") and _object(folder, revision):
        output(folder, "ls-tree", revision, "--", name)  # this fails if the file is absent because a tree is lost
    return None


def _object(folder: Path, name: str) -> str:
    """Return the hash that a name stands for, or "" if there is none."""
    return output(folder, "rev-parse", "--verify", "--quiet", name, answers=[NO_SUCH_REVISION]).decode().strip()


def _last_commit(folder: Path) -> str:
    """Return the hash of HEAD, or "" if the branch has no commits yet."""
    head = _object(folder, "HEAD")
    if not head:
        output(folder, "symbolic-ref", "HEAD")  # this fails if the branch is damaged
    return head


def _both_sides(folder: Path) -> list[str]:
    """Return the arguments that select the history of the current branch, and that of an unfinished merge or rebase."""
    # `--ignore-missing` applies to the names behind it. There, it would also hide that the last commit is lost.
    head = ["HEAD"] if _last_commit(folder) else []
    return ["--full-history", "--date-order", *head, "--ignore-missing", "MERGE_HEAD", "REBASE_HEAD"]


def commits(folder: Path, name: str) -> list[str]:
    """Return the commits that have changed a file, beginning with the latest."""
    return output(folder, "rev-list", *_both_sides(folder), "--", name).decode().split()


def added_lines(folder: Path, name: str) -> bytes:
    """Return all lines that a file has ever had."""
    options = ("--format=", "--unified=0", "--root", "-m", "--text", "--no-color", "--no-ext-diff")
    patches = output(folder, "log", *options, *_both_sides(folder), "--", name)
    return b"\n".join(line[1:] for line in patches.splitlines() if line.startswith(b"+"))


def all_versions(folder: Path, is_wanted: Callable[[str], bool]) -> list[tuple[str, bytes]]:
    """Return each content that the wanted files have had in any branch or tag, with the name of the file."""
    head = ["HEAD"] if _last_commit(folder) else []
    options = ("--format=", "--raw", "-z", "--no-abbrev", "--no-renames", "--root", "-m", "--relative")
    changes = output(folder, "log", *options, "--full-history", *head, "--branches", "--tags", "--remotes", "--", ".")
    versions = {(os.fsdecode(name), blob) for blob, name in _NEW_BLOB.findall(changes)}
    wanted = sorted((name, blob) for name, blob in versions if is_wanted(name))
    requests = b"".join(blob + b"\n" for _, blob in wanted)
    answers = io.BytesIO(output(folder, "cat-file", "--batch=%(objectsize)", stdin=requests))
    contents = []
    for name, _ in wanted:
        size = answers.readline().strip()
        if not size.isdigit():
            raise GitFailed(folder, f"a version of {name} is lost: {size.decode()}")
        contents.append((name, answers.read(int(size) + 1)[:-1]))
    return contents


def is_shallow(folder: Path) -> bool:
    """Whether a clone lacks the beginning of its history."""
    return output(folder, "rev-parse", "--is-shallow-repository").strip() == b"true"


def stage(folder: Path, files: Collection[str]) -> None:
    """Put these files, or their deletion, into the index. This marks them as resolved."""
    if files:
        output(folder, "update-index", "--add", "--remove", "--", *files)


def incoming(folder: Path) -> str:
    """Return the commit that git is combining with HEAD: "MERGE_HEAD", "REBASE_HEAD", or "" if there is none."""
    git_folder = folder / os.fsdecode(output(folder, "rev-parse", "--git-dir") or b".git").rstrip("\n")
    if any(git_folder.glob("rebase-*/")):  # the file REBASE_HEAD can outlive its rebase
        return "REBASE_HEAD"
    return "MERGE_HEAD" if (git_folder / "MERGE_HEAD").exists() else ""


def next_command(folder: Path) -> str:
    """Return the command that commits the working tree, and so ends a merge or continues a rebase."""
    endings = {
        "REBASE_HEAD": "rebase --continue",
        "MERGE_HEAD": "commit --no-edit",
        "": 'commit -m "Update the handout"',
    }
    return f"git add -A && git {endings[incoming(folder)]}"
