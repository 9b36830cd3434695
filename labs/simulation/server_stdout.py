"""Standard output and error of simulated servers. They accept the same text and bytes as those of a real process."""

from collections.abc import Callable
from io import BufferedIOBase, TextIOBase
from typing import Any

from common.wire import encodable


class Output(TextIOBase):
    """A stream that passes all its text to `write`. `descriptor` returns the file descriptor of the real stream."""

    encoding = "utf-8"
    errors = "backslashreplace"
    line_buffering = True
    mode = "w"
    name = "<stdout>"

    def __init__(self, write: Callable[[str], object], descriptor: Callable[[], int]) -> None:
        self._write = write
        self._descriptor = descriptor
        self.buffer = _Bytes(self)

    def fileno(self) -> int:
        return self._descriptor()

    def reconfigure(self, **_settings: object) -> None:
        """Do nothing: a log has no buffer and no encoding."""

    def detach(self) -> Any:
        return self.buffer

    def close(self) -> None:
        """Do nothing: all servers share this stream."""

    def writable(self) -> bool:
        return True

    def write(self, text: object) -> int:
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        self._write(encodable(text))
        return len(text)


class _Bytes(BufferedIOBase):
    """The `buffer` of an `Output`. Invalid bytes are replaced, as they are when the log of a real process is read."""

    def __init__(self, text: Output) -> None:
        self._text = text

    def fileno(self) -> int:
        return self._text.fileno()

    def close(self) -> None:
        """Do nothing: all servers share this stream."""

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        written = bytes(memoryview(data))
        self._text.write(written.decode(errors="replace"))
        return len(written)
