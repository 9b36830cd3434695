"""Note which lines of the user's files each process runs."""

import os
import sys
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import cache
from types import FrameType
from typing import Any

from labs.simulation.go_process import GoProcess
from labs.simulation.network import SimProcess

Place = tuple[str, int]
"""The name of one of the user's files, and the number of a line."""
_Tracer = Callable[[FrameType, str, Any], Any]


class ExecutedLines:
    """Traces servers in Python with `sys.settrace`. A server in Go notes its lines itself."""

    def __init__(self, names: Mapping[str, str]) -> None:
        """`names` has the name of each of the user's files, by its real path. All other files are ignored."""
        self._name_of = cache(lambda file: names.get(os.path.realpath(file)))
        self._tracers: dict[str, _Tracer | None] = {}
        self._lines: defaultdict[str, dict[Place, None]] = defaultdict(dict)
        """The lines of each process since `take`, as a set that keeps their order."""
        self._current: dict[Place, None] = {}

    def follow(self, process: SimProcess | None) -> None:
        """Count the lines that run from now on for this process. With None, count none."""
        if process is None or isinstance(process, GoProcess):
            sys.settrace(None)
        else:
            self._current = self._lines[process.name]
            sys.settrace(self._on_call)

    def take(self, process: SimProcess) -> list[Place]:
        """Return the lines that a process has run since the last time, in the order in which they first ran."""
        if isinstance(process, GoProcess):
            named = ((self._name_of(file), line) for file, line in process.lines_run())
            return [(name, line) for name, line in named if name]
        return list(self._lines.pop(process.name, ()))

    def _on_call(self, frame: FrameType, event: str, argument: object) -> _Tracer | None:
        file = frame.f_code.co_filename
        if file not in self._tracers:
            name = self._name_of(file)
            self._tracers[file] = self._tracer_of(name) if name else None
        tracer = self._tracers[file]
        # This also marks the line with `def`, or the `await` at which a coroutine goes on.
        return tracer(frame, event, argument) if tracer else None

    def _tracer_of(self, name: str) -> _Tracer:
        def trace(frame: FrameType, _event: str, _argument: object) -> _Tracer:
            self._current[name, frame.f_lineno] = None
            return trace

        return trace
