"""The cluster of a graded test in the simulation, with servers in Go."""

import asyncio
from typing import Any, Final

from common.snapshot import Snapshot, Task
from labs.cluster import ServerStopped
from labs.cluster.outcome import BusySince
from labs.go.simulated_program import GoProgram
from labs.simulation.go_process import GoProcess
from labs.simulation.network import SimProcess
from labs.simulation.sim_cluster import SimCluster
from labs.traces.message_shapes import loaded_shapes
from labs.traces.variables import Unreadable, Value

BUSY_LOOP_SECONDS: Final = 1.0
"""If a test runs out of time, a loop is reported that has kept a server busy for this many virtual seconds."""


class GoCluster(SimCluster):
    """A `SimCluster` whose servers are written in Go. The network, the faults and the choices are the same."""

    def __init__(self, program: GoProgram, stop_at: BusySince | None, *settings: Any) -> None:
        """`settings` are the arguments of `SimCluster`."""
        super().__init__(*settings)
        self.language = "go"
        self._program = program
        self._stop_at = stop_at
        self._processes: dict[str, GoProcess] = {}

    def _load_roles(self) -> None:
        if self.recorder is not None:
            # A shape gives the trace the field names of a message. Only the tests' messages need shapes, because
            # Go's messages contain their field names.
            self.shapes = loaded_shapes()

    def close(self) -> None:
        """End the real processes."""
        for process in self._processes.values():
            process.stop_child()

    def _check_role(self, role: str, name: str, arguments: dict[str, Any]) -> None:
        if name in self.disks:
            raise ServerStopped(f"{name} cannot start: this server was given a disk, but the Go kit has no disks")

    def _new_process(self, name: str, incarnation: int) -> SimProcess:
        self._processes[name] = GoProcess(self._program, name, incarnation, self.network, self._logs[name])
        if self._stop_at and self._stop_at.server == name:
            self._processes[name].find_loop_from = self._stop_at.time
        return self._processes[name]

    def first_busy(self, now: float, stopped: str) -> BusySince | None:
        if stopped and self._processes[stopped].busy_since is None:
            return None  # it was stopped in the step in which its loop began
        found = []
        for name, process in self._processes.items():
            since = process.busy_since
            if since is not None and process.alive and name not in self._paused:
                found.append(BusySince(since, name))
        first = min(found, default=None)
        return first if first and (stopped or now - first.time >= BUSY_LOOP_SECONDS) else None

    async def _run_role(self, process: SimProcess, role: str, arguments: dict[str, Any]) -> None:
        assert isinstance(process, GoProcess)
        self._loop.call_soon(process.start, role, arguments, context=process.context)
        await asyncio.shield(process.serving)

    async def dismiss(self, name: str) -> None:
        await self.kill(name)
        self.names.remove(name)

    def _relink(self, src: str, dst: str) -> None:
        super()._relink(src, dst)
        if src in self._processes:
            self._processes[src].knows_links = False

    def memory(self, name: str) -> int:
        return self._processes[name].heap()

    def variables(self, name: str) -> Value:
        """Return a copy of a running server's fields. This calls none of its code. Raises `Unreadable`."""
        if name not in self._processes:
            raise Unreadable("it has not started yet")
        return self._processes[name].variables()

    async def snapshot(self, name: str) -> Snapshot:
        """Return only whether the server is running, paused or killed, as for a real process in Go.

        The snapshot must have no tasks, because graded tests assume that a server with tasks is written in Python.
        """
        if not self.running(name):
            return Snapshot("killed")
        return Snapshot("paused" if name in self._paused else "running")

    async def _examine(self, name: str) -> Snapshot:
        return self.snapshot_now(name)

    def _places_of(self, process: SimProcess) -> list[Task]:
        return self._processes[process.name].goroutines()
