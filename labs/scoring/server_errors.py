"""Classify the error that a server has printed, and that a failure's message quotes.

A process that dies leaves only text behind. It is read here, so that other code can decide by the `Finding`.
"""

import re
from typing import Final

from msgspec.structs import replace

from common.mistakes import NO_PROMPT
from labs.go import race_reports
from labs.traces.findings import Finding, UnwrittenCode

_STUB: Final = re.compile(r": (?P<what>[\w. ]{1,80}) is still to be written: (?P<file>[\w/]+\.\w+)")
"""The error with which an unwritten part of our skeletons fails, in Python and in Go. Students have copies of it."""
_OTHER_STUB: Final = re.compile(
    r'File "(?P<file>[^"\n]+)", line \d+, in (?P<what>\w+)\n +raise NotImplementedError.*\nNotImplementedError'
)


def with_server_error(finding: Finding, message: str) -> Finding:
    """Return the finding with its `server_error`. A finding that has one is returned as it is."""
    if finding.server_error is not None:
        return finding
    if code := find_unimplemented(message):
        return replace(finding, server_error="unwritten", unwritten=code)
    if NO_PROMPT in message or "bdb.BdbQuit" in message:
        return replace(finding, server_error="breakpoint")
    is_race = race_reports.SUMMARY_MARK in message or race_reports.REPORT_START in message
    return replace(finding, server_error="data race" if is_race else "")


def find_unimplemented(message: str) -> UnwrittenCode | None:
    """Return the unwritten code that a test has reached. Saved results need this, because they have no `Finding`."""
    stub = _STUB.search(message) or _OTHER_STUB.search(message)
    return UnwrittenCode(stub["what"], stub["file"]) if stub else None
