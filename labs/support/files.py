"""List, copy and delete files."""

import contextlib
import re
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.support.usage import BadUsage

LEFT_OUT: Final = re.compile(
    r"(^|/)(\.git|\.hg|\.venv|venv|__pycache__|\.mypy_cache|\.idea|__MACOSX|\.DS_Store|\._[^/]*"
    r"|\.builds|runs/(latest|\d{8}-\d{6}-\w{4}))(/|$)"
)
"""Paths that are not part of a student's work."""
LEFTOVERS: Final = ("~", "#", ".bak", ".orig", ".pyc")
"""The endings of backups and compiled files. They may still contain a solution that was deleted from the source."""


def matching(folder: Path, patterns: Iterable[str] = ("**/*",)) -> dict[Path, Path]:
    """Return the files in `folder` that match a pattern, except hidden files and `LEFTOVERS`.

    Each key is a file's path relative to `folder`, and its value is the file's whole path.
    """
    files: dict[Path, Path] = {}
    for pattern in patterns:
        if not _is_valid(pattern):
            raise BadUsage(f"{pattern!r} is no pattern for files inside {folder}. Write one such as 'pictures/*.svg'")
        files |= {file.relative_to(folder): file for file in sorted(folder.glob(pattern)) if file.is_file()}
    return {name: file for name, file in files.items() if not _is_hidden(name) and not file.name.endswith(LEFTOVERS)}


def _is_valid(pattern: str) -> bool:
    """Whether `Path.glob` accepts this pattern, and the pattern stays inside the folder."""
    parts = Path(pattern).parts
    if not parts or "/" in parts or ".." in parts:
        return False
    return all(part == "**" for part in parts if "**" in part)


def _is_hidden(path: Path) -> bool:
    return any(part.startswith(".") for part in path.parts)


def copy_all(files: dict[Path, Path], folder: Path) -> None:
    """Copy files into `folder`. Each key of `files` is a path within `folder`, and its value is the file to copy."""
    for name, source in files.items():
        copy(source, folder / name)


def remove_tree(folder: Path) -> None:
    """Delete a folder with all its contents, however deeply they are nested, and even if we may not read them."""
    if folder.is_symlink():  # `chmod` would follow it
        folder.unlink()
    with contextlib.suppress(RecursionError):
        shutil.rmtree(folder, ignore_errors=True)
    if folder.exists():
        for command in (["chmod", "-R", "u+rwX"], ["rm", "-rf"]):
            subprocess.run([*command, "--", str(folder)], stderr=subprocess.DEVNULL, check=False)


def all_files(folder: Path) -> list[Path]:
    """Return all files in a folder, except those that Python creates when it runs."""
    files = (file for file in folder.rglob("*") if file.is_file() and "__pycache__" not in file.parts)
    return sorted(files)


def copy(source: Path, target: Path) -> None:
    """Copy a file, and create its folder if necessary."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
