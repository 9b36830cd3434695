"""The names of files that a solution's source mentions."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from labs.course.lab_files import CODE_SUFFIX
from labs.presubmit import Discrepancy
from labs.support.files import all_files

_QUOTED_PATH: Final = re.compile(r"""(["'`])([\w./{}-]{1,300})\1""")


def _quoted_paths(source: Path) -> Iterator[tuple[int, str]]:
    """Yield each text in quotes that could be a path, with the number of its line."""
    for number, line in enumerate(source.read_text(errors="replace").split("\n"), 1):
        if not line.lstrip().startswith(("# ", "//")):
            yield from ((number, match[2]) for match in _QUOTED_PATH.finditer(line))


def case_mismatches(folder: Path) -> Iterator[Discrepancy]:
    """Find the files that are named in another letter case than they have. That works only on macOS and Windows."""
    files = all_files(folder)
    names = {part for file in files for part in file.relative_to(folder).parts}
    by_lower_case = {name.lower(): name for name in names}
    for source in files:
        if not CODE_SUFFIX.fullmatch(source.suffix):
            continue
        for line, path in _quoted_paths(source):
            parts = path.split("/")
            if "." not in path or parts[-1].lower() not in by_lower_case:  # "Paxos" is a word, and not a folder
                continue
            for part in parts:
                if part not in names and part.lower() in by_lower_case:
                    text = f"write {by_lower_case[part.lower()]} instead of {part}: in grading, letter case matters."
                    yield Discrepancy(f"{source.relative_to(folder)}:{line}", text)
