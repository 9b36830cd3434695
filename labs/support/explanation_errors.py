"""Keep a bug in the explanation of a failure from hiding the failure itself.

The search for a simpler run, the story, the state table and the diagram only add to a result that is already known. If
one of them raises an exception, the user gets the plain message, and a note that leads to the traceback.
"""

import os
import sys
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from labs.support.disk_space import DISK_FULL_ERRNOS

NOTE: Final = "Explaining this failure hit a bug in the harness, not in your code."
TRACEBACK_FILE: Final = "explanation-error.txt"
STRICT_VARIABLE: Final = "LAB_STRICT"
"""If this environment variable is 1, as in our own tests, the exceptions are not caught."""


@contextmanager
def caught(keep: Callable[[str], object]) -> Iterator[None]:
    """If the block raises an exception, pass its traceback to `keep`, and continue below the block."""
    try:
        yield
    except Exception as error:
        if isinstance(error, OSError) and error.errno in DISK_FULL_ERRNOS:
            return  # this is no bug, and the command reports it when it saves its results
        if os.environ.get(STRICT_VARIABLE) == "1":
            raise
        keep(traceback.format_exc())


def saved_in(folder: Path) -> AbstractContextManager[None]:
    """Like `caught`, but add the traceback to `TRACEBACK_FILE` in this folder."""
    return caught(partial(_append, folder / TRACEBACK_FILE))


def _append(file: Path, text: str) -> None:
    try:
        with file.open("a", errors="backslashreplace") as stream:
            stream.write(text)
    except OSError:
        sys.stderr.write(text)
