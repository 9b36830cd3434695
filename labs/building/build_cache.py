"""The folders of builds. Old ones are deleted, but never one that a running command may still need."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from labs.support.disk_space import Usage, usage_of
from labs.support.file_locks import is_in_use, lock, lock_file, open_lock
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
        marker = open_lock(place / _IN_USE_FILE)
        if not lock(marker, fcntl.LOCK_SH):
            (place / _IN_USE_FILE).touch()  # `is_in_use` then goes by its time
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
        prune(place.parent)


@contextmanager
def exclusive_lock(file: Path) -> Iterator[None]:
    """Wait until no other process has locked this file, and lock it."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with lock_file(file) as descriptor:
        lock(descriptor, fcntl.LOCK_EX)
        yield


def prune(builds: Path, limit: Usage | None = None) -> None:
    """Delete the builds in this folder, except those in use and the `MAX_CACHED_BUILDS` most recently used.

    With a `limit`, also delete the older builds that do not fit into it.
    """
    if not builds.is_dir():
        return
    with suppress(OSError), exclusive_lock(builds / _CACHE_LOCK_FILE):
        newest_first = sorted(builds.glob(f"*/{_LAST_USED_FILE}"), key=lambda file: -file.stat().st_mtime_ns)
        total = Usage()
        for number, timestamp_file in enumerate(newest_first):
            place = timestamp_file.parent
            if limit:
                total += usage_of(place)
            if number >= MAX_CACHED_BUILDS or (limit and not total.fits(limit)):
                _delete_if_unused(place)


def _delete_if_unused(place: Path) -> None:
    """Delete a build. No process can claim it meanwhile, because the caller has locked `_CACHE_LOCK_FILE`."""
    marker = place / _IN_USE_FILE
    if not marker.exists() or not is_in_use(marker):
        remove_tree(place)
