"""Ask git about a handout. Names are relative to the handout's folder, which may lie deep in a repository."""

import os
import subprocess
from collections.abc import Collection
from pathlib import Path
from typing import Final

from labs.support.exit_status import BadUsage

_GIT: Final = ("git", "--literal-pathspecs", "-c", "core.fsmonitor=")
"""The folder may be a submission, whose settings could otherwise make git start a program."""
_BOTH_SIDES: Final = ("--full-history", "--date-order", "--ignore-missing", "HEAD", "MERGE_HEAD", "REBASE_HEAD")
"""Selects the history of the current branch, and that of an unfinished merge or rebase."""


def output(folder: Path, *arguments: str) -> bytes | None:
    """Return the output of a git command. Return None if it fails, for example because this is no repository."""
    try:
        return subprocess.check_output([*_GIT, *arguments], cwd=folder, stderr=subprocess.PIPE)
    except (OSError, subprocess.CalledProcessError):
        return None


def names(folder: Path, command: str, *arguments: str) -> set[str]:
    """Return the files that a git command lists."""
    listed = output(folder, command, "-z", *arguments) or b""
    return {os.fsdecode(name) for name in listed.split(b"\0") if name}


def tracked(folder: Path) -> set[str]:
    """Return the files that have been added to git."""
    return names(folder, "ls-files")


def unmerged(folder: Path) -> set[str]:
    """Return the files whose conflicts are not marked as resolved."""
    return {entry.partition("\t")[2] for entry in names(folder, "ls-files", "--unmerged")}


def content(folder: Path, revision: str, name: str) -> bytes | None:
    """Return a file as it is in a commit, or in a stage of the index such as ":2". Return None if it is not there."""
    return output(folder, "cat-file", "blob", f"{revision}:./{name}")


def commits(folder: Path, name: str) -> list[str]:
    """Return the commits that have changed a file, beginning with the latest."""
    return (output(folder, "rev-list", *_BOTH_SIDES, "--", name) or b"").decode().split()


def added_lines(folder: Path, name: str) -> bytes:
    """Return all lines that a file has ever had."""
    options = ("--format=", "--unified=0", "--root", "-m", "--text", "--no-color", "--no-ext-diff")
    patches = output(folder, "log", *options, *_BOTH_SIDES, "--", name) or b""
    return b"\n".join(line[1:] for line in patches.splitlines() if line.startswith(b"+"))


def stage(folder: Path, files: Collection[str]) -> None:
    """Put these files, or their deletion, into the index. This marks them as resolved. Raises `BadUsage`."""
    if files and output(folder, "update-index", "--add", "--remove", "--", *files) is None:
        raise BadUsage("the files are repaired, but git cannot record this. Run git add -A to see why")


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
