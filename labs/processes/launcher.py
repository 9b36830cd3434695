"""The interface through which the runner starts servers. `labs.sandbox` has the other implementation."""

import math
from collections.abc import Sequence
from pathlib import Path

from labs.building import ProgressCallback, build_submission, ignore_progress
from labs.course import Course, given_files
from labs.course.submission import SubmissionCommand, reference_labs
from labs.machine.load_monitor import LoadMonitor
from labs.processes.forkserver_client import ForkServerClient, ForkServerPool
from labs.processes.process_cluster import ProcessCluster


class Launcher:
    """Starts servers as plain processes, with all rights of the user."""

    cluster: type[ProcessCluster] = ProcessCluster
    """The class of each test's cluster. A cluster starts its servers through one of `self.fork_servers`."""
    max_kept_bytes = math.inf
    """A `lab test` keeps this many bytes of its tests' logs, traces and histories, and deletes the rest."""
    shares_ports = False
    """Whether other submissions use the same ports. An earlier submission could have occupied all ports."""
    shares_disk = True
    """Whether the folders of the servers are on a disk that other programs can fill."""
    is_trusted = True
    """Whether the servers are the user's own, and so do not try to disturb the harness."""

    def __init__(self, course: Course, run: str, lends: tuple[str, ...] | None = None) -> None:
        """`run` is the run's id. `lends` are the labs whose reference solutions a submission may use, None for all."""

        def make_client(
            package: str, run: str, folders: Sequence[Path], command: SubmissionCommand | None
        ) -> ForkServerClient:
            withheld: set[str] = set()
            if lends is not None:
                lent = {lab.package for lab in reference_labs(course, package, folders, lends)}
                withheld = set(course.packages) - lent
            return ForkServerClient(package, run, folders, command=command, withheld=withheld)

        self.fork_servers = ForkServerPool(run, make_client)

    def watch(self, cluster: ProcessCluster) -> LoadMonitor:
        """Return a meter that measures how busy the machine is during the test of this cluster."""
        ignores_disk = not self.is_trusted and self.shares_disk
        has_own_network = not self.is_trusted and not self.shares_ports
        processors = cluster.processors
        return LoadMonitor(
            processors.seconds, lambda: cluster.traffic, ignores_disk, has_own_network, processors.scheduler_times
        )

    def recover(self) -> None:
        """Before a test is repeated, wait for resources that another submission may still hold."""

    def build(
        self,
        command: SubmissionCommand,
        builds: Path | None = None,
        race: bool = False,
        announce: ProgressCallback = ignore_progress,
    ) -> SubmissionCommand:
        """Build a submission, as `labs.building.build_submission` describes."""
        return build_submission(command, builds, race, announce)

    def close(self) -> None:
        """Stop all processes that were started."""
        self.fork_servers.close()

    def original_paths(self, text: str) -> str:
        """If servers run copies of the user's files, replace the paths of these copies in `text`."""
        return given_files.original_paths(text)
