"""Files with one JSON object per line, to which lines are added over time.

A line only counts if it ends with a newline. If a writer is killed in the middle of a line, readers ignore that line,
and the next writer removes it.
"""

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from common import platforms

_BLOCK_BYTES: Final = 4096
"""The search for the last newline reads this many bytes at a time."""


def append(file: Path, value: object, fsync: bool = False) -> None:
    """Add a line. If `fsync` is true, wait until it is on the disk, so that even a crash of the machine keeps it."""
    with file.open("ab+") as stream:
        _cut_torn_line(stream.fileno())
        stream.write(msgspec.json.encode(value) + b"\n")
        stream.flush()
        if fsync:
            platforms.sync(stream.fileno())


def write(file: Path, values: Iterable[object]) -> None:
    """Replace the file by one with these lines. If the writer is killed, the old file is still complete."""
    draft = file.with_name(f"{file.name}.new")
    draft.write_bytes(msgspec.json.Encoder().encode_lines(list(values)))
    draft.replace(file)


def read[T](file: Path, kind: type[T]) -> list[T]:
    """Return all complete lines, or none if there is no file. Raises `msgspec.MsgspecError` if a line is invalid."""
    try:
        lines = file.read_bytes().split(b"\n")[:-1]
    except FileNotFoundError:
        return []
    decoder = msgspec.json.Decoder(kind)
    return [decoder.decode(line) for line in lines]


def _cut_torn_line(descriptor: int) -> None:
    """Remove an incomplete last line. Only the end of the file is read."""
    size = end = os.fstat(descriptor).st_size
    while end:
        start = max(0, end - _BLOCK_BYTES)
        block = os.pread(descriptor, end - start, start)
        newline = block.rfind(b"\n")
        if newline >= 0:
            complete_size = start + newline + 1
            if complete_size < size:
                os.ftruncate(descriptor, complete_size)
            return
        end = start
    if size:
        os.ftruncate(descriptor, 0)
