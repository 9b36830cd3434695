"""`lab show`: make the report of a run if there is none yet, print where it is, and open it."""

import os
import webbrowser
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from common import platforms
from labs.course import Course
from labs.report import saved_diagrams
from labs.report.collect_results import ReportedRun, gather
from labs.report.page import page_with, sections_of
from labs.scoring.results import ATTEMPTS_FILE, RESULT_FILE
from labs.support import compressed
from labs.support.exit_status import EXIT_PASSED, BadUsage
from labs.support.paths import display_path
from labs.support.run_folders import find_run, locate
from labs.traces import deferred, events, inside_record

REPORT_FILE: Final = "report.html"
"""The report's name in the folder of its run."""


def show(run: str, opens: bool, course: Course | None = None, record: Callable[[Path], None] | None = None) -> int:
    """Make the report if needed, and open it if `opens` is true. Returns the exit status. Raises `BadUsage`.

    `record` makes the records that `lab test` has deferred, in a folder or for one trace.
    """
    named = locate(Path(run))
    is_file = named.is_file() or (named.name == events.FILE and deferred.is_deferred(named.parent))
    run_path = named if is_file else find_run(run)  # a file, such as a trace, or a run's folder
    if record and deferred.folders_in(run_path, with_recorded=True):
        record(run_path)
    report = _report_beside(run_path) if run_path.is_file() else run_path.resolve() / REPORT_FILE
    if report == run_path:
        raise BadUsage(f"{run_path} is already a report. Open it in a browser")
    if not _is_up_to_date(report, run_path):
        report = write(report, gather(run_path), course)
    print(f"report  {display_path(report)}")
    if opens and not open_in_browser(report):
        print("There is no screen here. Open the report in a browser.")
    return EXIT_PASSED


def write(file: Path, run: ReportedRun, course: Course | None = None) -> Path:
    """Write the report, and return its path. If its folder is read-only, use a temporary folder. Raises `BadUsage`."""
    if not os.access(file.parent, os.W_OK):
        file = Path(mkdtemp(prefix="lab-report-")) / file.name
    try:
        sections = list(sections_of(run.reported_tests, course))
        file.write_text(page_with(run, sections))
        if run.result:
            diagrams = {
                each.reported.failure.folder: saved_diagrams.SavedDiagram(each.heading, each.diagram)
                for each in sections
                if each.reported.failure and each.diagram
            }
            saved_diagrams.write(file.parent, diagrams)
    except OSError as error:
        with suppress(OSError):
            file.unlink()  # the next `lab show` would take a part of a report for a finished one
        raise BadUsage(f"cannot write the report: {error}") from None
    return file


def _report_beside(file: Path) -> Path:
    return Path(str(file).removesuffix(compressed.SUFFIX)).with_suffix(".html")


def _is_up_to_date(report: Path, run_path: Path) -> bool:
    """Whether the report exists and is newer than the results and traces that it shows."""
    if not report.is_file():
        return False
    if run_path.is_file():
        sources = [run_path, run_path.with_name(inside_record.FILE)]
    else:
        sources = [run_path / RESULT_FILE, run_path / ATTEMPTS_FILE]
        sources += [*compressed.find(run_path, events.FILE), *run_path.rglob(inside_record.FILE)]
    return all(not each.exists() or each.stat().st_mtime <= report.stat().st_mtime for each in sources)


def open_in_browser(file: Path) -> bool:
    """Open a page in a browser. If there is no screen, return False: a text browser cannot draw the pictures."""
    if platforms.LINUX and not (os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")):
        return False
    try:
        return webbrowser.open(file.absolute().as_uri())
    except webbrowser.Error, OSError:
        return False
