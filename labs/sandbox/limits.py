"""The limits of a submission: memory, disk, output, time and the number of processes."""

import re
from typing import Final, Self

import msgspec

from labs.processes.logs import MAX_OUTPUT_BYTES
from labs.support.exit_status import BadUsage

WATCHDOG_TIMEOUT: Final = 1.5
"""In the sandbox, servers are paused after this many seconds without a check of their resources."""
NO_CORE_DUMP: Final = 1
"""With this limit for the size of core files, Linux writes no core file when a process crashes.

With the limit 0, Linux would still start a crash reporter, such as Ubuntu's apport. That program would keep the machine
busy outside of the sandbox.
"""
UNITS: Final = {"": 1, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30, "TiB": 2**40}
_SIZE: Final = re.compile(r"(\d+(?:\.\d+)?) ?([KMGT]iB)?")


def parse_size(text: str) -> int:
    """Parse a number, or a size with a unit: 500, 64MiB, 1.5GiB. Raises `BadUsage`."""
    if match := _SIZE.fullmatch(text.strip()):
        number, unit = match.groups(default="")
        size = float(number) * UNITS[unit]
        if size >= 1 and size.is_integer():
            return int(size)
    raise BadUsage(f"{text!r} is not a size. Write a whole number, or a size such as 512MiB or 2GiB.")


def format_size(size: int) -> str:
    """Format a number of bytes: 1.5 GiB, 700 MiB, 12 KiB."""
    for unit in reversed(UNITS):
        if unit and size >= UNITS[unit]:
            return f"{size / UNITS[unit]:.3g} {unit}"
    return f"{size} bytes"


class Limits(msgspec.Struct, frozen=True):
    """The limits for all servers of one test together, and the time limit for a whole submission.

    The defaults are several times what the reference solution needs.
    """

    seconds: int = 3600
    """Seconds for all tests of a submission. This limit is enforced by the program that runs `lab test`."""
    memory: int = 2 * 2**30
    """Bytes of memory."""
    processes: int = 512
    """Processes and threads."""
    files: int = 1024
    """Open files and connections of one process."""
    disk: int = 256 * 2**20
    """Bytes in files."""
    output: int = MAX_OUTPUT_BYTES
    """Bytes that one server may write to its log. Only 4 MiB of it are kept (labs/processes/logs.py)."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse limits such as `memory=2GiB,processes=100`. Limits that are not given keep their defaults.

        Raises `BadUsage`.
        """
        given: dict[str, int] = {}
        for item in text.split(","):
            item = item.strip()
            if not item:
                continue
            name, equals, size = (part.strip() for part in item.partition("="))
            if not equals or name not in cls.__struct_fields__:
                raise BadUsage(
                    f"{item!r} is not a limit. Write limits as in memory=2GiB,processes=100. "
                    f"The limits are {', '.join(cls.__struct_fields__)}."
                )
            given[name] = parse_size(size)
        return cls(**given)

    def __str__(self) -> str:
        return ",".join(f"{name}={getattr(self, name)}" for name in self.__struct_fields__)
