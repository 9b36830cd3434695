"""Notice that a disk is full, so that no solution is blamed for it."""

import errno
import shutil
import tempfile
from pathlib import Path
from typing import Final

DISK_FULL_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT)
MIN_FREE_BYTES: Final = 1024**2
"""A disk with fewer free bytes counts as full. A write can fail before the last byte is used."""


def is_full(folder: Path) -> bool:
    """Whether the disk of this folder is full, or the user's quota is used up."""
    try:
        with tempfile.TemporaryFile(dir=folder) as probe:  # the free space does not show a quota
            probe.write(b"x" * 4096)
        usage = shutil.disk_usage(folder)
    except OSError as error:
        return error.errno in DISK_FULL_ERRNOS
    return usage.free < MIN_FREE_BYTES < usage.total  # some network file systems report a size of 0
