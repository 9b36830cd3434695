"""Spend less time on freeing memory: pause Python's garbage collector, and reuse large buffers."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Final

LARGE_BLOCK_BYTES: Final = 31 * 2**20
"""The size of the block for `reuse_large_buffers`. glibc adapts only to blocks of up to 32 MiB."""


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Within this `with` block, do not collect reference cycles."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


@contextmanager
def gc_freeze_after() -> Iterator[None]:
    """Let the garbage collector skip all objects that exist at the end of this `with` block. Use it for imports."""
    with gc_disabled():
        yield
        gc.freeze()


@cache  # a second block would come from the heap, where it has to be filled with zeros
def reuse_large_buffers() -> None:
    """Make the C library keep the memory of long messages for the next ones. This halves the time to relay them.

    At first, glibc returns each large buffer to the system, and then pays a page fault for every 4 KiB of the next one.
    Once it has freed a block of some size, it keeps up to twice as much. See M_MMAP_THRESHOLD in mallopt(3).
    """
    bytes(LARGE_BLOCK_BYTES)  # allocates a block and frees it at once; it is never touched, so it uses no memory
