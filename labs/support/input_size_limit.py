"""Read tables and settings up to a size limit. Without it, a wrong file could keep a command busy for minutes."""

import io
from contextlib import suppress
from pathlib import Path
from typing import Final

MAX_MIB: Final = 10
MAX_BYTES: Final = MAX_MIB << 20


def read(file: Path) -> bytes:
    """Return the content of a table or settings file. Raises `OSError`, or `ValueError` if it is too large."""
    with file.open("rb") as stream:
        content = stream.read(MAX_BYTES + 1)  # a pipe has no size that we could check first
    check(len(content), "it")
    return content


def read_text(file: Path) -> str:
    """Return the text of a TOML file. Raises `OSError`, or `ValueError` if it is too large or not in UTF-8."""
    with suppress(UnicodeDecodeError):
        text = io.TextIOWrapper(io.BytesIO(read(file)), encoding="utf-8-sig").read()
        if "\0" not in text:  # UTF-16 without a byte order mark can be valid UTF-8
            return text
    raise ValueError('it is not in UTF-8. In your editor, choose "Save as" and the encoding UTF-8')


def check(size: int, subject: str) -> None:
    """Raise `ValueError` if `size` bytes are too many. The message begins with `subject`."""
    if size > MAX_BYTES:
        raise ValueError(
            f"{subject} is larger than {MAX_MIB} MiB, the limit for tables and settings. "
            "Check that it is the right file, and remove what is not needed"
        )
