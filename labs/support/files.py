"""List, copy and delete files."""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Container, Iterable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from labs.support.exit_status import BadUsage

EXCLUDED_PATHS: Final = re.compile(
    r"(^|/)(\.git|\.hg|\.venv|venv|__pycache__|\.mypy_cache|\.idea|__MACOSX|\.DS_Store|\._[^/]*"
    r"|\.builds|runs/(latest|\d{8}-\d{6}-\w{4}))(/|$)"
)
"""Paths that are not part of a student's work. A new name here would make old hand-ins look changed."""
SYSTEM_FILE: Final = re.compile(
    r"\.DS_Store|\._.*|__MACOSX|\.AppleDouble|\.localized|Icon\r"  # macOS, in any folder
    r"|\.Spotlight-V100|\.Trashes|\.fseventsd|\.TemporaryItems"  # macOS, at the top of a drive
    r"|Thumbs\.db|[Dd]esktop\.ini|.*:Zone\.Identifier"  # Windows, also in the folders of WSL
    r"|\.directory"  # KDE
    r"|\.nfs[0-9a-f]{8,}"  # NFS, for a deleted file that is still open
)
"""The names of the files and folders that file managers and file systems add without being asked."""
IGNORED_SUFFIXES: Final = ("~", "#", ".bak", ".orig", ".pyc")
"""The endings of backups and compiled files. They may still contain a solution that was deleted from the source."""


def is_system_file(name: str | Path) -> bool:
    """Whether this name or relative path is a `SYSTEM_FILE`, or lies inside one."""
    return any(SYSTEM_FILE.fullmatch(part) for part in Path(name).parts)


def is_empty(folder: Path, ignored: Container[str] = ()) -> bool:
    """Whether a folder has nothing but system files and the `ignored` names."""
    return all(entry.name in ignored or is_system_file(entry.name) for entry in folder.iterdir())


def remove_if_empty(folder: Path, ignored: Container[str] = ()) -> None:
    """Delete a folder if it exists, and has nothing but system files and the `ignored` names."""
    with contextlib.suppress(OSError):
        if is_empty(folder, ignored):
            shutil.rmtree(folder)


def allows_symlinks(folder: Path) -> bool:
    """Whether symbolic links can be made in a folder. Raises `OSError` if nothing can be written there."""
    with TemporaryDirectory(prefix=".lab-", dir=folder) as scratch:
        try:
            Path(scratch, "link").symlink_to("target")
        except OSError:
            return False
    return True


def glob_files(folder: Path, patterns: Iterable[str] = ("**/*",)) -> dict[Path, Path]:
    """Return the files in `folder` that match a pattern, except hidden files and `IGNORED_SUFFIXES`.

    Each key is a file's path relative to `folder`, and its value is the file's whole path.
    """
    files: dict[Path, Path] = {}
    for pattern in patterns:
        if not _is_valid(pattern):
            raise BadUsage(
                f"{pattern!r} is not a pattern for files inside {folder}. Write one such as 'pictures/*.svg'"
            )
        files |= {file.relative_to(folder): file for file in sorted(folder.glob(pattern)) if file.is_file()}
    return {
        name: file for name, file in files.items() if not _is_hidden(name) and not file.name.endswith(IGNORED_SUFFIXES)
    }


def _is_valid(pattern: str) -> bool:
    """Whether `Path.glob` accepts this pattern, and the pattern stays inside the folder."""
    parts = Path(pattern).parts
    if not parts or "/" in parts or ".." in parts:
        return False
    return all(part == "**" for part in parts if "**" in part)


def _is_hidden(path: Path) -> bool:
    return is_system_file(path) or any(part.startswith(".") for part in path.parts)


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
    """Return all files in a folder, except system files and those that Python creates when it runs."""
    paths = []
    for parent, folders, names in os.walk(folder):
        folders[:] = [name for name in folders if name != "__pycache__" and not SYSTEM_FILE.fullmatch(name)]
        paths += [Path(parent, name) for name in names if not SYSTEM_FILE.fullmatch(name)]
    return sorted(path for path in paths if path.is_file())


def copy(source: Path, target: Path) -> None:
    """Copy a file, and create its folder if necessary."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
