"""The result of reading a history, and the limits that all formats share."""

from dataclasses import dataclass, field
from typing import Any, Final

from labs.traces.history import Operation

MAX_FILE_BYTES: Final = 1024**3
"""The maximum size of a file, in bytes."""
MAX_SLOW_FORMAT_BYTES: Final = 64 * 1024**2
"""The maximum size in bytes of a file that is not in JSON lines. The other formats are much slower to read."""
MAX_DEPTH: Final = 100
"""The maximum nesting depth of brackets."""
TOO_DEEP_MESSAGE: Final = f"is nested too deeply (the limit is {MAX_DEPTH})"


class BadLine(ValueError):
    """A history cannot be understood. The message contains the line number and the reason."""


@dataclass(slots=True)
class RecordedHistory:
    """The operations of a file. Those that certainly had no effect are left out."""

    operations: list[Operation] = field(default_factory=list)
    lines: list[int] = field(default_factory=list)
    """The line on which each operation begins."""
    sources: list[dict[str, Any]] = field(default_factory=list)
    """Each operation as an object of our JSON format. Empty if there is a `text` instead."""
    text: bytes = b""
    """The content of the file, if each line is exactly one operation in our JSON format. Otherwise empty."""
    failed: int = 0
    """The number of operations that were left out."""
    ignored: set[str] = field(default_factory=set)
    """The names of the fields that were not used."""
    is_edn: bool = False
    """Whether the file spells its values as EDN, and not as JSON."""
    has_micro_operations: bool = False
    """Whether the file has transactions in Elle's format, even if they all failed."""
    undone: dict[tuple[str, str], int] = field(default_factory=dict)
    """For each key and value that a transaction wrote but did not commit, the line of that transaction."""

    def add(self, operation: Operation | None, line: int, source: dict[str, Any]) -> None:
        """Add an operation. None stands for one that failed."""
        if operation is None:
            self.failed += 1
        else:
            self.operations.append(operation)
            self.lines.append(line)
            self.sources.append(source)
