"""Where the course and the hidden tests of an output folder are, also after staff have moved or copied it."""

import os
from pathlib import Path

import msgspec


class GradingPaths(msgspec.Struct, frozen=True, tag="places", tag_field="event"):
    """The absolute paths of an output folder, of its course file, and of its folder of hidden tests.

    "" means that there is no such path, or that an earlier release did not record it.
    """

    out: str = ""
    course: str = ""
    hidden: str = ""

    def seen_from(self, out: Path) -> GradingPaths:
        """Return the places for the output folder at `out`.

        If a path has moved along with the folder, its new place is preferred to the recorded one.
        """
        here = str(out.resolve())

        def moved(path: str) -> str:
            if not path or not self.out:
                return path
            new_place = os.path.normpath(os.path.join(here, os.path.relpath(path, self.out)))
            return os.path.realpath(new_place) if os.path.exists(new_place) else path

        return GradingPaths(here, moved(self.course), moved(self.hidden))
