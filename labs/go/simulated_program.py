"""A Go program that was built for the simulation, and how it is started."""

from typing import Any, Final, NamedTuple

import msgspec

START_TIME_NS: Final = 1_800_000_000 * 10**9
"""The clock of a program when a run begins, in nanoseconds since 1970."""
MAX_LINES: Final = 1 << 18
"""A program can note this many different lines, as in `kit/lines`."""


class NumberedFile(NamedTuple):
    """A file whose lines a program notes when they run."""

    path: str
    """The absolute path of the user's own file."""
    offset: int
    """The program's number for line n is `offset + n`."""


class GoProgram(msgspec.Struct):
    """The built program that contains the servers of one lab."""

    folder: str
    """The folder in which the program was built. This folder also has the source."""
    version: str
    """The version of Go, such as "go1.22.9 linux/amd64". A seed repeats a run only with the same version."""
    parameters: dict[str, Any] = {}
    """The values of `cluster.parameters` that follow from the skeleton with which the solution was written."""
    is_inspectable: bool = True
    """Whether the program notes its lines, and can describe its variables."""
    numbered_files: list[NumberedFile] = []
    """In the order of their offsets."""
    shares_lines: bool = False
    """Whether the processes note their lines where the harness can read them. That does not change the run."""


def environment(seed: int, now: int = START_TIME_NS, lives: int = 0) -> dict[str, str]:
    """Return the whole environment of a simulated process. `lives` is how often this server was started before.

    The user's variables are left out. They would change the process's heap, so a seed would not repeat a run.
    """
    return {
        "LAB_SEED": str(seed),
        "LAB_NOW": str(now),
        "LAB_LIVES": str(lives),
        "GOMAXPROCS": "1",
        "GODEBUG": "asyncpreemptoff=1,cpu.all=off",  # the CPU's AES would change the order of maps
        "TZ": "UTC",
    }
