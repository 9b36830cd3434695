"""The folders of builds. Old ones are deleted, but never one that a running command may still need."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from labs.support.files import remove_tree

KEPT: Final = 10
"""How many builds a folder keeps, besides those that are in use."""
_MARKER: Final = "in-use"
"""Each process that uses a build has a shared lock on this file."""

_locked: dict[Path, int] = {}
"""The open marker of each build that this process uses. The system unlocks them when it ends, even if it is killed."""


@contextmanager
def claimed(place: Path) -> Iterator[None]:
    """Make the folder of a build. Unless the `with` block raises an exception, keep it until this process ends."""
    with exclusive(place.parent / "gate"):
        place.mkdir(exist_ok=True)
        marker = os.open(place / _MARKER, os.O_RDWR | os.O_CREAT, 0o666)
        fcntl.flock(marker, fcntl.LOCK_SH)
        (place / "lock").touch()  # `_prune` reads the time of the last use from this file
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
def exclusive(lock: Path) -> Iterator[None]:
    """Wait until no other process has locked this file, and lock it."""
    lock.parent.mkdir(parents=True, exist_ok=True)
    with lock.open("ab") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def _prune(builds: Path) -> None:
    """Delete all but the builds that were used last. The lock `gate` keeps others from claiming one meanwhile."""
    with exclusive(builds / "gate"):
        newest_first = sorted(builds.glob("*/lock"), key=lambda file: -file.stat().st_mtime_ns)
        for lock in newest_first[KEPT:]:
            with suppress(BlockingIOError), (lock.parent / _MARKER).open("wb") as marker:
                fcntl.flock(marker, fcntl.LOCK_EX | fcntl.LOCK_NB)
                remove_tree(lock.parent)
