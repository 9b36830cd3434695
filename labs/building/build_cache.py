"""The folders of builds. Old ones are deleted, but never one that a running command may still need."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from labs.support.files import remove_tree

MAX_CACHED_BUILDS: Final = 10
"""How many builds a folder keeps, besides those that are in use."""
_IN_USE_FILE: Final = "in-use"
"""Each process that uses a build has a shared lock on the file with this name in the build's folder."""
_LAST_USED_FILE: Final = "lock"
"""The time of this file in a build's folder shows when the build was last used. A running build may also lock it."""
_CACHE_LOCK_FILE: Final = "gate"
"""A process locks this file, beside the builds, while it claims a build or deletes old ones."""

_locked: dict[Path, int] = {}
"""The descriptor of the marker of each build that this process uses. The locks end with the process."""


@contextmanager
def claim_folder(place: Path) -> Iterator[None]:
    """Make the folder of a build, and protect it from being deleted until this process ends.

    If the `with` block raises an exception, the protection ends at once.
    """
    with exclusive_lock(place.parent / _CACHE_LOCK_FILE):
        place.mkdir(exist_ok=True)
        marker = os.open(place / _IN_USE_FILE, os.O_RDWR | os.O_CREAT, 0o666)
        fcntl.flock(marker, fcntl.LOCK_SH)
        (place / _LAST_USED_FILE).touch()
    try:
        yield
    except BaseException:
        os.close(marker)
        raise
    else:
        if place in _locked:
            os.close(_locked[place])
        _locked[place] = marker
    finally:
        with suppress(OSError):
            _prune(place.parent)


@contextmanager
def exclusive_lock(lock: Path) -> Iterator[None]:
    """Wait until no other process has locked this file, and lock it."""
    lock.parent.mkdir(parents=True, exist_ok=True)
    with lock.open("ab") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _prune(builds: Path) -> None:
    """Delete the builds in this folder, except those in use and the `MAX_CACHED_BUILDS` most recently used."""
    with exclusive_lock(builds / _CACHE_LOCK_FILE):
        newest_first = sorted(builds.glob(f"*/{_LAST_USED_FILE}"), key=lambda file: -file.stat().st_mtime_ns)
        for timestamp_file in newest_first[MAX_CACHED_BUILDS:]:
            place = timestamp_file.parent
            with suppress(BlockingIOError), (place / _IN_USE_FILE).open("wb") as marker:
                fcntl.flock(marker, fcntl.LOCK_EX | fcntl.LOCK_NB)  # raises `BlockingIOError` if the build is in use
                remove_tree(place)
