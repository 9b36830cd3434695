"""Where the course and the hidden tests of an output folder are, also after staff have moved or copied it."""

import os
from pathlib import Path

import msgspec


class Places(msgspec.Struct, frozen=True, tag="places", tag_field="event"):
    """Absolute paths. "" means that there is no such thing, or that an earlier release did not record it."""

    out: str = ""
    course: str = ""
    hidden: str = ""

    def seen_from(self, out: Path) -> "Places":
        """Return the places for the output folder where it is now. What was moved along with it is preferred."""
        here = str(out.resolve())

        def moved(path: str) -> str:
            beside = path and self.out and os.path.normpath(os.path.join(here, os.path.relpath(path, self.out)))
            return os.path.realpath(beside) if beside and os.path.exists(beside) else path

        return Places(here, moved(self.course), moved(self.hidden))
