"""`lab test --coverage`: measure with coverage.py which lines of a solution the simulated tests reach."""

import re
from collections.abc import Sequence
from functools import cache
from io import StringIO
from pathlib import Path

from coverage import Coverage
from coverage.exceptions import CoverageException

from labs.support.files import glob_files
from labs.support.paths import display_path


def _coverage(run: Path, suffix: bool | None = None, include: list[str] | None = None) -> Coverage:
    return Coverage(run / ".coverage", data_suffix=suffix, include=include, config_file=False)


@cache
def measuring(run: str, *folders: str) -> Coverage:
    """Start to measure the code in these folders, unless this process does so already. `run` is the run's folder."""
    # coverage.py takes glob patterns, and cannot escape a special character, such as the brackets in "CS [2026]". So
    # each of these becomes "?", which matches any character.
    patterns = [re.sub(r"[][*$\\]", "?", str(Path(folder).resolve())) + "/*" for folder in folders]
    coverage = _coverage(Path(run), suffix=True, include=patterns)
    coverage.start()
    return coverage


def report(run: Path, packages: Sequence[Path]) -> str:
    """Combine the data of all workers, and write a page. Return a table of the lines that were not reached."""
    coverage, table = _coverage(run), StringIO()
    files = [str(file.resolve()) for package in packages for file in glob_files(package, ["**/*.py"]).values()]
    try:
        coverage.combine()
        coverage.save()
        coverage.report(files, show_missing=True, skip_covered=True, file=table)
        coverage.html_report(files, directory=str(run / "coverage"))
    except (CoverageException, OSError) as error:
        return f"There is no coverage: {error}"
    return (
        f"Lines that no simulated test reached:\n{table.getvalue()}coverage {display_path(run / 'coverage/index.html')}"
    )
