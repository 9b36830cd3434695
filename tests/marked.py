"""Find all processes that a command has started. They all inherit a mark in their environment."""

from typing import Final

import psutil

MARK: Final = "LAB_TEST_MARK"
"""The environment variable that contains the mark."""


def marked(mark: str) -> list[psutil.Process]:
    """Return all living processes with this mark."""
    found = []
    for process in psutil.process_iter():
        try:
            if process.environ().get(MARK) == mark and process.status() != psutil.STATUS_ZOMBIE:
                found.append(process)
        except psutil.Error, OSError:
            continue
    return found


def is_alive(process: psutil.Process) -> bool:
    """Return whether the process is running. It can end at any time, even during this check."""
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False
