"""Files that may have been compressed with gzip. Their name then has the further suffix `.gz`."""

import errno
import gzip
import os
import shutil
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import BufferedIOBase
from pathlib import Path
from typing import Final

SUFFIX: Final = ".gz"


def compress(file: Path) -> None:
    """Replace a file by its compressed form. If that is interrupted, the file stays."""
    target = file.with_name(file.name + SUFFIX)
    draft = file.with_name(f".{target.name}")
    try:
        with file.open("rb") as plain, gzip.open(draft, "wb", compresslevel=3) as packed:
            shutil.copyfileobj(plain, packed)
        draft.replace(target)
    finally:
        draft.unlink(missing_ok=True)
    file.unlink()


def current(file: Path) -> Path:
    """Return the path of a file's compressed form if only that exists, and else the path itself."""
    packed = Path(f"{file}{SUFFIX}")
    return packed if not os.path.exists(file) and os.path.isfile(packed) else file


def find(folder: Path, name: str) -> list[Path]:
    """Return the files with this name in a folder and below it, compressed or not, sorted by their paths."""
    return sorted(file for file in folder.rglob(f"{name}*") if file.name.removesuffix(SUFFIX) == name)


@contextmanager
def reading(file: Path) -> Iterator[BufferedIOBase]:
    """Open a file, or else its compressed form, for reading its content. Raises `OSError`."""
    file = current(file)
    try:
        with gzip.open(file) if file.suffix == SUFFIX else file.open("rb") as stream:
            yield stream
    except gzip.BadGzipFile, EOFError, zlib.error:
        raise OSError(errno.EINVAL, "it is damaged, or was not compressed with gzip", str(file)) from None


def read(file: Path) -> bytes:
    """Return the content of a file. Raises `OSError`."""
    with reading(file) as stream:
        return stream.read()


def size(file: Path) -> int:
    """Return the size of a file's content in bytes, or its own size if it is damaged. Raises `OSError`."""
    if file.suffix == SUFFIX:
        with suppress(OSError), reading(file) as stream:
            return stream.seek(0, os.SEEK_END)
    return file.stat().st_size
