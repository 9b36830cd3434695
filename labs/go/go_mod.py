"""Read a submission's `go.mod`, and write that of the copy. The file is untrusted, and need not be valid."""

import re
from typing import Final, NamedTuple

MODULE_NAME: Final = "labs"
"""The name of the copy's module."""
MIN_GO_MINOR: Final = 19
"""The kit needs Go 1.19."""
LOOPVAR_GO_MINOR: Final = 22
"""From Go 1.22 on, each turn of a loop has its own variable."""


class GoModule(NamedTuple):
    """The parts of a `go.mod` that decide what a program means."""

    name: str = ""
    version: str = ""
    """The "1.22.9" of the line "go 1.22.9", or "" without such a line."""
    minor: int = 0
    settings: tuple[str, ...] = ()
    """Those of `godebug`, such as "panicnil=1"."""

    @classmethod
    def parse(cls, text: str) -> GoModule:
        """Read the text of a `go.mod`."""
        text = re.sub("//.*", "", text)
        name = re.search(r'^[ \t]*module[ \t]+"?([^\s"]+)', text, re.MULTILINE)
        version = re.search(r"^[ \t]*go[ \t]+(1\.(\d{1,3})[\w.]{0,9})", text, re.MULTILINE)
        blocks = re.findall(r"^[ \t]*godebug\b[ \t]*(\([^()]*\)|.*)", text, re.MULTILINE)
        settings = tuple(each for each in " ".join(blocks).split() if re.fullmatch(r"\w+=[\w.]+", each))
        return cls(name[1] if name else "", version[1] if version else "", int(version[2]) if version else 0, settings)

    @property
    def language(self) -> int:
        """The N of the language Go 1.N. An older version, or none, becomes 1.19, in which programs mean the same."""
        return max(self.minor, MIN_GO_MINOR)

    def for_copy(self) -> bytes:
        """Return a `go.mod` with this language and these settings, but without a toolchain or other modules."""
        settings = "".join(f"godebug {each}\n" for each in self.settings)
        return f"module {MODULE_NAME}\n\ngo 1.{self.language}\n{settings}".encode()
